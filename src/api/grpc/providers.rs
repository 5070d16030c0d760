//! `ListProviders` and `CheckProviders`: which providers each node has configured, and what its credentials may do there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::answers::finding;
use super::errors::invalid_field;
use super::parse;
use crate::cluster::Cluster;
use crate::operations::inspection::{ask_all, describe_answer, inspect_all, inspections};
use quorate_inspect::drill::DrillFinding;
use quorate_inspect::{InspectionRequest, NodeAnswer, ProviderFindings, RecordFindings};
use quorate_proto::{Messages, v1};
use quorate_providers::Finding;
use quorate_rules::{DomainName, ProviderName, Record, RecordType, millis as ms};

/// The name of the regions' tables among the providers: their section in a node's configuration.
const TABLES: &str = "[dynamodb]";
/// Messages that may wait for the client.
const BUFFER: usize = 16;

/// A provider needs the same time for each address record.
fn usual_publication(cluster: &dyn Cluster, provider: &ProviderName) -> Option<Duration> {
    let zone: DomainName = "example.com".parse().ok()?;
    cluster.publication_time(&Record {
        provider: provider.clone(),
        name: zone.clone(),
        zone,
        rtype: RecordType::A,
        ttl: 0,
    })
}

/// Which providers there are, on which nodes. Asks no provider.
pub async fn list(cluster: Arc<dyn Cluster>) -> Result<v1::ListProvidersResponse, Status> {
    cluster.redirect_to_leader()?;
    let answers = ask_all(cluster.clone(), InspectionRequest::default()).await;
    let mut providers: BTreeMap<ProviderName, v1::ProviderStatus> = BTreeMap::new();
    for (answer, inspected) in inspections(&answers) {
        for seen in &inspected.providers {
            let status = providers
                .entry(seen.name.clone())
                .or_insert_with(|| v1::ProviderStatus {
                    provider: seen.name.to_string(),
                    ..Default::default()
                });
            let services: BTreeSet<String> = status
                .services
                .drain(..)
                .chain(seen.services.iter().map(ToString::to_string))
                .collect();
            status.services = services.into_iter().collect();
            if let Some(access) = &seen.access {
                status.nodes.push(answer.node);
                status.kind = Some(access.kind.clone());
                status.grade = Some(access.grade.to_string());
                status.longest_request_ms = ms(access.longest_request);
                status.min_ttl = access.least_ttl;
            }
        }
    }
    let answered: Vec<u64> = inspections(&answers)
        .map(|(answer, _)| answer.node)
        .collect();
    for (name, status) in &mut providers {
        status.publication_ms = usual_publication(cluster.as_ref(), name).map(ms);
        status.nodes.sort_unstable();
        // A provider that no service uses is not listed by a node without it.
        status.missing_on = answered
            .iter()
            .copied()
            .filter(|node| !status.nodes.contains(node))
            .collect();
        status.missing_on.sort_unstable();
    }
    Ok(v1::ListProvidersResponse {
        providers: providers.into_values().collect(),
        silent: silent(&answers),
    })
}

/// Has every node send a test message on each of its channels to people.
pub async fn test_channels(cluster: Arc<dyn Cluster>) -> Result<v1::TestChannelsResponse, Status> {
    cluster.redirect_to_leader()?;
    let request = InspectionRequest {
        test_channels: true,
        ..InspectionRequest::default()
    };
    let answers = ask_all(cluster, request).await;
    let results = inspections(&answers).flat_map(|(answer, inspected)| {
        inspected.channels.iter().map(|tested| v1::ChannelResult {
            node: answer.node,
            site: answer.site.to_string(),
            channel: tested.name.clone(),
            r#type: tested.kind.clone(),
            failure: tested.failure.clone().unwrap_or_default(),
            services: tested.services.clone(),
        })
    });
    Ok(v1::TestChannelsResponse {
        results: results.collect(),
        silent: silent(&answers),
    })
}

/// Asks every node to check the providers with its own credentials.
pub fn check(
    cluster: Arc<dyn Cluster>,
    request: v1::CheckProvidersRequest,
) -> Result<Messages<v1::CheckProvidersResponse>, Status> {
    cluster.redirect_to_leader()?;
    let inspection = inspection(request)?;
    let (messages, listening) = mpsc::channel(BUFFER);
    tokio::spawn(async move {
        let mut arriving = inspect_all(cluster, inspection);
        let mut answers = vec![];
        while let Some(answer) = arriving.recv().await {
            let progress =
                v1::check_providers_response::Message::Progress(describe_answer(&answer));
            if messages
                .send(Ok(v1::CheckProvidersResponse {
                    message: Some(progress),
                }))
                .await
                .is_err()
            {
                return;
            }
            answers.push(answer);
        }
        answers.sort_by_key(|answer| answer.node);
        let report = v1::check_providers_response::Message::Report(report(&answers));
        let _ = messages
            .send(Ok(v1::CheckProvidersResponse {
                message: Some(report),
            }))
            .await;
    });
    Ok(Box::pin(ReceiverStream::new(listening)))
}

fn inspection(request: v1::CheckProvidersRequest) -> Result<InspectionRequest, Status> {
    let v1::CheckProvidersRequest {
        provider,
        service,
        zone,
        name,
        r#type,
    } = request;
    let provider: Option<ProviderName> = parse::optional_name("provider", &provider)?;
    let service = parse::optional_name("service", &service)?;
    let record = if zone.is_empty() && name.is_empty() && r#type.is_empty() {
        None
    } else {
        let provider = provider
            .clone()
            .ok_or_else(|| invalid_field("provider", "is needed with a record"))?;
        let (zone, name) = (parse::name("zone", &zone)?, parse::name("name", &name)?);
        let record = Record {
            provider,
            zone,
            name,
            rtype: parse::name("type", &r#type)?,
            ttl: 60,
        };
        if !record.name.is_in(&record.zone) {
            return Err(invalid_field(
                "name",
                format!("`{}` is not in zone {}", record.name, record.zone),
            ));
        }
        Some(record)
    };
    Ok(InspectionRequest {
        provider,
        service,
        record,
        ask: true,
        ..InspectionRequest::default()
    })
}

fn report(answers: &[NodeAnswer]) -> v1::ProvidersReport {
    let mut providers: BTreeMap<ProviderName, v1::ProviderFindings> = BTreeMap::new();
    for (answer, inspected) in inspections(answers) {
        for seen in &inspected.providers {
            let provider =
                providers
                    .entry(seen.name.clone())
                    .or_insert_with(|| v1::ProviderFindings {
                        provider: seen.name.to_string(),
                        ..Default::default()
                    });
            if let Some(access) = &seen.access {
                provider.kind = Some(access.kind.clone());
                provider.grade = Some(access.grade.to_string());
                provider.policy = seen.policy.iter().map(grant).collect();
            }
            provider.findings.extend(findings(answer, seen));
            let budget = seen.budget.iter().chain(&seen.check_cost);
            provider
                .findings
                .extend(budget.map(|found| published(answer, "", found)));
        }
    }
    let providers = providers.into_values().chain(tables(answers)).collect();
    v1::ProvidersReport {
        providers,
        silent: silent(answers),
    }
}

/// The regions' tables, as if they were a provider. `None` if there are none.
fn tables(answers: &[NodeAnswer]) -> Option<v1::ProviderFindings> {
    let findings: Vec<_> = inspections(answers)
        .flat_map(|(answer, inspected)| record_findings(answer, &inspected.tables))
        .collect();
    let policy = inspections(answers)
        .next()
        .map(|(_, inspected)| inspected.table_policy.iter().map(grant).collect());
    (!findings.is_empty()).then(|| v1::ProviderFindings {
        provider: TABLES.to_owned(),
        kind: Some("tables".to_owned()),
        grade: None,
        findings,
        policy: policy.unwrap_or_default(),
    })
}

fn findings(answer: &NodeAnswer, seen: &ProviderFindings) -> Vec<v1::Finding> {
    if seen.records.is_empty() {
        let hint = "give --zone and --record to check it before a service uses it";
        return vec![published(
            answer,
            "",
            &Finding::unknown("record", "no service has a record here", hint),
        )];
    }
    record_findings(answer, &seen.records)
}

fn record_findings(answer: &NodeAnswer, records: &[RecordFindings]) -> Vec<v1::Finding> {
    let mut findings = vec![];
    for record in records {
        findings.extend(
            record
                .findings
                .iter()
                .map(|finding| published(answer, &record.record, finding)),
        );
    }
    findings
}

fn published(answer: &NodeAnswer, record: &str, found: &Finding) -> v1::Finding {
    finding(DrillFinding::of_node(answer, record, found.clone()))
}

pub(super) fn grant(grant: &quorate_providers::Grant) -> v1::Grant {
    v1::Grant {
        place: grant.place.clone(),
        text: grant.text.clone(),
    }
}

fn silent(answers: &[NodeAnswer]) -> Vec<v1::SilentNode> {
    let silent = |answer: &NodeAnswer| {
        let why = answer.found.as_ref().err()?.clone();
        Some(v1::SilentNode {
            node: answer.node,
            site: answer.site.to_string(),
            why,
        })
    };
    answers.iter().filter_map(silent).collect()
}
