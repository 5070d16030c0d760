//! Which regions are active beside the primary, with `active = "all"`.

use crate::decision::cause::Cause;
use crate::placement::facts::Placer;
use crate::reports::verdict::Verdict;

impl Placer<'_> {
    /// The changes that keep the primary and that the verdicts ask for, the most urgent first.
    pub(crate) fn adjustments_in_v0(&self) -> Vec<Cause> {
        let service = self.service;
        let mut wanted = vec![];
        let Some(placement) = service.placement() else {
            return wanted;
        };
        for region in &placement.beside {
            let leave = |why| Cause::Leave {
                region: region.clone(),
                why,
            };
            wanted.extend(self.departures(region).into_iter().map(leave));
        }
        wanted.sort_by_key(Cause::departure);
        if service.is_only_observed() {
            return wanted;
        }

        for config in &service.config().regions {
            let region = config.name.clone();
            if placement.has(&region) {
                if self.addresses_to_drop_in_v0(config, self.now) != *placement.dropped_in(&region)
                {
                    wanted.push(Cause::Addresses { region });
                }
            } else if service.config().is_active_active()
                && service.verdict(&region) == Verdict::Up
                && !service.is_drained(&region)
            {
                wanted.push(Cause::Join { region });
            }
        }
        wanted
    }
}
