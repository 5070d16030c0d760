//! A node's report: its runs of equal observations, as changes since its last report.
//!
//! A **full** report (`base: None`) names every run of the node. A **delta** names only the runs with news since the report
//! numbered `base`. Every other run goes on: if the probing of an endpoint stalls, the delta must name it in `lost`.
//!
//! A run is news while its count is at most the greater of rise and fall, because opinions form there. It is news when its
//! outcome, its failing dependencies, its warnings or its [recent lapses](Recent) change, and once more, with the final count, when it ends. So no outcome is lost, and a
//! steady state costs nothing, however many endpoints there are.
//!
//! # What the state does with a report
//! Let `last` be the number of the last report that it accepted from the node (0: none).
//!
//! 1. **Accept or refuse.** A full report is accepted iff `seq > last`. A delta is accepted iff `base == last`,
//!    `seq > last`, and the state knows at most `unchanged` runs of the node besides those that the report names in `runs`
//!    or `lost`. A refusal changes nothing and tells the node `last`; the node then sends a full report numbered above it.
//! 2. **Knowing fewer than `unchanged` runs is no reason to refuse.** The log removed an endpoint that the node, some entries
//!    behind, still probes. A refusal would ask for full reports in a loop until the node catches up. Knowing more is a fault:
//!    the state would keep a run fresh that nobody observes.
//! 3. **A full report replaces** all runs of the node. So does a `blind` one without `unchanged` runs. `lost` removes those named.
//! 4. **The runs of one endpoint come in order.** `before` is the final count of the run numbered one less, which had the
//!    other outcome; it is given whether or not the state knows that run. Where it is missing, the earlier run was dropped
//!    (blind, lost, or too many ended runs for the node's memory) and says nothing. A run with a lower number than the known
//!    one, or the same number and a lower count, was reported before: reporting it twice changes nothing.
//! 5. **An endpoint that the state does not know** was removed: its runs are ignored.
//! 6. **A state that drops runs for any other reason** (a new term) keeps `last` and refuses the node's deltas until its next
//!    full report. If it dropped `last` too, a full report that was delayed on the way could overwrite a newer one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::{EndpointId, NodeId, RegionName, ServiceName};
use crate::model::service::{Check, Probe};
use crate::model::shared_map::SharedMap;
use crate::model::text::{clip, cut};
use crate::model::tolerance::{Recent, Tolerance};
use crate::reports::setup::SetupReport;
use crate::reports::timing::{ReportedStreak, Timing};
use crate::reports::warning::Warnings;

/// How many endpoints a cluster probes at most, all services together.
pub const ENDPOINTS_LIMIT: usize = 10_000;

/// The longest dependency name or cause in a report, in bytes.
pub const DETAIL_LIMIT: usize = 160;

/// The longest name of a probe in a reason, in characters.
const PLACE_LIMIT: usize = 80;

/// The longest reason or warning in a report, in bytes: a cause, a probe and an address.
pub const REASON_LIMIT: usize = 300;

/// The longest name of a control or zone in a report, in characters. It contains a host or domain name.
const NAME_LIMIT: usize = 400;

/// The longest reason of a blindness, in characters. It names several controls.
const BLIND_LIMIT: usize = 2_000;

/// How many failing dependencies a run names.
pub const DEPENDENCIES_LIMIT: usize = 8;

/// A report takes no further run once its runs have this length in bytes. What is left out follows in the next one, so that a
/// report always fits into a log entry.
pub const REPORT_LIMIT: usize = 256 * 1024;

/// How many controls and how many peers a self-check names.
pub const SELF_CHECK_LIMIT: usize = 64;

/// How many zones a self-check names.
pub const ZONES_LIMIT: usize = 300;

/// How many services [`RecordChecks`] names.
pub const NAMED_SERVICES_LIMIT: usize = 300;

/// For how many endpoints a self-check says why the node cannot probe them.
pub const TROUBLES_LIMIT: usize = 100;

/// For how many services a self-check says what DNS answers.
const DNS_OPINIONS_LIMIT: usize = 1_000;

/// How many tables a node checks.
pub const TABLES_LIMIT: usize = 100;

/// One probe of one region of one service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// Its number; a changed probe gets a new one.
    pub id: EndpointId,
    pub service: ServiceName,
    pub region: RegionName,
    /// The service's other regions. An answer that names one of them comes from the wrong backend.
    pub other_regions: Vec<RegionName>,
    /// The addresses that only those have. If the probe's name leads to one, the result says nothing about this region.
    pub foreign_addresses: Vec<IpAddr>,
    /// What to ask, and how often.
    pub probe: Probe,
    /// The time between two probes while it is not known whether a failure lasts; at most the interval.
    pub confirm_interval: Duration,
    /// The greater of rise and fall. Up to this count every observation is reported, because it may change the opinion.
    pub report_threshold: u32,
    /// So many failures in a row make it down.
    pub fall: u32,
    /// So many passes in a row make it up.
    pub rise: u32,
    /// That of the policy, if it has one.
    pub tolerance: Option<Tolerance>,
    /// `None` unless its service is being deployed.
    pub deploy: Option<DeployWatch>,
}

/// What a node must know of the deploys of an endpoint's service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeployWatch {
    /// The index of the last entry that ended a script. See [`SelfCheck::passed_after_script`].
    pub script_end: Option<u64>,
}

impl Endpoint {
    /// How long the endpoint may go without a completed observation before the node reports it as lost: two intervals and a
    /// timeout, so that one skipped probe is not a loss.
    pub fn max_wait(&self) -> Duration {
        self.probe
            .interval
            .saturating_mul(2)
            .saturating_add(self.probe.timeout)
    }
}

/// Everything that a node probes, in order of the endpoints' numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Catalogue {
    /// The endpoints, each with its own number.
    pub endpoints: Vec<Endpoint>,
}

/// The result of one probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// Everything that was configured matched.
    #[serde(rename = "p")]
    Pass,
    /// Something did not.
    #[serde(rename = "f")]
    Fail,
}

/// One answer of one endpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observation {
    pub outcome: Outcome,
    /// Why it failed, in words (`status 503, expected 200`), or how slow it was; else empty. It contains no secret, and
    /// of a body only the names of failing dependencies.
    pub reason: String,
    /// Whether it passed, but took longer than `max_latency`.
    pub is_slow: bool,
    pub warnings: Warnings,
    /// The address that was asked, if there was one.
    pub address: Option<IpAddr>,
    /// The dependencies that the endpoint itself reports as failing, sorted.
    pub dependencies: Vec<String>,
}

impl Observation {
    /// Everything matched.
    #[must_use]
    pub fn pass() -> Self {
        Self {
            outcome: Outcome::Pass,
            reason: String::new(),
            is_slow: false,
            warnings: Warnings::new(),
            address: None,
            dependencies: Vec::new(),
        }
    }

    /// Something did not match.
    #[must_use]
    pub fn fail(reason: &str) -> Self {
        Self {
            outcome: Outcome::Fail,
            reason: clean(reason),
            ..Self::pass()
        }
    }

    /// Whether it failed or was slow.
    pub fn is_bad(&self) -> bool {
        self.outcome == Outcome::Fail || self.is_slow
    }

    /// The same, with the probe and the address named in its texts.
    #[must_use]
    pub fn naming(mut self, check: &Check) -> Self {
        if !self.is_bad() && self.warnings.is_empty() {
            return self;
        }
        let mut place = clip(&check.to_string(), PLACE_LIMIT);
        if let Some(address) = self.address.map(|it| it.to_string())
            && check.target().is_some_and(|target| target.host != address)
        {
            place = format!("{place} at {address}");
        }
        if let Some(proxy) = check.access().and_then(|access| access.proxy.as_ref()) {
            place = format!("{place}, through the proxy {proxy}");
        }
        for text in self.warnings.values_mut().chain([&mut self.reason]) {
            if !text.is_empty() {
                *text = cut(&format!("{} ({place})", clean(text)), REASON_LIMIT);
            }
        }
        self
    }

    /// The same with these failing dependencies: sorted, without duplicates, at most [`DEPENDENCIES_LIMIT`].
    ///
    /// The reason of a bad observation names them too, because every output quotes it.
    #[must_use]
    pub fn with_dependencies<'a>(mut self, names: impl IntoIterator<Item = &'a str>) -> Self {
        let names: BTreeSet<String> = names.into_iter().map(clean).collect();
        if self.is_bad() && !names.is_empty() {
            self.reason = with_names(&self.reason, &names);
        }
        self.dependencies = names.into_iter().take(DEPENDENCIES_LIMIT).collect();
        self
    }
}

/// `status 503, expected 200; failing: cache, database and 3 more`, within [`DETAIL_LIMIT`].
fn with_names(reason: &str, names: &BTreeSet<String>) -> String {
    // A long reason and long names get half of the room each.
    let room = DETAIL_LIMIT - reason.len().min(DETAIL_LIMIT / 2);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let list = |shown: usize| match names.len() - shown {
        0 => format!("; failing: {}", names.join(", ")),
        more => format!("; failing: {} and {more} more", names[..shown].join(", ")),
    };
    let mut longest_first = (1..=names.len().min(DEPENDENCIES_LIMIT)).rev().map(list);
    let list = longest_first
        .find(|list| list.len() <= room)
        .unwrap_or_else(|| cut(&list(1), room));
    cut(reason, DETAIL_LIMIT - list.len()) + &list
}

/// The text without control characters, cut to [`DETAIL_LIMIT`] bytes.
pub fn clean(text: &str) -> String {
    cut(text, DETAIL_LIMIT)
}

/// The news of one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    #[serde(rename = "e")]
    pub endpoint: EndpointId,
    /// The outcome of every observation in the run.
    #[serde(rename = "o")]
    pub outcome: Outcome,
    /// The number of the run, counted from 1 since the node's process began to probe the endpoint. It distinguishes a new run
    /// from one that is reported twice.
    #[serde(rename = "k")]
    pub number: u32,
    /// How many observations it has so far.
    #[serde(rename = "n")]
    pub count: u32,
    /// The final count of the run before this one, when this one is new.
    #[serde(rename = "b", default, skip_serializing_if = "Option::is_none")]
    pub before: Option<u32>,
    /// Why the last bad observation was bad, while that matters; empty in a run that has ended.
    #[serde(rename = "r", default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The dependencies that the endpoint reports as failing.
    #[serde(rename = "d", default, skip_serializing_if = "Vec::is_empty")]
    pub dependencies: Vec<String>,
    #[serde(rename = "l", default, skip_serializing_if = "Recent::is_empty")]
    pub recent: Recent,
    #[serde(rename = "w", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub warnings: Warnings,
}

/// A node's check of itself: whether it can see, or is blind, and where it could write.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelfCheck {
    /// Its controls, each with its error; `None` for one that works.
    #[serde(rename = "c", default, skip_serializing_if = "Vec::is_empty")]
    pub controls: Vec<(String, Option<String>)>,
    /// Its peers, and whether they answered and could store.
    #[serde(rename = "p", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub peers: BTreeMap<NodeId, bool>,
    /// The zones and tables that services use, each with the reason why the node cannot write there; `None` if it can.
    #[serde(rename = "z", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub zones: BTreeMap<String, Option<String>>,
    /// When its certificate expires, in seconds since 1970, if that is soon.
    #[serde(rename = "e", default, skip_serializing_if = "Option::is_none")]
    pub certificate_expires: Option<u64>,
    /// The interval between its heartbeats in tables, while it leads.
    #[serde(rename = "h", default, skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<Duration>,
    /// Whose records it could write.
    #[serde(rename = "r", default, skip_serializing_if = "Option::is_none")]
    pub records: Option<RecordChecks>,
    /// The endpoints that it cannot probe through its own fault, each with the reason.
    #[serde(rename = "t", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub troubles: BTreeMap<EndpointId, String>,
    /// The services whose gates and steps it has checked.
    #[serde(rename = "a", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub actions: BTreeMap<ServiceName, ActionChecks>,
    /// What DNS answers for the services that have `[dns]`. From version 1 on.
    #[serde(rename = "d", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dns: BTreeMap<ServiceName, DnsOpinion>,
    /// No health check of a provider can ask it. From version 2 on.
    #[serde(rename = "n", default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_public_port: bool,
    /// What the checks of the services' set-ups have found. From version 3 on.
    #[serde(rename = "s", default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<SetupReport>,
    /// Its links that work only in part, by peer. From version 3 on.
    #[serde(rename = "l", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub broken_links: BTreeMap<NodeId, LinkFault>,
    /// Its disk will soon be too full for it to run. From version 3 on.
    #[serde(rename = "f", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_disk_scarce: bool,
    /// The endpoints that have passed several probes in a row, all begun after the node learnt that a deploy's script has ended.
    /// Each has the index of that entry. From version 3 on.
    #[serde(rename = "u", default, skip_serializing_if = "SharedMap::is_empty")]
    pub passed_after_script: SharedMap<EndpointId, u64>,
}

/// What is wrong with the link to a peer that is alive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LinkFault {
    /// The peer's calls arrive, and calls to it get no answer.
    OneWay,
    LosesLargePackets,
}

impl LinkFault {
    /// The fault with its likely cause. `from` and `to` are words such as `node 3 (rome)`.
    pub fn describe(self, from: &str, to: &str) -> String {
        match self {
            Self::OneWay => format!(
                "{from} cannot connect to {to}, although connections open the other way: look for a firewall"
            ),
            Self::LosesLargePackets => {
                format!("the link between {from} and {to} loses large packets: check its MTU")
            }
        }
    }
}

/// What a node makes of the nameservers' answers for a service without records, the best first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DnsOpinion {
    /// Every nameserver answers the active region.
    Right,
    /// An alias answers addresses that the node finds at no region. Some targets have other addresses at each query.
    Unattributed,
    /// The node has no answer from some nameserver, and no wrong one from the others.
    Incomplete(String),
    /// A nameserver answers something else, or none answers.
    Wrong(String),
}

impl DnsOpinion {
    pub fn is_wrong(&self) -> bool {
        matches!(self, Self::Wrong(_))
    }

    pub fn problem(&self) -> Option<&str> {
        match self {
            Self::Incomplete(why) | Self::Wrong(why) => Some(why),
            Self::Right | Self::Unattributed => None,
        }
    }

    /// Cuts a node's opinions to the room that a report has. The worst stay, and only the first of them keep their words.
    pub fn bound(opinions: &mut BTreeMap<ServiceName, Self>) {
        let mut kept = Vec::from_iter(std::mem::take(opinions));
        kept.sort_by(|(_, one), (_, other)| other.cmp(one));
        kept.truncate(DNS_OPINIONS_LIMIT);
        for (place, (_, opinion)) in kept.iter_mut().enumerate() {
            if let Self::Incomplete(why) | Self::Wrong(why) = opinion {
                *why = cut(
                    why,
                    if place < TROUBLES_LIMIT {
                        REASON_LIMIT
                    } else {
                        0
                    },
                );
            }
        }
        opinions.extend(kept);
    }
}

/// What a node found when it checked the gates and steps of one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionChecks {
    /// That of the service file.
    pub revision: u64,
    /// The writer at that time.
    pub from: RegionName,
    /// The standbys for which a check did not pass, each with the first reason.
    pub failures: BTreeMap<RegionName, String>,
    /// The first thing that a check would refuse in a planned switch, and accepts in an outage. From version 2 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holds_planned: Option<String>,
}

/// What a node found when it checked its rights to the services' records. It names only the services that are not in order.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordChecks {
    /// It says nothing of services with a later revision.
    #[serde(rename = "r")]
    pub revision: u64,
    /// Each with the reason why the node cannot write; `None` if it has not checked all records yet.
    #[serde(rename = "s", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<ServiceName, Option<String>>,
}

/// How much a node's store contains. The number of writes never decreases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreMark {
    /// The id of the store: a hash of its key.
    #[serde(rename = "i")]
    pub id: [u8; 16],
    /// How many writes are durable.
    #[serde(rename = "w")]
    pub writes: u64,
}

/// A node's report.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    #[serde(rename = "i")]
    pub node: NodeId,
    /// The number of the report. It rises with every report. A new process starts with a full report, and continues above the
    /// number that a refusal names.
    #[serde(rename = "s")]
    pub seq: u64,
    /// The report that this delta builds on; `None` for a full report.
    #[serde(rename = "b", default, skip_serializing_if = "Option::is_none")]
    pub base: Option<u64>,
    /// Why the node is blind. It then sends runs only of endpoints that have passed `rise` times since.
    #[serde(rename = "x", default, skip_serializing_if = "Option::is_none")]
    pub blind: Option<String>,
    /// The runs with news.
    #[serde(rename = "r", default, skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<Run>,
    /// Endpoints that the node cannot observe any more: their opinions are unknown.
    #[serde(rename = "l", default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<EndpointId>,
    /// All endpoints with `confirm` that passed last, and whose answer is overdue now. It decides nothing: the others only probe sooner.
    #[serde(rename = "o", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub overdue: BTreeSet<EndpointId>,
    /// How many runs were reported before, go on, and are not named here; 0 in a full report.
    #[serde(rename = "u", default)]
    pub unchanged: u32,
    /// The node's self-check, in a full report and when it has changed.
    #[serde(rename = "g", default, skip_serializing_if = "Option::is_none")]
    pub self_check: Option<SelfCheck>,
    /// For how long, in ms, the report waited at the leader for a quorum before it was logged. The leader sets this; the node's
    /// own value is ignored.
    #[serde(rename = "w", default, skip_serializing_if = "is_zero")]
    pub waited: u64,
    /// How much the node's store contained. The leader sets this too, and only consensus reads it.
    #[serde(rename = "m", default, skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreMark>,
    /// In a full report, and when it has news. From version 1 on.
    #[serde(rename = "t", default, skip_serializing_if = "Option::is_none")]
    pub timing: Option<Box<Timing>>,
}

impl Run {
    /// A run with nothing to say but its outcome.
    pub fn new(endpoint: EndpointId, outcome: Outcome, number: u32, count: u32) -> Self {
        Self {
            endpoint,
            outcome,
            number,
            count,
            before: None,
            reason: String::new(),
            dependencies: Vec::new(),
            recent: Recent::default(),
            warnings: Warnings::new(),
        }
    }

    /// About how many bytes it takes in a report.
    pub fn length(&self) -> usize {
        let warnings: usize = self.warnings.values().map(|text| 20 + text.len()).sum();
        let recent = if self.recent.is_empty() { 0 } else { 16 };
        32 + recent
            + warnings
            + self.reason.len()
            + self
                .dependencies
                .iter()
                .map(|name| 2 + name.len())
                .sum::<usize>()
    }
}

impl Report {
    /// Whether it says only that the node is alive, and that nothing has changed.
    pub fn has_no_news(&self) -> bool {
        let has_runs = !self.runs.is_empty() || !self.lost.is_empty() || !self.overdue.is_empty();
        self.base.is_some() && !has_runs && self.self_check.is_none() && self.timing.is_none()
    }

    /// The report within the limits that an honest node keeps. `None` if it names more endpoints than a cluster can have.
    #[must_use]
    pub fn bounded(mut self) -> Option<Self> {
        if self.runs.len().max(self.lost.len()).max(self.overdue.len()) > ENDPOINTS_LIMIT {
            return None;
        }
        if let Some(timing) = &mut self.timing {
            timing.streaks.truncate(ENDPOINTS_LIMIT);
            for streak in &mut timing.streaks {
                streak.reason = cut(&streak.reason, REASON_LIMIT);
            }
        }
        self.blind = self.blind.map(|reason| clip(&reason, BLIND_LIMIT));
        for run in &mut self.runs {
            for text in run.warnings.values_mut().chain([&mut run.reason]) {
                *text = cut(text, REASON_LIMIT);
            }
            run.dependencies.truncate(DEPENDENCIES_LIMIT);
            run.dependencies
                .iter_mut()
                .for_each(|name| *name = clean(name));
        }
        if let Some(SelfCheck {
            controls,
            peers,
            zones,
            certificate_expires: _,
            heartbeat: _,
            records,
            troubles,
            actions,
            dns,
            lacks_public_port: _,
            setup,
            broken_links,
            is_disk_scarce: _,
            passed_after_script,
        }) = &mut self.self_check
        {
            if passed_after_script.len() > ENDPOINTS_LIMIT {
                return None;
            }
            broken_links.retain(|peer, _| {
                peers
                    .keys()
                    .take(SELF_CHECK_LIMIT)
                    .any(|known| known == peer)
            });
            setup.iter_mut().for_each(SetupReport::bound);
            DnsOpinion::bound(dns);
            // A service that is left out counts as unchecked.
            let mut lines = 0;
            actions.retain(|_, checks| {
                checks
                    .failures
                    .values_mut()
                    .chain(&mut checks.holds_planned)
                    .for_each(|why| *why = cut(why, REASON_LIMIT));
                lines += checks.failures.len().max(1);
                lines <= NAMED_SERVICES_LIMIT
            });
            *troubles = std::mem::take(troubles)
                .into_iter()
                .take(TROUBLES_LIMIT)
                .map(|(id, why)| (id, cut(&why, REASON_LIMIT)))
                .collect();
            // A shortened list would call the other services checked.
            records.take_if(|records| records.services.len() > NAMED_SERVICES_LIMIT);
            for why in records.iter_mut().flat_map(|it| it.services.values_mut()) {
                *why = why.as_deref().map(clean);
            }
            controls.truncate(SELF_CHECK_LIMIT);
            for (name, error) in controls {
                *name = clip(name, NAME_LIMIT);
                *error = error.as_deref().map(clean);
            }
            *peers = std::mem::take(peers)
                .into_iter()
                .take(SELF_CHECK_LIMIT)
                .collect();
            let zone = |(zone, error): (String, Option<String>)| {
                (clip(&zone, NAME_LIMIT), error.as_deref().map(clean))
            };
            *zones = std::mem::take(zones)
                .into_iter()
                .take(ZONES_LIMIT + TABLES_LIMIT)
                .map(zone)
                .collect();
        }
        Some(self)
    }

    /// About how many bytes its runs and streaks take.
    pub fn length(&self) -> usize {
        let streaks = self.timing.iter().flat_map(|timing| &timing.streaks);
        let of_runs = self.runs.iter().map(Run::length);
        of_runs.chain(streaks.map(ReportedStreak::length)).sum()
    }

    /// Whether the node has no run beside those that it names.
    pub fn names_all_runs(&self) -> bool {
        self.base.is_none() || self.blind.is_some() && self.unchanged == 0
    }

    /// The endpoints whose run it reports, or has lost.
    pub(crate) fn named_endpoints(&self) -> impl Iterator<Item = EndpointId> {
        let reported = self.runs.iter().map(|run| run.endpoint);
        reported.chain(self.lost.iter().copied())
    }
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(number: &u64) -> bool {
    *number == 0
}
