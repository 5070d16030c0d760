//! The calls with which nodes check gates and steps before an outage.

use std::time::Duration;

use crate::decision::cause::Cause;
use crate::model::action::ActionCall;
use crate::model::names::{ActionName, RegionName};
use crate::model::step::{Gate, Step, Work};
use crate::service::state::ServiceState;

/// A step may take an hour, but its check only looks.
const LONGEST_CHECK: Duration = Duration::from_secs(10);

impl ServiceState {
    /// The checks of all gates and steps for a switch to `to`, each with whether it is optional.
    pub fn action_checks(&self, to: &RegionName) -> Vec<(ActionCall, bool)> {
        let of_gates = self
            .config()
            .gates
            .iter()
            .filter_map(|gate| Some((self.gate_check(gate, to)?, false)));
        let of_steps = self
            .config()
            .steps
            .iter()
            .filter_map(|step| Some((self.step_check(step, to)?, step.is_optional)));
        of_gates.chain(of_steps).collect()
    }

    /// `None` unless `to` is a standby.
    pub fn gate_check(&self, gate: &Gate, to: &RegionName) -> Option<ActionCall> {
        self.check(&gate.action, "gate", gate.action.as_str(), gate.timeout, to)
    }

    pub(crate) fn step_check(&self, step: &Step, to: &RegionName) -> Option<ActionCall> {
        let Work::Action { action, timeout } = &step.work else {
            return None;
        };
        self.check(
            action,
            step.phase.word(),
            step.name.as_str(),
            LONGEST_CHECK.min(*timeout),
            to,
        )
    }

    fn check(
        &self,
        action: &ActionName,
        phase: &'static str,
        name: &str,
        timeout: Duration,
        to: &RegionName,
    ) -> Option<ActionCall> {
        let from = self.writer()?;
        self.is_standby(to).then(|| ActionCall {
            action: action.clone(),
            is_run: false,
            service: self.config().name.clone(),
            phase,
            step: name.to_owned(),
            from: from.clone(),
            to: to.clone(),
            epoch: self.newest_epoch().next(),
            cause: Cause::Failover.word().to_owned(),
            is_planned: false,
            timeout,
        })
    }
}
