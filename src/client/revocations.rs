//! The revocations that a computer keeps beside its CA, so that no restore from an older backup undoes one.
//!
//! The file only grows, until a person reinstates somebody. A cluster that lacks one of its entries may be such a restored one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::connect::{Admin, Kind, Session};
use super::failure::{Exit, Failure};
use super::files::{self, cannot, read_text};
use super::output::{Screen, printable};
use quorate_base::runtime::unix_time;
use quorate_base::tls::Role;
use quorate_proto::v1;
use quorate_raft::Backup;
use quorate_rules::{AUDIT_LIMIT, AuditAction, Holder, Revocation, State, join, millis};

/// The reason that the audit log shows.
const REASON: &str = "revoked before the restore";

/// The content of `ca.revoked`.
pub struct KeptRevocations {
    file: PathBuf,
    revocations: Vec<Revocation>,
}

impl KeptRevocations {
    /// `ca` is the file of the CA's certificate.
    pub fn beside(ca: &Path) -> Result<Self, Failure> {
        let file = ca.with_extension("revoked");
        let mut revocations = vec![];
        if file.exists() {
            revocations = serde_json::from_str(&read_text(&file)?)
                .map_err(|error| cannot("read", &file, error))?;
        }
        Ok(Self { file, revocations })
    }

    pub fn file(&self) -> &Path {
        &self.file
    }

    pub fn into_revocations(self) -> Vec<Revocation> {
        self.revocations
    }

    /// Keeps these too. Each replaces an earlier one of its holder.
    pub fn add(&mut self, new: impl IntoIterator<Item = Revocation>) -> Result<(), Failure> {
        let mut all = self.revocations.clone();
        for revocation in new {
            let is_same = |kept: &&mut Revocation| kept.holder.is_same_as(&revocation.holder);
            match all.iter_mut().find(is_same) {
                Some(kept) => *kept = revocation,
                None => all.push(revocation),
            }
        }
        self.replace(all)
    }

    /// Keeps the cluster's revocations too, which include those of other admins.
    pub async fn add_those_of_cluster(&mut self, session: &Session) -> Result<(), Failure> {
        let listed = in_force(session).await.unwrap_or_default();
        self.add(listed)
    }

    pub fn remove(&mut self, holder: &Holder) -> Result<(), Failure> {
        let mut all = self.revocations.clone();
        all.retain(|kept| !kept.holder.is_same_as(holder));
        self.replace(all)
    }

    fn replace(&mut self, all: Vec<Revocation>) -> Result<(), Failure> {
        if all != self.revocations {
            let text = serde_json::to_string_pretty(&all)
                .map_err(|error| cannot("write", &self.file, error))?;
            files::replace(&self.file, &format!("{text}\n"))?;
            self.revocations = all;
        }
        Ok(())
    }

    /// Adds what the backup lacks, before any node starts with it.
    pub fn apply_to(&self, backup: &mut Backup) -> Result<(), Failure> {
        for kept in &self.revocations {
            if !is_reinstated(kept, backup.state()) {
                revoke_in(backup, kept.holder.clone(), &kept.by)?;
            }
        }
        Ok(())
    }

    /// Revokes again what the cluster has lost in a restore that did not have this file.
    pub async fn apply_after_restore(
        &self,
        session: &Session,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        if self.revocations.is_empty() {
            return Ok(());
        }
        let listed = in_force(session).await?;
        let is_missing = |kept: &&Revocation| {
            !listed
                .iter()
                .any(|other| other.holder.is_same_as(&kept.holder))
        };
        for kept in self.revocations.iter().filter(is_missing) {
            if !was_undone_by_restore(kept, session).await? {
                continue;
            }
            let name = printable(&kept.holder.to_string());
            let request = v1::RevokeRequest {
                holder: Some(to_message(&kept.holder)),
                reason: REASON.to_owned(),
            };
            let revoked = session.call(Kind::Write, request, Admin::revoke).await;
            revoked.map_err(|failure| {
                failure.hint(format!(
                    "the restore has given {name} access again: let an admin run `quoratectl pki revoke --person NAME`, or `--node-id ID`"
                ))
            })?;
            screen.warn(format!(
                "the backup was older than the revocation of {name}, which is in force again"
            ));
        }
        Ok(())
    }
}

/// Revokes a holder's certificates in a state that is about to be restored.
pub fn revoke_in(backup: &mut Backup, holder: Holder, by: &str) -> Result<(), Failure> {
    // The restore removes every old member for good.
    let is_member = backup.members().any(|(id, _)| holder == Holder::Node(*id));
    if is_member || backup.state().revocations_of(&holder).next().is_some() {
        return Ok(());
    }
    let name = printable(&holder.to_string());
    let revoked = backup.revoke(holder, by, REASON, millis(unix_time()));
    revoked.map_err(|error| {
        Failure::new(
            Exit::Refused,
            format!("cannot revoke {name} again: {error}"),
        )
    })
}

/// Who can use a cluster with this state. `issued` has the names and roles of the certificates that are known to exist.
pub fn describe_access(state: &State, issued: impl Iterator<Item = (String, Role)>) -> String {
    // The cluster does not know which certificates exist, only who has changed something.
    let actors = state.audit().entries.iter().map(|entry| &entry.by);
    let actors = actors.filter_map(|by| Some((by.name.clone(), by.role.parse().ok()?)));
    let is_accepted = |(name, _): &(String, Role)| {
        let holder = Holder::Person(name.clone());
        state.revocations_of(&holder).next().is_none()
    };
    let accepted: BTreeSet<_> = issued
        .chain(actors)
        .filter(is_accepted)
        .map(|(name, role)| format!("{name} ({role})"))
        .collect();
    let revoked = state.revocations().map(|revocation| &revocation.holder);
    let or_nobody = |names: String| {
        if names.is_empty() {
            "nobody".to_owned()
        } else {
            printable(&names)
        }
    };
    format!(
        "Revoked: {}.\nWith access: {}, and anybody else with a valid certificate. To end that: `quoratectl pki revoke --person NAME`.\n",
        or_nobody(join(revoked, ", ")),
        or_nobody(join(accepted, ", "))
    )
}

pub fn from_message(holder: &v1::Holder) -> Holder {
    match holder.node_id {
        0 => Holder::Person(holder.person.clone()),
        id => Holder::Node(id),
    }
}

fn to_message(holder: &Holder) -> v1::Holder {
    let (person, node_id) = match holder {
        Holder::Person(name) => (name.clone(), 0),
        Holder::Node(id) => (String::new(), *id),
    };
    v1::Holder { person, node_id }
}

pub(super) async fn in_force(session: &Session) -> Result<Vec<Revocation>, Failure> {
    let request = v1::ListRevocationsRequest::default();
    let answer = session
        .call(Kind::Read, request, Admin::list_revocations)
        .await?;
    let convert = |listed: v1::Revocation| {
        let at = SystemTime::try_from(listed.at?).ok()?;
        Some(Revocation {
            holder: from_message(&listed.holder?),
            by: listed.by,
            wall: millis(at.duration_since(SystemTime::UNIX_EPOCH).ok()?),
        })
    };
    Ok(answer.revocations.into_iter().filter_map(convert).collect())
}

/// Whether somebody has undone the revocation on purpose, perhaps from another computer.
fn is_reinstated(kept: &Revocation, state: &State) -> bool {
    state.audit().entries.iter().any(|entry| {
        let is_of_holder = matches!(&entry.action, AuditAction::Reinstate { holder } if holder.is_same_as(&kept.holder));
        is_of_holder && entry.at.wall > kept.wall
    })
}

async fn was_undone_by_restore(kept: &Revocation, session: &Session) -> Result<bool, Failure> {
    let request = v1::ListAuditLogRequest {
        limit: u32::try_from(AUDIT_LIMIT).unwrap_or(u32::MAX),
        since_wall_ms: kept.wall,
        ..Default::default()
    };
    let audit = session
        .call(Kind::Read, request, Admin::list_audit_log)
        .await?;
    let name = kept.holder.to_string();
    let is_restore = |entry: &v1::AuditEntry| entry.action == "restore-cluster";
    let is_reinstatement = |entry: &v1::AuditEntry| {
        entry.action == "reinstate" && entry.detail().eq_ignore_ascii_case(&name)
    };
    Ok(audit.entries.iter().any(is_restore) && !audit.entries.iter().any(is_reinstatement))
}
