//! Invariants 25 and 26, and that a switch ends only after a commit. It judges by what clients could write.

use quorate::rules::{Epoch, LogTime, ServiceState, Topic};
use quorate::telling::ClusterState;

use super::databases::Databases;
use super::judge::{Judgement, require};
use super::watchdogs::Watchdogs;

/// In ms. The rest of the 15 s is the delay of a notice, which the simulation has.
const ALARM_LIMIT: u64 = 11_000;

#[derive(Debug, Default, Clone, Hash)]
pub struct Writes {
    /// The last switch whose fence phase has begun.
    fenced: Epoch,
    /// Whether its region had a watchdog in the roster.
    can_prove_commit: bool,
    /// When the active region last took a write, in log time.
    wrote_at: u64,
}

pub fn is_alarm_on(state: &ClusterState, app: &ServiceState) -> bool {
    state
        .news()
        .contains_key(&Topic::NoWrites(app.config().name.clone()))
}

impl Writes {
    pub fn follow(&mut self, app: &ServiceState, clock: LogTime, databases: &Databases) {
        if let Some(switch) = app.pending().filter(|_| app.is_fenced()) {
            self.fenced = switch.epoch;
            self.can_prove_commit = app.roster().members_of(&switch.to).next().is_some();
        }
        if app
            .primary()
            .is_some_and(|active| databases.takes_writes(active))
        {
            self.wrote_at = clock.0;
        }
    }

    pub fn check_vouching(&self, watchdogs: &Watchdogs, databases: &Databases) -> Judgement {
        require(
            watchdogs
                .vouched_primary(self.fenced)
                .is_none_or(|primary| databases.takes_writes(primary)),
            "25: writes stop although all watchdogs reach each other",
        )
    }

    /// Returns whether the alarm is due.
    pub fn check_status(
        &self,
        state: &ClusterState,
        app: &ServiceState,
        databases: &Databases,
    ) -> Result<bool, &'static str> {
        let is_proved = |region| databases.last_commit(region) >= self.fenced.0;
        require(
            !self.can_prove_commit || app.serving().is_none_or(is_proved),
            "17: a switch is over without a commit",
        )?;
        let is_due = state.log_time().0 >= self.wrote_at + ALARM_LIMIT;
        require(
            !is_due || is_alarm_on(state, app),
            "26: the active region takes no writes, and no alarm is on",
        )?;
        Ok(is_due)
    }
}
