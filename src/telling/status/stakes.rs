//! What a person should know before starting or approving a switch with steps.

use std::collections::BTreeSet;

use quorate_rules::{
    Cause, Intent, Lag, LagBound, Procedure, RegionName, RuleResult, ServiceState, Switch,
};

use crate::state::ClusterState;

/// What is known of the new region's data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stakes {
    pub gates: Vec<RuleResult>,
    pub lost_writes: Option<LagBound>,
}

impl ClusterState {
    /// The steps of a person's switch to `to`, whatever its rules say. `None` if it has none.
    pub fn plan_steps(
        &self,
        service: &ServiceState,
        to: &RegionName,
        is_outage: bool,
    ) -> Option<(Procedure, Stakes)> {
        let cause = Cause::Manual {
            by: String::new(),
            reason: String::new(),
            overrides: BTreeSet::new(),
            is_outage,
        };
        let intent = service.next_intent(to, cause);
        Some((
            service.procedure_for(&intent)?,
            self.present_stakes(service, &intent),
        ))
    }

    /// A switch may wait for hours, so its evidence counts only once promotion has begun.
    pub fn stakes(&self, service: &ServiceState, switch: &Switch) -> Stakes {
        if switch.is_pending() && service.is_standby(&switch.to) {
            return self.present_stakes(
                service,
                &service.next_intent(&switch.to, switch.cause.clone()),
            );
        }
        Stakes {
            gates: vec![],
            lost_writes: switch.lost_writes().cloned(),
        }
    }

    /// Whether the old region can write to its table after a switch to `to`, and `to` may never get that.
    pub fn risks_late_writes(&self, service: &ServiceState, to: &RegionName) -> bool {
        let region = service.config().region(to);
        let sample = service.replication_samples().get(to);
        region.is_some_and(|region| region.dynamodb.is_some())
            && sample.is_none_or(|logged| logged.sample.lag != Lag::Strong)
    }

    fn present_stakes(&self, service: &ServiceState, intent: &Intent) -> Stakes {
        let mut gates = self.check_rules(intent);
        gates.retain(|result| result.rule.is_gate());
        let of_table = self.gates(service).lost_writes(intent);
        let of_gates = self
            .gates(service)
            .expected_loss(intent, self.present_stamp());
        Stakes {
            gates,
            lost_writes: LagBound::worst(of_table.into_iter().chain(of_gates)),
        }
    }
}
