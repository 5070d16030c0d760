//! Fuzz targets for requests to the public API, and its answers as `quoratectl` reads them.

use prost::Message;
use tonic::{Code, Status};

use super::queries::service_answers;
use super::target::{Target, split_kind, with_kind};
use quorate_api::grpc::errors;
use quorate_api::internals::{audit_page, parse, read_report};
use quorate_api::operations::{input, services::File};
use quorate_proto::v1;
use quorate_rules::{RegionName, Rule, ServiceName, WatchdogId};

pub const TARGETS: &[Target] = &[
    Target {
        name: "api-request",
        run: request,
        seeds: requests,
    },
    Target {
        name: "api-answer",
        run: answer,
        seeds: answers,
    },
];

/// A refusal names a field and fits into the headers that carry it.
fn refused<T>(result: Result<T, Status>) -> Option<T> {
    result
        .map_err(|status| {
            assert!(!errors::violations(&status).is_empty() && status.details().len() < 256 * 1024)
        })
        .ok()
}

fn request(input: &[u8]) {
    let Some((kind, bytes)) = split_kind(input) else {
        return;
    };
    match kind {
        0 => {
            if let Ok(v1::AddMemberRequest { member }) = Message::decode(bytes)
                && let Some(member) = refused(parse::member(member))
            {
                assert!(member.id() > 0 && !member.address().contains(char::is_control));
            }
        }
        1 => {
            let Ok(v1::StartSwitchRequest {
                service,
                to,
                overrides,
                reason,
                ..
            }) = Message::decode(bytes)
            else {
                return;
            };
            let _ = refused(parse::name::<ServiceName>("service", &service));
            let _ = refused(parse::name::<RegionName>("to", &to));
            let _: Vec<_> = overrides
                .iter()
                .map(|rule| refused(parse::name::<Rule>("overrides", rule)))
                .collect();
            let _ = refused(input::optional_reason(reason).map_err(Status::from));
        }
        2 => {
            let Ok(v1::ApplyServiceRequest { toml, .. }) = Message::decode(bytes) else {
                return;
            };
            let _ = refused(File::parse(toml).map_err(Status::from));
        }
        3 => {
            let Ok(request) = v1::ListAuditLogRequest::decode(bytes) else {
                return;
            };
            let (state, _) = super::samples::sample_state();
            let _ = refused(audit_page(&state.into(), &request));
        }
        5 => {
            let id = WatchdogId {
                region: "eu".parse().expect("a name"),
                name: "db".parse().expect("a name"),
            };
            if let Ok(report) = Message::decode(bytes)
                && let Some(report) = refused(read_report(id, report))
            {
                let address = report.address.unwrap_or_default();
                assert!(!address.contains(char::is_control));
            }
        }
        _ => {
            let Ok(v1::ListServicesRequest { consistency, .. }) = Message::decode(bytes) else {
                return;
            };
            let _ = parse::consistency(consistency);
        }
    }
}

fn requests() -> Vec<Vec<u8>> {
    let toml = include_str!("../../fixtures/services/ten-errors.toml").to_owned();
    let member = v1::Member {
        id: 3,
        site: "rome".to_owned(),
        address: "[2001:db8::3]:7700".to_owned(),
    };
    let switch = v1::StartSwitchRequest {
        service: "app".to_owned(),
        to: "us-east-1".to_owned(),
        overrides: vec!["steady".to_owned(), "gate:dynamodb-lag".to_owned()],
        expected_epoch: Some(u64::MAX),
        reason: "works".to_owned(),
        outage: false,
    };
    vec![
        with_kind(
            0,
            v1::AddMemberRequest {
                member: Some(member),
            }
            .encode_to_vec(),
        ),
        with_kind(1, switch.encode_to_vec()),
        with_kind(
            2,
            v1::ApplyServiceRequest {
                toml,
                confirmed: "0f".into(),
                ..Default::default()
            }
            .encode_to_vec(),
        ),
        with_kind(
            3,
            v1::ListAuditLogRequest {
                service: "app".to_owned(),
                limit: 7,
                ..Default::default()
            }
            .encode_to_vec(),
        ),
        with_kind(
            4,
            v1::ListServicesRequest {
                consistency: 2,
                service: "app".into(),
            }
            .encode_to_vec(),
        ),
        with_kind(
            5,
            v1::WatchdogReport {
                address: Some("db.example.net:7703".to_owned()),
                commit_epoch: Some(2),
                commit_age_ms: u64::MAX,
                fault: Some("the agent has ended".to_owned()),
                ..Default::default()
            }
            .encode_to_vec(),
        ),
    ]
}

fn answer(input: &[u8]) {
    fn serialise<M: Message + Default + serde::Serialize>(bytes: &[u8]) {
        if let Ok(message) = M::decode(bytes) {
            serde_json::to_vec(&message).expect("every message has its JSON");
        }
    }
    let Some((kind, bytes)) = split_kind(input) else {
        return;
    };
    match kind {
        0 => serialise::<v1::ServiceVerdict>(bytes),
        1 => serialise::<v1::ExplainResponse>(bytes),
        2 => serialise::<v1::Switch>(bytes),
        3 => serialise::<v1::GetEvidenceResponse>(bytes),
        _ => {}
    }
}

/// What a node answers: kind 3 is evidence, kind 4 the details of a refusal, which `quoratectl` shows.
pub fn answers() -> Vec<Vec<u8>> {
    let (state, name) = super::samples::sample_state();
    let details = [
        errors::status(
            Code::Unavailable,
            "NO_LEADER",
            "no",
            [(errors::LEADER, "2".to_owned())],
        ),
        errors::invalid_field("to", "is no name"),
    ];
    let details = details.iter().map(|status| with_kind(4, status.details()));
    let answers = state
        .services()
        .get(&name)
        .map(|service| service_answers(&state.clone().into(), service))
        .unwrap_or_default();
    answers.into_iter().chain(details).collect()
}
