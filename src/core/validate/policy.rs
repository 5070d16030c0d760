//! The rules for policies.

use std::time::Duration;

use super::fields::{FallDraft, MAX_WINDOWS, PolicyDraft, PracticeDraft, QuorumDraft};
use super::problem::{Findings, Path};
use crate::model::service::{DriftPolicy, Failback, GateUnknown, Policy, Practice, Quorum, Region};
use crate::model::step::Promotion;
use crate::model::text::{clip, file_duration, join};
use crate::model::window::{self, Window};

/// The most sites that a quorum may ask for; no cluster has more.
const MAX_SITES: i64 = 15;
/// The most checks that `fall` may count.
const MAX_FALL: u32 = 100;
/// How long a region that came back must stay up before it may take over.
const STEADY: Duration = Duration::from_secs(15);
/// The least time between two probes of an endpoint.
const MIN_CONFIRM_INTERVAL: Duration = Duration::from_millis(100);
/// A holder needs time to renew a lease, and to stop before it ends.
const SHORTEST_LEASE: Duration = Duration::from_secs(3);
/// A shorter lease may end during an election.
const ROBUST_LEASE: Duration = Duration::from_secs(10);
const DAY: Duration = Duration::from_hours(24);

/// Applies the defaults. `None` if there is a problem.
pub(super) fn validate(
    draft: &PolicyDraft,
    regions: &[Option<Region>],
    has_gates: bool,
    findings: &mut Findings,
) -> Option<Policy> {
    let at = Path::default().key("policy");
    let before = findings.count();
    let minutes = Duration::from_mins;
    let (fall, fall_among) = fall(&at.key("fall"), draft.fall.as_ref(), findings);
    let policy = Policy {
        lease: draft.lease.map(|length| {
            findings.span(
                &at.key("lease"),
                Some(length),
                length,
                SHORTEST_LEASE,
                minutes(10),
            )
        }),
        promotion: promotion(&at, draft, findings),
        min_active: min_active(&at, draft, regions.len(), findings),
        fall,
        fall_among,
        confirm: confirm(&at.key("confirm"), draft.confirm, fall, regions, findings),
        rise: findings.number(&at.key("rise"), draft.rise, 3, 1, 100),
        quorum: quorum(&at.key("quorum"), draft.quorum.as_ref(), findings),
        steady: findings.span(
            &at.key("steady"),
            draft.steady,
            STEADY,
            Duration::ZERO,
            minutes(10),
        ),
        failback: word(
            &at.key("failback"),
            draft.failback.as_deref(),
            &[
                ("manual", Failback::Manual),
                ("automatic", Failback::Automatic),
            ],
            findings,
        ),
        opinion_ttl: opinion_ttl(&at.key("opinion_ttl"), draft.opinion_ttl, regions, findings),
        max_replication_lag: draft.max_replication_lag.map(|lag| {
            let at = at.key("max_replication_lag");
            require_table(
                &at,
                "no region has a dynamodb table whose lag could be measured",
                regions,
                findings,
            );
            findings.span(
                &at,
                Some(lag),
                lag,
                Duration::from_millis(1),
                Duration::from_hours(1),
            )
        }),
        gate_unknown: word(
            &at.key("gate_unknown"),
            draft.gate_unknown.as_deref(),
            &[("hold", GateUnknown::Hold), ("pass", GateUnknown::Pass)],
            findings,
        ),
        max_gate_hold: draft.max_gate_hold.map(|hold| {
            let at = at.key("max_gate_hold");
            if !has_gates {
                require_table(
                    &at,
                    "no region has a dynamodb table, so there is no gate",
                    regions,
                    findings,
                );
            }
            findings.span(&at, Some(hold), hold, Duration::from_secs(1), DAY)
        }),
        drift: word(
            &at.key("drift"),
            draft.drift.as_deref(),
            &[
                ("alarm", DriftPolicy::Alarm),
                ("correct", DriftPolicy::Correct),
            ],
            findings,
        ),
        max_publication: draft.max_publication.map(|limit| {
            findings.span(
                &at.key("max_publication"),
                Some(limit),
                limit,
                Duration::from_secs(1),
                DAY,
            )
        }),
        skips_nameservers: draft.ask_nameservers == Some(false),
        reconcile: findings.span(
            &at.key("reconcile"),
            draft.reconcile,
            Duration::from_secs(30),
            Duration::from_secs(5),
            minutes(10),
        ),
        windows: windows(&at.key("windows"), &draft.windows, findings),
        practice: draft
            .practice
            .as_ref()
            .and_then(|draft| practice(&at.key("practice"), draft, findings)),
    };
    warn(&at, &policy, findings);
    (findings.count() == before).then_some(policy)
}

/// `None` if one region is active.
fn min_active(
    policy: &Path,
    draft: &PolicyDraft,
    regions: usize,
    findings: &mut Findings,
) -> Option<usize> {
    let at = policy.key("min_active");
    let words = [("one", false), ("all", true)];
    if !word(
        &policy.key("active"),
        draft.active.as_deref(),
        &words,
        findings,
    ) {
        if draft.min_active.is_some() {
            let problem = findings.problem(&at, "only one region is active");
            problem.hint = Some("add active = \"all\", or remove this key".to_owned());
            problem.because = vec![policy.key("active")];
        }
        return None;
    }

    let written = draft.min_active.unwrap_or(1);
    let most = regions.saturating_sub(1).max(1);
    let least = usize::try_from(written)
        .ok()
        .filter(|it| (1..=most).contains(it));
    if least.is_none() {
        findings.problem(&at, format!("{written} is not between 1 and {most}: one region must stay, and one must be able to leave"));
    }
    least
}

fn promotion(policy: &Path, draft: &PolicyDraft, findings: &mut Findings) -> Promotion {
    let at = policy.key("promote_after");
    let after = findings.span(
        &at,
        draft.promote_after,
        Duration::ZERO,
        Duration::ZERO,
        DAY,
    );
    let words = [
        ("ask", Promotion::Ask),
        ("always-ask", Promotion::AlwaysAsk),
        ("automatic", Promotion::Automatic { after }),
    ];
    let before = findings.count();
    let promotion = word(
        &policy.key("promotion"),
        draft.promotion.as_deref(),
        &words,
        findings,
    );
    if draft.promote_after.is_some() && !promotion.is_automatic() && findings.count() == before {
        let problem = findings.problem(&at, "a person decides when to promote");
        problem.hint = Some("add promotion = \"automatic\", or remove this key".to_owned());
        problem.because = vec![policy.key("promotion")];
    }
    promotion
}

fn warn(at: &Path, policy: &Policy, findings: &mut Findings) {
    if policy.lease_length() < ROBUST_LEASE {
        findings.warn(
            &at.key("lease"),
            "a lease this short may end during an election, which interrupts jobs and writes",
        );
    }
    if policy.fall == 1 {
        findings.warn(
            &at.key("fall"),
            "one lost probe makes a site's opinion down",
        );
    }
    if policy.steady < Duration::from_secs(5) {
        let message = format!(
            "a region that flaps takes over again after {}",
            file_duration(policy.steady)
        );
        findings.warn(&at.key("steady"), message);
    }
    if policy.quorum == Quorum::AtLeast(1) {
        findings.warn(
            &at.key("quorum"),
            "less than a majority is never enough: the quorum is a majority",
        );
    }
    if policy.quorum == Quorum::All {
        findings.warn(
            &at.key("quorum"),
            "while one site is blind or silent, no region is down and nothing fails over",
        );
    }
}

/// The failures, and among how many checks if they need not be in a row.
fn fall(at: &Path, draft: Option<&FallDraft>, findings: &mut Findings) -> (u32, Option<u32>) {
    const USUAL: u32 = 3;
    let words = match draft {
        None => return (USUAL, None),
        Some(FallDraft::InARow(count)) => {
            return (findings.number(at, Some(*count), USUAL, 1, MAX_FALL), None);
        }
        Some(FallDraft::Words(words)) => words,
    };
    let parts: Vec<_> = words.split_whitespace().collect();
    if let [fall, "of", among] = parts[..]
        && let (Ok(fall), Ok(among)) = (fall.parse(), among.parse())
    {
        if 2 <= fall && fall <= among && among <= MAX_FALL {
            return (fall, Some(among));
        }
        let message = format!("in \"N of M\", N is at least 2, and M is between N and {MAX_FALL}");
        findings.problem(at, message);
    } else {
        let message = format!("`{}` is not a number of failures", clip(words, 40));
        findings.problem(at, message).hint =
            Some("write 3, without quotes, for failures in a row, or \"5 of 20\"".to_owned());
    }
    (USUAL, None)
}

fn quorum(at: &Path, draft: Option<&QuorumDraft>, findings: &mut Findings) -> Quorum {
    let refuse = |findings: &mut Findings, written: &str| {
        let problem = findings.problem(at, format!("`{written}` is not a quorum"));
        problem.hint = Some(format!(
            "use \"majority\", \"all\" or a number of sites from 1 to {MAX_SITES}"
        ));
        Quorum::Majority
    };
    match draft {
        None => Quorum::Majority,
        Some(QuorumDraft::Word(word)) if word == "majority" => Quorum::Majority,
        Some(QuorumDraft::Word(word)) if word == "all" => Quorum::All,
        Some(QuorumDraft::Word(word)) => refuse(findings, &clip(word, 40)),
        Some(QuorumDraft::Sites(sites)) => match u32::try_from(*sites) {
            Ok(count) if (1..=MAX_SITES).contains(sites) => Quorum::AtLeast(count),
            _ => refuse(findings, &sites.to_string()),
        },
    }
}

/// The word's meaning; the first of `words` when nothing is written.
pub(super) fn word<T: Copy, const N: usize>(
    at: &Path,
    written: Option<&str>,
    words: &[(&str, T); N],
    findings: &mut Findings,
) -> T {
    let (_, default) = &words[0];
    let Some(written) = written else {
        return *default;
    };
    if let Some((_, meaning)) = words.iter().find(|(word, _)| *word == written) {
        return *meaning;
    }
    let written = clip(written, 40);
    let known = join(words.iter().map(|(word, _)| format!("\"{word}\"")), " nor ");
    findings.problem(at, format!("`{written}` is neither {known}"));
    *default
}

/// Failures that must last longer than this need a higher `fall`, not fewer probes.
fn confirm(
    at: &Path,
    written: Option<Duration>,
    fall: u32,
    regions: &[Option<Region>],
    findings: &mut Findings,
) -> Option<Duration> {
    let confirm = written?;
    let steps = fall.saturating_sub(1);
    let probes = regions.iter().flatten().flat_map(|region| &region.probes);
    let longest = probes
        .filter(|probe| !probe.is_of_database())
        .map(|probe| probe.interval)
        .max()
        .unwrap_or(DAY)
        .saturating_mul(steps);
    let shortest = MIN_CONFIRM_INTERVAL.saturating_mul(steps);
    if steps == 0 {
        findings
            .problem(at, "with fall = 1 there is nothing to confirm")
            .hint = Some("remove it".to_owned());
    } else if confirm < shortest {
        let message = format!("{fall} failures take {} at least", file_duration(shortest));
        findings.problem(at, message).hint = Some("for a shorter time, lower fall".to_owned());
    } else if confirm > longest {
        let message = format!(
            "{fall} failures take {} at most with these probes",
            file_duration(longest)
        );
        findings.problem(at, message).hint = Some("for a longer time, raise fall".to_owned());
    }
    Some(confirm)
}

/// An opinion that expires before the next observation can arrive would never count.
fn opinion_ttl(
    at: &Path,
    written: Option<Duration>,
    regions: &[Option<Region>],
    findings: &mut Findings,
) -> Option<Duration> {
    let ttl = written?;
    let mut slowest = Duration::ZERO;
    for probe in regions.iter().flatten().flat_map(|region| &region.probes) {
        slowest = slowest.max(probe.interval + probe.timeout);
    }
    if ttl < slowest {
        let message = format!(
            "{} is less than interval and timeout of a probe ({}): its opinions would expire between two observations",
            file_duration(ttl),
            file_duration(slowest),
        );
        findings.problem(at, message).because = vec![Path::default().key("region")];
    } else if ttl > DAY {
        findings.problem(
            at,
            format!("{} is more than {}", file_duration(ttl), file_duration(DAY)),
        );
    }
    Some(ttl)
}

fn practice(at: &Path, draft: &PracticeDraft, findings: &mut Findings) -> Option<Practice> {
    let window = findings
        .written(&at.key("window"), draft.window.as_deref())
        .map(str::to_owned);
    let window = window.and_then(|text| read_window(&at.key("window"), &text, findings));
    let by = findings
        .written(&at.key("by"), draft.by.as_deref())
        .map(str::to_owned);
    Some(Practice {
        window: window?,
        by: by?,
    })
}

fn read_window(at: &Path, text: &str, findings: &mut Findings) -> Option<Window> {
    let read = text.parse::<Window>();
    if let Err(error) = &read {
        findings.problem(at, error.to_string()).hint = Some(window::NOTATIONS.to_owned());
    }
    read.ok()
}

/// Windows that cover the whole week would be a hidden freeze.
fn windows(at: &Path, written: &[String], findings: &mut Findings) -> Vec<Window> {
    let texts = written.iter().enumerate().take(MAX_WINDOWS);
    let windows: Vec<_> = texts
        .filter_map(|(i, text)| read_window(&at.index(i), text, findings))
        .collect();
    if written.len() > MAX_WINDOWS {
        findings.problem(
            at,
            format!(
                "{} maintenance windows, and the limit is {MAX_WINDOWS}",
                written.len()
            ),
        );
    }
    if !window::leave_time(&windows) {
        let problem = findings.problem(
            at,
            "these maintenance windows leave no time in which anything could fail over",
        );
        problem.hint = Some("freeze the service to have it switch by hand only".to_owned());
    }
    windows
}

/// Without any table, a setting for gates would be ignored silently.
fn require_table(at: &Path, message: &str, regions: &[Option<Region>], findings: &mut Findings) {
    let no_table = regions.iter().all(|region| {
        region
            .as_ref()
            .is_some_and(|region| region.dynamodb.is_none())
    });
    if no_table && !regions.is_empty() {
        let problem = findings.problem(at, message);
        problem.hint =
            Some("add dynamodb = { table = \"…\", region = \"…\" } to the regions".to_owned());
        problem.because = vec![Path::default().key("region")];
    }
}
