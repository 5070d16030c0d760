//! The result of a replay, for programs and for people.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use serde::Serialize;

use super::Options;
use super::candidate_policies::replayed_policy;
use super::ground_truth::GroundTruth;
use super::judge::{Judge, RealOutage};
use super::policy_run::PolicyRun;
use super::recorded_history::{AuthorisedSwitch, RecordedHistory, Targets, median};
use quorate_rules::{Placement, Policy, ServiceName, millis as ms};
use quorate_service_file::validate::POLICY_KEYS;

/// The result of a replay.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    pub recording: Recording,
    /// The settings in which the candidate policy differs from the recorded one.
    pub policy: Vec<PolicyLine>,
    /// The switches that the cluster made.
    pub actual: Vec<SwitchLine>,
    /// What the recorded policy does in the replay: the same, if the recording is whole.
    pub recorded: PolicyOutcome,
    /// What the candidate policy does.
    pub candidate: PolicyOutcome,
    /// Whether the recorded policy made the actual automatic switches again, at the same entries.
    pub reproduces_recording: bool,
    /// The outages by which switches are judged.
    pub outages: Vec<OutageLine>,
    /// When every region of a service had failed.
    pub total_outages: Vec<TotalOutageLine>,
    /// A failure of at most this length was no reason to switch.
    pub brief_failure_ms: u64,
    /// A switch is also false if its outage ended within this time after it.
    pub false_within_ms: u64,
    /// From authorised to written, where nothing was recorded.
    pub write_ms: u64,
    /// From written to observed, where nothing was recorded.
    pub observe_ms: u64,
    /// By service, for the plot.
    pub timeline: Vec<Timeline>,
}

/// What was replayed.
#[derive(Debug, Clone, Serialize)]
pub struct Recording {
    /// Wall time of its beginning in ms since 1970.
    pub from_wall_ms: u64,
    /// Wall time of its end.
    pub to_wall_ms: u64,
    /// Log time from its beginning to its end.
    pub span_ms: u64,
    /// The first index in it.
    pub first_index: u64,
    /// The last one.
    pub last_index: u64,
    pub entries: u64,
    /// The number of nodes' reports in them.
    pub reports: u64,
    /// The number of terms: one more than elections.
    pub terms: u64,
    /// Stretches without entries; the replay concludes nothing there.
    pub gaps: Vec<GapLine>,
    /// Bytes that could not be read, in words.
    pub damage: Vec<String>,
    /// Indices at which a recorded state is not the one that the entries lead to: a fault of Quorate.
    pub diverged: Vec<u64>,
    /// Whether an earlier release decided some of it. The replay has today's rules, and may differ for that reason.
    pub has_earlier_rules: bool,
}

/// Entries that are missing.
#[derive(Debug, Clone, Serialize)]
pub struct GapLine {
    /// The last index before.
    pub after_index: u64,
    /// Its wall time.
    pub after_wall_ms: u64,
    /// Where the recording continues; `null` if it does not.
    pub until_index: Option<u64>,
    /// Its wall time.
    pub until_wall_ms: Option<u64>,
}

/// A setting in which the policies differ.
#[derive(Debug, Clone, Serialize)]
pub struct PolicyLine {
    pub service: String,
    /// The key in `[policy]`.
    pub key: &'static str,
    /// Its value at the recording's end.
    pub recorded: String,
    /// Its value in the candidate policy.
    pub candidate: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SwitchLine {
    pub service: String,
    /// Its epoch, which may differ between the policies.
    pub epoch: u64,
    /// Such as `failover` or `manual`.
    pub cause: &'static str,
    /// From where; `null` for the first.
    pub from: Option<String>,
    /// The primary region after it.
    pub to: String,
    /// All regions that get traffic after it, the primary first.
    pub active_regions: Vec<String>,
    /// Whether the policy decided it.
    pub is_automatic: bool,
    /// When it was authorised: log time.
    pub log_ms: u64,
    /// The same as wall time.
    pub wall_ms: u64,
    pub term: u64,
    /// The entry that authorised it, or made it due.
    pub index: u64,
    /// If it leaves a region that is down: from the first failure that a deciding node saw to the authorisation.
    pub detection_ms: Option<u64>,
    /// If it leaves a region that is down: why an operator would call it false; `null` if it was right.
    pub false_because: Option<String>,
}

/// What one policy did.
#[derive(Debug, Clone, Serialize)]
pub struct PolicyOutcome {
    /// In log order.
    pub switches: Vec<SwitchLine>,
    /// The number of switches that the cluster decided itself.
    pub automatic: usize,
    /// The number of those that were false.
    pub false_switches: usize,
    /// Outages through which a service stayed in the failed region.
    pub missed: Vec<OutageLine>,
    /// For how long its decisions sent traffic to a failed region or address, summed over the services.
    pub on_failed_ms: u64,
    /// The median detection time of the failovers that were right.
    pub detection_p50_ms: Option<u64>,
    /// The longest of them.
    pub detection_max_ms: Option<u64>,
    /// What could not be repeated as it was recorded.
    pub notes: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct OutageLine {
    pub service: String,
    pub region: String,
    /// The one address that failed; `null` for the whole region.
    pub address: Option<IpAddr>,
    /// Wall time in ms since 1970.
    pub from_wall_ms: u64,
    /// Wall time; `null`: it went on at the end.
    pub to_wall_ms: Option<u64>,
    /// `seen` by most sites, or `given` with `--outages`.
    pub source: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TotalOutageLine {
    pub service: String,
    /// Wall time in ms since 1970.
    pub from_wall_ms: u64,
    /// Wall time; `null`: it went on at the end.
    pub to_wall_ms: Option<u64>,
}

/// A service over time: changes at wall times in ms since 1970.
#[derive(Debug, Clone, Serialize)]
pub struct Timeline {
    pub service: String,
    /// Each region's health, in order of preference: `passing`, `failing` or `unclear`.
    pub regions: Vec<(String, Vec<(u64, &'static str)>)>,
    /// The target region, as it was.
    pub actual: Vec<(u64, Option<String>)>,
    /// The same under the recorded policy.
    pub recorded: Vec<(u64, Option<String>)>,
    /// The same under the candidate policy.
    pub candidate: Vec<(u64, Option<String>)>,
    /// All regions with traffic: as it was, under the recorded policy, and under the candidate policy.
    #[serde(skip)]
    pub(super) active_regions: [Vec<(u64, Vec<String>)>; 3],
}

pub(super) fn make(
    history: &RecordedHistory,
    truth: &GroundTruth,
    recorded: &PolicyRun,
    candidate: &PolicyRun,
    policies: &BTreeMap<ServiceName, Policy>,
    options: &Options,
) -> Report {
    let judge = Judge::new(truth, history.last(), options);
    let pace = history.pace(options.write_time);
    let mut of_candidate = outcome(candidate, &judge);
    of_candidate.notes.extend(history.left_out());
    Report {
        recording: recording(history),
        policy: policies
            .iter()
            .flat_map(|(name, policy)| policy_lines(history, name, policy))
            .collect(),
        reproduces_recording: reproduces(history, recorded),
        actual: history
            .switches
            .iter()
            .map(|recorded| switch_line(&recorded.switch))
            .collect(),
        recorded: outcome(recorded, &judge),
        candidate: of_candidate,
        outages: judge
            .outages
            .iter()
            .map(|outage| outage_line(outage, &judge))
            .collect(),
        total_outages: total_outages(history, &judge),
        brief_failure_ms: ms(judge.brief),
        false_within_ms: ms(options.false_within.unwrap_or_default()),
        write_ms: ms(pace.write),
        observe_ms: ms(pace.observe),
        timeline: history
            .services()
            .keys()
            .map(|name| timeline(name, history, truth, recorded, candidate))
            .collect(),
    }
}

fn policy_lines(
    history: &RecordedHistory,
    name: &ServiceName,
    candidate: &Policy,
) -> Vec<PolicyLine> {
    let Some(recorded) = history.services().get(name) else {
        return vec![];
    };
    let mut replayed = recorded.clone();
    replayed.policy = replayed_policy(&recorded.policy, candidate);
    POLICY_KEYS
        .iter()
        .map(|key| PolicyLine {
            service: name.to_string(),
            key: key.name,
            recorded: (key.show)(recorded),
            candidate: (key.show)(&replayed),
        })
        .filter(|line| line.recorded != line.candidate)
        .collect()
}

fn reproduces(history: &RecordedHistory, run: &PolicyRun) -> bool {
    fn identity(of: &AuthorisedSwitch) -> (&ServiceName, u64, &Placement, u64, u64) {
        (
            &of.service,
            of.epoch.0,
            &of.placement,
            of.authorised.index,
            of.authorised.at.0,
        )
    }
    let actual = history
        .switches
        .iter()
        .map(|of| &of.switch)
        .filter(|of| of.cause.is_automatic());
    let simulated = run
        .switches
        .iter()
        .map(|of| &of.switch)
        .filter(|of| of.cause.is_automatic());
    actual.map(identity).eq(simulated.map(identity))
}

fn recording(history: &RecordedHistory) -> Recording {
    let last = history.last();
    let first = history.first.unwrap_or(last);
    Recording {
        from_wall_ms: first.wall,
        to_wall_ms: last.wall,
        span_ms: ms(last.at.since(first.at)),
        first_index: first.index,
        last_index: last.index,
        entries: history.entries,
        reports: history.reports,
        terms: history.terms.len() as u64,
        gaps: history.gaps.clone(),
        damage: history.damage.iter().map(ToString::to_string).collect(),
        diverged: history.diverged.clone(),
        has_earlier_rules: history.has_earlier_rules,
    }
}

fn switch_line(switch: &AuthorisedSwitch) -> SwitchLine {
    SwitchLine {
        service: switch.service.to_string(),
        epoch: switch.epoch.0,
        cause: switch.cause.word(),
        from: switch.from.as_ref().map(ToString::to_string),
        to: switch.to.to_string(),
        active_regions: region_names(&switch.placement),
        is_automatic: switch.cause.is_automatic(),
        log_ms: switch.authorised.at.0,
        wall_ms: switch.authorised.wall,
        term: switch.authorised.term,
        index: switch.authorised.index,
        detection_ms: None,
        false_because: None,
    }
}

fn region_names(placement: &Placement) -> Vec<String> {
    placement.regions().map(ToString::to_string).collect()
}

fn total_outages(history: &RecordedHistory, judge: &Judge) -> Vec<TotalOutageLine> {
    let mut lines = vec![];
    for (name, service) in history.services() {
        lines.extend(
            judge
                .total_outages(service)
                .iter()
                .map(|period| TotalOutageLine {
                    service: name.to_string(),
                    from_wall_ms: period.start.wall,
                    to_wall_ms: period.end.map(|end| end.wall),
                }),
        );
    }
    lines
}

fn outcome(run: &PolicyRun, judge: &Judge) -> PolicyOutcome {
    let mut switches = vec![];
    let mut detection_times = vec![];
    for simulated in &run.switches {
        let switch = &simulated.switch;
        let mut line = switch_line(switch);
        if let Some(failed) = switch.failed_region() {
            let detection = simulated
                .failing_since
                .map(|since| switch.authorised.at.since(since));
            line.detection_ms = detection.map(ms);
            line.false_because = judge.why_false(switch, failed);
            detection_times.extend(detection.filter(|_| line.false_because.is_none()));
        }
        switches.push(line);
    }

    let mut missed = vec![];
    let mut on_failed = Duration::ZERO;
    for service in run.targets.services() {
        let course = run.targets.of(service);
        missed.extend(judge.missed(service, course));
        on_failed += judge.time_on_failed(service, course);
    }
    PolicyOutcome {
        automatic: run
            .switches
            .iter()
            .filter(|simulated| simulated.switch.cause.is_automatic())
            .count(),
        false_switches: switches
            .iter()
            .filter(|line| line.false_because.is_some())
            .count(),
        switches,
        missed: missed
            .iter()
            .map(|outage| outage_line(outage, judge))
            .collect(),
        on_failed_ms: ms(on_failed),
        detection_max_ms: detection_times.iter().max().copied().map(ms),
        detection_p50_ms: median(detection_times).map(ms),
        notes: run.notes.clone(),
    }
}

fn outage_line(outage: &RealOutage, judge: &Judge) -> OutageLine {
    OutageLine {
        service: outage.service.to_string(),
        region: outage.region.to_string(),
        address: outage.address,
        from_wall_ms: outage.period.start.wall,
        to_wall_ms: outage.period.end.map(|end| end.wall),
        source: if judge.are_given { "given" } else { "seen" },
    }
}

fn timeline(
    name: &ServiceName,
    history: &RecordedHistory,
    truth: &GroundTruth,
    recorded: &PolicyRun,
    candidate: &PolicyRun,
) -> Timeline {
    let region = |region: &quorate_rules::Region| {
        let changes = truth
            .changes
            .get(&((name.clone(), region.name.clone()), None))
            .into_iter()
            .flatten();
        (
            region.name.to_string(),
            changes
                .map(|(stamp, health)| (stamp.wall, health.word()))
                .collect(),
        )
    };
    let active_regions = |targets: &Targets| -> Vec<(u64, Vec<String>)> {
        let course = targets.of(name).iter();
        course
            .map(|(stamp, placement)| {
                (
                    stamp.wall,
                    placement.iter().flat_map(region_names).collect(),
                )
            })
            .collect()
    };
    let course = |targets: &Targets| {
        let mut primaries: Vec<_> = active_regions(targets)
            .into_iter()
            .map(|(wall, regions)| (wall, regions.into_iter().next()))
            .collect();
        primaries.dedup_by(|later, earlier| later.1 == earlier.1);
        primaries
    };
    Timeline {
        service: name.to_string(),
        regions: history.services()[name]
            .regions
            .iter()
            .map(region)
            .collect(),
        actual: course(&history.targets),
        recorded: course(&recorded.targets),
        candidate: course(&candidate.targets),
        active_regions: [&history.targets, &recorded.targets, &candidate.targets]
            .map(active_regions),
    }
}
