//! `/v1/forwarding`: where the visitors of each service belong, for web servers that forward them.
//!
//! The answer is lines of words, which the Lua of nginx and HAProxy reads without a library. A caller that has the present text
//! waits for a change. Only a node with a quorum answers, so a web server never follows one that is cut off.

use std::fmt::Write;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::State as Shared;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout_at};

use crate::activity::{Refusal, note_server};
use crate::cluster::Cluster;
use crate::reads::compute;
use crate::standing::Standing;
use quorate_rules::{Check, ServiceState, TargetName, digest, join};
use quorate_setup_checks::visitors_alias;
use quorate_telling::ClusterState;

/// How long a caller waits for a change. It trusts an answer for 5 s.
const LONGEST_WAIT: Duration = Duration::from_secs(2);
/// The entries of an outage come in thousands, and each could change the text.
const LEAST_PAUSE: Duration = Duration::from_millis(20);
/// For so long after a question, the cluster counts as one with forwarding.
const MEMORY: Duration = Duration::from_mins(10);
const INDEX: HeaderName = HeaderName::from_static("quorate-index");

/// What a node remembers of the web servers that ask it.
#[derive(Default)]
pub struct Forwarders(Mutex<Option<(Instant, Table)>>);

#[derive(Clone)]
struct Table {
    /// Of the last entry that it reflects.
    index: u64,
    tag: String,
    text: Bytes,
}

impl Forwarders {
    /// Whether a web server has asked lately. Without one, nobody needs to look for forwarding.
    pub fn exist(&self) -> bool {
        let last = self.last();
        last.as_ref().is_some_and(|(at, _)| at.elapsed() < MEMORY)
    }

    /// All callers share the text of one state.
    fn table_of(&self, state: &ClusterState, index: u64) -> Table {
        let mut last = self.last();
        let known = last.take().filter(|(_, table)| table.index == index);
        let table = known.map_or_else(|| Table::of(state, index), |(_, table)| table);
        *last = Some((Instant::now(), table.clone()));
        table
    }

    fn last(&self) -> MutexGuard<'_, Option<(Instant, Table)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn of(state: &ClusterState, index: u64) -> Self {
        let text: String = state.services().values().map(describe).collect();
        Self {
            index,
            tag: format!("\"{}\"", digest(text.as_bytes())),
            text: text.into(),
        }
    }
}

/// Its names, its health paths, the regions and addresses whose visitors `stay` or `leave`, and where they go `to`.
fn describe(service: &ServiceState) -> String {
    let config = service.config();
    let records = config
        .records
        .iter()
        .filter(|record| record.rtype.is_in_dns());
    let names = records.map(|record| record.name.to_string()).collect();

    // Visitors come to `/` too. Quorate's own probes have their mark.
    let probes = config.regions.iter().flat_map(|region| &region.probes);
    let aliases = visitors_alias(config).into_iter().collect();
    let paths = probes.filter_map(|probe| match &*probe.check {
        Check::Http(check) => check.path.split('?').next().filter(|path| *path != "/"),
        _ => None,
    });
    let health = paths.map(str::to_owned).collect();

    let (mut stay, mut leave) = (vec![], vec![]);
    for region in &config.regions {
        let servers = region
            .addresses()
            .map(|address| TargetName::server(&region.name, address));
        for target in [TargetName::region(&region.name)]
            .into_iter()
            .chain(servers)
        {
            let list = if service.should_forward(&target) {
                &mut leave
            } else {
                &mut stay
            };
            list.push(
                target
                    .server
                    .map_or_else(|| region.name.to_string(), |address| address.to_string()),
            );
        }
    }
    let destinations = service.forwarding_destinations();
    let to = destinations.iter().map(ToString::to_string).collect();

    let mut text = format!("service {}\n", config.name);
    let lines: [(&str, Vec<String>); 6] = [
        ("names", names),
        ("aliases", aliases),
        ("health", health),
        ("stay", stay),
        ("leave", leave),
        ("to", to),
    ];
    for (key, mut words) in lines.into_iter().filter(|(_, words)| !words.is_empty()) {
        words.dedup();
        let _ = writeln!(text, "{key} {}", join(&words, " "));
    }
    text
}

pub fn router(cluster: Arc<dyn Cluster>) -> Router {
    Router::new()
        .route("/v1/forwarding", get(answer))
        .with_state(cluster)
}

async fn answer(
    Shared(cluster): Shared<Arc<dyn Cluster>>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    note_server(&*cluster, &headers);
    let known = headers.get(header::IF_NONE_MATCH);
    let deadline = Instant::now() + LONGEST_WAIT;
    let mut applied = cluster.applied();
    loop {
        applied.mark_unchanged();
        let table = compute(|| present_table(&*cluster)).await?;
        let is_known = known.is_some_and(|tag| *tag == table.tag);
        let head = [(header::ETAG, table.tag), (INDEX, table.index.to_string())];
        if !is_known {
            return Ok((head, table.text).into_response());
        }
        if Instant::now() >= deadline {
            return Ok((StatusCode::NOT_MODIFIED, head).into_response());
        }
        sleep(LEAST_PAUSE).await;
        let _ = timeout_at(deadline, applied.changed()).await;
    }
}

fn present_table(cluster: &dyn Cluster) -> Result<Table, Refusal> {
    let unknown = |why: &str| Err(Refusal::Unknown(why.to_owned()));
    match cluster.standing() {
        Standing::Current => {}
        Standing::Stale => return unknown("this node has no quorum"),
        Standing::Retired(why) => return unknown(&why.to_string()),
    }
    let (state, read) = cluster.copy();
    match cluster.forwarders() {
        Some(forwarders) if state.version().number.allows_forwarding() => {
            Ok(forwarders.table_of(&state, read.applied_index))
        }
        _ => unknown("forwarding needs cluster version 3: finish the upgrade"),
    }
}
