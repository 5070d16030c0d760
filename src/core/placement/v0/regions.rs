//! Which regions are active beside the primary, with `active = "all"`.

use crate::decision::cause::Cause;
use crate::decision::placement::Placement;
use crate::health::verdict::Verdict;
use crate::state::{ServiceState, State};

impl State {
    /// The changes that keep the primary and that the verdicts ask for, the most urgent first.
    pub(crate) fn adjustments_in_v0(&self, service: &ServiceState) -> Vec<Cause> {
        let mut wanted = vec![];
        let Some(placement) = service.placement() else {
            return wanted;
        };
        for region in &placement.beside {
            let leave = |why| Cause::Leave {
                region: region.clone(),
                why,
            };
            wanted.extend(self.departures(service, region).into_iter().map(leave));
        }
        wanted.sort_by_key(Cause::departure);
        if service.is_only_observed() {
            return wanted;
        }

        for config in &service.config().regions {
            let region = config.name.clone();
            if placement.has(&region) {
                if service.addresses_to_drop_in_v0(config, self.log_time)
                    != *placement.dropped_in(&region)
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

    /// The placement after one of the [wanted adjustments](Self::adjustments_in_v0).
    pub(crate) fn adjusted_in_v0(
        &self,
        service: &ServiceState,
        cause: &Cause,
    ) -> Option<Placement> {
        if !self.adjustments_in_v0(service).contains(cause) {
            return None;
        }
        let mut placement = service.placement().cloned()?;
        let region = service.config().region(cause.region()?)?;
        let name = &region.name;
        if cause.leaving().is_some() {
            placement.remove(name);
            if let Some(survivor) = self.survivor(service, name, cause) {
                placement.set_dropped(
                    &survivor.name,
                    service.dropped_on_arrival(&survivor.name, cause),
                );
            }
        } else if placement.has(name) {
            placement.set_dropped(name, service.addresses_to_drop_in_v0(region, self.log_time));
        } else {
            placement.beside.insert(name.clone());
            placement.set_dropped(name, service.dropped_on_arrival(name, cause));
        }
        Some(placement)
    }
}
