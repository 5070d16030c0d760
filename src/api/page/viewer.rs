//! `/overview`: what one viewer gets each second. Each event is an object with the parts that changed; the first has all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep};

use super::checks::{self, AllChecks};
use super::details::ServicePart;
use super::overview::Overview;
use super::query::Query;
use super::{INTERVAL, clock, cookie, event_stream, incidents, json, timeline};
use crate::cluster::Cluster;
use crate::operations::sign_in::Visitor;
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
        let copy = || NodeView::of(&*self.cluster);
        let overview = Arc::new(survey(copy, |view| Overview::new(&view)).await);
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
    /// That of a browser which has signed in.
    token: Option<String>,
    checks: Option<watch::Receiver<Arc<AllChecks>>>,
    /// The parts as the browser has them.
    sent: BTreeMap<&'static str, String>,
}

pub(super) async fn events(
    State(shared): State<Arc<Shared>>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    let query = match Query::parse(&query.unwrap_or_default()) {
        Ok(query) => query,
        Err(why) => return (StatusCode::BAD_REQUEST, why).into_response(),
    };
    let mut tokens = cookie::tokens(&headers);
    let token = tokens.find(|token| Visitor::of(&*shared.cluster, token).is_some());
    let viewer = Viewer {
        token: token.map(str::to_owned),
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
            ("incidents", overview.incidents.clone()),
            ("remedies", overview.remedies.clone()),
            ("visitor", json(&self.visitor())),
            ("service", "null".to_owned()),
        ]);
        let opened = overview.opened(&self.query);
        let (state, read) = cluster.copy();
        parts.insert("now", json(&clock::now(&state, read)));
        if opened.is_some() || self.query.has_all_incidents {
            let limit = if self.query.has_all_incidents {
                usize::MAX
            } else {
                incidents::NEWEST
            };
            parts.insert("incidents", json(&incidents::list(&state, opened, limit)));
        }
        let service = opened.and_then(|name| state.services().get(name));
        let (Some(service), Some(checks)) = (service, &self.checks) else {
            return parts;
        };

        let checks = checks.borrow().clone();
        let events = timeline::events(&state, opened, timeline::LONGEST);
        let details = ServicePart::new(&state, service, &overview.node_findings);
        parts.insert("service", json(&details));
        parts.insert(
            "checks",
            json(&checks::of_service(&state, service, &checks)),
        );
        parts.insert("timeline", json(&events));
        parts
    }

    /// Who has signed in.
    fn visitor(&self) -> Option<serde_json::Value> {
        let visitor = Visitor::of(&*self.shared.cluster, self.token.as_ref()?)?;
        Some(serde_json::json!({
            "name": visitor.caller.name(),
            "role": visitor.caller.role(),
            "may_act": visitor.may_act(),
            "until": visitor.until,
        }))
    }
}
