//! `--wait`: follows a switch until it is over, or needs a person.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Started, list, show, steps, verdict};
use quorate_client::connect::Session;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_proto::v1::{Step, StepProgress, StepStatus, Switch, SwitchStatus};
use quorate_rules::human_duration;

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// A record that was stuck before this switch counts as stuck until the nameservers answer. So the switch gets this long to end that.
const TIME_TO_RECOVER: Duration = Duration::from_secs(5);

/// How much progress a person gets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    All,
    /// Steps and obstacles, but not each change of the status.
    Trouble,
}

struct Waiter<'w, 's> {
    detail: Detail,
    started: &'w mut Started,
    session: &'w Session,
    screen: &'w mut Screen<'s>,
    since: Instant,
    /// For how long after `since` steps were, or may be, at work. The limit counts from then.
    time_of_steps: Duration,
    /// Whether that includes the present step. Each attempt gets its timeout only once.
    has_counted_step: bool,
    stalled: Option<String>,
    /// The last such reason that the person has got.
    reported_stall: Option<String>,
}

pub(super) async fn until_done(
    started: &mut Started,
    since: Instant,
    limit: Duration,
    detail: Detail,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let mut waiter = Waiter {
        detail,
        started,
        session,
        screen,
        since,
        time_of_steps: Duration::ZERO,
        has_counted_step: false,
        stalled: None,
        reported_stall: None,
    };
    let mut unreachable = None;
    loop {
        match waiter.poll().await {
            Ok(true) => return Ok(()),
            Ok(false) => unreachable = None,
            // The next leader continues the same epoch (invariant 10), so it is worth asking again when no node answers.
            Err(failure) if matches!(failure.exit, Exit::Unreachable | Exit::OutcomeUnknown) => {
                if unreachable.is_none() {
                    waiter.say(&format!("{}, asking again", failure.message))?;
                }
                unreachable = Some(failure.message);
            }
            Err(failure) => return Err(failure),
        }
        let limit = limit.saturating_add(waiter.time_of_steps);
        if waiter.since.elapsed() >= limit {
            return Err(not_observed(
                waiter.started,
                limit,
                unreachable.or(waiter.stalled),
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl Waiter<'_, '_> {
    /// Reports what is new, and returns whether the switch is done.
    async fn poll(&mut self) -> Result<bool, Failure> {
        let answer = list(self.session, self.started.service.clone(), 0).await?;
        while let Some(epoch) = repetition_of(self.started.epoch, &answer.switches) {
            self.started.epoch = epoch;
            self.say(&format!(
                "a server has changed, and the switch goes on as epoch {epoch}"
            ))?;
        }
        let epoch = self.started.epoch;
        if let Some(switch) = answer.switches.iter().find(|switch| switch.epoch == epoch) {
            for warning in &switch.warnings {
                self.screen.warn(warning.clone());
            }
            self.note_steps(&switch.steps)?;
            let earlier = std::mem::replace(&mut self.started.status, switch.status());
            if earlier != switch.status() && self.detail == Detail::All {
                self.say(&format!(
                    "{} after {}",
                    switch.status(),
                    human_duration(self.since.elapsed())
                ))?;
            }
        }
        match self.started.status {
            SwitchStatus::Observed => {
                self.warn_of_skipped_records().await;
                self.read_lost_writes().await;
            }
            SwitchStatus::Decided => self.screen.warn(format!(
                "{} has no records: the nodes answer the new region, and this command does not see whether DNS follows",
                self.started.service
            )),
            SwitchStatus::Superseded => return Err(superseded(self.started)),
            SwitchStatus::Authorised | SwitchStatus::Written | SwitchStatus::Simulated | SwitchStatus::Unspecified => {
                self.look_for_obstacles().await?;
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn look_for_obstacles(&mut self) -> Result<(), Failure> {
        let verdict = verdict(self.session, &self.started.service).await?;
        if let Some(progress) = &verdict.step_progress
            && let Some(switch) = &progress.switch
            && switch.epoch == self.started.epoch
        {
            self.note_steps(&switch.steps)?;
            self.note_progress(progress)?;
        }
        self.stalled = verdict.stalled;
        if self.since.elapsed() >= TIME_TO_RECOVER && self.stalled != self.reported_stall {
            self.reported_stall = self.stalled.clone();
            if let Some(why) = &self.stalled {
                self.say(&format!("stuck, the cluster keeps trying: {why}"))?;
            }
        }
        Ok(())
    }

    fn note_steps(&mut self, steps: &[Step]) -> Result<(), Failure> {
        if self.started.steps == steps {
            return Ok(());
        }
        for step in steps {
            let is_news =
                step.status() != StepStatus::Waiting && !self.started.steps.contains(step);
            if is_news {
                self.say(&steps::line(step))?;
            }
        }
        self.started.steps = steps.to_vec();
        self.time_of_steps = self.time_of_steps.max(self.since.elapsed());
        self.has_counted_step = false;
        Ok(())
    }

    fn note_progress(&mut self, progress: &StepProgress) -> Result<(), Failure> {
        if progress.held_by.is_some() {
            return Err(held(self.started.epoch, progress));
        }
        if !self.has_counted_step {
            self.has_counted_step = true;
            self.time_of_steps = self
                .since
                .elapsed()
                .saturating_add(Duration::from_millis(progress.next_within_ms()));
        }
        Ok(())
    }

    /// A switch ends without the records that others have taken. It is done, also if no node answers this.
    async fn warn_of_skipped_records(&mut self) {
        let service = &self.started.service;
        let verdict = verdict(self.session, service).await;
        if let Some(drift) = verdict.ok().and_then(|verdict| verdict.drift) {
            self.screen.warn(format!(
                "{service}: not every record follows, because somebody else has changed it: {drift}"
            ));
        }
    }

    /// The switch is done, also if no node answers this.
    async fn read_lost_writes(&mut self) {
        if !self.started.steps.is_empty()
            && let Ok(answer) = show::read(
                self.session,
                self.started.service.clone(),
                self.started.epoch,
            )
            .await
        {
            self.started.lost_writes = answer.evidence.and_then(|it| it.lost_writes);
        }
    }

    fn say(&mut self, news: &str) -> Result<(), Failure> {
        Ok(self
            .screen
            .progress(&format!("{}: {news}", self.started.service))?)
    }
}

/// A change of servers takes the epoch after a waiting switch, and repeats that switch in the same entry.
fn repetition_of(epoch: u64, switches: &[Switch]) -> Option<u64> {
    let with_epoch = |epoch| switches.iter().find(|switch| switch.epoch == epoch);
    let (own, change, next) = (
        with_epoch(epoch)?,
        with_epoch(epoch + 1)?,
        with_epoch(epoch + 2)?,
    );
    (next.index == change.index && next.to == own.to).then_some(next.epoch)
}

fn held(epoch: u64, progress: &StepProgress) -> Failure {
    let meanwhile = if progress.is_fenced {
        "until then traffic does not move, and NO REGION gets a lease"
    } else if progress.is_pending {
        "until then traffic and lease stay where they are"
    } else {
        "the switch is in effect, and traffic moves all the same"
    };
    Failure::new(
        Exit::Held,
        format!("epoch {epoch} is held: {}", progress.next()),
    )
    .reason("HELD")
    .hint(meanwhile)
}

fn superseded(started: &Started) -> Failure {
    Failure::new(
        Exit::Refused,
        format!("epoch {} was superseded by a later switch", started.epoch),
    )
    .hint(format!(
        "`quoratectl switch list {}` shows which",
        started.service
    ))
}

fn not_observed(started: &Started, limit: Duration, problem: Option<String>) -> Failure {
    let Started {
        service,
        epoch,
        status,
        ..
    } = started;
    let reason = problem.unwrap_or_else(|| format!("it is {status}"));
    let message = format!(
        "epoch {epoch} is not observed after {}: {reason}",
        human_duration(limit)
    );
    Failure::new(Exit::OutcomeUnknown, message).hint(format!(
        "the cluster continues the switch; follow it with `quoratectl switch list {service}`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_switch_in_the_entry_of_a_change_of_servers_is_a_repetition() {
        let switch = |epoch, index, to: &str| Switch {
            epoch,
            index,
            to: to.to_owned(),
            ..Switch::default()
        };
        let with_last_at = |index| {
            [
                switch(2, 10, "us"),
                switch(3, 20, "eu"),
                switch(4, index, "us"),
            ]
        };
        assert_eq!(repetition_of(2, &with_last_at(20)), Some(4));
        assert_eq!(repetition_of(2, &with_last_at(21)), None);
    }
}
