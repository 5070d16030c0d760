//! From the state to the document.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::Serialize;
use serde_json::{Value, json};

use super::{FORMAT, VERSION};
use quorate_rules::{
    Epoch, Hash, NodeId, Sealed, ServiceName, ServiceState, State, Switch, array_sum, hash, sums,
};
use quorate_stored::upgrade::LEGACY_FORMAT;

/// Where and when an export was made.
#[derive(Debug, Clone, Serialize)]
pub struct ExportInfo {
    pub cluster: String,
    /// The node that made it.
    pub node: NodeId,
    /// The last entry in the state.
    pub applied_index: u64,
    /// The term of that entry.
    pub term: u64,
    /// Wall time in ms since 1970.
    pub wall_ms: u64,
    pub program: String,
}

/// Writes the document with all ended switches; `service` and `epoch` select some of them.
///
/// To save memory, only one switch at a time exists as JSON. Each is serialised twice, because the document's hash
/// comes before the switches.
pub fn export(
    state: &State,
    info: &ExportInfo,
    service: Option<&ServiceName>,
    epoch: Option<Epoch>,
    out: &mut impl Write,
) -> io::Result<()> {
    let selected: Vec<_> = state
        .services()
        .iter()
        .filter(|(name, _)| service.is_none_or(|wanted| wanted == *name))
        .collect();
    let mut files: BTreeMap<&Hash, &str> = BTreeMap::new();
    let (mut document_sums, mut heads) = (BTreeMap::new(), vec![]);
    for (name, service) in &selected {
        let mut head = service.anchor().cloned().filter(|_| epoch.is_none());
        let bundles = bundles(service, epoch).map(|(switch, bundle, hash)| {
            let file = service.files().get_key_value(switch.evidence.file());
            files.extend(file.map(|(hash, text)| (hash, &**text)));
            head = Some(hash);
            bundle
        });
        document_sums.insert(format!("/services/{name}/bundles"), array_sum(bundles));
        let open = service.open().or(service.pending()).map(|open| open.epoch);
        let rest = json!({ "head": head, "open": open });
        document_sums.extend(sums(&json!({ "services": { name.as_str(): rest } })));
        heads.push(rest);
    }
    if selected.is_empty() {
        document_sums.extend(sums(&json!({ "services": {} })));
    }
    // Until the conversion, every switch is an earlier release's, and its programs must be able to read the file.
    let version = if state.is_provisional() {
        LEGACY_FORMAT
    } else {
        VERSION
    };
    let first = json!({ "exported": info, "files": files, "format": FORMAT });
    document_sums.extend(sums(&first));
    document_sums.extend(sums(&json!({ "version": version })));

    let mut first = first;
    first["hash"] = json!(hash(&document_sums));
    let last = json!({ "sums": document_sums, "version": version });
    let (first, last) = (format!("{first:#}"), format!("{last:#}"));
    write!(
        out,
        "{},\n  \"services\": {{",
        first.trim_end_matches(['\n', '}'])
    )?;
    for (i, ((name, service), rest)) in selected.iter().zip(heads).enumerate() {
        write!(
            out,
            "{}\n    \"{name}\": {{\n      \"bundles\": [",
            if i == 0 { "" } else { "," }
        )?;
        let mut end = "]";
        for (i, (_, bundle, _)) in bundles(service, epoch).enumerate() {
            let bundle = serde_json::to_string_pretty(&bundle)?.replace('\n', "\n        ");
            write!(out, "{}\n        {bundle}", if i == 0 { "" } else { "," })?;
            end = "\n      ]";
        }
        write!(
            out,
            "{end},\n      \"head\": {},\n      \"open\": {}\n    }}",
            rest["head"], rest["open"]
        )?;
    }
    let end = if selected.is_empty() { "" } else { "\n  " };
    writeln!(out, "{end}}},{}", last.trim_start_matches('{'))
}

/// The ended switches of a service with their hashes, one after the other.
fn bundles(
    service: &ServiceState,
    epoch: Option<Epoch>,
) -> impl Iterator<Item = (&Switch, Value, Hash)> {
    let sealed = service.history().iter().zip(service.chain());
    let selected =
        sealed.filter(move |(switch, _)| epoch.is_none_or(|wanted| wanted == switch.epoch));
    selected.map(
        |(
            switch,
            Sealed {
                mut bundle,
                sums,
                hash,
            },
        )| {
            bundle["hash"] = json!(hash);
            bundle["sums"] = sums.into_iter().collect();
            (switch, bundle, hash)
        },
    )
}

/// The document's bytes: the only form that verifies.
pub fn canonical_text(document: &Value) -> String {
    format!("{document:#}\n")
}
