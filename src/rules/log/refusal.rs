//! Why the state refuses a command, for the operator who asked.

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::intervention::StepRefusal;
use crate::decision::rollout::Rollout;
use crate::decision::rules::Rule;
use crate::decision::sentence::Sentence;
use crate::decision::target::DrainTarget;
use crate::log::revocation::REVOCATIONS_LIMIT;
use crate::model::effect::Effect;
use crate::model::names::{Epoch, NodeId, RegionName, ServiceName};
use crate::model::record::Record;
use crate::model::text::human_duration;
use crate::reports::node::ENDPOINTS_LIMIT;
use crate::writer::commands::WatchdogRefusal;

/// How many deploys or drains can hold one service, region or server at a time.
pub const JOBS_LIMIT: usize = 100;

/// Why the state refuses a command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Refusal {
    #[error("there is no service `{0}`")]
    NoService(ServiceName),
    #[error("service `{service}` has no region `{region}`")]
    NoRegion {
        service: ServiceName,
        region: RegionName,
    },
    #[error("the service's epoch is {current}, not {expected}: another switch came first")]
    Epoch {
        /// The current epoch that the command expected.
        expected: Epoch,
        /// The current epoch.
        current: Epoch,
    },
    #[error("`{0}` is the active region already")]
    AlreadyActive(RegionName),
    #[error("rule `{rule}` blocks it: {detail}")]
    Rule { rule: Rule, detail: Sentence },
    /// The command is about a switch that is over, or has not come that far.
    #[error("epoch {0} is not open")]
    NotOpen(Epoch),
    #[error("the switch of epoch {0} is still open: wait until it is observed")]
    SwitchOpen(Epoch),
    #[error("`{0}` is the active region and must stay in the service: switch away from it first")]
    ActiveRegionRemoved(RegionName),
    #[error("the record was changed to `{0}`, which is down, a second time in this outage")]
    Restored(RegionName),
    #[error("the record is adopted already")]
    Adopted,
    #[error("the cluster would have {0} endpoints, and the limit is {ENDPOINTS_LIMIT}")]
    TooManyEndpoints(usize),
    #[error("no switch is under way, epoch {0} is over: to move the service, start a switch")]
    NothingToAbort(Epoch),
    #[error(
        "epoch {0} leaves no region, or is a way back itself, so nothing is there to go back to: start a switch"
    )]
    NothingToGoBackTo(Epoch),
    /// Another service has this name at this provider. Both would write one fence.
    #[error(
        "service `{service}` cannot have {record}: service `{owner}` has {owner_record}, and both would write one marker; put \
         them into one service, or take one of them out"
    )]
    RecordConflict {
        /// The service that was to be applied.
        service: ServiceName,
        record: Box<Record>,
        /// The service that has the name already.
        owner: ServiceName,
        /// The record of that service.
        owner_record: Box<Record>,
    },
    /// The new service file changes DNS in this way, and that is not what the caller confirmed.
    #[error("this change was not confirmed: {0}")]
    Unconfirmed(Effect),
    #[error("epoch {epoch} is under way to `{to}` already")]
    UnderWay { epoch: Epoch, to: RegionName },
    #[error("a service cannot have a time of {}: use 1 ms to 366 days", human_duration(*.0))]
    ImpossibleTime(Duration),
    #[error(
        "node {0} is a member: `quoratectl member remove {0}` removes it, and then no node accepts its certificate"
    )]
    IsMember(NodeId),
    #[error(
        "{REVOCATIONS_LIMIT} revocations are in force, which is the limit: a new CA makes all of them unnecessary"
    )]
    TooManyRevocations,
    #[error(
        "Quorate only observes `{0}` and writes nothing: to let it switch, remove `mode = \"observe\"` from the service file, then \
         run `quoratectl service apply FILE`"
    )]
    ObserveOnly(ServiceName),
    /// Also returned when a leader proposes a step that is not due.
    #[error("`{0}` has no running rollout: see `quoratectl rollout status {0}`")]
    NoRollout(ServiceName),
    /// Only in audit entries of earlier releases, which did not keep the service. See [`Self::RolloutRunning`].
    #[error(
        "a rollout to `{0}` is under way: wait until it is complete, or run `quoratectl rollout abort SERVICE`"
    )]
    RolloutUnderWay(RegionName),
    #[error(
        "`{0}` is preferred, so traffic would return there by itself: set failback = \"manual\" first"
    )]
    WouldFailBack(RegionName),
    #[error(
        "this change takes {length} bytes in the log, and the limit is {limit}: make it smaller"
    )]
    TooLong { length: usize, limit: usize },
    #[error(
        "`{region}` is down, and traffic may have left it already: if you know that it works, run `quoratectl switch start \
         {service} --to {region} --override candidate-up`"
    )]
    WayBackDown {
        service: ServiceName,
        region: RegionName,
    },
    #[error(
        "`{0}` was removed from the service, so nothing is there to go back to: start a switch"
    )]
    WayBackRemoved(RegionName),
    #[error(
        "a service without records has no weights, because a node only answers whether a region is active: roll out `{0}` with \
         `--steps 100`"
    )]
    StepsWithoutRecords(ServiceName),
    #[error(
        "a rollout to `{to}` is under way: wait until it is complete, or run `quoratectl rollout abort {service}`"
    )]
    RolloutRunning {
        service: ServiceName,
        to: RegionName,
    },
    #[error("no service has a region `{0}`: see `quoratectl region list`")]
    UnknownRegion(RegionName),
    #[error(
        "all regions of `{0}` are active, so there is nothing to roll out: `quoratectl region drain REGION --reason TEXT` takes one out"
    )]
    ActiveActive(ServiceName),
    #[error(
        "the cluster was restored, and that freeze must not end by itself: check the services, then run `quoratectl unfreeze`"
    )]
    RestoreUnconfirmed,
    #[error("{service} is frozen by {by}, and only an operator can change that")]
    FrozenByOther { service: ServiceName, by: String },
    #[error("this change is not due")]
    NotDue,
    #[error(
        "`{0}` is drained, and traffic may have left it already: run `quoratectl region undrain {0}` first"
    )]
    WayBackDrained(RegionName),
    #[error(transparent)]
    Steps(#[from] StepRefusal),
    #[error(transparent)]
    #[serde(rename = "Upkeep")]
    WatchdogCommand(#[from] WatchdogRefusal),
    #[error("no service has a server with the address {0}: see `quoratectl server list`")]
    UnknownServer(IpAddr),
    #[error(
        "`{0}` has too few servers without its drained ones: see `quoratectl server list`, and undrain one first"
    )]
    WayBackLacksServers(RegionName),
    #[error("{target} is drained by {by}, and only an operator can change that")]
    DrainedByOther { target: DrainTarget, by: String },
    #[error(
        "{JOBS_LIMIT} jobs hold this already, which is the limit: wait for their end, or ask an operator to end their holds"
    )]
    TooManyJobs,
}

impl Rollout {
    /// Why its service cannot be changed while it runs.
    pub(crate) fn refuse_change(&self, service: &ServiceName) -> Refusal {
        Refusal::RolloutRunning {
            service: service.clone(),
            to: self.plan.to.clone(),
        }
    }
}
