//! Why the state is as it is, for people.
//!
//! The replicated state has no texts of its own, only these values and texts that came with an entry. Releases may word them
//! differently, while nodes of both have equal states (invariant 8).

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::{ActionName, GuardName, RegionName, Site, StepName};
use crate::model::text::{human_duration, join};
use crate::model::window::{Window, instant};
use crate::reports::verdict::Tally;
use crate::sabotage::Sabotage;

/// A sentence, or a part of one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(tag = "kind", content = "values")]
pub enum Sentence {
    #[error("no region is active yet: the record is not adopted")]
    NotAdopted,
    #[error("{region} is coming back: its last probe passed at {} of {} sites", .1.up, .1.sites, region = .0)]
    ComesBack(RegionName, Tally),
    #[error("{region} begins to fail: its last probe failed at {} of {} sites", .1.down, .1.sites, region = .0)]
    BeginsToFail(RegionName, Tally),
    #[error("{} of {} sites report {region} up, {} needed", .1.up, .1.sites, .1.needed, region = .0)]
    SitesUp(RegionName, Tally),
    #[error("{} of {} sites report {region} down, {} needed", .1.down, .1.sites, .1.needed, region = .0)]
    SitesDown(RegionName, Tally),
    #[error("{} of {} sites see {region} fail more often than `fall` allows, {} needed", .1.down, .1.sites, .1.needed, region = .0)]
    SitesDegraded(RegionName, Tally),
    #[error("{} of {} sites have seen {region} clean for long enough, {} needed", .1.up, .1.sites, .1.needed, region = .0)]
    SitesClean(RegionName, Tally),
    #[error("{0} is degraded")]
    Degraded(RegionName),
    #[error("{0} fails often itself, so it takes over only after {1} failures in a row")]
    Unreliable(RegionName, u32),
    #[error("with this `fall`, only failures in a row move traffic")]
    NoTolerance,

    #[error("not frozen")]
    NotFrozen,
    #[error("{} frozen by {by}: {reason}", if *.is_whole_cluster { "cluster" } else { "service" })]
    Frozen {
        is_whole_cluster: bool,
        by: String,
        reason: Box<Sentence>,
    },
    #[error("switched to {0}, which was down")]
    SwitchedToDown(RegionName),
    #[error("switched to {0}, which was degraded")]
    SwitchedToDegraded(RegionName),
    #[error(
        "this cluster was restored and writes nothing; check its services, then run `quoratectl unfreeze`"
    )]
    Restored,
    #[error("{} (frozen by {by} before: {reason})", Sentence::Restored)]
    RestoredFrozen { by: String, reason: Box<Sentence> },

    #[error("not checked while {0} is not up")]
    NotUp(RegionName),
    #[error("{region} {} up long enough", if Sabotage::NextRelease.active() { "has been" } else { "is" }, region = .0)]
    Steady(RegionName),
    #[error("{} left until {region} is up long enough ({switches} automatic switch{} in the last hour)", human_duration(*.left), if *.switches == 1 { "" } else { "es" })]
    NotSteady {
        region: RegionName,
        left: Duration,
        switches: u32,
    },

    #[error("no maintenance windows")]
    NoWindows,
    #[error("no wall time is known yet")]
    NoWallTime,
    #[error("`{window}` is open until {}, {} left", instant(*.until), human_duration(*.left))]
    WindowOpen {
        window: Window,
        until: u64,
        left: Duration,
    },
    #[error("none open, the next at {}", instant(*.0))]
    NextWindow(u64),
    #[error("all maintenance windows are over")]
    WindowsOver,

    #[error("automatic")]
    AutomaticFailback,
    #[error("manual: only a person moves traffic back")]
    ManualFailback,
    #[error("{guard} of {region} is {detail}, as {site} sees it")]
    Guard {
        guard: GuardName,
        region: RegionName,
        site: Site,
        detail: String,
    },
    #[error("{0} is not preferred to the active region")]
    NotPreferred(RegionName),
    #[error("no record is known to have values of others")]
    NoForeignValues,
    #[error("the records with values of others stay as they are, and the other records move")]
    SkipsForeignRecords,
    #[error(
        "the records are not adopted yet, so a switch would run none of its steps. Override this only for the region that already takes the writes"
    )]
    SkipsSteps,
    #[error("the service has no records")]
    NoRecords,
    #[error("a marker has a later epoch than this cluster knows")]
    FenceAhead,
    #[error("did not answer the new values: {}", .0.join(", "))]
    OutdatedNameservers(Vec<String>),

    #[error("{table} in {region} is {status}")]
    Replica {
        table: String,
        region: String,
        status: String,
    },
    #[error("{table} in {region} is not known: {why}")]
    UnknownReplica {
        table: String,
        region: String,
        why: Box<Sentence>,
    },
    #[error("{0} has no table")]
    NoTable(RegionName),
    #[error("not read yet")]
    NotRead,
    #[error("not read since the election")]
    NotReadInTerm,
    #[error("not read since {0} is active")]
    NotReadSince(RegionName),
    #[error("last read {} ago", human_duration(*.0))]
    LastRead(Duration),
    #[error("last heartbeat seen in {region} is {} {age}", human_duration(*.bound))]
    Heartbeat {
        region: String,
        bound: Duration,
        age: Box<Sentence>,
    },
    #[error("old")]
    Old,
    #[error("older than the verdict on {0}, and was read before it")]
    OlderThanVerdict(RegionName),
    #[error("older than the outage")]
    OlderThanOutage,
    #[error("older than the outage, because heartbeat writes failed long before it")]
    MuchOlderThanOutage,
    #[error("old, and {region} has accepted no heartbeat for {}", human_duration(*.silent))]
    OldAndRefused {
        region: RegionName,
        silent: Duration,
    },
    #[error("{} ({text})", compare(*.bound, *.limit))]
    Lag {
        bound: Option<Duration>,
        limit: Option<Duration>,
        text: Box<Sentence>,
    },
    #[error("{why}; it was {} when it was last known", human_duration(*.lag))]
    LastKnownLag { why: String, lag: Duration },
    #[error("older than the first that failed, {} before the verdict; writes after that are not counted", human_duration(*.0))]
    OlderThanTableOutage(Duration),
    #[error("the table is strongly consistent across regions")]
    StronglyConsistent,
    #[error("{gate}; it holds a failover for {} at most", human_duration(*.limit))]
    HoldLimit {
        gate: Box<Sentence>,
        limit: Duration,
    },
    #[error("{gate}; it has held the failover for max_gate_hold ({})", human_duration(*.limit))]
    HeldLongEnough {
        gate: Box<Sentence>,
        limit: Duration,
    },

    #[error("has not reported yet")]
    NotReported,
    #[error("has not reported since the election")]
    NotReportedInTerm,
    #[error("blind: {0}")]
    Blind(String),
    #[error("has not probed it yet")]
    NotProbed,
    #[error("silent for {}", human_duration(*.0))]
    Silent(Duration),
    #[error("{count} of {needed} failures: {reason}")]
    Failures {
        count: u32,
        needed: u32,
        reason: String,
    },
    #[error("{count} of {needed} successes")]
    Successes { count: u32, needed: u32 },
    #[error("{0} of {0} probes pass")]
    AllPass(u32),
    #[error("probe {0}: {1}")]
    OfProbe(usize, Box<Sentence>),
    #[error("cannot probe it: {0}")]
    CannotProbe(String),
    #[error("{bad} of the last {among} checks went wrong: {reason}")]
    Lapses { bad: u8, among: u32, reason: String },

    #[error("{0}, until {until}", until = instant(*.1))]
    Until(Box<Sentence>, u64),
    #[error("{region} is drained by {by}: {reason}")]
    Drained {
        region: RegionName,
        by: String,
        reason: Box<Sentence>,
    },
    #[error("{0} is not drained")]
    NotDrained(RegionName),
    #[error("{0} is drained, but it is the last resort")]
    LastResort(RegionName),
    #[error("switched to {0}, which was drained")]
    SwitchedToDrained(RegionName),
    #[error(
        "without {region} the records have {staying} of the regions, and `min_active` is {least}"
    )]
    Staying {
        region: RegionName,
        staying: usize,
        least: usize,
    },
    #[error("no other active region can take the traffic of {0}")]
    NoSurvivor(RegionName),
    #[error("{} of {} sites report {region} up without its dead addresses, {} needed", .1.up, .1.sites, .1.needed, region = .0)]
    PartlyUp(RegionName, Tally),
    /// The addresses are texts, because serde cannot read others from a binary format inside this enum.
    #[error("{}", describe_addresses(.0))]
    Addresses(Vec<(String, Tally)>),
    #[error("{0}: {1}")]
    OfAction(ActionName, Box<Sentence>),
    #[error("the service file skips it in an outage")]
    SkippedInOutage,
    #[error("skipped by {by}: {reason}")]
    SkippedBy { by: String, reason: String },
    #[error("the old lease has ended")]
    LeaseEnded,
    #[error("no wait, because {0} has stopped the writes")]
    SparedBy(StepName),
    #[error(
        "{0} had no watchdog, so its writes may not stop with its lease: stop them yourself before you skip this step"
    )]
    NoWatchdog(RegionName),
    #[error("no lag was measured")]
    NoLag,
    #[error("no step has stopped the writes in {0}")]
    NotFenced(RegionName),
    #[error(
        "from the last write that {0} saw arrive until the old lease could end; an estimate until the fence phase is over"
    )]
    LossExpected(ActionName),
    #[error(
        "from the last write that {0} saw arrive until the end of the fence phase, with the rest of the old lease"
    )]
    LossUntilFence(ActionName),
    #[error("measured by {0} after the fence")]
    LossAfterFence(StepName),
    /// This and the following exist from version 1 on.
    #[error("{}", join(.0, "; "))]
    All(Vec<Sentence>),
    #[error("{server} is drained by {by}: {reason}")]
    ServerDrained {
        server: String,
        by: String,
        reason: Box<Sentence>,
    },
    #[error("{0} has too few servers, because {1}")]
    MissesServer(RegionName, Box<Sentence>),
    #[error("{0}; but it is the last resort")]
    InSpiteOf(Box<Sentence>),
    #[error("{0} is not drained")]
    ServerNotDrained(String),
    #[error("{0} is drained, but it is the last resort")]
    ServerLastResort(String),
    #[error("{} of {} sites see {server} fail more often than `fall` allows", .1.down, .1.sites, server = .0)]
    ServerDegraded(String, Tally),
    #[error("{0} is flapping: it has left {1} times in the last hour, and waits longer each time")]
    Flapping(String, u32),
    #[error("only {ready} of the {all} servers of {region} are up and not drained")]
    FewServers {
        region: RegionName,
        ready: usize,
        all: usize,
    },
    #[error("a drain waits for traffic to leave {0}, and no window holds that")]
    DrainedInWindow(RegionName),
    #[error("{} die in turn as they get traffic{}: if load is the cause, add capacity, or shed load", join(.targets, " and "), if *.is_spread { ", so it is spread over them whatever the probes find" } else { "" })]
    Overload {
        targets: Vec<String>,
        is_spread: bool,
    },
    /// From version 2 on.
    #[error("{server} has never passed, and {} of {} sites see it fail", .1.down, .1.sites, server = .0)]
    NeverPassed(String, Tally),
    #[error(
        "{0} may fail only because its database has had no lease, so its probes do not count yet"
    )]
    OwnFence(RegionName),
    #[error("{region} may fail only because its database has no lease: it gets one in {}", human_duration(*.1), region = .0)]
    LeaseComes(RegionName, Duration),
    #[error(
        "{0} may fail only because no watchdog there has heard of the restore: give each the address of a node"
    )]
    NoLeaseSinceRestore(RegionName),
    #[error("{0} has stopped the writes, and the watchdogs have confirmed the switch")]
    ConfirmedAfter(StepName),
    /// From version 3 on.
    #[error("older than the verdict; in the last {} of that, the old table took no heartbeats", human_duration(*.0))]
    OlderThanVerdictAfterTable(Duration),
    /// It came with an entry.
    #[error("{0}")]
    #[serde(untagged)]
    Text(String),
}

impl Sentence {
    /// Whether it says that Quorate itself may have caused the failures of the primary.
    pub fn is_about_own_fence(&self) -> bool {
        matches!(
            self,
            Self::OwnFence(_) | Self::LeaseComes(..) | Self::NoLeaseSinceRestore(_)
        )
    }
}

impl Sentence {
    /// Several in a row.
    pub(crate) fn all(parts: Vec<Self>) -> Self {
        <[Self; 1]>::try_from(parts).map_or_else(Self::All, |[only]| only)
    }
}

fn describe_addresses(addresses: &[(String, Tally)]) -> String {
    let describe = |(address, tally): &(String, Tally)| {
        let Tally {
            up, down, sites, ..
        } = tally;
        if up > down {
            format!("{up} of {sites} sites report {address} up")
        } else {
            format!("{down} of {sites} sites report {address} down")
        }
    };
    join(addresses.iter().map(describe), ", ")
}

fn compare(bound: Option<Duration>, limit: Option<Duration>) -> String {
    let measured = bound.map_or_else(|| "not known".to_owned(), human_duration);
    match limit.map(human_duration) {
        None => format!("{measured}, no limit"),
        Some(allowed) if bound.is_none() => format!("{measured}, {allowed} allowed"),
        Some(allowed) => format!(
            "{measured} {} {allowed}",
            if bound <= limit { '≤' } else { '>' }
        ),
    }
}

impl<T: Into<String>> From<T> for Sentence {
    fn from(text: T) -> Self {
        Self::Text(text.into())
    }
}
