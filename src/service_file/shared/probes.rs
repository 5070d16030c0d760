//! Makes the probes of one name in one region from the shared ones.

use super::node::{Mistake, Node};
use crate::starter::value_for;
use quorate_rules::RecordType;

/// The keys that say whom a probe asks. Each also chooses its kind.
const TARGETS: [&str; 5] = ["http", "tcp", "dns", "grpc", "dynamodb"];
/// A probe with one of these words is made once for each value of these types.
const ADDRESSES: [(&str, &[RecordType]); 3] = [
    (
        "{address}",
        &[RecordType::A, RecordType::Aaaa, RecordType::Cname],
    ),
    ("{ipv4}", &[RecordType::A]),
    ("{ipv6}", &[RecordType::Aaaa]),
];
const REGION: &str = "{region}";
const NAME: &str = "{name}";

/// Probes that still have the words above.
pub(super) struct Templates(Vec<Node>);

impl Templates {
    /// A table changes the keys that it has in each earlier probe. A list replaces those probes, and so does a table of another kind.
    ///
    /// After `probe = { http = "…/health", timeout = "4s" }`, `probe.http = "…/up"` keeps the timeout. `probe.tcp = "…"` does not.
    pub fn of<'n>(levels: impl Iterator<Item = &'n Node>) -> Self {
        let mut probes: Vec<Node> = vec![];
        for level in levels {
            let is_other_kind = |earlier: &Node| {
                let kinds = target_of(earlier).zip(target_of(level));
                kinds.is_some_and(|((old, _), (new, _))| old != new)
            };
            let is_change =
                level.is_table() && !probes.is_empty() && !probes.iter().all(is_other_kind);
            probes = if is_change {
                let changed = probes.into_iter().map(|probe| {
                    if is_other_kind(&probe) {
                        probe
                    } else {
                        probe.overlaid(level)
                    }
                });
                changed.collect()
            } else {
                level.items().to_vec()
            };
        }
        Self(probes)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The list of probes with which `host` is checked in this region.
    pub fn fill(&self, region: &Node, host: &str) -> Result<Node, Mistake> {
        let region_name = region.get("name").and_then(Node::text).unwrap_or_default();
        let mut probes = vec![];
        for template in &self.0 {
            require_own_target(template, region)?;
            let probe = as_name(template)
                .with_texts(&|text| text.replace(REGION, region_name).replace(NAME, host));
            match address_word(&probe) {
                Some((word, types)) => {
                    let addresses = addresses_of(region, types);
                    probes.extend(addresses.map(|address| at_address(&probe, word, address)));
                }
                None => probes.push(probe),
            }
        }
        Ok(region.derive_list(probes))
    }
}

fn target_of(probe: &Node) -> Option<(&'static str, &Node)> {
    let mut keys = TARGETS.into_iter();
    keys.find_map(|key| Some((key, probe.get(key)?)))
}

fn address_word(probe: &Node) -> Option<(&'static str, &'static [RecordType])> {
    let (_, target) = target_of(probe)?;
    let target = target.text()?;
    let mut words = ADDRESSES.into_iter();
    words.find(|(word, _)| target.contains(word))
}

/// A probe that asks the same server for every region cannot tell which of them is down.
fn require_own_target(template: &Node, region: &Node) -> Result<(), Mistake> {
    let Some((_, target)) = target_of(template) else {
        return Ok(());
    };
    let written = template.to_table().to_string();
    if target.is_within(region) || address_word(template).is_some() || written.contains(REGION) {
        return Ok(());
    }
    Err(target.mistake(
        "this probe would ask the same server for every region",
        "write {address} in place of the host, as in \"https://{address}/health\". A probe of one region belongs into that region",
    ))
}

/// The probe asks a server for the service's own name, unless it has another.
fn as_name(template: &Node) -> Node {
    let mut probe = template.clone();
    let key = match target_of(template).filter(|_| address_word(template).is_some()) {
        Some(("http", _)) => "host",
        Some(("grpc", url)) if url.text().is_some_and(|url| url.starts_with("https:")) => "sni",
        _ => return probe,
    };
    if probe.get(key).is_none() {
        probe.set(key, template.derive(NAME));
    }
    probe
}

/// The values that a probe can connect to. The ordinary reader reports the wrong ones.
fn addresses_of<'r>(region: &'r Node, types: &'r [RecordType]) -> impl Iterator<Item = &'r str> {
    let lists = region.entries_of("values").iter();
    let lists = lists.filter(|(rtype, _)| !rtype.eq_ignore_ascii_case("POOL"));
    let texts = lists.flat_map(|(_, list)| list.items().iter().filter_map(Node::text));
    texts
        .filter(|text| value_for(text).is_some_and(|(rtype, _)| types.contains(&rtype)))
        .map(|text| text.trim_end_matches('.'))
}

fn at_address(template: &Node, word: &str, address: &str) -> Node {
    let mut probe = template.with_texts(&|text| text.replace(word, address));
    let is_ipv6 = address.contains(':');
    if let Some((key, target)) = target_of(template).filter(|_| is_ipv6) {
        let in_brackets = format!("[{address}]");
        probe.set(
            key,
            target.with_texts(&|text| text.replace(word, &in_brackets)),
        );
    }
    probe
}
