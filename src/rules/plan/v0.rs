//! The placement of a decision that keeps the primary, in cluster version 0. It must not change.

use crate::decision::cause::Cause;
use crate::decision::placement::Placement;
use crate::plan::moves::Moves;

impl Moves<'_> {
    /// The placement after one of the [wanted adjustments](Self::adjustments_in_v0).
    pub(crate) fn adjusted_in_v0(&self, cause: &Cause) -> Option<Placement> {
        if !self.checks.placer.adjustments_in_v0().contains(cause) {
            return None;
        }
        let mut placement = self.service.placement().cloned()?;
        let region = self.service.config().region(cause.region()?)?;
        let name = &region.name;
        if cause.leaving().is_some() {
            placement.remove(name);
            if let Some(survivor) = self.checks.survivor(name, cause) {
                placement.set_dropped(
                    &survivor.name,
                    self.checks.placer.dropped_on_arrival(&survivor.name, cause),
                );
            }
        } else if placement.has(name) {
            placement.set_dropped(
                name,
                self.checks
                    .placer
                    .addresses_to_drop_in_v0(region, self.checks.now),
            );
        } else {
            placement.beside.insert(name.clone());
            placement.set_dropped(name, self.checks.placer.dropped_on_arrival(name, cause));
        }
        Some(placement)
    }
}
