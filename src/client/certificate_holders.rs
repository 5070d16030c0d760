//! Who has a certificate of a cluster: what the CA's directory has recorded, and what the cluster adds to that.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::Serialize;

use super::connect::{Admin, Kind, Session};
use super::failure::Failure;
use super::files::cannot;
use super::revocations::{self, KeptRevocations};
use quorate_base::tls::pki::{self, Ledger, LedgerEntry};
use quorate_base::tls::{Identity, Role, pem};
use quorate_proto::v1;
use quorate_rules::{AUDIT_LIMIT, Holder, NodeId, Revocation, millis};

/// Whether the cluster accepts a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum CertificateState {
    Valid,
    /// Valid, and in its last 30 days.
    EndsSoon,
    Expired,
    Revoked,
    /// Its CA was replaced.
    OldCa,
    /// Its node was removed, or has not joined.
    NoMember,
    /// Only the audit log knows its owner.
    Unknown,
}

impl CertificateState {
    pub fn may_work(self) -> bool {
        matches!(self, Self::Valid | Self::EndsSoon | Self::Unknown)
    }
}

/// One certificate, or a name whose certificate is not known.
pub struct HeldCertificate {
    pub holder: Holder,
    /// `None` for a node, and for a name that is only known as revoked.
    pub role: Option<Role>,
    pub state: CertificateState,
    pub issued_at: Option<SystemTime>,
    pub expires: Option<SystemTime>,
    pub revocation: Option<Revocation>,
    /// Its file in the CA's directory.
    pub file: Option<PathBuf>,
}

/// What only the cluster knows.
pub struct ClusterRecords {
    revocations: Vec<Revocation>,
    members: Vec<NodeId>,
    /// Who has changed something since the CA was made.
    actors: BTreeSet<(String, Role)>,
}

impl ClusterRecords {
    pub async fn ask(dir: &Path, session: &Session) -> Result<Self, Failure> {
        let revocations = revocations::in_force(session).await?;
        let members = session
            .call(Kind::Read, v1::ListMembersRequest {}, Admin::list_members)
            .await?;
        let since =
            pki::oldest_ca(&trusted(dir)?).and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let request = v1::ListAuditLogRequest {
            limit: u32::try_from(AUDIT_LIMIT).unwrap_or(u32::MAX),
            since_wall_ms: since.map_or(0, millis),
            ..Default::default()
        };
        let audit = session
            .call(Kind::Read, request, Admin::list_audit_log)
            .await?;
        Ok(Self {
            revocations,
            members: members.members.iter().map(|member| member.id).collect(),
            actors: audit
                .entries
                .into_iter()
                .filter_map(|entry| Some((entry.by, entry.role.parse().ok()?)))
                .collect(),
        })
    }
}

/// The certificates of the CAs in `dir`, PEM.
pub fn trusted(dir: &Path) -> Result<String, Failure> {
    let file = dir.join("ca.crt");
    pem::read(&file).map_err(|error| cannot("read", &file, error))
}

/// Each certificate that has not ended, and the newest of each owner who has no such one.
///
/// Without the cluster's records, the revocations are those in `ca.revoked`.
pub fn list(dir: &Path, cluster: Option<&ClusterRecords>) -> Result<Vec<HeldCertificate>, Failure> {
    let (trusted, ledger) = (trusted(dir)?, Ledger::load(dir)?);
    let revocations = match cluster {
        Some(cluster) => cluster.revocations.clone(),
        None => KeptRevocations::beside(&dir.join("ca.crt"))?.into_revocations(),
    };
    let without_certificate = |holder: Holder, role| {
        let revocation = revocations
            .iter()
            .find(|revoked| revoked.holder.is_same_as(&holder));
        HeldCertificate {
            state: revocation.map_or(CertificateState::Unknown, |_| CertificateState::Revoked),
            revocation: revocation.cloned(),
            holder,
            role,
            issued_at: None,
            expires: None,
            file: None,
        }
    };
    let describe = |LedgerEntry { issued, file }: &LedgerEntry| {
        let (holder, role) = match &issued.identity {
            Identity::Node { id, .. } => (Holder::Node(*id), None),
            Identity::Person { role, name, .. } => (Holder::Person(name.clone()), Some(*role)),
        };
        let is_no_member = matches!((&holder, cluster), (Holder::Node(id), Some(cluster)) if !cluster.members.contains(id));
        let known = without_certificate(holder, role);
        let state = if known.revocation.is_some() {
            CertificateState::Revoked
        } else if issued.is_expired() {
            CertificateState::Expired
        } else if !issued.is_of(&trusted) {
            CertificateState::OldCa
        } else if is_no_member {
            CertificateState::NoMember
        } else if issued.ends_soon() {
            CertificateState::EndsSoon
        } else {
            CertificateState::Valid
        };
        HeldCertificate {
            state,
            issued_at: Some(issued.issued_at()),
            expires: Some(issued.expires),
            file: file.clone(),
            ..known
        }
    };

    let mut all = vec![];
    for entries in ledger.by_owner() {
        let has_not_ended =
            |entry: &&LedgerEntry| !entry.issued.is_expired() && entry.issued.is_of(&trusted);
        let mut shown: Vec<_> = entries.iter().filter(has_not_ended).collect();
        if shown.is_empty() {
            shown.extend(entries.last());
        }
        all.extend(shown.into_iter().map(describe));
    }
    for (name, role) in cluster.iter().flat_map(|cluster| &cluster.actors) {
        let holder = Holder::Person(name.clone());
        if !all
            .iter()
            .any(|held| held.holder == holder && held.role == Some(*role))
        {
            all.push(without_certificate(holder, Some(*role)));
        }
    }
    for Revocation { holder, .. } in &revocations {
        let is_listed = all.iter().any(|held| held.holder.is_same_as(holder));
        if !is_listed && *holder != Holder::next_version() {
            all.push(without_certificate(holder.clone(), None));
        }
    }
    all.sort_by_cached_key(|held| match &held.holder {
        Holder::Person(name) => (None, name.to_lowercase()),
        Holder::Node(id) => (Some(*id), String::new()),
    });
    Ok(all)
}
