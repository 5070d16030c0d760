//! `/overview`: what one viewer gets each second. Each event is an object with the parts that changed; the first has all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep};

use super::checks::{self, AllChecks};
use super::details::ServicePart;
use super::overview::Overview;
use super::query::Query;
use super::{INTERVAL, clock, event_stream, json, timeline};
use crate::cluster::Cluster;
use crate::reads::{compute, survey};
use crate::view::NodeView;
use quorate_rules::printable;

/// The pause between two requests for the checks of the other nodes.
const CHECKS_INTERVAL: Duration = Duration::from_secs(2);

/// What viewers share. Nothing is computed or fetched while nobody watches.
pub(super) struct Shared {
    cluster: Arc<dyn Cluster>,
    /// The last overview, and when it expires.
    overview: Mutex<Option<(Arc<Overview>, Instant)>>,
    /// Viewers of a service's details subscribe to it.
    checks: watch::Sender<Arc<AllChecks>>,
    /// The one task that fetches the checks holds it.
    fetching: Arc<Mutex<()>>,
}

impl Shared {
    pub fn new(cluster: Arc<dyn Cluster>) -> Self {
        Self {
            cluster,
            overview: Mutex::default(),
            checks: watch::Sender::new(Arc::default()),
            fetching: Arc::default(),
        }
    }

    async fn overview(&self) -> Arc<Overview> {
        let mut last = self.overview.lock().await;
        if let Some((overview, expires)) = &*last
            && Instant::now() < *expires
        {
            return overview.clone();
        }
        let copy = || (NodeView::of(&*self.cluster), self.cluster.verdict_changes());
        let overview =
            Arc::new(survey(copy, |(view, changes)| Overview::new(&view, &changes)).await);
        *last = Some((overview.clone(), Instant::now() + overview.lifetime()));
        overview
    }

    /// Fetches the checks while they have subscribers. A task does it, so that a silent node delays no viewer.
    fn keep_fetching(self: Arc<Self>) {
        let Ok(turn) = self.fetching.clone().try_lock_owned() else {
            return;
        };
        tokio::spawn(async move {
            while self.checks.receiver_count() > 0 {
                let checks = checks::fetch(&*self.cluster).await;
                self.checks.send_replace(Arc::new(checks));
                sleep(CHECKS_INTERVAL).await;
            }
            // The next viewer must not see how things were when the last one left.
            self.checks.send_replace(Arc::default());
            drop(turn);
        });
    }
}

struct Viewer {
    shared: Arc<Shared>,
    query: Query,
    checks: Option<watch::Receiver<Arc<AllChecks>>>,
    /// The parts as the browser has them.
    sent: BTreeMap<&'static str, String>,
}

pub(super) async fn events(
    State(shared): State<Arc<Shared>>,
    RawQuery(query): RawQuery,
) -> Response {
    let query = match Query::parse(&query.unwrap_or_default()) {
        Ok(query) => query,
        Err(why) => return (StatusCode::BAD_REQUEST, why).into_response(),
    };
    let viewer = Viewer {
        shared,
        query,
        checks: None,
        sent: BTreeMap::new(),
    };
    event_stream(stream::unfold(viewer, |mut viewer| async move {
        Some((viewer.next_event().await, viewer))
    }))
}

impl Viewer {
    async fn next_event(&mut self) -> Bytes {
        if !self.sent.is_empty() {
            sleep(INTERVAL).await;
        }
        let overview = self.shared.overview().await;
        self.checks = overview
            .opened(&self.query)
            .map(|_| self.shared.checks.subscribe());
        if self.checks.is_some() {
            self.shared.clone().keep_fetching();
        }

        let parts = compute(|| self.parts(&overview)).await;
        let changed = parts
            .iter()
            .filter(|(name, part)| self.sent.get(*name) != Some(*part));
        let fields: Vec<_> = changed
            .map(|(name, part)| format!("\"{name}\":{part}"))
            .collect();
        self.sent = parts;
        format!("data: {{{}}}\n\n", printable(&fields.join(","))).into()
    }

    fn parts(&self, overview: &Overview) -> BTreeMap<&'static str, String> {
        let cluster = &self.shared.cluster;
        let mut parts = BTreeMap::from([
            ("cluster", overview.cluster.clone()),
            ("summary", overview.summary.clone()),
            ("grid", json(&overview.grid(&self.query))),
            ("timeline", overview.timeline.clone()),
            ("service", "null".to_owned()),
        ]);
        cluster.with_state(&mut |state, read| {
            parts.insert("now", json(&clock::now(state, read)));
        });
        let (Some(name), Some(checks)) = (overview.opened(&self.query), &self.checks) else {
            return parts;
        };

        let checks = checks.borrow().clone();
        let changes = cluster.verdict_changes();
        cluster.with_state(&mut |state, _| {
            let Some(service) = state.services().get(name) else {
                return;
            };
            let events = timeline::events(state, &changes, Some(name), timeline::LONGEST);
            let details = ServicePart::new(state, service, &overview.node_findings);
            parts.insert("service", json(&details));
            parts.insert("checks", json(&checks::of_service(state, service, &checks)));
            parts.insert("timeline", json(&events));
        });
        parts
    }
}
