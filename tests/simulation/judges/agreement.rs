//! Commands, page, metrics and notices say the same, each after the delay that its guide names.

use std::collections::BTreeSet;

use quorate::cli::{Exit, exit_code_of};
use quorate::proto::v1 as pb;
use serde_json::Value;

use super::case::Case;
use super::court::{Court, Excuse, unless};
use super::notices::time_for_lost;
use super::scene::Scene;
use super::users::tolerance_window;
use crate::simulation::clients::outputs::Outputs;
use crate::simulation::clients::seen::News;
use crate::simulation::script::Fault;

/// The conditions in which users suffer.
const HARMFUL: [&str; 6] = [
    "degraded",
    "overload",
    "down",
    "wrong-answer",
    "dead-server",
    "no-writes",
];
/// The gauges `quorate_service_…` that have this value exactly while the service has a finding of this kind.
const FLAGS: [(&str, u8, &str); 8] = [
    ("switch_open", 1, "switch"),
    ("drift", 1, "drift"),
    ("stalled", 1, "stuck"),
    ("no_writes", 1, "no-writes"),
    ("overload", 1, "overload"),
    ("flapping", 1, "flapping"),
    ("at_risk", 1, "at-risk"),
    ("protected", 0, "not-protected"),
];
/// The kinds that always get a notice, and after how many seconds.
const NOTICE_DELAYS: [(&str, u64); 15] = [
    ("deploy", 0),
    ("wrong-answer", 0),
    ("silent-nameserver", 60),
    ("region-down", 0),
    ("overload", 0),
    ("frozen", 0),
    ("no-writes", 2),
    ("unfenced", 5),
    ("blocked", 10),
    ("stuck", 10),
    ("drift", 10),
    ("high-ttl", 10),
    ("degraded", 10),
    ("rollout", 30),
    ("watchdog", 60),
];
/// The leader looks for news every two seconds: once to see a finding, and once when its delay is over.
const LEADER_LOOKS: u64 = 5_000;
/// A channel that has failed is tried again within this time, and a restore has settled.
const RECOVERY: u64 = 45_000;

type Statements = BTreeSet<String>;
/// What an output should say according to `quoratectl status`, and what it says.
type Comparison = fn(&Outputs) -> [Statements; 2];

const COMPARISONS: [(&str, Comparison); 5] = [
    ("agreement/page", compare_page),
    ("agreement/users", compare_users),
    ("agreement/metrics", compare_metrics),
    ("agreement/flags", compare_flags),
    ("agreement/exit-code", compare_exit_codes),
];

fn compare_page(Outputs { status, page, .. }: &Outputs) -> [Statements; 2] {
    let mut wanted = Statements::from([format!("{:?}: {:?}", status.severity, status.sentence)]);
    let mut said = Statements::from([format!(
        "{}: {}",
        page["summary"]["level"], page["summary"]["sentence"]
    )]);
    wanted.extend(
        status
            .services
            .iter()
            .map(|service| format!("{:?} is {:?}", service.service, service.condition)),
    );
    let rows = page["grid"]["rows"].as_array().into_iter().flatten();
    said.extend(rows.map(|row| format!("{} is {}", row["name"], row["condition"])));
    [wanted, said]
}

/// What users get, where DNS sends them, and the next step.
fn compare_users(Outputs { status, page, .. }: &Outputs) -> [Statements; 2] {
    let summary = &page["summary"];
    let mut wanted = Statements::from([format!("{:?} {:?}", status.users, status.next_step)]);
    let mut said = Statements::from([format!("{} {}", summary["users"], summary["next_step"])]);
    for service in &status.services {
        let regions = service.answered_regions.iter();
        wanted.extend(regions.map(|region| format!("{} is in {region}", service.service)));
    }
    said.extend(active_on(page).map(|(service, region)| format!("{service} is in {region}")));
    [wanted, said]
}

/// Each service with each region that the page calls active.
pub(super) fn active_on(page: &Value) -> impl Iterator<Item = (&str, &str)> {
    let rows = page["grid"]["rows"].as_array().into_iter().flatten();
    rows.flat_map(|row| {
        let cells = row["regions"].as_array().into_iter().flatten();
        let active = cells.filter(|cell| cell["role"] == "active");
        active.filter_map(|cell| row["name"].as_str().zip(cell["name"].as_str()))
    })
}

/// Without a quorum, a node has the gauge only for the cluster.
fn confirmed(status: &pb::GetStatusResponse) -> &[pb::ServiceSummary] {
    if status.has_quorum {
        &status.services
    } else {
        &[]
    }
}

fn compare_metrics(
    Outputs {
        status, metrics, ..
    }: &Outputs,
) -> [Statements; 2] {
    let of_services = confirmed(status)
        .iter()
        .map(|service| (service.service.as_str(), &service.findings));
    let mut wanted = Statements::new();
    for (service, findings) in of_services.chain([("", &status.findings)]) {
        for pb::StatusFinding {
            kind,
            subject,
            severity,
            is_planned,
            ..
        } in findings
        {
            wanted.insert(format!(
                "quorate_finding{{service={service:?},kind={kind:?},subject={subject:?},severity={severity:?},planned=\"{is_planned}\"}} 1"
            ));
        }
    }
    let said = metrics
        .lines()
        .filter(|line| line.starts_with("quorate_finding{"));
    [wanted, said.map(str::to_owned).collect()]
}

fn compare_flags(
    Outputs {
        status, metrics, ..
    }: &Outputs,
) -> [Statements; 2] {
    let mut wanted = Statements::new();
    for pb::ServiceSummary {
        service, findings, ..
    } in confirmed(status)
    {
        let has = |kind| findings.iter().any(|finding| finding.kind == kind);
        // `blocked` is also 1 while the sites do not agree.
        for (flag, value, kind) in FLAGS
            .into_iter()
            .chain(has("blocked").then_some(("blocked", 1, "blocked")))
        {
            let value = if has(kind) { value } else { 1 - value };
            wanted.insert(format!(
                "quorate_service_{flag}{{service={service:?}}} {value}"
            ));
        }
    }
    let said = metrics
        .lines()
        .filter(|line| wanted.contains(*line))
        .map(str::to_owned)
        .collect();
    [wanted, said]
}

fn is_harmful(finding: &pb::StatusFinding) -> bool {
    HARMFUL.contains(&finding.condition.as_str())
}

fn compare_exit_codes(
    Outputs {
        status, verdicts, ..
    }: &Outputs,
) -> [Statements; 2] {
    let suffering = confirmed(status)
        .iter()
        .filter(|service| service.findings.iter().any(is_harmful));
    let down = verdicts
        .verdicts
        .iter()
        .filter(|verdict| status.has_quorum && exit_code_of(verdict, verdicts.read) == Exit::Down);
    [
        suffering
            .map(|service| format!("10 for {}", service.service))
            .collect(),
        down.map(|verdict| format!("10 for {}", verdict.service))
            .collect(),
    ]
}

fn difference(outputs: &Outputs, compare: Comparison) -> Option<String> {
    let [wanted, said] = compare(outputs);
    (wanted != said).then(|| {
        let node = outputs.status.read.unwrap_or_default().answered_by;
        format!(
            "beside its status, node {node} lacks {:?}, and adds {:?}",
            &wanted - &said,
            &said - &wanted
        )
    })
}

pub fn is_agreed(outputs: &Outputs) -> bool {
    COMPARISONS
        .iter()
        .all(|(_, compare)| difference(outputs, *compare).is_none())
}

pub(super) fn look(scene: &Scene<'_>, court: &mut Court) {
    for news in &scene.seen.news {
        let News::Outputs(looks) = news else { continue };
        let last = looks.last().expect("there is a first look");
        for (check, compare) in COMPARISONS {
            let found = difference(last, compare);
            let is_changing =
                found.is_some() && looks.iter().any(|look| difference(look, compare) != found);
            let holds = unless(is_changing, "the state changes between the answers")
                .map(|()| found.is_none());
            court.judge(check, holds, || found.unwrap_or_default());
        }
        judge_holds(scene, &last.status, court);
    }
}

/// The freeze and the drains of the whole cluster have open notices.
fn judge_holds(scene: &Scene<'_>, status: &pb::GetStatusResponse, court: &mut Court) {
    let holds = status
        .findings
        .iter()
        .filter(|finding| ["frozen", "drain"].contains(&finding.kind.as_str()));
    for pb::StatusFinding { key, .. } in holds {
        let is_settled = time_to_tell(scene).and_then(|time| {
            let since = scene.ago(time);
            let is_new = scene.seen.commands_since(since).next().is_some()
                || scene
                    .world
                    .inbox
                    .all
                    .iter()
                    .any(|notice| notice.at > since && notice.finding == *key);
            unless(
                is_new || !status.has_quorum || scene.was_shaken(scene.ago(RECOVERY).max(1)),
                "it may have just changed",
            )
        });
        court.judge(
            "agreement/holds",
            is_settled.map(|()| is_open(scene, key)),
            || format!("{key} has no open notice"),
        );
    }
}

fn is_open(scene: &Scene<'_>, key: &str) -> bool {
    scene.world.inbox.open().any(|notice| notice.finding == key)
}

/// How long a notice may take that is due.
pub(super) fn time_to_tell(scene: &Scene<'_>) -> Result<u64, Excuse> {
    unless(
        scene.seen.read_at < scene.ago(2_000),
        "the API does not answer",
    )?;
    unless(
        scene.had_fault(RECOVERY, |fault| matches!(fault, Fault::Blind(_))),
        "a node cannot reach the channel",
    )?;
    Ok(scene.time_to_log()? + LEADER_LOOKS)
}

pub(super) fn look_at_service(case: &Case<'_>, court: &mut Court) {
    let findings = &case.service.verdict.findings;
    // A finding may have paused between two reads, and a new leader begins each delay again.
    let era = (
        case.poll.term,
        case.service.switches.len(),
        case.seen.calls.len(),
        case.deployment.changed_at(),
    );

    for finding @ pb::StatusFinding { key, kind, .. } in findings {
        // `9/served` says when the failures of a deploy need an alarm.
        if case.poll.is_deploying && finding.is_planned && finding.text.contains("during a deploy")
        {
            continue;
        }
        if let Some((_, delay)) = NOTICE_DELAYS.iter().find(|(known, _)| known == kind)
            && !is_open(case, key)
        {
            let limit = time_to_tell(case).map(|time| time + delay * 1_000);
            // Planned work may end by a timer, and its time does not count towards an alarm.
            let subject = (key, finding.is_planned, era);
            court.owe("agreement/notice", subject, limit, || {
                format!("{key} has no open notice")
            });
        }
    }

    let open = case.world.inbox.open();
    for notice in open.filter(|notice| !notice.is_page && notice.app == Some(case.app)) {
        let key = &notice.finding;
        // The other notices stay open while their condition is only unknown, or hidden by a worse one.
        let is_over = match notice.topic.as_str() {
            _ if notice.is_about_names() => false,
            // Nobody knows yet whether the records can be read.
            "stuck"
                if case.service.verdict.phase() == pb::Phase::Adopting
                    && !case.has_finding(&["drift"]) =>
            {
                false
            }
            "region-down" | "overload" | "frozen" | "no-writes" | "stuck" | "not-protected"
            | "high-ttl" => findings.iter().all(|finding| finding.key != *key),
            "blocked" => {
                case.poll.primary.is_some()
                    && !findings.iter().any(is_harmful)
                    && !case.has_finding(&["no-verdict"])
            }
            _ => false,
        };
        // `notices/ends` has those that lost nodes have left open.
        if is_over && time_for_lost(case, notice).is_ok() {
            // A restarted node has forgotten the failures that the others still count. The alarm waits until they agree.
            let doubt = u64::from(notice.topic == "blocked") * tolerance_window(case.file);
            let limit = time_to_tell(case).map(|time| time + doubt);
            court.owe("agreement/end", (key, era), limit, || {
                format!("the notice of {key} is open, and there is no such finding")
            });
        }
    }
}
