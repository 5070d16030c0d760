//! `/events`: the details of all services, for programs that read them. The page uses `/overview`, which is far smaller.

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use futures::stream;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::checks::{self, AllChecks};
use super::cluster::ClusterPart;
use super::details::ServicePart;
use super::vantage::Vantage;
use super::{INTERVAL, clock, event_stream, json, timeline};
use crate::{grpc::Cluster, reads::compute};
use quorate_core::printable;

/// One stream of server-sent events. It begins with everything, and continues with what changed. A slow viewer misses updates in
/// between, and then gets everything again.
pub(super) async fn events(State(feed): State<Arc<Feed>>) -> Response {
    let updates = stream::unfold((feed.watch(), 0), |(mut latest, seen)| async move {
        latest.changed().await.ok()?;
        let update = latest.borrow_and_update().clone();
        let text = if update.number == seen + 1 {
            update.changes
        } else {
            update.everything
        };
        Some((text, (latest, update.number)))
    });
    event_stream(updates)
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
    changes: Bytes,
    everything: Bytes,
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
    let (mut number, mut before, mut checks) = (0, BTreeMap::new(), BTreeMap::new());
    loop {
        if latest.receiver_count() == 0 {
            // The next viewer must not see how things were when the last one left.
            latest.send_replace(Update::default());
            viewer_arrived.notified().await;
            continue;
        }
        let events = compute(|| parts(&*cluster, &checks)).await;
        number += 1;
        let is_news = |(name, data): &(&String, &String)| before.get(*name) != Some(*data);
        let (changes, everything) = (encode(events.iter().filter(is_news)), encode(events.iter()));
        latest.send_replace(Update {
            number,
            changes,
            everything,
        });
        before = events;
        let next = sleep(INTERVAL);
        // Fetch the checks only every second time: they are most of the data, and probes seldom run more often.
        if number % 2 == 0 {
            checks = cluster.recent_checks().await;
        }
        next.await;
    }
}

/// The parts of `/events` by name. A part is the same text as long as nothing in it changes.
fn parts(cluster: &dyn Cluster, checks: &AllChecks) -> BTreeMap<String, String> {
    let changes = cluster.verdict_changes();
    let vantage = Vantage::read(cluster);
    let by_endpoint = checks::by_endpoint(checks);
    let mut parts = BTreeMap::new();
    cluster.with_state(&mut |state, read| {
        parts.insert("now".to_owned(), json(&clock::now(state, read)));
        parts.insert(
            "cluster".to_owned(),
            json(&ClusterPart::new(state, &vantage)),
        );
        parts.insert(
            "timeline".to_owned(),
            json(&timeline::events(state, &changes, None, timeline::LONGEST)),
        );
        for (name, service) in state.services() {
            parts.insert(
                format!("service/{name}"),
                json(&ServicePart::new(state, service, &vantage)),
            );
            parts.insert(
                format!("checks/{name}"),
                json(&checks::of_service(state, service, &by_endpoint)),
            );
        }
    });
    parts
}

/// Server-sent events, each with a name and its data. JSON has no line breaks, so one line is enough.
fn encode<'e>(events: impl Iterator<Item = (&'e String, &'e String)>) -> Bytes {
    let mut text = String::new();
    for (name, data) in events {
        text.push_str(&format!("data: [\"{name}\",{}]\n\n", printable(data)));
    }
    text.into()
}
