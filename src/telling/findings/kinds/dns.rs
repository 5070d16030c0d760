//! The names of a service without records.

use quorate_rules::{DnsOpinion, ServiceState};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::{End, FindingKind, Kind, NoticeRules, OpenNotice};
use crate::findings::kinds::probes::WARNING_TOPIC;
use crate::findings::kinds::records::STUCK_TOPIC;
use crate::findings::survey::Survey;

pub(super) const KINDS: &[FindingKind] = &[
    FindingKind::WRONG_ANSWER,
    FindingKind::SILENT_NAMESERVER,
    FindingKind::DNS_UNWATCHED,
];

impl FindingKind {
    /// A name answers wrongly, or not at all. The nodes have waited before they report that.
    pub const WRONG_ANSWER: Self = Self(&Kind {
        in_service: Some(wrong_answer),
        notice: Some(NoticeRules {
            subjects: Some(without_records),
            ..NoticeRules::new(
                STUCK_TOPIC,
                0,
                End::OfService {
                    is_over: |notice| most_sites_find(notice, |opinion| !opinion.is_wrong()),
                    words: |notice| {
                        word_end(notice, "DNS answers, and no answer is wrong any more")
                    },
                },
            )
            .alarm()
        }),
        ..Kind::new(
            "wrong-answer",
            Condition::WrongAnswer,
            "A watched name gets a wrong answer, or none",
        )
    });
}

fn wrong_answer(survey: &Survey<'_>) -> Option<Finding> {
    let DnsOpinion::Wrong(cause) = survey.state.dns_opinion(survey.service)? else {
        return None;
    };
    Some(problem(
        survey,
        FindingKind::WRONG_ANSWER,
        "DNS does not answer the active region",
        cause,
    ))
}

impl FindingKind {
    pub const SILENT_NAMESERVER: Self = Self(&Kind {
        in_service: Some(silent_nameserver),
        notice: Some(NoticeRules {
            subjects: Some(without_records),
            ..NoticeRules::new(
                WARNING_TOPIC,
                60,
                End::OfService {
                    is_over: |notice| {
                        most_sites_find(notice, |opinion| opinion.problem().is_none())
                    },
                    words: |notice| word_end(notice, "every nameserver answers again"),
                },
            )
        }),
        stake: Some("users may wait longer for DNS"),
        ..Kind::new(
            "silent-nameserver",
            Condition::Warning,
            "One nameserver of a watched name fails",
        )
    });
}

fn silent_nameserver(survey: &Survey<'_>) -> Option<Finding> {
    let DnsOpinion::Incomplete(cause) = survey.state.dns_opinion(survey.service)? else {
        return None;
    };
    Some(problem(
        survey,
        FindingKind::SILENT_NAMESERVER,
        "the nodes get no answer from a nameserver",
        cause,
    ))
}

fn problem(survey: &Survey<'_>, kind: FindingKind, text: &str, cause: &str) -> Finding {
    survey
        .finding(kind, "", text)
        .because((!cause.is_empty()).then(|| cause.to_owned()))
        .with_command(survey.advice(Advice::Drill))
}

fn without_records(service: &ServiceState) -> Vec<String> {
    Vec::from_iter((!service.config().has_records()).then(String::new))
}

/// A node that has just started has no opinion on DNS, and that proves nothing.
fn most_sites_find(
    OpenNotice { state, service, .. }: &OpenNotice<'_>,
    is_mended: fn(&DnsOpinion) -> bool,
) -> bool {
    service.config().dns.is_none() || state.most_sites_find_dns(service, is_mended)
}

fn word_end(notice: &OpenNotice<'_>, mended: &str) -> String {
    match notice.service.config().dns {
        Some(_) => mended.to_owned(),
        None => "the service file has no [dns] table any more".to_owned(),
    }
}

impl FindingKind {
    pub const DNS_UNWATCHED: Self = Self(&Kind {
        in_service: Some(unwatched),
        ..Kind::new(
            "dns-unwatched",
            Condition::Unwatched,
            "A service has neither records nor `[dns]`",
        )
    });
}

fn unwatched(survey: &Survey<'_>) -> Option<Finding> {
    let file = survey.service.config();
    if file.has_records() || file.dns.is_some() {
        return None;
    }
    let finding = survey.finding(
        FindingKind::DNS_UNWATCHED,
        "",
        "Quorate does not see what DNS answers",
    );
    Some(
        finding.because(
            "the service file has no [dns] table, so a broken name sends no alert".to_owned(),
        ),
    )
}
