//! What people do about the watchdogs of a service.

use serde::{Deserialize, Serialize};

use crate::model::names::ServiceName;
use crate::model::stamp::Stamp;
use crate::state::ServiceState;
use crate::state::command::Response;
use crate::writer::messages::WatchdogId;
use crate::writer::roster::FencePause;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Upkeep {
    /// The primary writes without a lease, and nothing is promoted.
    Pause(FencePause),
    Resume,
    /// The person vouches that this watchdog's server is gone.
    Forget(WatchdogId),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum UpkeepRefusal {
    #[error(
        "`{0}` has no step with wait = \"lease\", so nothing would keep a second region from writing during a pause"
    )]
    NoLeaseWait(ServiceName),
    #[error(
        "a switch runs its steps: finish it or abort it first, see `quoratectl switch show {0}`"
    )]
    Pending(ServiceName),
    #[error(
        "no watchdog that can pause runs in the active region: see `quoratectl watchdog list {0}`"
    )]
    NobodyToPause(ServiceName),
    #[error("the cluster was restored, and gives no lease until `quoratectl unfreeze`")]
    Unconfirmed,
    #[error("{1} is not listed: see `quoratectl watchdog list {0}`")]
    NotListed(ServiceName, WatchdogId),
    #[error("{0} has reported within the last 15 s: stop it first")]
    Running(WatchdogId),
}

impl ServiceState {
    pub(crate) fn keep_up(
        &mut self,
        stamp: Stamp,
        upkeep: &Upkeep,
    ) -> Result<Response, UpkeepRefusal> {
        match upkeep {
            Upkeep::Pause(_) if self.roster.pause().is_some() => return Ok(Response::Unchanged),
            Upkeep::Pause(pause) => {
                self.check_pause(stamp)?;
                self.roster.begin_pause(stamp, pause.clone());
            }
            Upkeep::Resume => {
                if !self.roster.end_pause(stamp) {
                    return Ok(Response::Unchanged);
                }
            }
            Upkeep::Forget(id) => match self.roster.member(id) {
                None => {
                    return Err(UpkeepRefusal::NotListed(
                        self.config.name.clone(),
                        id.clone(),
                    ));
                }
                Some(member) if member.is_running(stamp.at) => {
                    return Err(UpkeepRefusal::Running(id.clone()));
                }
                Some(_) => self.roster.forget(stamp, |other| other == id),
            },
        }
        Ok(Response::Done)
    }

    fn check_pause(&self, stamp: Stamp) -> Result<(), UpkeepRefusal> {
        let name = self.config.name.clone();
        let has_watchdog = |region| self.roster.running_in(region, stamp.at).next().is_some();
        if !self.config.needs_watchdog() {
            Err(UpkeepRefusal::NoLeaseWait(name))
        } else if self.unconfirmed {
            Err(UpkeepRefusal::Unconfirmed)
        } else if self.pending.is_some() {
            Err(UpkeepRefusal::Pending(name))
        } else if !self.target().is_some_and(has_watchdog) {
            Err(UpkeepRefusal::NobodyToPause(name))
        } else {
            Ok(())
        }
    }
}
