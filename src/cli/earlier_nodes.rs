//! Nodes of Quorate 0.2.0 and earlier have no findings. This makes do with the fields that they have.

use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::failure::Failure;
use quorate_proto::v1::{self, Phase, ServiceVerdict, StatusFinding, Verdict};
use quorate_rules::FLAPPING;
use quorate_telling::{FindingKind, Severity};

pub fn is_author_of(verdict: &ServiceVerdict) -> bool {
    verdict.condition.is_empty()
}

fn finding(kind: FindingKind, subject: &str, text: String) -> StatusFinding {
    StatusFinding {
        kind: kind.word().to_owned(),
        subject: subject.to_owned(),
        text,
        ..StatusFinding::default()
    }
}

/// Only their kinds, subjects and texts are set.
pub fn findings(service: &ServiceVerdict) -> Vec<StatusFinding> {
    use FindingKind as Kind;

    let after =
        |words: &str, text: &Option<String>| text.as_ref().map(|text| format!("{words}{text}"));
    let step = service
        .step_progress
        .as_ref()
        .filter(|progress| progress.held_by.is_none());
    let switches = service.recent_automatic_switches;
    let texts = [
        (
            Kind::BLOCKED,
            after("failover blocked by ", &service.blocked_by),
        ),
        (Kind::STUCK, service.stalled.clone()),
        (Kind::DRIFT, service.drift.clone()),
        (
            Kind::SWITCH,
            step.and_then(|progress| progress.next.clone()),
        ),
        (Kind::FROZEN, service.frozen.clone()),
        (
            Kind::NOT_PROTECTED,
            after("not protected: ", &service.not_protected),
        ),
        (Kind::AT_RISK, after("at risk: ", &service.at_risk)),
        (
            Kind::FLAPPING,
            (switches >= FLAPPING)
                .then(|| format!("{switches} automatic switches in the last hour")),
        ),
        (
            Kind::OBSERVED,
            (service.phase() == Phase::Observing).then(|| "nothing is written".to_owned()),
        ),
    ];

    let mut found = vec![];
    for region in &service.regions {
        let name = &region.region;
        let mut add = |kind, text| found.push(finding(kind, name, text));
        if region.verdict() == Verdict::Down {
            add(Kind::REGION_DOWN, format!("region {name} is down"));
        }
        if !region.dropped_addresses.is_empty() {
            add(
                Kind::SERVERS_OUT,
                format!(
                    "{name} serves without {}",
                    region.dropped_addresses.join(", ")
                ),
            );
        }
        if let Some(why) = &region.degraded {
            add(Kind::DEGRADED, format!("region {name} is degraded: {why}"));
        }
        for warning in &region.warnings {
            add(
                Kind::PROBE_WARNING,
                format!("warning about region {name}: {}", warning.text),
            );
        }
    }
    found.extend(
        texts
            .into_iter()
            .filter_map(|(kind, text)| Some(finding(kind, "", text?))),
    );
    found
}

/// In place of `GetStatus`.
pub async fn status(session: &Session) -> Result<v1::GetStatusResponse, Failure> {
    let members = session
        .call(Kind::Read, v1::ListMembersRequest {}, Admin::list_members)
        .await?;
    let request = v1::ListVerdictsRequest {
        consistency: v1::Consistency::Stale.into(),
    };
    let answer = session
        .call(Kind::Read, request, Verdicts::list_verdicts)
        .await?;
    Ok(assemble(members, &answer))
}

fn assemble(
    members: v1::ListMembersResponse,
    answer: &v1::ListVerdictsResponse,
) -> v1::GetStatusResponse {
    let has_quorum = members.leader.is_some();
    let mut services: Vec<_> = answer
        .verdicts
        .iter()
        .map(|verdict| summarise(verdict, has_quorum))
        .collect();
    services.sort_by_key(|service| (service.condition != "down", service.condition == "up"));
    let unwell = members
        .members
        .iter()
        .filter(|member| !member.problem.is_empty());
    let findings: Vec<_> = unwell
        .map(|member| {
            finding(
                FindingKind::NODE,
                &member.id.to_string(),
                member.problem.clone(),
            )
        })
        .collect();

    let troubled = services
        .iter()
        .filter(|service| service.condition != "up")
        .count();
    let about_nodes = Some("quoratectl member list".to_owned());
    let (severity, news, command) = match services.first() {
        _ if !has_quorum => (
            Severity::Urgent,
            "This node has no leader, so nothing can switch".to_owned(),
            about_nodes,
        ),
        Some(worst) if troubled > 0 => (
            if worst.condition == "down" {
                Severity::Urgent
            } else {
                Severity::Warning
            },
            format!(
                "Services that need attention: {troubled} of {}",
                services.len()
            ),
            Some(format!("quoratectl explain {}", worst.service)),
        ),
        _ if !findings.is_empty() => (
            Severity::Warning,
            "A node needs attention".to_owned(),
            about_nodes,
        ),
        _ => (Severity::Calm, "Nothing needs attention".to_owned(), None),
    };
    v1::GetStatusResponse {
        sentence: format!(
            "{news}. Node {} runs an earlier release, which tells less.",
            members.answered_by
        ),
        severity: severity.word().to_owned(),
        command,
        has_quorum,
        nodes: members.summaries(),
        cluster: members.cluster,
        findings,
        services,
        read: answer.read,
    }
}

fn summarise(verdict: &ServiceVerdict, has_quorum: bool) -> v1::ServiceSummary {
    let findings = if has_quorum {
        findings(verdict)
    } else {
        vec![]
    };
    let condition = match super::verdict::active_verdict(verdict) {
        Verdict::Down if has_quorum => "down",
        Verdict::Up if has_quorum && findings.is_empty() => "up",
        Verdict::Up if has_quorum => "warning",
        _ => "unknown",
    };
    let mut active_regions = verdict.active_regions.clone();
    if active_regions.is_empty() {
        active_regions.extend(verdict.active_region.clone());
    }
    v1::ServiceSummary {
        service: verdict.service.clone(),
        condition: condition.to_owned(),
        active_regions,
        findings,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status_with(leader: Option<u64>) -> v1::GetStatusResponse {
        let service = |name: &str, verdict: Verdict| ServiceVerdict {
            service: name.to_owned(),
            active_region: Some("eu".to_owned()),
            regions: vec![v1::RegionVerdict {
                region: "eu".to_owned(),
                verdict: verdict.into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let verdicts = vec![service("app", Verdict::Up), service("shop", Verdict::Down)];
        assemble(
            v1::ListMembersResponse {
                leader,
                ..Default::default()
            },
            &v1::ListVerdictsResponse {
                verdicts,
                read: None,
            },
        )
    }

    #[test]
    fn a_dead_active_region_comes_first() {
        let status = status_with(Some(1));
        assert_eq!(status.severity, "urgent");
        assert_eq!(status.command(), "quoratectl explain shop");
        assert_eq!(status.services[0].findings[0].text, "region eu is down");
    }

    #[test]
    fn nothing_is_up_or_down_without_a_leader() {
        let status = status_with(None);
        assert!(
            status
                .services
                .iter()
                .all(|service| service.condition == "unknown")
        );
        assert_eq!(status.command(), "quoratectl member list");
    }
}
