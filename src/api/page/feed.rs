//! `/events`: the details of all services, for programs that read them. The page uses `/overview`, which is far smaller.

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use futures::{StreamExt, stream};
use tokio::sync::{Notify, watch};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::checks::{self, AllChecks};
use super::cluster::ClusterPart;
use super::details::ServicePart;
use super::{clock, event_stream, json, overview, timeline};
use crate::cluster::Cluster;
use crate::node_findings::NodeFindings;
use crate::reads::survey;
use crate::view::NodeView;
use quorate_leader::VerdictChange;
use quorate_rules::printable;

/// One stream of server-sent events. It begins with everything, and continues with what changed. A slow viewer misses updates in
/// between, and then gets everything again.
pub(super) async fn events(State(feed): State<Arc<Feed>>) -> Response {
    let updates = stream::unfold((feed.watch(), 0), |(mut latest, seen)| async move {
        latest.changed().await.ok()?;
        let update = latest.borrow_and_update().clone();
        let events = if update.number == seen + 1 {
            update.changes
        } else {
            update.everything
        };
        Some((stream::iter(events), (latest, update.number)))
    });
    event_stream(updates.flatten())
}

/// What all viewers get. It is computed once for all of them, and not at all while nobody watches.
pub(super) struct Feed {
    latest: Arc<watch::Sender<Update>>,
    viewer_arrived: Arc<Notify>,
    _updates: AbortOnDropHandle<()>,
}

/// The events of one moment, as bytes for the wire. Number 0 is empty.
#[derive(Debug, Clone, Default)]
struct Update {
    number: u64,
    /// The events that differ from those of the update before.
    changes: Vec<Bytes>,
    everything: Vec<Bytes>,
}

impl Feed {
    pub fn new(cluster: Arc<dyn Cluster>) -> Self {
        let (latest, viewer_arrived) = (
            Arc::new(watch::channel(Update::default()).0),
            Arc::new(Notify::new()),
        );
        let updates = tokio::spawn(update(cluster, latest.clone(), viewer_arrived.clone()));
        Self {
            latest,
            viewer_arrived,
            _updates: AbortOnDropHandle::new(updates),
        }
    }

    /// The current update and those that follow.
    fn watch(&self) -> watch::Receiver<Update> {
        let mut updates = self.latest.subscribe();
        if self.latest.borrow().number > 0 {
            updates.mark_changed();
        }
        self.viewer_arrived.notify_one();
        updates
    }
}

async fn update(
    cluster: Arc<dyn Cluster>,
    latest: Arc<watch::Sender<Update>>,
    viewer_arrived: Arc<Notify>,
) {
    let mut number = 0;
    let mut events = Events::new();
    let mut checks = Arc::<AllChecks>::default();
    loop {
        if latest.receiver_count() == 0 {
            // The next viewer must not see how things were when the last one left.
            latest.send_replace(Update::default());
            events.clear();
            checks = Arc::default();
            viewer_arrived.notified().await;
            continue;
        }
        let copy = || {
            (
                NodeView::of(&*cluster),
                cluster.verdict_changes(),
                checks.clone(),
            )
        };
        let (now, changes, services) = survey(copy, |(view, verdicts, checks)| {
            let (now, changes) = read_events(&view, &verdicts, &checks, events);
            (now, changes, view.state.services().len())
        })
        .await;
        events = now;
        number += 1;
        latest.send_replace(Update {
            number,
            changes,
            everything: events.values().cloned().collect(),
        });

        let next = sleep(overview::lifetime(services));
        // Fetch the checks only every second time: they are most of the data, and probes seldom run more often.
        if number % 2 == 0 {
            checks = Arc::new(checks::fetch(&*cluster).await);
        }
        next.await;
    }
}

/// Server-sent events by the name of their part. A part is the same text as long as nothing in it changes.
type Events = BTreeMap<String, Bytes>;

/// All events, and those that differ from `before`. The others share their memory with it.
fn read_events(
    view: &NodeView,
    verdicts: &[VerdictChange],
    checks: &AllChecks,
    mut before: Events,
) -> (Events, Vec<Bytes>) {
    let mut all = Events::new();
    let mut changed = Events::new();
    let mut add = |name: String, data: String| {
        // JSON has no line breaks, so one line is enough.
        let text = format!("data: [\"{name}\",{}]\n\n", printable(&data));
        let same = before.remove(&name).filter(|old| *old == text);
        let event = same.unwrap_or_else(|| {
            let event = Bytes::copy_from_slice(text.as_bytes());
            changed.insert(name.clone(), event.clone());
            event
        });
        all.insert(name, event);
    };

    let state = &view.state;
    let node_findings = NodeFindings::new(view);
    add("now".to_owned(), json(&clock::now(state, view.read)));
    add(
        "cluster".to_owned(),
        json(&ClusterPart::new(state, &node_findings)),
    );
    add(
        "timeline".to_owned(),
        json(&timeline::events(state, verdicts, None, timeline::LONGEST)),
    );
    for (name, service) in state.services() {
        add(
            format!("service/{name}"),
            json(&ServicePart::new(state, service, &node_findings)),
        );
        add(
            format!("checks/{name}"),
            json(&checks::of_service(state, service, checks)),
        );
    }
    (all, changed.into_values().collect())
}
