//! Writes one record: on a condition, under a lease that is renewed, and until it reads back (invariant 2).

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use tokio::time::timeout;
use tracing::{debug, info};

use super::delivery::Place;
use super::high_ttl::with_higher_ttl;
use super::pace::is_adopting;
use super::plan::{DesiredRecord, WriteDecision, corrects_dead_standby, decide_write, may_replace};
use super::term_state::{WriteOutcome, WriteOutcomes};
use super::{Leader, LeadershipLost, Log};
use quorate_providers::{
    ConditionalWrite, Configured, FenceReading, Grade, ProviderError, Reading,
};
use quorate_rules::{
    Action, DriftPolicy, Epoch, FencingToken, Progress, Record, RecordReport, Response, RrSet,
    Rule, ServiceName, ServiceState, clip, human_duration,
};
use quorate_telling::ClusterState;

/// How often a decision is written to one record before the leader reports a problem and pauses.
pub(super) const WRITE_ATTEMPTS: u32 = 3;
/// A read that takes this long is slow enough for two more log entries not to matter.
const SLOW_READ: Duration = Duration::from_secs(1);
/// The longest text about one record in the log.
pub(super) const TEXT_LIMIT: usize = 500;

/// What one record must become.
#[derive(Debug, Clone, Copy)]
pub(super) struct Order<'a> {
    pub service: &'a ServiceName,
    pub record: &'a Record,
    pub rrset: &'a RrSet,
    pub fence: &'a FencingToken,
}

/// Why the leader drops its work on a record, and looks at the state again. Nothing is wrong with the record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Interruption {
    /// No quorum confirms this node.
    LeadershipLost,
    /// A later decision has come, or is about to.
    Superseded,
}

impl From<LeadershipLost> for Interruption {
    fn from(_: LeadershipLost) -> Self {
        Self::LeadershipLost
    }
}

/// Why a record cannot be read or written. Time must pass, or a person must act.
#[derive(Debug)]
pub(super) struct Obstacle {
    pub text: String,
    /// The pause that the provider asked for.
    pub retry_after: Option<Duration>,
    pub kind: ObstacleKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ObstacleKind {
    /// The provider is away or busy.
    Transient,
    /// The record was read, and its values are somebody else's.
    ForeignValues,
    Other,
}

impl Obstacle {
    pub(super) fn new(text: &str) -> Self {
        Self {
            text: clip(text, TEXT_LIMIT),
            retry_after: None,
            kind: ObstacleKind::Other,
        }
    }

    pub(super) fn of_provider(record: &Record, error: &ProviderError) -> Self {
        let kind = if error.retryable() {
            ObstacleKind::Transient
        } else {
            ObstacleKind::Other
        };
        Self {
            retry_after: error.retry_after(),
            kind,
            ..Self::new(&format!("{record}: {error}"))
        }
    }

    /// The record was not tried, because its provider has asked for a pause.
    pub(super) fn waiting(record: &Record, pause: Duration) -> Self {
        let text = format!(
            "{record}: the provider has asked for a pause of {}",
            human_duration(pause)
        );
        Self {
            retry_after: Some(pause),
            kind: ObstacleKind::Transient,
            ..Self::new(&text)
        }
    }
}

/// How hard the leader tries.
#[derive(Debug, Clone, Copy)]
struct Effort {
    writes: u32,
    /// Whether it replaces values that are somebody else's.
    overwrites: bool,
    /// Whether the provider has just accepted a write.
    has_written: bool,
}

/// The result of reading a record, and of writing it once if needed.
pub(super) enum Attempt {
    InSync,
    /// The provider accepted a write, which must still read back.
    Written,
    /// The record is not as desired, and no write is left.
    NotInSync(Reading),
    /// Quorate must not write the record.
    Forbidden(String),
    /// The same, because its values are somebody else's.
    Foreign(String),
    Failed(ProviderError),
}

/// Whether the policy lets Quorate overwrite values that were changed outside it.
pub(super) fn corrects_drift(service: &ServiceState) -> bool {
    service.config().policy.drift == DriftPolicy::Correct
}

/// Whether the policy or a person lets the decision in effect replace values of others.
pub(super) fn overwrites_foreign_values(service: &ServiceState) -> bool {
    let open = service.open();
    corrects_drift(service) || open.is_some_and(|open| open.cause.overrides(Rule::Drift))
}

impl<L: Log> Leader<L> {
    /// Brings a record to a decision that its provider does not hold yet, and notes in `outcomes` what became of the writes.
    pub(super) async fn write_decision(
        &self,
        order: Order<'_>,
        outcomes: &WriteOutcomes,
    ) -> Result<Result<(), Obstacle>, Interruption> {
        let overwrites = self.service_is(order.service, overwrites_foreign_values);
        let effort = Effort {
            writes: WRITE_ATTEMPTS,
            overwrites,
            has_written: false,
        };
        self.converge(order, effort, outcomes).await
    }

    /// Writes a record that has lost the decision. Only once: a person may be changing it, and the next read handles that.
    pub(super) async fn write_again(
        &self,
        order: Order<'_>,
        overwrites: bool,
    ) -> Result<Result<(), Obstacle>, Interruption> {
        let effort = Effort {
            writes: 1,
            overwrites,
            has_written: false,
        };
        self.converge(order, effort, &WriteOutcomes::default())
            .await
    }

    async fn converge(
        &self,
        order: Order<'_>,
        mut effort: Effort,
        outcomes: &WriteOutcomes,
    ) -> Result<Result<(), Obstacle>, Interruption> {
        let Order {
            service,
            record,
            fence,
            ..
        } = order;
        let provider = match self.provider(service, record) {
            Ok(provider) => provider,
            Err(obstacle) => return Ok(Err(obstacle)),
        };

        // One more reading than writes, so that the last write is read back too.
        let mut last_problem = None;
        for writes in (0..=effort.writes).rev() {
            effort.writes = writes;
            // Without the box, each of the futures around it would have room for copies of it.
            let attempt = Box::pin(self.attempt(&provider, order, effort, outcomes));
            let attempt = self.under_lease(attempt);

            // Grades A and B refuse a stale write, so a later epoch need not wait for it. With grade C the two must not interleave.
            let attempt = if provider.grade() == Grade::C {
                attempt.await
            } else {
                self.unless_superseded(service, fence.epoch, attempt)
                    .await?
            };
            match attempt?? {
                Attempt::InSync => return Ok(Ok(())),
                Attempt::Written => {
                    effort.has_written = true;
                    last_problem = None;
                }
                Attempt::NotInSync(found) => {
                    last_problem.get_or_insert_with(|| {
                        format!("it does not read back as written: {found}")
                    });
                }
                Attempt::Forbidden(why) => return Ok(Err(Obstacle::new(&why))),
                Attempt::Foreign(why) => {
                    return Ok(Err(Obstacle {
                        kind: ObstacleKind::ForeignValues,
                        ..Obstacle::new(&why)
                    }));
                }
                Attempt::Failed(
                    error @ (ProviderError::Stale(_) | ProviderError::Indeterminate(_)),
                ) => {
                    info!(%service, epoch = %fence.epoch, %record, "the record is read again: {error}");
                    last_problem = Some(error.to_string());
                }
                Attempt::Failed(error) => return Ok(Err(Obstacle::of_provider(record, &error))),
            }
        }
        let problem = last_problem.unwrap_or_default();
        Ok(Err(Obstacle::new(&format!("{record}: {problem}"))))
    }

    /// Reads a record, and writes it once if that is needed and allowed.
    async fn attempt(
        &self,
        provider: &Configured,
        order: Order<'_>,
        effort: Effort,
        outcomes: &WriteOutcomes,
    ) -> Result<Attempt, Interruption> {
        let Order {
            service,
            record,
            fence,
            ..
        } = order;

        // A provider of grade C does not refuse what was decided before a later epoch. So that epoch ends the attempt here.
        let found = match self
            .unless_superseded(
                service,
                fence.epoch,
                self.read_before_write(provider, order),
            )
            .await??
        {
            Ok(found) => found,
            Err(error) => return Ok(Attempt::Failed(error)),
        };

        self.bursts.note_answer(record);
        self.note_fence_ahead(order, &found).await?;
        self.note_ttl(service, record, &found).await?;

        // A higher TTL may be the old one, which a cut write has left. Only after a whole write is it the provider's choice.
        let wanted = provider.normalize(order.rrset);
        let accepted = if effort.has_written || effort.writes == 0 {
            with_higher_ttl(&wanted, &found)
        } else {
            wanted.clone()
        };
        if found.rrset.as_ref() == Some(&accepted)
            && found.fence == FenceReading::Present(fence.clone())
        {
            self.note_provider_ttl(order, wanted.ttl, accepted.ttl)
                .await?;
            return Ok(Attempt::InSync);
        }

        match self.plan_write(provider, order, found.clone(), effort.overwrites) {
            WriteDecision::InSync => Ok(Attempt::InSync),
            WriteDecision::Conflict(why) => Ok(Attempt::Forbidden(why)),
            WriteDecision::Changed(why) => {
                let why = format!("{why}; {}", overwrite_advice(service));
                Box::pin(self.note_refusal(order, &found, &why)).await?;
                Ok(Attempt::Foreign(why))
            }
            WriteDecision::Superseded(later) => Ok(Attempt::Forbidden(format!(
                "{record} already carries epoch {later}, and this switch has epoch {}",
                fence.epoch
            ))),
            WriteDecision::Write(change) if effort.writes == 0 => {
                Ok(Attempt::NotInSync(change.expected))
            }
            WriteDecision::Write(change) => {
                self.prepare_to_send(order, outcomes).await?;
                Ok(self.send(provider, service, &change, outcomes).await)
            }
        }
    }

    /// What to do about a record that is as `found`.
    pub(super) fn plan_write(
        &self,
        provider: &Configured,
        order: Order<'_>,
        found: Reading,
        overwrites: bool,
    ) -> WriteDecision {
        let Order {
            service,
            record,
            rrset,
            fence,
        } = order;
        let writes_atomically = provider.writes_atomically(record);
        let is_replaceable = self.with_service(service, |state, service| {
            may_replace(service, record, &fence.cluster, writes_atomically, &found)
                || corrects_dead_standby(state, service, record, &found)
        }) == Some(true);
        let desired = DesiredRecord {
            record,
            rrset: &provider.normalize(rrset),
            fence,
            fence_place: &provider.fence_place(record),
            may_replace: overwrites || is_replaceable,
        };
        decide_write(desired, found)
    }

    /// Logs a TTL that the file does not tell. That comes before the write, because nobody can read it afterwards.
    pub(super) async fn note_ttl(
        &self,
        name: &ServiceName,
        record: &Record,
        found: &Reading,
    ) -> Result<(), LeadershipLost> {
        let ttl = found.rrset.as_ref().map_or(0, |rrset| rrset.ttl);
        if let Some(action) = self
            .log
            .with_state(|state| state.news_of_ttl(name, record, ttl))
        {
            Box::pin(self.propose(action)).await?;
        }
        Ok(())
    }

    /// Logs a fence of this cluster that is later than the decision in effect, so that a person can continue above it.
    pub(super) async fn note_fence_ahead(
        &self,
        order: Order<'_>,
        found: &Reading,
    ) -> Result<(), Interruption> {
        let FenceReading::Present(theirs) = &found.fence else {
            return Ok(());
        };
        let report = RecordReport::FenceAhead(theirs.epoch);
        let is_ahead = theirs.cluster == order.fence.cluster && theirs.epoch > order.fence.epoch;
        if !is_ahead
            || !self.service_is(order.service, |service| {
                service.is_news(order.record, &report)
            })
        {
            return Ok(());
        }
        let action = Action::Delivery {
            service: order.service.clone(),
            epoch: order.fence.epoch,
            reports: vec![(order.record.clone(), report)],
        };
        // A later leader has written that fence if this fails.
        match self.propose(action).await? {
            Response::Refused(_) => Err(Interruption::Superseded),
            _ => Ok(()),
        }
    }

    /// Reads a record. If that takes long, the log learns meanwhile that nothing was sent, so that a person can still abort.
    async fn read_before_write(
        &self,
        provider: &Configured,
        order: Order<'_>,
    ) -> Result<Result<Reading, ProviderError>, LeadershipLost> {
        let mut read = std::pin::pin!(provider.read(order.record));
        if let Ok(found) = timeout(SLOW_READ, &mut read).await {
            return Ok(found);
        }
        let epoch = order.fence.epoch;
        let reports = self.declare_unsent(order.service, epoch, &Place::of(order.record));
        if reports.is_empty() {
            return Ok(read.await);
        }
        let service = order.service.clone();
        let (found, logged) = tokio::join!(
            read,
            self.propose(Action::Delivery {
                service,
                epoch,
                reports
            })
        );
        logged.map(|_| found)
    }

    /// Returns when a write may be sent at once.
    pub(super) async fn prepare_to_send(
        &self,
        order: Order<'_>,
        outcomes: &WriteOutcomes,
    ) -> Result<(), Interruption> {
        let Order {
            service: name,
            record,
            fence,
            ..
        } = order;

        // An abort may rely on what the log says: that nothing was sent. So the log must stop saying it first.
        let is_logged_unsent = self.service_is(name, |service| {
            let known = service.delivery().record(record);
            known.is_some_and(|known| known.progress() == Progress::Unsent)
        });
        if is_logged_unsent || outcomes.is_declared_unsent(record) {
            let action = Action::Delivery {
                service: name.clone(),
                epoch: fence.epoch,
                reports: vec![(record.clone(), RecordReport::Sending)],
            };
            if let Response::Refused(_) = self.propose(action).await? {
                return Err(Interruption::Superseded);
            }
        }

        // The reason may have gone while the provider was read. Then the dispatcher withdraws the decision (invariant 14).
        let may_send = |state: &ClusterState| {
            let service = state.services().get(name);
            is_current(state, name, fence.epoch)
                && service.is_some_and(|service| self.unsent_withdrawal(state, service).is_none())
        };
        if self.log.with_state(may_send) {
            return Ok(());
        }
        self.wait_for_state(|state| !is_current(state, name, fence.epoch) || may_send(state))
            .await;
        Err(Interruption::Superseded)
    }

    pub(super) async fn send(
        &self,
        provider: &Configured,
        name: &ServiceName,
        change: &ConditionalWrite,
        outcomes: &WriteOutcomes,
    ) -> Attempt {
        let record = &change.record;
        if let Some(found) = &change.expected.rrset
            && self.service_is(name, |service| is_worth_keeping(service, record, found))
        {
            outcomes.note_replaced(record, found);
        }

        // If this future is dropped before the provider answers, the receipt is lost.
        let given_up = WriteOutcome::receipt_lost(
            "the write was given up when no quorum confirmed the leader",
        );
        let before = outcomes.replace(record, given_up);
        let may_arrive_late = provider.grade() == Grade::C;
        if may_arrive_late {
            self.term_state.sent.add(record, &change.rrset.values);
        }
        let answer = provider.write(change).await;
        let is_unanswered = matches!(
            answer,
            Err(ProviderError::Indeterminate(_) | ProviderError::Unfinished { .. })
        );
        if may_arrive_late && !is_unanswered {
            self.term_state.sent.remove_newest(record);
        }

        match answer {
            Ok(receipt) => {
                debug!(%record, epoch = %change.fence.epoch, receipt = receipt.0, "the provider accepted a write");
                outcomes.replace(record, WriteOutcome::Accepted(receipt.0));
                if let Some(budget) = provider.budget() {
                    budget.note_accepted_write();
                }
                Attempt::Written
            }
            Err(error) => {
                outcomes.replace(record, before.after_failed_write(&error));
                Attempt::Failed(error)
            }
        }
    }

    /// Does `work`, unless a moment comes from which nothing may be written under `epoch`.
    pub(super) async fn unless_superseded<T>(
        &self,
        name: &ServiceName,
        epoch: Epoch,
        work: impl Future<Output = T>,
    ) -> Result<T, Interruption> {
        let is_over = |state: &ClusterState| !is_current(state, name, epoch);
        // The state is read before each step. But only this service's cue wakes work that waits: a thousand may be waiting.
        let is_over_now = poll_fn(|_| {
            if self.log.with_state(is_over) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        });
        let ends = async {
            self.cues.wait_for_end_of(name, epoch).await;
            self.wait_for_state(is_over).await;
        };
        tokio::select! {
            biased;
            () = is_over_now => Err(Interruption::Superseded),
            () = ends => Err(Interruption::Superseded),
            done = work => Ok(done),
        }
    }

    /// The record's provider, as it is asked for this service.
    pub(super) fn provider(
        &self,
        service: &ServiceName,
        record: &Record,
    ) -> Result<Configured, Obstacle> {
        let name = &record.provider;
        match self.context.providers.get(name) {
            Some(provider) => Ok(provider.for_service(service)),
            None => Err(Obstacle::new(&format!(
                "the leader has no provider `{name}`: add [provider.{name}] to every node"
            ))),
        }
    }
}

/// Whether the evidence should say what a write replaces, because no service file does.
fn is_worth_keeping(service: &ServiceState, record: &Record, found: &RrSet) -> bool {
    let is_usual =
        service.answering_region(record, found).is_some() || service.is_set_of_ours(record, found);
    !is_usual && (service.dead_region_in(found).is_some() || !service.is_ours(record, found))
}

/// Whether the leader may write under `epoch`: it is the service's last one, and Quorate does not only read the records.
fn is_current(state: &ClusterState, name: &ServiceName, epoch: Epoch) -> bool {
    let service = state.services().get(name);
    service.is_some_and(|service| service.epoch() == epoch && !is_adopting(service))
}

/// Which command works depends on the regions' health, and `explain` knows that.
fn overwrite_advice(name: &ServiceName) -> String {
    format!("`quoratectl explain {name}` says how to overwrite it")
}
