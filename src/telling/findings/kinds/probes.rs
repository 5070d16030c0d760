//! What the probes find, short of an outage.

use quorate_rules::{
    Region, RegionName, ServiceState, TargetName, Topic, Verdict, WarningKind, join,
};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::end::has_ended;
use crate::findings::finding::Finding;
use crate::findings::kind::{
    End, FindingKind, Kind, NoticeRules, NoticeTopic, OpenNotice, Urgency,
};
use crate::findings::kinds::outage::dead_servers;
use crate::findings::survey::Survey;
use crate::findings::topic::warning_subject;
use crate::status::failure::cause_of_server_failure;

pub(super) const KINDS: &[FindingKind] = &[
    FindingKind::NO_VERDICT,
    FindingKind::SERVERS_OUT,
    FindingKind::DEGRADED,
    FindingKind::PROBE_WARNING,
];

pub(super) const WARNING_TOPIC: NoticeTopic = NoticeTopic::new("warning", Urgency::Error);

impl FindingKind {
    pub const NO_VERDICT: Self = Self(&Kind {
        in_service: Some(no_verdict),
        ..Kind::new(
            "no-verdict",
            Condition::Unknown,
            "No region is active, or too few sites agree on its health",
        )
    });
}

fn no_verdict(survey: &Survey<'_>) -> Option<Finding> {
    let Some(placement) = survey.service.placement() else {
        let finding = survey.finding(FindingKind::NO_VERDICT, "", "no region is active yet");
        return Some(finding.with_command(survey.advice(Advice::Explain)));
    };
    let region = placement.regions().find(|it| {
        survey.service.verdict(it) == Verdict::Undecided && survey.service.is_live(it)
    })?;
    let finding = survey.finding(
        FindingKind::NO_VERDICT,
        "",
        format!("too few sites agree on {region}"),
    );
    Some(finding.with_command(survey.advice(Advice::Explain)))
}

impl FindingKind {
    pub const SERVERS_OUT: Self = Self(&Kind {
        in_region: Some(|survey, region| survey.weigh(region, servers_out(survey, &region.name))),
        ..Kind::new(
            "servers-out",
            Condition::Warning,
            "Some of a region's servers are out of DNS",
        )
    });
}

fn servers_out(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let mut out = survey.service.dropped_in(region).clone();
    out.retain(|address| {
        let server = TargetName::server(region, *address);
        !survey.state.is_answered(survey.service, &server)
    });
    out.first()?;
    let text = format!("{region} serves without {}", join(&out, ", "));
    let finding = survey.finding(FindingKind::SERVERS_OUT, region.as_str(), text);
    let failed = &out - survey.service.drained_servers();
    let cause = cause_of_server_failure(survey.state, survey.service, region, &failed);
    Some(finding.because(cause).planned_if(failed.is_empty()))
}

impl FindingKind {
    pub const DEGRADED: Self = Self(&Kind {
        in_region: Some(|survey, region| survey.weigh(region, degraded(survey, region))),
        notice: Some(NoticeRules::new(
            NoticeTopic::new("degraded", Urgency::Error),
            10,
            End::OfRegion {
                is_over: |notice, region| notice.state.health(notice.service).has_recovered(region),
                words: |_, region| format!("region {region} is not degraded any more"),
            },
        )),
        stake: Some("users may get errors or slow answers"),
        ..Kind::new(
            "degraded",
            Condition::Warning,
            "A region often fails or is slow",
        )
    });
}

fn degraded(survey: &Survey<'_>, region: &Region) -> Option<Finding> {
    let Survey { state, service, .. } = *survey;
    let (cause, server) = match state.health(service).degradation(region) {
        Some(why) => (why.to_string(), why.address),
        None => {
            let mut strangers = state.spare_strangers(service, region).into_iter();
            let server = strangers.find(|address| !service.is_server_drained(*address))?;
            (format!("{server} has never passed its probe"), Some(server))
        }
    };
    let topic = Topic::Degraded {
        service: survey.name.clone(),
        region: region.name.clone(),
    };
    let is_known = server.is_some() && dead_servers(survey, &region.name).is_some();
    let finding = Finding::about(topic, format!("region {} is degraded", region.name));
    let finding = finding.because(cause);
    Some(if survey.harm_in(&region.name).is_degraded && !is_known {
        finding.with_condition(Condition::Degraded)
    } else {
        finding.explained(is_known.then_some(FindingKind::DEAD_SERVER))
    })
}

impl FindingKind {
    pub const PROBE_WARNING: Self = Self(&Kind {
        in_region: Some(|survey, region| {
            survey.weigh(region, probe_warnings(survey, &region.name))
        }),
        notice: Some(NoticeRules {
            subjects: Some(warning_subjects),
            ..NoticeRules::new(
                WARNING_TOPIC,
                10,
                End::OfRegion {
                    is_over: |notice, region| notice.state.knows_warnings(notice.service, region),
                    words: word_warning_end,
                },
            )
        }),
        stake: Some("users may be affected later"),
        ..Kind::new(
            "warning",
            Condition::Warning,
            "A probe passes with a warning",
        )
    });
}

fn probe_warnings(survey: &Survey<'_>, region: &RegionName) -> impl Iterator<Item = Finding> {
    survey
        .state
        .warnings(survey.service, region)
        .into_iter()
        .map(move |(kind, text)| {
            let topic = Topic::Warning {
                service: survey.name.clone(),
                region: region.clone(),
                kind,
            };
            Finding::about(topic, format!("warning about region {region}")).because(text.to_owned())
        })
}

fn warning_subjects(service: &ServiceState) -> Vec<String> {
    let regions = service.config().regions.iter();
    regions
        .flat_map(|region| WarningKind::ALL.map(|kind| warning_subject(&region.name, kind)))
        .collect()
}

fn word_warning_end(notice: &OpenNotice<'_>, region: &RegionName) -> String {
    let Topic::Warning { kind, .. } = notice.topic else {
        return has_ended(notice.topic);
    };
    format!(
        "the warning `{}` about region {region} has ended",
        kind.word()
    )
}
