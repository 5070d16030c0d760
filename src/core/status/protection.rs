//! Why a service is not protected: its outage would not be noticed, or a gate would hold its failover.

use crate::decision::cause::Cause;
use crate::health::replication::{Lag, SlowHeartbeat};
use crate::state::{ServiceState, State};

impl State {
    /// Why traffic may not move in time if the active region dies now.
    pub fn not_protected(&self, service: &ServiceState) -> Option<String> {
        let reasons: Vec<_> = [self.why_unnoticed(service), self.why_held(service)]
            .into_iter()
            .flatten()
            .collect();
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }

    /// Why the gates would hold a failover to every other region.
    pub fn why_held(&self, service: &ServiceState) -> Option<String> {
        // Nothing is measured before the adoption.
        service.target()?;
        let slow_heartbeat = self.slow_heartbeat(service);
        let mut reasons = vec![];
        for name in service.others() {
            let region = service
                .config
                .region(name)
                .filter(|region| region.dynamodb.is_some())?;
            let lag = service
                .replication_samples
                .get(name)
                .map(|logged| &logged.sample.lag);
            // Such a gate passes and fails by turns, so its last result says little.
            if let Some(slow) = &slow_heartbeat
                && lag != Some(&Lag::Strong)
            {
                reasons.push(format!("{slow}: {}", slow.advice()));
                continue;
            }
            // Not as for a failover: `max_gate_hold` would let it through, but late and with a loss.
            let gate = self
                .gates_for(service, region, &Cause::Failback)
                .into_iter()
                .find(|gate| !gate.permits())?;
            reasons.push(format!(
                "{} would hold a failover to {name}: {}",
                gate.rule, gate.detail
            ));
        }
        reasons.dedup();
        Some(reasons.join("; "))
    }

    /// The voter with the slowest heartbeat, if a healthy table would fail the service's limit while that node leads.
    pub fn slow_heartbeat(&self, service: &ServiceState) -> Option<SlowHeartbeat> {
        let limit = service.config.policy.max_replication_lag?;
        let heartbeat = |node| self.observations.get(node)?.self_check.as_ref()?.heartbeat;
        let (heartbeat, node) = self
            .voters
            .keys()
            .filter_map(|node| Some((heartbeat(node)?, *node)))
            .max()?;
        let slow = SlowHeartbeat {
            node,
            heartbeat,
            limit,
        };
        (limit < slow.smallest_limit()).then_some(slow)
    }
}
