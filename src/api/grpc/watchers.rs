//! `WatchVerdicts`: compares the verdicts round by round, and sends those that differ.
//!
//! Time and any report can change any verdict, so a round reads all that are watched. The pause after it grows with the services,
//! and watchers of all services share their rounds. So the cost depends neither on the number of entries nor on that of watchers.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{Mutex, OwnedSemaphorePermit, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Status};

use super::auth::check_certificate;
use super::errors::status;
use crate::cluster::{Cluster, ClusterError};
use crate::convert;
use crate::reads::{compute, survey};
use crate::standing::{STANDING_INTERVAL, Standing};
use quorate_proto::v1;
use quorate_rules::{Position, ServiceName};
use quorate_telling::ClusterState;

/// A watcher that leaves a message unread for longer is disconnected.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// So many verdicts are a short read.
const BATCH: usize = 32;
/// The pause after a round is 1 ms for each so many services that it has read, and for each so many that it has only copied.
const READ_PER_MS: usize = 2;
const COPIED_PER_MS: usize = 20;

/// The watched verdicts at one moment.
struct Round {
    began: Instant,
    state: ClusterState,
    read: v1::ReadInfo,
    standing: Standing,
    fingerprints: BTreeMap<ServiceName, u64>,
}

impl Round {
    fn copy(cluster: &dyn Cluster) -> Self {
        let began = Instant::now();
        let standing = cluster.standing();
        let (state, read) = cluster.copy();
        Self {
            began,
            state,
            read,
            standing,
            fingerprints: BTreeMap::new(),
        }
    }

    fn with_fingerprints(mut self, wanted: &BTreeSet<ServiceName>) -> Self {
        let of = |name: &ServiceName| Some((name.clone(), fingerprint(self.verdict(name)?)));
        self.fingerprints = if wanted.is_empty() {
            self.state.services().keys().filter_map(of).collect()
        } else {
            wanted.iter().filter_map(of).collect()
        };
        self
    }

    fn verdict(&self, name: &ServiceName) -> Option<v1::ServiceVerdict> {
        let mut verdict = convert::service_verdict(&self.state, self.state.services().get(name)?);
        self.standing.limit(&mut verdict);
        Some(verdict)
    }

    fn is_stale(&self) -> bool {
        self.standing != Standing::Current
    }

    fn pause(&self) -> Duration {
        let ms =
            self.fingerprints.len() / READ_PER_MS + self.state.services().len() / COPIED_PER_MS;
        Duration::from_millis(ms as u64)
    }

    /// The services that need a message. `None` stands for a message about no service.
    fn news<'r>(&'r self, before: Option<&'r Self>) -> Vec<Option<&'r ServiceName>> {
        let is_turning = before.is_some_and(Self::is_stale) != self.is_stale();
        let known = before.map(|before| &before.fingerprints);
        let mut news = vec![];
        for (name, fingerprint) in &self.fingerprints {
            if is_turning || known.and_then(|known| known.get(name)) != Some(fingerprint) {
                news.push(Some(name));
            }
        }
        let known = known.into_iter().flat_map(BTreeMap::keys);
        news.extend(
            known
                .filter(|name| !self.fingerprints.contains_key(*name))
                .map(Some),
        );

        // Without a service, silence would mean that there still is none.
        if is_turning && news.is_empty() {
            news.push(None);
        }
        news
    }

    fn message(&self, name: Option<&ServiceName>) -> v1::WatchVerdictsResponse {
        let verdict = name.and_then(|name| self.verdict(name));
        let only_name = || v1::ServiceVerdict {
            service: name.map(ToString::to_string).unwrap_or_default(),
            ..Default::default()
        };
        v1::WatchVerdictsResponse {
            removed: name.is_some() && verdict.is_none(),
            verdict: Some(verdict.unwrap_or_else(only_name)),
            stale: self.is_stale(),
            read: Some(self.read),
        }
    }
}

/// The rounds for one choice of services.
pub(super) struct Rounds {
    /// All when empty.
    wanted: Arc<BTreeSet<ServiceName>>,
    /// The last round while a watcher has it, and when the next one may begin.
    last: Mutex<(Weak<Round>, Instant)>,
}

impl Rounds {
    pub fn of(wanted: BTreeSet<ServiceName>) -> Arc<Self> {
        Arc::new(Self {
            wanted: Arc::new(wanted),
            last: Mutex::new((Weak::new(), Instant::now())),
        })
    }

    /// A round that begins after this call.
    async fn next(&self, cluster: &dyn Cluster) -> Arc<Round> {
        let asked = Instant::now();
        let mut last = self.last.lock().await;
        let (shared, pause_ends) = &mut *last;
        if let Some(round) = shared.upgrade().filter(|round| round.began > asked) {
            return round;
        }
        if *pause_ends > Instant::now() {
            sleep_until(*pause_ends).await;
        }

        let mut services = self.wanted.len();
        if services == 0 {
            cluster.with_state(&mut |state, _| services = state.services().len());
        }
        let wanted = self.wanted.clone();
        let read = move |round: Round| Arc::new(round.with_fingerprints(&wanted));
        let round = if services <= BATCH {
            compute(|| read(Round::copy(cluster))).await
        } else {
            survey(|| Round::copy(cluster), read).await
        };
        *shared = Arc::downgrade(&round);
        *pause_ends = Instant::now() + round.pause();
        round
    }
}

/// One watcher. Only a few messages are buffered for it. While it is slow, changes merge in the state.
pub(super) struct Watch {
    pub cluster: Arc<dyn Cluster>,
    /// The caller, whose certificate may be revoked or expire meanwhile.
    pub caller: Request<()>,
    pub rounds: Arc<Rounds>,
    pub to: mpsc::Sender<v1::WatchVerdictsResponse>,
}

impl Watch {
    pub async fn run(
        self,
        end: oneshot::Sender<Box<Status>>,
        shutdown: CancellationToken,
        _permit: OwnedSemaphorePermit,
    ) {
        let applied = self.cluster.applied();
        let why = tokio::select! {
            why = self.follow(applied) => why,
            () = shutdown.cancelled() => Some(shutting_down()),
        };
        // A client that has disconnected needs no reason.
        let _ = why.map(|why| end.send(Box::new(why)));
    }

    /// Until the watcher goes (`None`), is too slow, or the node stops or is retired.
    async fn follow(&self, mut applied: watch::Receiver<Position>) -> Option<Status> {
        let mut known = None;
        loop {
            applied.mark_unchanged();
            let round = self.rounds.next(self.cluster.as_ref()).await;
            if let Err(void) = check_certificate(self.cluster.as_ref(), &self.caller) {
                return Some(*void);
            }
            for names in round.news(known.as_deref()).chunks(BATCH) {
                let messages: Vec<_> =
                    compute(|| names.iter().map(|name| round.message(*name)).collect()).await;
                for message in messages {
                    match timeout(MAX_WAIT, self.to.send(message)).await {
                        Ok(Ok(())) => {}
                        Ok(Err(_)) => return None,
                        Err(_) => return Some(too_slow()),
                    }
                }
            }
            let standing = round.standing.clone();
            known = Some(round);

            // The watcher should go to another node.
            if let Standing::Retired(why) = &standing {
                let why = why.to_string();
                return Some(ClusterError::Unavailable { why, leader: None }.into());
            }
            let standing_changes = async {
                while self.cluster.standing() == standing {
                    sleep(STANDING_INTERVAL).await;
                }
            };
            tokio::select! {
                () = standing_changes => {}
                changed = applied.changed() => if changed.is_err() {
                    return Some(shutting_down());
                },
                () = self.to.closed() => return None,
            }
        }
    }
}

fn shutting_down() -> Status {
    let why = "the node is shutting down";
    status(Code::Unavailable, "SHUTTING_DOWN", why, [])
}

fn too_slow() -> Status {
    let message = format!(
        "a change was unread for {} s: watch again",
        MAX_WAIT.as_secs()
    );
    status(Code::ResourceExhausted, "WATCHER_TOO_SLOW", message, [])
}

fn fingerprint(verdict: v1::ServiceVerdict) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(&serde_json::to_vec(&without_details(verdict)).expect("messages are JSON"));
    hasher.finish()
}

/// A verdict without durations and reasons, which change with every log entry.
fn without_details(mut verdict: v1::ServiceVerdict) -> v1::ServiceVerdict {
    if let Some(progress) = &mut verdict.step_progress {
        progress.next = None;
        progress.next_within_ms = None;
        progress.lost_writes = None;
        for gate in &mut progress.gates {
            gate.detail.clear();
            gate.clears_in_ms = None;
        }
    }
    for finding in &mut verdict.findings {
        finding.text.clear();
        finding.cause = None;
    }
    for region in &mut verdict.regions {
        region.since_ms = 0;
        for opinion in &mut region.opinions {
            opinion.reason.clear();
        }
    }
    verdict
}
