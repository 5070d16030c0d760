//! The gates that are checks of actions. As with a table, a result counts only in its term and for a short time.

use std::time::Duration;

use crate::decision::cause::Cause;
use crate::decision::rules::{Rule, RuleOutcome, RuleResult};
use crate::decision::sentence::Sentence;
use crate::health::gate::{GateReading, GateSample};
use crate::model::names::RegionName;
use crate::model::stamp::Stamp;
use crate::model::step::Gate;
use crate::state::{ServiceState, State};

impl State {
    /// The rule `gate:action` for each gate, after the policy has had its say.
    pub fn action_gates(
        &self,
        service: &ServiceState,
        to: &RegionName,
        cause: &Cause,
    ) -> Vec<RuleResult> {
        service
            .config()
            .gates
            .iter()
            .map(|gate| self.action_gate(service, gate, to, cause))
            .collect()
    }

    fn action_gate(
        &self,
        service: &ServiceState,
        gate: &Gate,
        to: &RegionName,
        cause: &Cause,
    ) -> RuleResult {
        let named = |text| Sentence::OfAction(gate.action.clone(), Box::new(text));
        // The leader is about to say what it finds, so the policy waives nothing yet.
        let reading = match self.current_reading(service, gate, to) {
            Ok(reading) => reading,
            Err(why) => return RuleResult::unknown(Rule::GateAction, named(why)),
        };

        let lag = service.lag_of(reading, cause);
        let last_lag = lag.or(reading.measured.map(|it| it.lag));
        // A standby neither heals nor catches up by falling silent.
        let outcome = if reading.known_outcome == RuleOutcome::Fail
            || gate.max_lag.is_some() && last_lag > gate.max_lag
        {
            RuleOutcome::Fail
        } else if gate.max_lag.is_some() && lag.is_none() {
            RuleOutcome::Unknown
        } else {
            reading.outcome
        };
        let mut text = Sentence::from(&reading.detail);
        if reading.outcome == RuleOutcome::Pass && (lag.is_some() || gate.max_lag.is_some()) {
            text = Sentence::Lag {
                bound: lag,
                limit: gate.max_lag,
                text: Box::new(text),
            };
        }
        let mut result = RuleResult {
            outcome,
            ..RuleResult::unknown(Rule::GateAction, named(text))
        };

        // A region that is not known as a replica may be the old primary, which lacks all that was written since.
        if reading.known_outcome == RuleOutcome::Pass || !service.config().promotes() {
            self.waive_gate(service, cause, &mut result);
        }
        result
    }

    fn current_reading<'s>(
        &self,
        service: &'s ServiceState,
        gate: &Gate,
        to: &RegionName,
    ) -> Result<&'s GateReading, Sentence> {
        let reading = service.gate_reading(gate, to).ok_or(Sentence::NotRead)?;
        let age = self.log_time.since(reading.stamp.at);
        if reading.stamp.term != self.position.term {
            Err(Sentence::NotReadInTerm)
        } else if age > gate.ttl() {
            Err(Sentence::LastRead(age))
        } else {
            Ok(reading)
        }
    }
}

impl ServiceState {
    pub(crate) fn gate_reading(&self, gate: &Gate, to: &RegionName) -> Option<&GateReading> {
        self.readings.gate(&gate.action, to)
    }

    /// A check may have been under way while the file or the writer changed.
    pub(crate) fn take_gate_sample(&mut self, stamp: Stamp, sample: &GateSample) {
        let has_gate = self
            .config()
            .gates
            .iter()
            .any(|gate| gate.action == sample.action);
        if has_gate
            && self.writer() == Some(&sample.from)
            && self.config().region(&sample.to).is_some()
        {
            self.readings.note_gate(stamp, sample);
        }
    }

    /// How far the standby is behind the writer, or was when that one's outage began.
    pub(crate) fn lag_of(&self, reading: &GateReading, cause: &Cause) -> Option<Duration> {
        let measured = reading.measured?;
        let writer = self.writer()?;
        let Some(down) = self.down_since(writer) else {
            return match reading.unmeasured_since {
                None => Some(measured.lag),
                Some(since) => cause.declares_outage().then(|| measured.grown_until(since)),
            };
        };
        let last = reading.unmeasured_since.unwrap_or(measured.began);
        // Measurements that ended with the outage date its beginning. Otherwise the region may have served until the verdict.
        let is_beginning = reading.unmeasured_since.is_some()
            && last.at.after(self.detection_time(writer)) >= down;
        let served_on = if is_beginning {
            Duration::ZERO
        } else {
            down.since(last.at)
        };
        Some(
            measured
                .grown_until(last)
                .saturating_add(served_on)
                .saturating_sub(last.at.since(down)),
        )
    }
}
