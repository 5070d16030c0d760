//! What the leader has measured of gates and tables.

use crate::decision::switch::Switch;
use crate::model::names::{ActionName, LogTime, RegionName};
use crate::model::stamp::Stamp;
use crate::model::step::Gate;
use crate::model::version::Version;
use crate::reports::gate::{GateReading, GateSample};
use crate::reports::replication::LoggedSample;
use crate::service::state::ServiceState;

impl ServiceState {
    pub(crate) fn gate_reading(&self, gate: &Gate, to: &RegionName) -> Option<&GateReading> {
        self.readings.gate(&gate.action, to)
    }

    fn gate(&self, action: &ActionName) -> Option<&Gate> {
        self.config()
            .gates
            .iter()
            .find(|gate| gate.action == *action)
    }

    /// Whether a gate has turned against a region so lately that its next checks may take that back.
    pub(crate) fn has_gate_just_worsened(
        &self,
        action: &ActionName,
        to: &RegionName,
        now: LogTime,
    ) -> bool {
        let (Some(gate), Some(reading)) = (self.gate(action), self.readings.gate(action, to))
        else {
            return false;
        };
        reading
            .worsened
            .is_some_and(|at| now.since(at) < gate.ttl())
    }

    /// A check may have been under way while the file or the writer changed.
    pub(crate) fn take_gate_sample(&mut self, stamp: Stamp, sample: &GateSample, version: Version) {
        if let Some(gate) = self.gate(&sample.action).cloned()
            && self.writer() == Some(&sample.from)
            && self.config().region(&sample.to).is_some()
        {
            self.readings.note_gate(stamp, &gate, sample, version);
        }
    }

    /// The last sample of a region in any term, unless it is about an earlier active region.
    pub fn last_sample(&self, region: &RegionName) -> Option<&LoggedSample> {
        let logged = self.replication_samples().get(region)?;
        let last_move = self
            .switches()
            .filter(|switch| switch.from.as_ref() != Some(&switch.to))
            .find_map(Switch::took_effect);
        let is_current = last_move.is_none_or(|last| last.index < logged.stamp.index);
        (is_current && self.primary() == Some(&logged.sample.through)).then_some(logged)
    }
}
