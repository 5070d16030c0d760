//! Probing: how a node learns whether regions are up.
//!
//! ```text
//!   catalogue, phase ──▶ schedule ──▶ route ──▶ check (http, tcp, dns, grpc, dynamodb) ──▶ report tracker ──▶ reports
//!   controls ──▶ is this node blind? ─────────────────────────────────────────────────────────▲
//! ```
//!
//! The schedule says when, the route where and with which credentials, a check asks once, and the report tracker counts runs of equal outcomes. Probing judges nothing:
//! rise, fall and verdicts belong to the replicated state. What a blind node observes never counts (invariant 4).

pub mod access;
mod answer;
mod binding;
mod check;
mod client;
mod connect;
mod controls;
mod database;
mod deploy;
mod dns;
mod dynamodb;
mod flights;
mod forwarding;
mod grpc;
mod http;
#[cfg(feature = "testing")]
pub mod internals;
mod memory;
pub mod networks;
mod offsets;
mod own_trouble;
mod page;
mod proxy;
mod report_tracker;
mod resolver;
mod route;
mod schedule;
mod streaks;
mod tcp;
mod tls;
mod visit;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use rustls::RootCertStore;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use self::controls::ControlChange;
use quorate_rules::{Catalogue, EndpointId, NodeId};

pub use self::check::{probe_once, read_json, read_number};
pub use self::client::Client;
pub use self::controls::Control;
pub use self::forwarding::ForwardingMarks;
pub use self::page::Page;
pub use self::report_tracker::{ENDED_LIMIT, RECENT_CHECKS, RecentCheck, ReportTracker};
pub use self::visit::{Certificate, Reach, Visit};

#[derive(Debug)]
pub struct Options {
    pub node: NodeId,
    /// They show whether the node can reach anything at all. A node without controls never counts as blind.
    pub controls: Vec<Control>,
    pub client: Arc<Client>,
    /// Whether the durations of the probes become metrics.
    pub has_metrics: bool,
}

/// The built-in certificate authorities of Mozilla's root programme.
pub fn public_roots() -> RootCertStore {
    RootCertStore {
        roots: webpki_roots::TLS_SERVER_ROOTS.to_vec(),
    }
}

/// This site's share of each interval, so that the sites probe one after the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Phase {
    /// The site's place among all sites by name, from 0.
    pub rank: u32,
    /// The number of sites; 0 counts as 1.
    pub sites: u32,
}

/// The running probes. Dropping it stops them at once.
#[derive(Debug)]
pub struct Prober {
    shared: Arc<Shared>,
    tasks: Vec<JoinHandle<()>>,
}

/// Starts probing; needs a tokio runtime. `failing` are endpoints that some site has just seen fail.
pub fn start(
    options: Options,
    catalogue: watch::Receiver<Arc<Catalogue>>,
    failing: watch::Receiver<BTreeSet<EndpointId>>,
    phase: watch::Receiver<Phase>,
) -> Prober {
    let Options {
        node,
        controls,
        client,
        has_metrics,
    } = options;
    let shared = Arc::new(Shared {
        tracker: Mutex::new(ReportTracker::new(node)),
        became_urgent: Notify::new(),
        has_metrics,
    });
    client.set_controls(controls.iter().filter_map(Control::probe));
    let mut tasks = Vec::new();
    if controls.is_empty() {
        tracing::warn!(
            "no controls are configured: this node cannot tell an outage of its own network from one of a region"
        );
    } else {
        // Every node begins blind. That is worth a warning only once controls fail.
        shared.update(|tracker| {
            tracker.set_blind(Some("the controls have not answered yet".to_owned()), now())
        });
        let watched = Arc::clone(&shared);
        let on_change = move |change| match change {
            ControlChange::Blind(reason, now) => watched.set_blind(reason, now),
            ControlChange::Results(results) => {
                watched.update(|tracker| tracker.set_controls(results))
            }
        };
        tasks.push(tokio::spawn(controls::watch_controls(
            Arc::clone(&client),
            controls,
            on_change,
        )));
    }
    tasks.push(tokio::spawn(schedule::run(
        Arc::clone(&shared),
        client,
        catalogue,
        failing,
        phase,
    )));
    Prober { shared, tasks }
}

impl Prober {
    /// Waits until a report should go out before the next tick. Cancel safe; for one waiter at a time.
    pub async fn wait_until_urgent(&self) {
        while !self.tracker().is_urgent() {
            self.shared.became_urgent.notified().await;
        }
    }

    /// Locks the report tracker. Never hold the guard across an await.
    pub fn tracker(&self) -> MutexGuard<'_, ReportTracker> {
        self.shared.tracker()
    }

    /// Aborts all probes and waits until they have ended.
    pub async fn shutdown(mut self) {
        for task in std::mem::take(&mut self.tasks) {
            task.abort();
            // An aborted task ends with an error that says so.
            let _ = task.await;
        }
    }
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

/// The time by tokio's clock, which a simulation controls.
fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// What the schedule, the controls and the reporter share.
#[derive(Debug)]
struct Shared {
    tracker: Mutex<ReportTracker>,
    became_urgent: Notify,
    has_metrics: bool,
}

impl Shared {
    fn tracker(&self) -> MutexGuard<'_, ReportTracker> {
        self.tracker.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_blind(&self, reason: Option<String>, now: Instant) {
        if let Some(reason) = &reason {
            tracing::warn!(
                reason,
                "this node is blind: a probe counts again when the controls recover, or when it has passed several times"
            );
        } else {
            tracing::info!("the controls pass: probes of this node count");
        }
        self.update(|tracker| tracker.set_blind(reason, now));
    }

    fn update(&self, update: impl FnOnce(&mut ReportTracker)) {
        let mut tracker = self.tracker();
        update(&mut tracker);
        if tracker.is_urgent() {
            self.became_urgent.notify_one();
        }
    }
}
