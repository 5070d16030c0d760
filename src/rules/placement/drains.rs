//! When a drain takes all traffic out of a region.

use crate::decision::placement::Placement;
use crate::decision::sentence::Sentence;
use crate::decision::switch::Switch;
use crate::decision::target::TargetName;
use crate::log::holds::Drain;
use crate::model::names::RegionName;
use crate::placement::facts::Placer;

impl<'a> Placer<'a> {
    /// The drain for which a region counts as drained, with the words for it.
    pub fn drain_behind(&self, region: &RegionName) -> Option<(&'a Drain, Sentence)> {
        if let Some(drain) = self.holds.drains.get(region) {
            return Some((drain, drain.describe(region)));
        }
        let address = self.service.missed_server(region)?;
        let drain = self.holds.server_drains.get(&address)?;
        Some((
            drain,
            Sentence::MissesServer(region.clone(), Box::new(drain.describe_server(address))),
        ))
    }

    /// Whether a drain should take all traffic out of a region.
    ///
    /// Who drains a server of the only active region has not asked for a switch, so that drain waits. But a last resort must end.
    pub(super) fn is_drained_away(&self, region: &RegionName) -> bool {
        let service = self.service;
        let has_returned = |address| {
            let server = TargetName::server(region, address);
            let drained_at = self
                .holds
                .server_drains
                .get(&address)
                .map(|it| it.since.index);
            let was_out = |switch: &Switch| {
                let before = switch
                    .evidence
                    .before()
                    .cloned()
                    .or_else(|| switch.from.as_ref().map(Placement::whole));
                before.is_some_and(|it| !server.is_in(&it))
            };
            let mut since = service
                .switches()
                .filter(|it| it.took_effect().map(|at| at.index) > drained_at);
            service.serves(&server) && since.any(was_out)
        };
        service.is_drained(region)
            || service
                .missed_server(region)
                .is_some_and(|it| service.config().is_active_active() || has_returned(it))
    }
}
