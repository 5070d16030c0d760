//! What the log carries: a leader's proposal as a [`Command`], and the [`Response`] of the state that applied it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::cause::{Author, Cause};
use crate::decision::evidence::NameserverLine;
use crate::decision::intervention::Intervention;
use crate::decision::procedure::StepReport;
use crate::decision::rollout::RolloutChange;
use crate::decision::switch::Intent;
use crate::decision::target::{DrainTarget, TargetName};
use crate::delivery::record::RecordReport;
use crate::log::audit::{Actor, AuditAction, AuditOutcome, MembershipChange};
use crate::log::deploy::DeployId;
use crate::log::holds::Freeze;
use crate::log::notice::{NoticeChange, Topic};
use crate::log::refusal::Refusal;
use crate::log::revocation::Holder;
use crate::log::sign_in::SignInChange;
use crate::model::names::{Epoch, LogTime, NodeId, RegionName, ServiceName};
use crate::model::record::{Record, RecordValue};
use crate::model::seal::Hash;
use crate::model::service::Service;
use crate::model::text::changed_lines;
use crate::model::version::ClusterVersion;
use crate::reports::gate::GateSample;
use crate::reports::node::Report;
use crate::reports::replication::ReplicationSample;
use crate::sabotage::Sabotage;
use crate::writer::commands::WatchdogCommand;
use crate::writer::messages::{WatchdogCertificate, WatchdogReport};

/// The place of an entry in the log.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The term of the leader that appended it.
    pub term: u64,
    pub index: u64,
}

/// An action with the leader's stamps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The leader's log time. The state takes the maximum of this and its own, so that log time never goes back.
    #[serde(rename = "t")]
    pub at: LogTime,
    /// Wall time in ms since 1970, for people and for the windows of maintenance and practice (see `window`).
    #[serde(rename = "w")]
    pub wall: u64,
    #[serde(rename = "a")]
    pub action: Action,
}

impl Command {
    /// An action with the leader's two clocks. The state decides by log time alone.
    #[must_use]
    pub fn stamped(log_time: LogTime, wall: u64, action: Action) -> Self {
        let at = if Sabotage::WallClock.active() {
            LogTime(wall)
        } else {
            log_time
        };
        Self { at, wall, action }
    }
}

/// What a command does. New kinds are added at the end; a kind never changes its meaning. See `version`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Moves log time and nothing else.
    Tick,
    /// Reports that arrived together.
    #[serde(rename = "R")]
    Reports(Vec<Report>),
    /// Creates or replaces a service.
    ApplyService {
        /// The validated service.
        service: Box<Service>,
        /// The text of its file.
        source: String,
        /// The name in the operator's certificate.
        by: String,
        /// The [`digest`](crate::model::effect::Effect::digest) of the change that the operator confirmed. Any other change is refused.
        confirmed: Hash,
    },
    /// Forgets a service; its record keeps its values.
    RemoveService { service: ServiceName },
    /// Authorises a switch.
    Authorise(Intent),
    /// Every provider holds the open switch. A leader reports each record instead; replays and converted logs have this.
    Written {
        service: ServiceName,
        epoch: Epoch,
        /// What the provider answered, by record.
        receipts: BTreeMap<String, String>,
    },
    /// Ends the open switch. Like [`Action::Written`], it is for replays and converted logs.
    Observed {
        service: ServiceName,
        epoch: Epoch,
        /// What they answered.
        answers: Vec<NameserverLine>,
    },
    /// The records cannot be adopted or observed.
    Stalled {
        service: ServiceName,
        /// Why; `None` when it goes on.
        text: Option<String>,
    },
    /// The records that are adopted or observed do not answer one region.
    Drift {
        service: ServiceName,
        /// What the provider answers; `None` when the record is in sync again.
        text: Option<String>,
        /// Whether a record has values of no region.
        is_foreign: bool,
        /// The regions and servers of the file that users get from them. From version 2 on.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        targets: Vec<TargetName>,
        /// Whether users get only values that the file does not know. From version 3 on.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_elsewhere: bool,
    },
    /// Stops automatic switches.
    Freeze {
        /// The service; `None` for all.
        service: Option<ServiceName>,
        freeze: Freeze,
    },
    /// Allows automatic switches again.
    Unfreeze {
        /// The service; `None` for all.
        service: Option<ServiceName>,
    },
    /// An administrative action, which goes into the audit log together with its outcome.
    Audited {
        /// Who asked for it.
        by: Actor,
        action: Box<Action>,
    },
    /// A membership change is about to be attempted. Always inside [`Action::Audited`]: it changes nothing but the audit log.
    MembershipChangeStarted(MembershipChange),
    /// A membership change has ended.
    MembershipChangeEnded {
        /// The index of the entry that announced it.
        started: u64,
        outcome: AuditOutcome,
    },
    /// Measurements of table replicas.
    #[serde(rename = "G")]
    ReplicationSamples(Vec<ReplicationSample>),
    /// Refuses somebody's certificates.
    Revoke {
        holder: Holder,
        /// The name in the admin's certificate.
        by: String,
        reason: String,
    },
    /// Accepts them again.
    Reinstate { holder: Holder },
    /// Applies newer rules from now on.
    RaiseVersion(ClusterVersion),
    /// Something began that people want to know. A leader logs [`Action::Notices`]; converted logs have this and the next.
    NoticeBegins { topic: Topic, text: String },
    /// It is over.
    NoticeEnds {
        topic: Topic,
        /// The message for people. If it is empty, none is sent.
        text: String,
    },
    /// A rollout begins, goes on or pauses.
    Rollout {
        service: ServiceName,
        change: RolloutChange,
    },
    /// The notices up to this one were delivered to a channel.
    NoticesDelivered {
        /// The channel's name in the nodes' configuration.
        channel: String,
        up_to: u64,
    },
    /// What the leader found out about some records, on their way to the decision of `epoch`.
    Delivery {
        service: ServiceName,
        epoch: Epoch,
        reports: Vec<(Record, RecordReport)>,
    },
    /// The leader has applied the decision of `epoch`. So the wait of its primary for the lease may count from this entry.
    BeginLeaseWait { service: ServiceName, epoch: Epoch },
    /// Allows a test of a provider to create, change and remove this scratch record. Always inside [`Action::Audited`].
    ProviderTestStarted(Record),
    /// A test of a provider has ended, and nobody touches its record any more.
    ProviderTestEnded {
        /// The index of the entry that allowed it.
        started: u64,
        outcome: AuditOutcome,
    },
    /// Asks for all traffic to leave a region, and to stay away.
    Drain {
        region: RegionName,
        by: String,
        reason: String,
        lasts: Option<Duration>,
    },
    /// Ends a drain.
    Undrain { region: RegionName },
    /// As [`Action::Freeze`], for a time.
    FreezeFor {
        service: Option<ServiceName>,
        freeze: Freeze,
        lasts: Duration,
    },
    /// As [`Action::FreezeFor`], and it leaves somebody else's freeze alone. From version 2 on; from version 3 on it is a deploy.
    FreezeOwn {
        service: ServiceName,
        freeze: Freeze,
        lasts: Duration,
    },
    /// Ends only a timed freeze that was set under this name. From version 2 on.
    UnfreezeOwn { service: ServiceName, by: String },
    /// Notices begin and end. One entry has many, so that they do not compete with the failover that they are about.
    Notices(Vec<NoticeChange>),
    /// The steps that the switch of `epoch` began go on.
    Step {
        service: ServiceName,
        epoch: Epoch,
        report: StepReport,
    },
    /// A person approves the switch of `epoch`, or retries or skips one of its steps.
    Intervene {
        service: ServiceName,
        epoch: Epoch,
        intervention: Intervention,
        by: String,
        reason: String,
    },
    /// The leader has checked a gate.
    Gate {
        service: ServiceName,
        sample: GateSample,
    },
    /// The watchdog of a region has asked for a lease.
    Watchdog {
        service: ServiceName,
        region: RegionName,
    },
    /// The leader has applied the file of `revision`. So no lease after this entry is longer than that file says.
    LeaseShortened { service: ServiceName, revision: u64 },
    /// As [`Action::Watchdog`], with what it says about itself. From version 1 on.
    WatchdogReport {
        service: ServiceName,
        report: Box<WatchdogReport>,
        certificate: WatchdogCertificate,
    },
    /// From version 1 on.
    #[serde(rename = "Upkeep")]
    WatchdogCommand {
        service: ServiceName,
        #[serde(rename = "upkeep")]
        command: WatchdogCommand,
    },
    /// As [`Action::Drain`], for one server. This and the next exist from version 1 on.
    DrainServer {
        address: IpAddr,
        by: String,
        reason: String,
        lasts: Option<Duration>,
    },
    /// Ends the drain of a server.
    UndrainServer { address: IpAddr },
    /// The leader has read a TTL that the file does not tell; `None` once the file does. From version 1 on.
    TtlFound {
        service: ServiceName,
        record: Record,
        ttl: Option<u32>,
    },
    /// A write of these values got no answer, and may still arrive. This and the following exist from version 3 on.
    WriteUnanswered {
        service: ServiceName,
        record: Record,
        values: BTreeSet<RecordValue>,
    },
    /// Such a write has arrived, and is corrected.
    WriteArrived {
        service: ServiceName,
        record: Record,
        values: BTreeSet<RecordValue>,
    },
    /// The file of `revision` has no `fall`, and gets the default of this version: its failures count among so many checks.
    TakeDefaultFall {
        service: ServiceName,
        revision: u64,
        among: u32,
    },
    /// Freezes all these services for one job, or none.
    BeginDeploy {
        services: BTreeSet<ServiceName>,
        id: DeployId,
        freeze: Freeze,
        lasts: Duration,
    },
    /// The job's script has ended. Each service stays frozen until the nodes have seen it up.
    FinishDeploy {
        services: BTreeSet<ServiceName>,
        id: DeployId,
        by: String,
    },
    /// A drain of one job, beside those of others.
    DrainOwn {
        target: DrainTarget,
        by: String,
        reason: String,
        lasts: Duration,
    },
    /// Ends the drain of one job that has this name.
    UndrainOwn { target: DrainTarget, by: String },
    /// Allows the leader to delete the fences of one service or of all, before that service or the cluster ends.
    ReleaseFences { service: Option<ServiceName> },
    /// A browser signs in to the status page, or out.
    SignIn(SignInChange),
    /// The leader sees these servers forward their visitors, and no others.
    Forwarded {
        service: ServiceName,
        servers: BTreeSet<IpAddr>,
    },
}

impl Action {
    /// The action without its [`Action::Audited`] wrapper.
    pub fn inner(&self) -> &Self {
        match self {
            Self::Audited { action, .. } => action.inner(),
            plain => plain,
        }
    }

    /// The same by value.
    #[must_use]
    pub fn into_inner(self) -> Self {
        match self {
            Self::Audited { action, .. } => action.into_inner(),
            plain => plain,
        }
    }

    /// What the audit log keeps of this action; `None` if no person asked for it. `file` has the present file of each service.
    pub(crate) fn to_audit<'f>(
        &self,
        file: impl Fn(&ServiceName) -> Option<&'f str>,
    ) -> Option<AuditAction> {
        Some(match self {
            Self::ApplyService {
                service, source, ..
            } => {
                let changes = file(&service.name)
                    .map(|old| changed_lines(old, source))
                    .unwrap_or_default();
                AuditAction::ApplyService {
                    service: service.name.clone(),
                    changes,
                }
            }
            Self::RemoveService { service } => AuditAction::RemoveService {
                service: service.clone(),
            },
            Self::Authorise(Intent {
                service,
                epoch,
                to,
                cause,
                ..
            }) => {
                if cause.capabilities().author != Author::Person {
                    return None;
                }
                let service = service.clone();
                let to = to.clone();
                let reason = cause.reason().to_owned();
                if let Cause::Manual { overrides, .. } = cause {
                    let overrides = overrides.iter().map(ToString::to_string).collect();
                    AuditAction::Switch {
                        service,
                        to,
                        epoch: *epoch,
                        overrides,
                        reason,
                        is_outage: cause.declares_outage(),
                    }
                } else {
                    AuditAction::Abort {
                        service,
                        to,
                        epoch: *epoch,
                        reason,
                    }
                }
            }
            Self::Freeze { service, freeze } => AuditAction::Freeze {
                service: service.clone(),
                reason: freeze.reason.to_string(),
                lasts: None,
            },
            Self::FreezeFor {
                service,
                freeze,
                lasts,
            } => AuditAction::Freeze {
                service: service.clone(),
                reason: freeze.reason.to_string(),
                lasts: Some(*lasts),
            },
            Self::FreezeOwn {
                service,
                freeze,
                lasts,
            } => AuditAction::Freeze {
                service: Some(service.clone()),
                reason: freeze.reason.to_string(),
                lasts: Some(*lasts),
            },
            Self::UnfreezeOwn { service, .. } => AuditAction::Unfreeze {
                service: Some(service.clone()),
            },
            Self::BeginDeploy {
                services,
                freeze,
                lasts,
                ..
            } => AuditAction::of_deploy(services, freeze.reason.to_string(), *lasts),
            Self::FinishDeploy { services, .. } => AuditAction::FinishDeploy {
                services: services.clone(),
            },
            Self::DrainOwn {
                target,
                reason,
                lasts,
                ..
            } => AuditAction::of_drain(target.clone(), reason.clone(), *lasts),
            Self::UndrainOwn { target, .. } => match target.clone() {
                DrainTarget::Region(region) => AuditAction::Undrain { region },
                DrainTarget::Server(address) => AuditAction::UndrainServer { address },
            },
            Self::Drain {
                region,
                reason,
                lasts,
                ..
            } => AuditAction::Drain {
                region: region.clone(),
                reason: reason.clone(),
                lasts: *lasts,
            },
            Self::Intervene {
                service,
                epoch,
                intervention,
                reason,
                ..
            } => AuditAction::Intervene {
                service: service.clone(),
                epoch: *epoch,
                intervention: intervention.clone(),
                reason: reason.clone(),
            },
            Self::WatchdogCommand { service, command } => AuditAction::WatchdogCommand {
                service: service.clone(),
                command: command.clone(),
            },
            Self::DrainServer {
                address,
                reason,
                lasts,
                ..
            } => AuditAction::DrainServer {
                address: *address,
                reason: reason.clone(),
                lasts: *lasts,
            },
            Self::UndrainServer { address } => AuditAction::UndrainServer { address: *address },
            Self::Undrain { region } => AuditAction::Undrain {
                region: region.clone(),
            },
            Self::Unfreeze { service } => AuditAction::Unfreeze {
                service: service.clone(),
            },
            Self::Rollout {
                change: RolloutChange::Complete | RolloutChange::Guard { .. },
                ..
            } => return None,
            Self::Rollout { service, change } => AuditAction::Rollout {
                service: service.clone(),
                change: change.clone(),
            },
            Self::MembershipChangeStarted(change) => AuditAction::Membership(change.clone()),
            Self::ReleaseFences { service } => AuditAction::DeleteFences {
                service: service.clone(),
            },
            Self::SignIn(SignInChange::Redeem { .. }) => AuditAction::SignIn,
            Self::RaiseVersion(version) => AuditAction::TakeVersion(version.number),
            Self::ProviderTestStarted(record) => AuditAction::TestProvider(record.clone()),
            Self::Revoke { holder, reason, .. } => AuditAction::Revoke {
                holder: holder.clone(),
                reason: reason.clone(),
            },
            Self::Reinstate { holder } => AuditAction::Reinstate {
                holder: holder.clone(),
            },
            _ => return None,
        })
    }
}

/// What the state answers to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// It took effect.
    Done,
    /// There was nothing to change.
    Unchanged,
    /// The reports were read.
    Reports {
        /// The nodes that must send a full report next, and the number that it must exceed.
        needs_full: Vec<(NodeId, u64)>,
    },
    /// A switch is authorised under this epoch.
    Authorised(Epoch),
    /// The state forbids the command and has not changed.
    Refused(Refusal),
    /// A membership change or a test of a provider is in the audit log, at this index.
    Started(u64),
}

impl Response {
    pub fn done_if(has_changed: bool) -> Self {
        if has_changed {
            Self::Done
        } else {
            Self::Unchanged
        }
    }

    /// The same as an outcome for the audit log.
    pub(crate) fn to_audit(&self) -> AuditOutcome {
        match self {
            Self::Done | Self::Authorised(_) | Self::Reports { .. } => AuditOutcome::Done,
            Self::Unchanged => AuditOutcome::Unchanged,
            Self::Started(_) => AuditOutcome::Started,
            Self::Refused(refusal) => AuditOutcome::Forbidden(refusal.clone()),
        }
    }
}
