//! `quoratectl pki list`: who has a certificate, with its role, its end and its revocation.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;
use tokio::time::timeout;

use super::{cluster_of, context_of};
use quorate_base::tls::Role;
use quorate_client::access_file;
use quorate_client::certificate_holders::{
    self, CertificateState, ClusterRecords, HeldCertificate,
};
use quorate_client::connect::{Options, Session};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::{Screen, table};
use quorate_rules::{Holder, NodeId};

/// The directory alone gives most of the answer, so a cluster that is down must not hold it for long.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Serialize)]
struct Listed {
    certificates: Vec<Row>,
    /// Without the cluster, the revocations are those in `ca.revoked`.
    cluster_answered: bool,
}

#[derive(Serialize)]
struct Row {
    person: Option<String>,
    node_id: Option<NodeId>,
    role: Option<Role>,
    state: CertificateState,
    issued_at: Option<String>,
    expires: Option<String>,
    revoked_at: Option<String>,
    revoked_by: Option<String>,
    /// The files in the CA's directory.
    certificate: Option<PathBuf>,
    access: Option<PathBuf>,
}

pub(super) async fn run(
    dir: Option<PathBuf>,
    connection: &Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let dir = match dir {
        Some(dir) => dir,
        None => directory_of_context(connection)?,
    };
    cluster_of(&dir)?;
    if !dir.join("ca.key").exists() && !dir.join("ca.issued").exists() {
        let why = format!(
            "{} is not the directory of the CA: it has no ca.key",
            dir.display()
        );
        return Err(usage(why).hint("name that directory, as in `quoratectl pki list ./pki`; `quoratectl pki revocations` works everywhere"));
    }

    let records = ask_cluster(&dir, connection).await;
    if let Err(failure) = &records {
        screen.warn(format!(
            "the cluster was not asked, or gave no answer ({}). So the list has only the revocations that were made or seen on this computer",
            failure.message
        ));
    }
    let all = certificate_holders::list(&dir, records.as_ref().ok())?;
    let listed = Listed {
        certificates: all.into_iter().map(Row::from).collect(),
        cluster_answered: records.is_ok(),
    };
    screen.answer(&listed, describe)
}

fn directory_of_context(connection: &Options) -> Result<PathBuf, Failure> {
    let ca = connection.context()?.ca;
    let ca =
        ca.ok_or_else(|| usage("no cluster is known here").hint("name the directory of the CA"))?;
    Ok(std::path::absolute(ca)?.with_file_name(""))
}

async fn ask_cluster(dir: &Path, connection: &Options) -> Result<ClusterRecords, Failure> {
    let context =
        context_of(dir, connection).ok_or_else(|| usage("your context does not name this CA"))?;
    let session = Session::new(context)?;
    let answer = timeout(
        CLUSTER_TIMEOUT.max(session.timeout()),
        ClusterRecords::ask(dir, &session),
    )
    .await;
    answer.map_err(|_| Failure::new(Exit::Unreachable, "no node answered"))?
}

impl From<HeldCertificate> for Row {
    fn from(held: HeldCertificate) -> Self {
        let text = |at: SystemTime| humantime::format_rfc3339_seconds(at).to_string();
        let (person, node_id) = match held.holder {
            Holder::Person(name) => (Some(name), None),
            Holder::Node(id) => (None, Some(id)),
        };
        let revoked_at = held
            .revocation
            .as_ref()
            .map(|revocation| UNIX_EPOCH + Duration::from_millis(revocation.wall));
        let access = held.file.as_deref().map(access_file::beside);
        Self {
            person,
            node_id,
            role: held.role,
            state: held.state,
            issued_at: held.issued_at.map(text),
            expires: held.expires.map(text),
            revoked_at: revoked_at.map(text),
            revoked_by: held.revocation.map(|revocation| revocation.by),
            access: access.filter(|file| file.exists()),
            certificate: held.file,
        }
    }
}

impl Row {
    fn cells(&self) -> [String; 5] {
        let (name, role) = match self.node_id {
            Some(id) => (format!("node {id}"), Some("node".to_owned())),
            None => (
                self.person.clone().unwrap_or_default(),
                self.role.map(|role| role.to_string()),
            ),
        };
        let state = match self.state {
            CertificateState::Valid => "valid".to_owned(),
            CertificateState::EndsSoon => "ends soon".to_owned(),
            CertificateState::Expired => "expired".to_owned(),
            CertificateState::Revoked => format!(
                "revoked by {} at {}",
                self.revoked_by.as_deref().unwrap_or_default(),
                self.revoked_at.as_deref().unwrap_or_default()
            ),
            CertificateState::OldCa => "of a replaced CA".to_owned(),
            CertificateState::NoMember => "no member".to_owned(),
            CertificateState::Unknown => "known only from the audit log".to_owned(),
        };
        let file = self.access.as_ref().or(self.certificate.as_ref());
        let file = file.and_then(|file| file.file_name()).unwrap_or_default();
        [
            name,
            role.unwrap_or_default(),
            self.expires.clone().unwrap_or_default(),
            state,
            file.to_string_lossy().into_owned(),
        ]
    }
}

fn describe(listed: &Listed) -> String {
    if listed.certificates.is_empty() {
        return "this CA has issued no certificates\n".to_owned();
    }
    table(
        ["NAME", "ROLE", "VALID UNTIL", "STATE", "FILE"],
        listed.certificates.iter().map(Row::cells),
    )
}
