//! `GetStatus`: the findings of the cluster and of all services. People need it most when there is no quorum.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::cluster::{Cluster, Consistency};
use crate::convert;
use crate::node_findings::NodeFindings;
use crate::reads::survey;
use crate::standing::{STANDING_INTERVAL, Standing};
use crate::summary::{Summary, read_rows};
use crate::view::NodeView;
use quorate_proto::v1;
use quorate_rules::ServiceName;
use quorate_telling::Finding;

/// A node that waits so long for its quorum knows by then that it has none.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

struct Surveyed {
    name: ServiceName,
    active_regions: Vec<String>,
    answered_regions: Vec<String>,
    findings: Vec<Finding>,
}

pub(super) async fn get(cluster: &dyn Cluster, consistency: Consistency) -> v1::GetStatusResponse {
    let is_confirmed = consistency != Consistency::Stale
        && timeout(CONFIRMATION_TIMEOUT, confirm(cluster)).await == Ok(true);
    let mut answer = survey(|| NodeView::of(cluster), |view| read(&view)).await;
    if is_confirmed
        && answer.has_quorum
        && let Some(read) = &mut answer.read
    {
        read.age_ms = None;
    }
    answer
}

/// Just after a leader's death, the node must first learn whether another one follows.
async fn confirm(cluster: &dyn Cluster) -> bool {
    while cluster.standing() == Standing::Current {
        if cluster.catch_up(Consistency::Linearizable).await.is_ok() {
            return true;
        }
        sleep(STANDING_INTERVAL).await;
    }
    false
}

fn read(view: &NodeView) -> v1::GetStatusResponse {
    let node_findings = NodeFindings::new(view);
    let state = &view.state;
    let mut services = vec![];
    if !matches!(view.standing, Standing::Retired(_)) {
        services.extend(state.services().iter().map(|(name, service)| Surveyed {
            name: name.clone(),
            active_regions: convert::texts(service.active_regions()),
            answered_regions: convert::texts(state.answered_regions(service)),
            findings: node_findings.of_service(state, service),
        }));
    }
    services.sort_by_key(|service| {
        (
            convert::condition(&service.findings),
            service.findings.is_empty(),
        )
    });

    let rows = read_rows(state, &node_findings);
    let summary = Summary::new(state, &rows, &node_findings);
    v1::GetStatusResponse {
        sentence: summary.sentence,
        severity: summary.level.word().to_owned(),
        users: summary.users,
        outlook: summary.outlook,
        next_step: summary.next_step,
        command: next_command(&node_findings.of_cluster, &services),
        has_quorum: node_findings.has_quorum(),
        nodes: node_findings.members.summaries(),
        cluster: node_findings.members.cluster,
        findings: convert::findings(node_findings.of_cluster),
        services: services.into_iter().map(summarise).collect(),
        read: Some(view.read),
    }
}

/// Of equally severe findings, a reason comes before its consequences, and a fault before what people have asked for.
fn next_command(of_cluster: &[Finding], services: &[Surveyed]) -> Option<String> {
    let all = of_cluster
        .iter()
        .chain(services.iter().flat_map(|service| &service.findings));
    all.filter(|finding| finding.command.is_some())
        .min_by_key(|finding| {
            (
                finding.severity(),
                finding.explained_by.is_some(),
                finding.is_planned,
                finding.condition,
            )
        })?
        .command
        .as_ref()
        .map(ToString::to_string)
}

fn summarise(service: Surveyed) -> v1::ServiceSummary {
    v1::ServiceSummary {
        service: service.name.to_string(),
        condition: convert::condition(&service.findings).word().to_owned(),
        active_regions: service.active_regions,
        answered_regions: service.answered_regions,
        findings: convert::findings(service.findings),
    }
}
