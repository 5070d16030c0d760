//! The result of a replay, for programs and for people.

use std::{collections::BTreeMap, time::Duration};

use serde::Serialize;

use super::Options;
use super::ground_truth::GroundTruth;
use super::judge::{self, RealOutage};
use super::policy_run::PolicyRun;
use super::recorded_history::{AuthorisedSwitch, RecordedHistory, Targets, median};
use crate::core::{Cause, Policy, ServiceName, Stamp, millis as ms};

/// A switch is false if its outage ends within this time after it.
const FALSE_WITHIN: Duration = Duration::from_mins(10);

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
    /// A switch is false if its outage ended within this time after it.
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

#[derive(Debug, Clone, Serialize)]
pub struct SwitchLine {
    pub service: String,
    /// Its epoch, which may differ between the policies.
    pub epoch: u64,
    /// Such as `failover` or `manual`.
    pub cause: &'static str,
    /// From where; `null` for the first.
    pub from: Option<String>,
    pub to: String,
    /// When it was authorised: log time.
    pub log_ms: u64,
    /// The same as wall time.
    pub wall_ms: u64,
    pub term: u64,
    /// The entry that authorised it, or made it due.
    pub index: u64,
    /// Failovers: from the first failure that a deciding node saw to the authorisation.
    pub detection_ms: Option<u64>,
    /// Failovers: why an operator would call it false; `null` if it was right.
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
    /// Wall time in ms since 1970.
    pub from_wall_ms: u64,
    /// Wall time; `null`: it went on at the end.
    pub to_wall_ms: Option<u64>,
    /// `seen` by most sites, or `given` with `--outages`.
    pub source: &'static str,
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
}

pub(super) fn make(
    history: &RecordedHistory,
    truth: &GroundTruth,
    recorded: &PolicyRun,
    candidate: &PolicyRun,
    policies: &BTreeMap<ServiceName, Policy>,
    options: &Options,
) -> Report {
    let outages = judge::outages(truth, history.last(), options.outages.as_deref());
    let pace = history.pace(options.write_time);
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
        recorded: outcome(recorded, &outages, history, options),
        candidate: outcome(candidate, &outages, history, options),
        outages: outages.iter().map(outage_line).collect(),
        false_within_ms: ms(options.false_within.unwrap_or(FALSE_WITHIN)),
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
    let differences =
        super::candidate_policies::differences(&recorded.policy, candidate).into_iter();
    differences
        .map(|((key, recorded), (_, candidate))| PolicyLine {
            service: name.to_string(),
            key,
            recorded,
            candidate,
        })
        .collect()
}

fn reproduces(history: &RecordedHistory, run: &PolicyRun) -> bool {
    fn identity(of: &AuthorisedSwitch) -> (&ServiceName, u64, &str, u64, u64) {
        (
            &of.service,
            of.epoch.0,
            of.to.as_str(),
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
        log_ms: switch.authorised.at.0,
        wall_ms: switch.authorised.wall,
        term: switch.authorised.term,
        index: switch.authorised.index,
        detection_ms: None,
        false_because: None,
    }
}

fn outcome(
    run: &PolicyRun,
    outages: &[RealOutage],
    history: &RecordedHistory,
    options: &Options,
) -> PolicyOutcome {
    let within = options.false_within.unwrap_or(FALSE_WITHIN);
    let mut switches = vec![];
    let mut detection_times = vec![];
    for simulated in &run.switches {
        let switch = &simulated.switch;
        let mut line = switch_line(switch);
        if switch.cause == Cause::Failover {
            let detection = simulated
                .failing_since
                .map(|since| switch.authorised.at.since(since));
            line.detection_ms = detection.map(ms);
            line.false_because = judge::why_false(switch, outages, within);
            detection_times.extend(detection.filter(|_| line.false_because.is_none()));
        }
        switches.push(line);
    }
    let missed = run.targets.services().flat_map(|service| {
        judge::missed(
            outages,
            service,
            run.targets.of(service),
            within,
            history.last(),
        )
    });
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
        missed: missed.map(outage_line).collect(),
        detection_max_ms: detection_times.iter().max().copied().map(ms),
        detection_p50_ms: median(detection_times).map(ms),
        notes: run.notes.clone(),
    }
}

fn outage_line(outage: &RealOutage) -> OutageLine {
    OutageLine {
        service: outage.service.to_string(),
        region: outage.region.to_string(),
        from_wall_ms: outage.start.wall,
        to_wall_ms: outage.end.map(|end| end.wall),
        source: if outage.given { "given" } else { "seen" },
    }
}

fn timeline(
    name: &ServiceName,
    history: &RecordedHistory,
    truth: &GroundTruth,
    recorded: &PolicyRun,
    candidate: &PolicyRun,
) -> Timeline {
    let region = |region: &crate::core::Region| {
        let changes = truth
            .changes
            .get(&(name.clone(), region.name.clone()))
            .into_iter()
            .flatten();
        (
            region.name.to_string(),
            changes
                .map(|(stamp, health)| (stamp.wall, health.word()))
                .collect(),
        )
    };
    let course = |targets: &Targets| {
        let wall_and_name = |(stamp, region): &(Stamp, Option<_>)| {
            (stamp.wall, region.as_ref().map(ToString::to_string))
        };
        targets.of(name).iter().map(wall_and_name).collect()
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
    }
}
