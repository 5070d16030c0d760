//! What a person should know before starting or approving a switch with steps.

use std::collections::BTreeSet;

use crate::decision::cause::Cause;
use crate::decision::evidence::LagBound;
use crate::decision::rules::RuleResult;
use crate::decision::switch::{Intent, Switch};
use crate::model::names::RegionName;
use crate::model::stamp::Stamp;
use crate::model::step::StepPhase;
use crate::state::{ServiceState, State};
use crate::steps::procedure::Procedure;

/// What is known of the new region's data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stakes {
    pub gates: Vec<RuleResult>,
    pub lost_writes: Option<LagBound>,
}

impl State {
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

    /// The stamp of the last entry.
    pub fn present_stamp(&self) -> Stamp {
        Stamp {
            at: self.log_time,
            wall: self.moment().wall,
            term: self.position.term,
            index: self.position.index,
        }
    }

    fn present_stakes(&self, service: &ServiceState, intent: &Intent) -> Stakes {
        let mut gates = self.check_rules(intent);
        gates.retain(|result| result.rule.is_gate());
        let of_table = self.lost_writes(service, intent);
        let of_gates = self.expected_loss(service, intent, self.present_stamp());
        Stakes {
            gates,
            lost_writes: LagBound::worst(of_table.into_iter().chain(of_gates)),
        }
    }
}

impl Switch {
    /// Whether its steps have not let traffic move. Once it is superseded, they never will.
    pub fn is_without_effect(&self) -> bool {
        self.procedure
            .as_ref()
            .is_some_and(|it| it.took_effect.is_none())
    }

    pub fn is_pending(&self) -> bool {
        self.is_without_effect() && self.superseded.is_none()
    }

    pub fn has_begun_promotion(&self) -> bool {
        let mut promotions = self
            .procedure
            .iter()
            .flat_map(|it| it.steps_in(StepPhase::Promote));
        promotions.any(|run| run.attempts > 0)
    }

    /// As in the evidence, but without the estimate of a switch that was called off in time.
    pub fn lost_writes(&self) -> Option<&LagBound> {
        if self.is_without_effect() && !self.is_pending() && !self.has_begun_promotion() {
            return None;
        }
        self.evidence.lost_writes()
    }
}
