//! The audit log: every administrative action, with the name in the certificate and the outcome.
//!
//! It is part of the state, so it is replicated, survives snapshots, and is the same on every node (invariant 8). Refused
//! actions are in it too. Most actions are carried out by the log itself and take one entry. Consensus carries out membership
//! changes and transfers of leadership. Each of those is logged before it is attempted, and its entry gets the outcome later.
//! If the leader changes meanwhile, its successor logs the outcome. The same goes for a test of a provider.
//!
//! What is absent on purpose: reads, automatic switches (those have their own evidence), and calls that a
//! certificate has no right to make. Anybody could send those without end, so the node that denied one writes a log line.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::intervention::Intervention;
use crate::decision::rollout::{RolloutChange, RolloutPlan};
use crate::decision::target::DrainTarget;
use crate::log::refusal::Refusal;
use crate::log::revocation::Holder;
use crate::model::names::{Epoch, NodeId, RegionName, ServiceName, Site};
use crate::model::record::{DomainName, Record};
use crate::model::stamp::Stamp;
use crate::model::text::{human_duration, name_some};
use crate::model::version::Version;
use crate::writer::commands::WatchdogCommand;
use crate::writer::roster::FencePause;

/// How many entries are kept; the oldest go first.
pub const AUDIT_LIMIT: usize = 1000;

/// The longest reason of an outcome, in bytes.
const REASON_LIMIT: usize = 500;

/// How many services the details of an entry name. A search for any other still finds the entry.
const NAMED_SERVICES: usize = 15;

/// The person who asked, by certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    pub name: String,
    pub role: String,
}

impl Actor {
    /// The cluster itself, when a leader hands over or takes a version unasked. No certificate has this role.
    pub fn cluster() -> Self {
        Self {
            name: "quorate".to_owned(),
            role: "cluster".to_owned(),
        }
    }
}

/// A change of members or of the leader. Consensus carries it out, not the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembershipChange {
    /// Forms the cluster from these members.
    Init {
        /// Their numbers, sites and addresses.
        members: Vec<(NodeId, Site, String)>,
    },
    /// Adds a learner.
    Add {
        id: NodeId,
        site: Site,
        address: String,
    },
    /// Makes a learner a voter.
    Promote { id: NodeId },
    /// Removes a member.
    Remove { id: NodeId },
    /// Replaces a member by a new one.
    Replace {
        old: NodeId,
        id: NodeId,
        site: Site,
        address: String,
    },
    /// Transfers leadership to a voter.
    Transfer {
        to: NodeId,
        /// Why the old leader handed over by itself; empty if a person asked for it.
        reason: String,
    },
}

/// What an operator asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuditAction {
    /// Apply a service file.
    ApplyService {
        service: ServiceName,
        /// The removed and added lines of the file; empty for a new service.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        changes: String,
    },
    /// Remove a service.
    RemoveService { service: ServiceName },
    /// Switch by hand.
    Switch {
        service: ServiceName,
        to: RegionName,
        epoch: Epoch,
        /// The names that the rules had then.
        overrides: Vec<String>,
        reason: String,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_outage: bool,
    },
    /// Abort the open switch.
    Abort {
        service: ServiceName,
        /// The region to go back to.
        to: RegionName,
        epoch: Epoch,
        reason: String,
    },
    /// Start, pause or resume a rollout.
    Rollout {
        service: ServiceName,
        change: RolloutChange,
    },
    /// Stop automatic switches.
    Freeze {
        /// The service; `None` for all.
        service: Option<ServiceName>,
        reason: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lasts: Option<Duration>,
    },
    /// Allow automatic switches again.
    Unfreeze {
        /// The service; `None` for all.
        service: Option<ServiceName>,
    },
    /// Change the members or the leader.
    Membership(MembershipChange),
    /// Restore the cluster on one node, from a backup or that node's state. A person asks for it on that node's machine.
    RestoreCluster {
        node: NodeId,
        /// Where the state came from, in words.
        source: String,
        reason: String,
    },
    /// Refuse somebody's certificates.
    Revoke { holder: Holder, reason: String },
    /// Accept them again.
    Reinstate { holder: Holder },
    /// Test a provider on this scratch record.
    TestProvider(Record),
    /// Move all traffic out of a region.
    Drain {
        region: RegionName,
        reason: String,
        lasts: Option<Duration>,
    },
    /// Let it return.
    Undrain { region: RegionName },
    /// Take all traffic from a server.
    DrainServer {
        address: IpAddr,
        reason: String,
        lasts: Option<Duration>,
    },
    /// Let it return there.
    UndrainServer { address: IpAddr },
    /// Approve a switch, or retry or skip one of its steps.
    Intervene {
        service: ServiceName,
        epoch: Epoch,
        intervention: Intervention,
        reason: String,
    },
    /// Apply the rules of this cluster version from now on.
    TakeVersion(Version),
    /// Pause or resume the fence, or forget a watchdog.
    #[serde(rename = "Upkeep")]
    WatchdogCommand {
        service: ServiceName,
        #[serde(rename = "upkeep")]
        command: WatchdogCommand,
    },
    /// Freeze several services for a deploy.
    FreezeSeveral {
        services: BTreeSet<ServiceName>,
        reason: String,
        lasts: Duration,
    },
    /// The script of a deploy has ended. Its freeze lasts until the application has started.
    FinishDeploy { services: BTreeSet<ServiceName> },
    /// Delete the fences in DNS.
    DeleteFences {
        /// The service; `None` for all.
        service: Option<ServiceName>,
    },
    /// Sign a browser in, so that it can act on the status page.
    SignIn,
}

/// How an action ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuditOutcome {
    /// It was about to be attempted; how it ended is not known here.
    Started,
    /// It took effect.
    Done,
    /// There was nothing to change.
    Unchanged,
    /// Consensus refused it, or a provider failed its test. Nothing changed.
    Refused(String),
    /// It may or may not have taken effect.
    Unknown(String),
    /// The state refused it. Nothing changed.
    Forbidden(Refusal),
}

/// One action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// When it was applied; the index identifies the entry.
    pub at: Stamp,
    pub by: Actor,
    pub action: AuditAction,
    pub outcome: AuditOutcome,
    /// When it ended, if that was logged later.
    pub ended: Option<Stamp>,
}

/// The audit log, the oldest entry first.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// At most [`AUDIT_LIMIT`].
    pub entries: VecDeque<AuditEntry>,
    /// How many older entries were dropped.
    pub forgotten: u64,
}

impl Audit {
    /// Whether nothing was ever recorded.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.forgotten == 0
    }

    pub(crate) fn record(
        &mut self,
        at: Stamp,
        by: &Actor,
        action: AuditAction,
        outcome: AuditOutcome,
    ) {
        if self.entries.len() == AUDIT_LIMIT {
            self.entries.pop_front();
            self.forgotten += 1;
        }
        self.entries.push_back(AuditEntry {
            at,
            by: by.clone(),
            action,
            outcome: outcome.bounded(),
            ended: None,
        });
    }

    /// The membership changes that leaders of terms before `term` announced, and whose outcome is not logged.
    pub fn unfinished_changes(&self, term: u64) -> Vec<(u64, MembershipChange)> {
        let unfinished =
            |entry: &&AuditEntry| entry.at.term < term && entry.outcome == AuditOutcome::Started;
        let change = |entry: &AuditEntry| match &entry.action {
            AuditAction::Membership(change) => Some((entry.at.index, change.clone())),
            _ => None,
        };
        self.entries
            .iter()
            .filter(unfinished)
            .filter_map(change)
            .collect()
    }

    /// The tests of providers whose outcome is not logged, with their scratch records.
    fn open_tests(&self) -> impl Iterator<Item = (Stamp, &Record)> {
        self.entries
            .iter()
            .filter_map(|entry| match (&entry.action, &entry.outcome) {
                (AuditAction::TestProvider(record), AuditOutcome::Started) => {
                    Some((entry.at, record))
                }
                _ => None,
            })
    }

    /// Whether a test of a provider still uses this name.
    pub fn is_testing(&self, name: &DomainName) -> bool {
        self.open_tests().any(|(_, record)| record.name == *name)
    }

    /// The tests that leaders of terms before `term` began, and whose outcome is not logged.
    pub fn unfinished_tests(&self, term: u64) -> Vec<(u64, Record)> {
        let earlier = self.open_tests().filter(|(at, _)| at.term < term);
        earlier
            .map(|(at, record)| (at.index, record.clone()))
            .collect()
    }

    /// Records how the action of entry `started` ended. False if the entry is gone or has its outcome already.
    pub(crate) fn record_end(&mut self, at: Stamp, started: u64, outcome: AuditOutcome) -> bool {
        let is_open = |entry: &&mut AuditEntry| {
            entry.at.index == started && entry.outcome == AuditOutcome::Started
        };
        let Some(entry) = self.entries.iter_mut().rev().find(is_open) else {
            return false;
        };
        entry.outcome = outcome.bounded();
        entry.ended = Some(at);
        true
    }
}

impl AuditOutcome {
    fn bounded(mut self) -> Self {
        match &mut self {
            Self::Refused(why) | Self::Unknown(why) => {
                why.truncate(why.floor_char_boundary(REASON_LIMIT))
            }
            // A service file can change many records.
            Self::Forbidden(Refusal::Unconfirmed(effect)) => {
                effect.answers.truncate(3);
                effect.dropped.truncate(3);
            }
            _ => {}
        }
        self
    }

    /// The word for it in tables and JSON.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Started => "started",
            Self::Done => "done",
            Self::Unchanged => "unchanged",
            Self::Refused(_) | Self::Forbidden(_) => "refused",
            Self::Unknown(_) => "unknown",
        }
    }

    /// Why it was refused, or is unknown; else empty.
    pub fn why(&self) -> String {
        match self {
            Self::Refused(why) | Self::Unknown(why) => why.clone(),
            Self::Forbidden(why) => why.to_string(),
            Self::Started | Self::Done | Self::Unchanged => String::new(),
        }
    }
}

impl AuditAction {
    pub(super) fn of_deploy(
        services: &BTreeSet<ServiceName>,
        reason: String,
        lasts: Duration,
    ) -> Self {
        if services.len() == 1 {
            return Self::Freeze {
                service: services.first().cloned(),
                reason,
                lasts: Some(lasts),
            };
        }
        Self::FreezeSeveral {
            services: services.clone(),
            reason,
            lasts,
        }
    }

    pub(super) fn of_drain(target: DrainTarget, reason: String, lasts: Duration) -> Self {
        let lasts = Some(lasts);
        match target {
            DrainTarget::Region(region) => Self::Drain {
                region,
                reason,
                lasts,
            },
            DrainTarget::Server(address) => Self::DrainServer {
                address,
                reason,
                lasts,
            },
        }
    }

    /// All services that it names.
    pub fn services(&self) -> impl Iterator<Item = &ServiceName> {
        let several = match self {
            Self::FreezeSeveral { services, .. } => Some(services),
            Self::FinishDeploy { services } if services.len() > 1 => Some(services),
            _ => None,
        };
        several.into_iter().flatten().chain(self.service())
    }

    /// Whether it is about the whole cluster, or names a service that is wanted.
    pub fn concerns(&self, is_wanted: impl Fn(&ServiceName) -> bool) -> bool {
        self.services().next().is_none() || self.services().any(is_wanted)
    }

    /// The word for it in tables and JSON.
    pub fn word(&self) -> &'static str {
        match self {
            Self::ApplyService { .. } => "apply-service",
            Self::RemoveService { .. } => "remove-service",
            Self::Switch { .. } => "switch",
            Self::Abort { .. } => "abort",
            Self::Rollout { .. } => "rollout",
            Self::Freeze { .. } | Self::FreezeSeveral { .. } => "freeze",
            Self::Unfreeze { .. } | Self::FinishDeploy { .. } => "unfreeze",
            Self::Drain { .. } => "drain",
            Self::Undrain { .. } => "undrain",
            Self::DrainServer { .. } => "drain-server",
            Self::UndrainServer { .. } => "undrain-server",
            Self::Intervene { intervention, .. } => match intervention {
                Intervention::Approve => "approve",
                Intervention::Retry => "retry-step",
                Intervention::Skip(_) => "skip-step",
            },
            Self::WatchdogCommand { command, .. } => match command {
                WatchdogCommand::Pause(_) => "pause-fence",
                WatchdogCommand::Resume => "resume-fence",
                WatchdogCommand::Forget(_) => "forget-watchdog",
            },
            Self::DeleteFences { .. } => "delete-fences",
            Self::SignIn => "sign-in",
            Self::TakeVersion(_) => "take-version",
            Self::Revoke { holder, .. } if holder.is_next_version() => "hold-version",
            Self::Revoke { .. } => "revoke",
            Self::Reinstate { .. } => "reinstate",
            Self::RestoreCluster { .. } => "restore-cluster",
            Self::TestProvider(_) => "test-provider",
            Self::Membership(MembershipChange::Init { .. }) => "init-cluster",
            Self::Membership(MembershipChange::Add { .. }) => "add-member",
            Self::Membership(MembershipChange::Promote { .. }) => "promote-member",
            Self::Membership(MembershipChange::Remove { .. }) => "remove-member",
            Self::Membership(MembershipChange::Replace { .. }) => "replace-member",
            Self::Membership(MembershipChange::Transfer { .. }) => "transfer-leadership",
        }
    }

    /// The service; `None` for the whole cluster.
    pub fn service(&self) -> Option<&ServiceName> {
        match self {
            Self::ApplyService { service, .. }
            | Self::RemoveService { service }
            | Self::Switch { service, .. }
            | Self::Abort { service, .. }
            | Self::Intervene { service, .. }
            | Self::WatchdogCommand { service, .. }
            | Self::Rollout { service, .. } => Some(service),
            Self::Freeze { service, .. }
            | Self::Unfreeze { service }
            | Self::DeleteFences { service } => service.as_ref(),
            Self::FinishDeploy { services } => services.first().filter(|_| services.len() == 1),
            Self::Membership(_)
            | Self::RestoreCluster { .. }
            | Self::Revoke { .. }
            | Self::TestProvider(_)
            | Self::TakeVersion(_)
            | Self::Drain { .. }
            | Self::DrainServer { .. }
            | Self::Undrain { .. }
            | Self::UndrainServer { .. }
            | Self::FreezeSeveral { .. }
            | Self::SignIn
            | Self::Reinstate { .. } => None,
        }
    }

    /// In the operator's words; empty if none were given.
    pub fn reason(&self) -> &str {
        match self {
            Self::Switch { reason, .. }
            | Self::Abort { reason, .. }
            | Self::Intervene { reason, .. }
            | Self::Rollout {
                change: RolloutChange::Start(RolloutPlan { reason, .. }),
                ..
            }
            | Self::Freeze { reason, .. }
            | Self::FreezeSeveral { reason, .. }
            | Self::WatchdogCommand {
                command: WatchdogCommand::Pause(FencePause { reason, .. }),
                ..
            }
            | Self::Drain { reason, .. }
            | Self::DrainServer { reason, .. }
            | Self::RestoreCluster { reason, .. }
            | Self::Revoke { reason, .. } => reason,
            Self::Membership(MembershipChange::Transfer { reason, .. }) => reason,
            Self::ApplyService { .. }
            | Self::Rollout { .. }
            | Self::RemoveService { .. }
            | Self::DeleteFences { .. }
            | Self::Unfreeze { .. }
            | Self::Membership(_)
            | Self::TestProvider(_)
            | Self::TakeVersion(_)
            | Self::Undrain { .. }
            | Self::UndrainServer { .. }
            | Self::WatchdogCommand { .. }
            | Self::FinishDeploy { .. }
            | Self::SignIn
            | Self::Reinstate { .. } => "",
        }
    }
}

/// The details in words: `to us-east-1 under epoch 7, overriding candidate-up`.
impl fmt::Display for AuditAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ApplyService { changes, .. } => f.write_str(changes),
            Self::Rollout { change, .. } => change.fmt(f),
            Self::WatchdogCommand {
                command: WatchdogCommand::Forget(id),
                ..
            } => id.fmt(f),
            Self::RemoveService { .. } | Self::WatchdogCommand { .. } => Ok(()),
            Self::Switch {
                to,
                epoch,
                overrides,
                is_outage,
                ..
            } => {
                write!(f, "to {to} under epoch {epoch}")?;
                if *is_outage {
                    f.write_str(", declaring an outage")?;
                }
                for (i, rule) in overrides.iter().enumerate() {
                    write!(f, "{}{rule}", if i == 0 { ", overriding " } else { ", " })?;
                }
                Ok(())
            }
            Self::Abort { to, epoch, .. } => write!(f, "back to {to} under epoch {epoch}"),
            Self::Drain {
                region,
                lasts: Some(span),
                ..
            } => write!(f, "{region} for {}", human_duration(*span)),
            Self::Drain { region, .. } | Self::Undrain { region } => region.fmt(f),
            Self::DrainServer {
                address,
                lasts: Some(span),
                ..
            } => write!(f, "{address} for {}", human_duration(*span)),
            Self::DrainServer { address, .. } | Self::UndrainServer { address } => address.fmt(f),
            Self::Freeze {
                service,
                lasts: Some(span),
                ..
            } => {
                let whom = if service.is_some() {
                    ""
                } else {
                    "the whole cluster "
                };
                write!(f, "{whom}for {}", human_duration(*span))
            }
            Self::FreezeSeveral {
                services, lasts, ..
            } => write!(
                f,
                "{} for {}",
                name_some(services, NAMED_SERVICES),
                human_duration(*lasts)
            ),
            Self::FinishDeploy { services } => {
                if services.len() > 1 {
                    write!(f, "{} ", name_some(services, NAMED_SERVICES))?;
                }
                f.write_str("once the application is up, or has had its time to start")
            }
            Self::Freeze { service, .. }
            | Self::Unfreeze { service }
            | Self::DeleteFences { service } => f.write_str(if service.is_some() {
                ""
            } else {
                "the whole cluster"
            }),
            Self::Intervene {
                epoch,
                intervention: Intervention::Skip(step),
                ..
            } => write!(f, "{step} of epoch {epoch}"),
            Self::Intervene { epoch, .. } => write!(f, "epoch {epoch}"),
            Self::SignIn => f.write_str("a browser, to the status page"),
            Self::Membership(change) => change.fmt(f),
            Self::TestProvider(record) => record.fmt(f),
            Self::TakeVersion(version) => write!(f, "cluster version {version}"),
            Self::RestoreCluster { node, source, .. } => {
                write!(f, "node {node} alone, from {source}")
            }
            Self::Revoke { holder, .. } | Self::Reinstate { holder } => holder.fmt(f),
        }
    }
}

impl fmt::Display for MembershipChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Init { members } => {
                for (i, (id, site, address)) in members.iter().enumerate() {
                    write!(f, "{}{id}={site}@{address}", if i == 0 { "" } else { ", " })?;
                }
                Ok(())
            }
            Self::Add { id, site, address } => write!(f, "{id}={site}@{address}"),
            Self::Promote { id } | Self::Remove { id } => write!(f, "{id}"),
            Self::Replace {
                old,
                id,
                site,
                address,
            } => write!(f, "{old} by {id}={site}@{address}"),
            Self::Transfer { to, .. } => write!(f, "to {to}"),
        }
    }
}
