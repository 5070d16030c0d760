//! Records that do not follow the decision in effect.

use std::time::Duration;

use quorate_rules::{Phase, ServiceState, StepHold, Topic, human_duration};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::end::ONLY_OBSERVED;
use crate::findings::finding::Finding;
use crate::findings::kind::{
    End, FindingKind, Kind, NoticeRules, NoticeTopic, OpenNotice, Urgency,
};
use crate::findings::survey::Survey;
use crate::status::pointer::Pointer;
use crate::status::prospect::is_held_by_foreign_values;
use crate::status::service::drift_origin;
use crate::wording::Describe;

pub(super) const KINDS: &[FindingKind] = &[
    FindingKind::STUCK,
    FindingKind::DRIFT,
    FindingKind::RESET,
    FindingKind::HIGH_TTL,
];

pub(super) const STUCK_TOPIC: NoticeTopic = NoticeTopic::new("stuck", Urgency::Critical);
const DRIFT_TOPIC: NoticeTopic = NoticeTopic::new("drift", Urgency::Error);

/// For how long after its last correction a record counts as contested. It exceeds the longest pause between two corrections.
const CONTESTED: Duration = Duration::from_mins(5);

impl FindingKind {
    pub const STUCK: Self = Self(&Kind {
        in_service: Some(stuck),
        notice: Some(
            NoticeRules::new(
                STUCK_TOPIC,
                10,
                End::OfService {
                    is_over: are_records_read,
                    words: word_unstuck,
                },
            )
            .alarm(),
        ),
        stake: Some("users may not follow a switch"),
        ..Kind::new(
            "stuck",
            Condition::Stuck,
            "A record cannot be read or written, a nameserver is late, or a step needs a person",
        )
    });
}

fn stuck(survey: &Survey<'_>) -> Option<Finding> {
    let why = survey.status.stalled.as_ref()?;
    let finding = Finding::about(Topic::Stuck(survey.name.clone()), why.describe());
    let hold = survey.state.sequencer(survey.service).step_hold();
    let lacks_commit = matches!(hold, Some(StepHold::NoCommit { .. }));
    Some(if hold.is_some() {
        finding
            .pointing(
                lacks_commit.then(|| Pointer::after(';', &survey.advice(Advice::WatchdogList))),
            )
            .with_condition(Condition::Held)
            .with_command(survey.advice(Advice::SwitchShow))
    } else if is_held_by_foreign_values(survey.service) {
        finding.with_command(survey.advice(Advice::Explain))
    } else if survey.service.error().is_some() {
        finding.with_command(survey.advice(Advice::CheckRecords))
    } else {
        finding.with_command(survey.advice(Advice::SwitchShow))
    })
}

/// A provider's error alone does not say what has failed.
pub(crate) fn word_failed_call(finding: &Finding, service: &ServiceState) -> Option<String> {
    let is_about_call = finding.kind == FindingKind::STUCK && finding.text == service.error()?;
    is_about_call.then(|| format!("a record cannot be read or written: {}", finding.sentence()))
}

/// The confirmation of a restore forgets what was known of the records. That mends nothing.
fn are_records_read(OpenNotice { service, .. }: &OpenNotice<'_>) -> bool {
    service.phase() != Phase::Adopting || service.has_drift()
}

fn word_unstuck(notice: &OpenNotice<'_>) -> String {
    let words = if notice.service.config().has_steps() {
        "no step and no record holds a switch any more"
    } else {
        "the records can be written, and no nameserver is late any more"
    };
    why_unjudged(notice).unwrap_or_else(|| words.to_owned())
}

/// Why Quorate cannot say whether the records are in order.
fn why_unjudged(notice: &OpenNotice<'_>) -> Option<String> {
    let file = notice.service.config();
    if !file.has_records() {
        Some("the service has no records any more".to_owned())
    } else if notice.service.is_unconfirmed() {
        Some(notice.awaits_confirmation())
    } else {
        file.observe_only.then(|| ONLY_OBSERVED.to_owned())
    }
}

impl FindingKind {
    pub const DRIFT: Self = Self(&Kind {
        in_service: Some(drift),
        notice: Some(NoticeRules::new(
            DRIFT_TOPIC,
            10,
            End::OfService {
                is_over: is_in_sync,
                words: word_in_sync,
            },
        )),
        stake: Some("users may get other addresses than Quorate chose"),
        ..Kind::new(
            "drift",
            Condition::Stuck,
            "A record was changed outside Quorate",
        )
    });
}

fn drift(survey: &Survey<'_>) -> Option<Finding> {
    let change = survey.status.drift.clone()?;
    let finding = Finding::about(
        Topic::Drift(survey.name.clone()),
        format!("the record {}", drift_origin(survey.service)),
    );
    Some(
        finding
            .because(change)
            .with_command(survey.advice(Advice::Explain)),
    )
}

/// A write replaces the change that was seen. Only the nameservers' answers show that all records are in sync.
fn is_in_sync(notice: &OpenNotice<'_>) -> bool {
    are_records_read(notice) && !notice.service.is_moving(notice.state.log_time())
}

fn word_in_sync(notice: &OpenNotice<'_>) -> String {
    why_unjudged(notice).unwrap_or_else(|| "the record is in sync again".to_owned())
}

impl FindingKind {
    pub const RESET: Self = Self(&Kind {
        in_service: Some(reset),
        notice: Some(NoticeRules::new(
            NoticeTopic::new("reset", Urgency::Error).implied_by(DRIFT_TOPIC),
            0,
            End::AtOnce("Quorate has not had to correct a record for 5 minutes"),
        )),
        stake: Some("users may get a dead address again"),
        ..Kind::new(
            "reset",
            Condition::Warning,
            "Somebody keeps setting a record to a dead region or server, and Quorate keeps correcting it",
        )
    });
}

fn reset(survey: &Survey<'_>) -> Option<Finding> {
    let now = survey.state.log_time();
    let records = survey.service.delivery().records().iter();
    let (record, corrections) = records
        .filter_map(|known| Some((known.record(), known.corrections()?)))
        .find(|(_, corrections)| {
            corrections.count > 1 && now.since(corrections.last) < CONTESTED
        })?;
    let text = format!(
        "somebody has set {record} to a dead or drained address of {} {} times, and Quorate has corrected it each time. \
         Stop the tool that does that. If it is on purpose, `quoratectl freeze {} --reason TEXT` ends the corrections",
        corrections.region, corrections.count, survey.name
    );
    let finding = survey.finding(FindingKind::RESET, "", text);
    Some(finding.with_command(survey.advice(Advice::SwitchList)))
}

impl FindingKind {
    pub const HIGH_TTL: Self = Self(&Kind {
        in_service: Some(high_ttl),
        notice: Some(NoticeRules::new(
            NoticeTopic::new("high-ttl", Urgency::Warning).implied_by(STUCK_TOPIC),
            10,
            End::AtOnce("Quorate no longer sees a higher TTL than it wrote"),
        )),
        ..Kind::new(
            "high-ttl",
            Condition::Warning,
            "DNS has a higher TTL than Quorate wrote",
        )
    });
}

/// Names the slowest record. The command names all.
fn high_ttl(survey: &Survey<'_>) -> Option<Finding> {
    let records = survey.service.delivery().records().iter();
    let (record, ttl) = records
        .filter_map(|known| Some((known.record(), known.high_ttl()?)))
        .max_by_key(|(_, ttl)| ttl.highest())?;
    let delay = human_duration(Duration::from_secs(ttl.highest().into()));
    let text = format!("users need up to {delay} to follow a switch of {record}");
    Some(
        survey
            .finding(FindingKind::HIGH_TTL, "", text)
            .because(ttl.to_string())
            .with_command(survey.advice(Advice::CheckRecords)),
    )
}
