//! `quoratectl pki issue`: a certificate for a node, or a certificate and an access file for a person.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgGroup, Args};
use serde::Serialize;

use super::{cluster_of, describe_files, known_nodes, warn_of_ending_ca};
use quorate_base::shell::quote;
use quorate_base::tls::pki::{self, CertificateFiles, Issued, PkiError};
use quorate_base::tls::{Identity, Role};
use quorate_client::access_file;
use quorate_client::connect::Options;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::Screen;
use quorate_client::revocations::KeptRevocations;
use quorate_rules::Holder;

/// For whom.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("whom").required(true).args(["node_id", "person"]))]
pub struct Issue {
    /// The directory of the CA
    dir: PathBuf,
    /// A node's id
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node_id: Option<u64>,
    /// A DNS name or address by which other tools reach the node
    #[arg(long = "name", value_name = "NAME", requires = "node_id")]
    names: Vec<String>,
    /// The name of a person or program, as the audit log shows it
    #[arg(long, value_name = "NAME", requires = "role")]
    person: Option<String>,
    /// What they may do: viewer (read), operator (switch, freeze), pipeline (services, deploys), watchdog (leases), admin (all)
    #[arg(long, requires = "person")]
    role: Option<Role>,
    /// How long it is valid [default: 365]; without it, a node or watchdog gets as long as the CA
    #[arg(long)]
    days: Option<u32>,
    /// How long it is valid, in place of --days
    #[arg(long = "for", value_name = "TIME", value_parser = humantime::parse_duration, conflicts_with_all = ["days", "node_id"])]
    validity: Option<Duration>,
    /// Where to write it [default: the directory of the CA]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

#[derive(Serialize)]
struct Written {
    #[serde(flatten)]
    files: CertificateFiles,
    #[serde(skip_serializing_if = "Option::is_none")]
    access: Option<PathBuf>,
}

pub(super) fn run(
    arguments: Issue,
    connection: &Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let dir = arguments.dir;
    let cluster = cluster_of(&dir)?;
    let identity = match (arguments.node_id, arguments.person, arguments.role) {
        (Some(id), ..) => Identity::Node { cluster, id },
        (None, Some(name), Some(role)) => Identity::Person {
            cluster,
            role,
            name,
        },
        _ => return Err(usage("give --node-id, or --person and --role")),
    };
    let days = arguments.days.unwrap_or(pki::usual_days(&identity));
    let validity = arguments.validity.map_or_else(|| pki::in_days(days), Ok)?;
    warn_of_ending_ca(&dir, validity, screen);
    warn_of_revocation(&dir, &identity, screen);

    let out = arguments.out.as_ref().unwrap_or(&dir);
    let files = pki::issue_into(&dir, out, &identity, &arguments.names, validity)
        .map_err(|error| explain(error, &identity))?;
    let nodes = known_nodes(&dir, connection);
    let access = access_file::is_for(&identity)
        .then(|| access_file::write(&dir, &files.certificate, &nodes))
        .transpose()?;

    screen.answer(&Written { files, access }, |Written { files, access }| {
        let mut text = describe_files(files);
        if let Some(access) = access {
            text += &format!(
                "access file {}\n{}",
                access.display(),
                next_step(access, &identity, &nodes)
            );
        }
        text
    })
}

fn next_step(access: &Path, owner: &Identity, nodes: &[String]) -> String {
    let nodes = if nodes.is_empty() {
        " --node HOST:PORT"
    } else {
        ""
    };
    if matches!(
        owner,
        Identity::Person {
            role: Role::Pipeline,
            ..
        }
    ) {
        return format!(
            "next: store the access file's text as the secret QUORATE_ACCESS. Each job runs: printenv QUORATE_ACCESS | quoratectl login -{nodes}\n"
        );
    }
    let name = quote(&access.file_name().unwrap_or_default().to_string_lossy());
    format!(
        "next: send the access file like a password. Its owner runs: quoratectl login {name}{nodes}\n"
    )
}

/// A person who asks for a new certificate may only lack the one that a renewal has made.
fn explain(error: PkiError, owner: &Identity) -> Failure {
    let existing = match &error {
        PkiError::Exists(file) if access_file::is_for(owner) => Issued::load(file)
            .ok()
            .map(|issued| (issued, access_file::beside(file))),
        _ => None,
    };
    let Some((issued, access)) = existing else {
        return error.into();
    };
    let send = if access.exists() {
        format!("send its owner {}, or ", access.display())
    } else {
        String::new()
    };
    Failure::from(error).hint(format!(
        "it lasts until {}: {send}add --out DIR for a further certificate",
        humantime::format_rfc3339_seconds(issued.expires)
    ))
}

/// Another admin may have reinstated the name, so this refuses nothing.
fn warn_of_revocation(dir: &Path, owner: &Identity, screen: &mut Screen<'_>) {
    let (Identity::Person { name, .. }, Ok(kept)) =
        (owner, KeptRevocations::beside(&dir.join("ca.crt")))
    else {
        return;
    };
    let holder = Holder::Person(name.clone());
    if kept
        .into_revocations()
        .iter()
        .any(|revoked| revoked.holder.is_same_as(&holder))
    {
        screen.warn(format!(
            "{name} is revoked, so the cluster refuses this certificate too: issue one under another name"
        ));
    }
}
