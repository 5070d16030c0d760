//! Brings records to the decision in effect, and keeps them there (invariant 16).
//!
//! ```text
//! ┌─▶ read ─▶ compare ─▶ write on a condition ─▶ ask the nameservers ─▶ log what has changed ─┐
//! └──────────────────────────────────────── rest ◀────────────────────────────────────────────┘
//! ```
//! The same loop runs during a switch and between switches, and it never gives up. Each place has its own, so a slow provider
//! delays no other. A loop outlives decisions: that keeps the writes of two epochs from overlapping.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::background::in_turn;
use super::pace::{Backoff, Pace, is_adopting};
use super::term_state::WriteOutcomes;
use super::turns::WriteTurn;
use super::write::{Interruption, Obstacle, Order};
use super::{Leader, Log, UNCONFIRMED_PAUSE, telemetry};
use quorate_base::process::{Purpose, with_purpose};
use quorate_providers::budget::Lane;
use quorate_rules::{
    Action, DomainName, Epoch, FencingToken, LogTime, NameserverLine, Progress, ProviderName,
    Record, RecordReport, Response, RrSet, Sabotage, ServiceName, ServiceState, Switch,
    human_duration,
};
use quorate_telling::describe_switch;

/// The first pause after a write has failed, and the longest.
const WRITE_PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(15));
/// The longest pause between two writes while a region is dead: users may be waiting there.
const URGENT_WRITE_PAUSE: Duration = Duration::from_secs(2);
/// The first pause between two rounds of questions to the nameservers, and the longest.
const QUESTION_PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

/// How often the nameservers are asked about a record whose writes fail.
const UNREAD_PAUSE: Duration = Duration::from_secs(10);
/// For how long they are asked for a write that was replaced before they answered it.
const LATE_PUBLICATION: Duration = Duration::from_mins(6);

/// A name at a provider. Its records share a fence, so one loop writes them all.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    provider: ProviderName,
    name: DomainName,
}

impl Place {
    pub(super) fn of(record: &Record) -> Self {
        Self {
            provider: record.provider.clone(),
            name: record.name.clone(),
        }
    }
}

/// What the decision in effect asks of one place, and how far its records are.
pub(super) struct Assignment<'a> {
    pub service: &'a ServiceName,
    pub fence: FencingToken,
    pub records: Vec<AssignedRecord>,
    /// Whether its switch is not observed yet, or the nameservers may still publish the one before.
    pub may_change_answers: bool,
    /// Whether users may be waiting for it.
    pub is_urgent: bool,
    /// What this leader has sent for the decision, at any place.
    pub outcomes: Arc<WriteOutcomes>,
}

#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct AssignedRecord {
    pub record: Record,
    pub rrset: RrSet,
    pub progress: Progress,
    /// Whether somebody else has changed it since the provider held the decision.
    pub is_changed: bool,
    /// Whether the decision goes on without it.
    pub is_skipped: bool,
    /// Whether Quorate could not overwrite that change.
    pub is_out_of_reach: bool,
    /// Whether a nameserver answers something else.
    pub is_contradicted: bool,
}

impl Assignment<'_> {
    pub(super) fn order<'o>(&'o self, assigned: &'o AssignedRecord) -> Order<'o> {
        Order {
            service: self.service,
            record: &assigned.record,
            rrset: &assigned.rrset,
            fence: &self.fence,
        }
    }

    pub(super) fn unwritten(&self) -> impl Iterator<Item = &AssignedRecord> {
        self.records
            .iter()
            .filter(|record| record.progress < Progress::Held)
    }

    fn written(&self) -> impl Iterator<Item = &AssignedRecord> {
        self.records
            .iter()
            .filter(|record| record.progress >= Progress::Held)
    }

    /// The records to ask the nameservers about. An answer must not grow old while the switch waits for other records.
    ///
    /// A record that others have changed before its publication stays in question: a nameserver may still answer what is dead.
    fn in_question(&self) -> impl Iterator<Item = &AssignedRecord> {
        self.written().filter(|record| {
            record.progress == Progress::Held || self.may_change_answers && !record.is_changed
        })
    }
}

/// When a loop tries again, under one decision.
struct Attempts {
    epoch: Epoch,
    writes: Backoff,
    write_turn: WriteTurn,
    questions: Backoff,
    /// When the nameservers were last asked in place of the provider.
    asked_instead: Instant,
    was_answered: bool,
    /// Whether the next write belongs to a burst.
    is_in_burst: bool,
}

impl Attempts {
    fn new(epoch: Epoch, is_urgent: bool) -> Self {
        Self {
            epoch,
            writes: Backoff::new(WRITE_PAUSES.0, WRITE_PAUSES.1),
            write_turn: WriteTurn::new(is_urgent),
            questions: Backoff::new(QUESTION_PAUSES.0, QUESTION_PAUSES.1),
            asked_instead: Instant::now(),
            was_answered: false,
            is_in_burst: false,
        }
    }

    /// Looks again at once when nameservers that had answered the decision are in doubt.
    fn follow_answers(&mut self, assignment: &Assignment<'_>, clock: &mut Pace) {
        let records = &assignment.records;
        if records
            .iter()
            .all(|record| record.progress == Progress::Answered)
        {
            self.was_answered = true;
        } else if std::mem::take(&mut self.was_answered) {
            self.questions = Backoff::new(QUESTION_PAUSES.0, QUESTION_PAUSES.1);
            // Most likely somebody has changed the record.
            if records.iter().any(|record| record.is_contradicted) {
                clock.read_now();
            }
        }
    }

    /// When there is work beside the regular reads.
    fn next(&self, assignment: &Assignment<'_>) -> Option<Instant> {
        let write = assignment
            .unwritten()
            .next()
            .map(|_| self.write_turn.next().unwrap_or(self.writes.next()));
        let question = assignment
            .in_question()
            .next()
            .map(|_| self.questions.next());
        write.into_iter().chain(question).min()
    }
}

impl<L: Log> Leader<L> {
    /// The loop of one place. It ends when the service has no records there that Quorate writes.
    pub(super) async fn keep_delivering(
        &self,
        service: &ServiceName,
        place: &Place,
        mut clock: Pace,
    ) {
        let mut attempts = Attempts::new(Epoch::default(), false);
        while let Some(assignment) = self.assignment(service, place) {
            if attempts.epoch != assignment.fence.epoch {
                attempts = Attempts::new(assignment.fence.epoch, assignment.is_urgent);
                attempts.is_in_burst = self.join_burst(&assignment);
                self.log_switch(service, place);
            }
            attempts.follow_answers(&assignment, &mut clock);

            // One step at a time, each from the newest state. Writes come first: users wait for them.
            let unwritten: Vec<_> = assignment.unwritten().map(|it| &it.record).collect();
            let written: Vec<_> = assignment.written().map(|it| &it.record).collect();
            let may_write = !unwritten.is_empty()
                && attempts.writes.is_due()
                && attempts
                    .write_turn
                    .take(|| self.write_ticket(&unwritten, assignment.is_urgent));
            // The steps are boxed, so that a loop at rest needs no room for them.
            let step = if may_write {
                if written.is_empty() {
                    clock.postpone_read();
                }
                self.write_place(&assignment, &mut attempts).await
            } else if assignment.in_question().next().is_some() && attempts.questions.is_due() {
                let asked =
                    Box::pin(self.ask_nameservers(&assignment, assignment.in_question())).await;
                attempts.questions.put_off(None);
                asked
            } else if clock.may_read(|| self.read_ticket(Lane::Reads, &written)) {
                let checked = Box::pin(self.check_records(&assignment)).await;
                clock.postpone_read();
                checked
            } else {
                let other_work = attempts.next(&assignment);
                drop(assignment);
                if clock.rest(other_work).await.is_err() {
                    return;
                }
                continue;
            };

            // If no quorum confirms this leader for long, another one is elected and this one steps down.
            if step == Err(Interruption::LeadershipLost) {
                sleep(UNCONFIRMED_PAUSE).await;
            }
        }
    }

    fn assignment<'a>(&self, name: &'a ServiceName, place: &Place) -> Option<Assignment<'a>> {
        self.with_service(name, |_, service| {
            if is_adopting(service) {
                return None;
            }
            let mut records = vec![];
            for (record, rrset) in service.wanted_answers() {
                if Place::of(&record) == *place {
                    let known = service.delivery().record(&record)?;
                    records.push(AssignedRecord {
                        record,
                        rrset,
                        progress: known.progress(),
                        is_changed: known.change().is_some(),
                        is_skipped: known.is_skipped(),
                        is_out_of_reach: known
                            .change()
                            .is_some_and(|change| change.is_out_of_reach),
                        is_contradicted: known.answers().iter().any(NameserverLine::contradicts),
                    });
                }
            }
            (!records.is_empty()).then(|| Assignment {
                service: name,
                fence: self.fence(service),
                records,
                may_change_answers: service.open().is_some()
                    || may_publish_earlier(service, self.now()),
                is_urgent: is_urgent(service),
                outcomes: self.term_state.writes(name, service.epoch()),
            })
        })?
    }

    pub(super) fn fence(&self, service: &ServiceState) -> FencingToken {
        FencingToken {
            cluster: self.context.cluster.clone(),
            epoch: service.epoch(),
        }
    }

    /// Says that a switch begins. The loop of the first record does that for all.
    fn log_switch(&self, name: &ServiceName, place: &Place) {
        self.with_service(name, |_, service| {
            let first = service.config().records.first().map(Place::of);
            if let Some(open) = service.open()
                && first.as_ref() == Some(place)
            {
                let continuing = if self.term_state.has_authorised(open) {
                    ""
                } else {
                    "continuing "
                };
                info!(service = %name, epoch = %open.epoch, "{continuing}{}", describe_switch(open, name));
            }
        });
    }

    async fn write_place(
        &self,
        assignment: &Assignment<'_>,
        attempts: &mut Attempts,
    ) -> Result<(), Interruption> {
        // After a write in a burst, the usual attempt finds the records in sync. So it is their read-back.
        let _read_turn = if attempts.is_in_burst {
            Box::pin(self.write_in_burst(assignment)).await?
        } else {
            None
        };
        attempts.is_in_burst = false;
        if assignment.is_urgent {
            let write = self.write_records(assignment, attempts);
            return Box::pin(with_purpose(Purpose::Switch, write)).await;
        }

        let turn = Box::pin(self.background_turn(&assignment.records[0].record));
        let turn = self.unless_superseded(assignment.service, assignment.fence.epoch, turn);
        let turn = turn.await?;
        let write = with_purpose(
            Purpose::Background,
            self.write_records(assignment, attempts),
        );
        in_turn(turn, Box::pin(write)).await
    }

    /// Tries once to write each record that the provider does not hold yet.
    async fn write_records(
        &self,
        assignment: &Assignment<'_>,
        attempts: &mut Attempts,
    ) -> Result<(), Interruption> {
        let Assignment {
            service,
            fence,
            outcomes,
            ..
        } = assignment;
        let mut reports = vec![];
        let mut obstacle: Option<Obstacle> = None;
        let results = self.write_unwritten(assignment).await?;
        let asks_instead = attempts.asked_instead.elapsed() >= UNREAD_PAUSE;
        for (assigned, result) in assignment.unwritten().zip(results) {
            let record = &assigned.record;
            let found = match result {
                Ok(()) => vec![RecordReport::Held {
                    receipt: outcomes.receipt(record),
                }],
                Err(failed) => {
                    let excuse = self.reports_instead_of(assignment.order(assigned), &failed);
                    let excuse = Box::pin(excuse).await?;
                    if excuse.is_some() {
                        // The log refuses a skip if the other records have changed meanwhile.
                        attempts.writes.put_off(None);
                    } else if asks_instead {
                        attempts.asked_instead = Instant::now();
                        let change =
                            Box::pin(self.report_of_unread(assignment.order(assigned), &failed));
                        reports.extend(change.await?.map(|report| (record.clone(), report)));
                    }
                    excuse.unwrap_or_else(|| {
                        let why = obstacle.insert(failed).text.clone();
                        vec![RecordReport::Failed { why }]
                    })
                }
            };
            reports.extend(found.into_iter().map(|report| (record.clone(), report)));
        }

        if let Some(Obstacle {
            text, retry_after, ..
        }) = obstacle
        {
            if retry_after.is_some() {
                attempts.write_turn.note_pause();
            }
            let backoff = &mut attempts.writes;
            if self.service_is(service, ServiceState::has_dead_region) {
                backoff.shorten_to(URGENT_WRITE_PAUSE);
            }
            let wait = human_duration(backoff.put_off(retry_after));
            warn!(%service, epoch = %fence.epoch, "switch stuck, next attempt in {wait}: {text}");
            // In the same entry, and before the reports of records that are held.
            let place = Place::of(&assignment.records[0].record);
            reports.splice(0..0, self.declare_unsent(service, fence.epoch, &place));
        }
        self.report_records(assignment, reports).await
    }

    /// The result for each record that the provider does not hold yet.
    async fn write_unwritten(
        &self,
        assignment: &Assignment<'_>,
    ) -> Result<Vec<Result<(), Obstacle>>, Interruption> {
        let write =
            |assigned| self.write_decision(assignment.order(assigned), &assignment.outcomes);
        let provider = self
            .context
            .providers
            .get(&assignment.records[0].record.provider);
        if provider.is_some_and(|provider| provider.writes_name_together()) {
            return try_join_all(assignment.unwritten().map(write)).await;
        }

        let mut results: Vec<Result<(), Obstacle>> = vec![];
        for assigned in assignment.unwritten() {
            // A provider that asks for a pause gets it for the other records too.
            let pause = results
                .last()
                .and_then(|last| last.as_ref().err()?.retry_after);
            results.push(match pause {
                Some(pause) => Err(Obstacle::waiting(&assigned.record, pause)),
                None => write(assigned).await?,
            });
        }
        Ok(results)
    }

    /// The reports that nothing was sent to the records of a place, as far as this leader can vouch for that. An abort may rely on
    /// them. Only the loop of that place may call this, so that they enter the log before its next write.
    pub(super) fn declare_unsent(
        &self,
        name: &ServiceName,
        epoch: Epoch,
        place: &Place,
    ) -> Vec<(Record, RecordReport)> {
        let mut reports = vec![];
        self.with_service(name, |_, service| {
            let is_own = service
                .open()
                .is_some_and(|open| open.epoch == epoch && self.term_state.has_authorised(open));
            if !is_own {
                return;
            }
            let outcomes = self.term_state.writes(name, epoch);
            for known in service.delivery().records() {
                let record = known.record();
                if Place::of(record) == *place
                    && known.progress() == Progress::Pending
                    && outcomes.declare_unsent(record)
                {
                    reports.push((record.clone(), RecordReport::Unsent));
                }
            }
        });
        reports
    }

    /// Reads the records that the provider has held, and answers what others made of them.
    async fn check_records(&self, assignment: &Assignment<'_>) -> Result<(), Interruption> {
        let name = assignment.service;
        let is_unwritten =
            |service: &ServiceState| service.open().is_some_and(|open| open.written.is_none());
        if Sabotage::RecordsWait.active() && self.service_is(name, is_unwritten) {
            return Ok(());
        }

        let mut reports = vec![];
        for assigned in assignment.written() {
            let found = self.check_owner(assignment, assigned).await?;
            reports.extend(
                found
                    .into_iter()
                    .map(|report| (assigned.record.clone(), report)),
            );
        }
        let has_change = reports
            .iter()
            .any(|(_, report)| matches!(report, RecordReport::Changed(_)));
        self.report_records(assignment, reports).await?;

        if has_change {
            let answer = self.with_service(name, |state, service| {
                state.planner(service).answer_outside_change()
            });
            if let Some(Ok(intent)) = answer.flatten() {
                Box::pin(self.propose_decision(intent)).await?;
            }
            return Ok(());
        }

        // A nameserver can fall back to an old zone. That harms users only while a region or a server is out.
        // And only the nameservers can show that their high TTL has ended.
        let has_high_ttl = assignment
            .written()
            .any(|record| self.known_high_ttl(assignment.order(record)).is_some());
        let has_left_something = |service: &ServiceState| {
            service.has_dead_region()
                || service.placement().is_some_and(|it| !it.dropped.is_empty())
        };
        if has_high_ttl || self.service_is(name, has_left_something) {
            let answered = assignment
                .written()
                .filter(|record| record.progress == Progress::Answered && !record.is_skipped);
            self.ask_nameservers(assignment, answered).await?;
        }
        Ok(())
    }

    /// Logs those reports that change anything.
    pub(super) async fn report_records(
        &self,
        assignment: &Assignment<'_>,
        mut reports: Vec<(Record, RecordReport)>,
    ) -> Result<(), Interruption> {
        let name = assignment.service;
        let epoch = assignment.fence.epoch;
        self.log_unanswered_writes(assignment).await?;
        reports.extend(self.publication_times(assignment));
        self.with_service(name, |_, service| {
            reports.retain(|(record, report)| service.is_news(record, report));
            for (record, report) in &reports {
                telemetry::log_report(service, record, report);
            }
        });
        if reports.is_empty() {
            return Ok(());
        }

        let action = Action::Delivery {
            service: name.clone(),
            epoch,
            reports,
        };
        let (position, response) = Box::pin(self.commit(action)).await?;
        if let Response::Refused(_) = response {
            return Err(Interruption::Superseded);
        }
        self.with_service(name, |_, service| {
            telemetry::note_progress(service, position)
        });
        Ok(())
    }
}

/// After a quick way back, the nameservers answer the decision at once. The write in between may reach them later.
fn may_publish_earlier(service: &ServiceState, now: LogTime) -> bool {
    let mut switches = service.switches().filter(|it| it.took_effect().is_some());
    let earlier = switches.nth(1).filter(|it| it.answered().is_none());
    let written = earlier.and_then(|switch| switch.written);
    written.is_some_and(|written| now.since(written.at) < LATE_PUBLICATION)
}

/// An adoption or a new TTL can wait for a provider's budget. Traffic that changes its region cannot.
fn is_urgent(service: &ServiceState) -> bool {
    service.has_dead_region() || service.open().is_some_and(Switch::moves_traffic)
}
