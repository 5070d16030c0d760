//! Which web servers forward their visitors, and where to. It follows the decision in effect, and decides nothing.

use std::net::IpAddr;

use crate::decision::target::TargetName;
use crate::delivery::record::RecordDelivery;
use crate::model::names::RegionName;
use crate::model::service::Region;
use crate::service::state::ServiceState;

impl ServiceState {
    /// The servers that get forwarded visitors. Empty if nobody forwards, as while all that has traffic is down.
    pub fn forwarding_destinations(&self) -> Vec<IpAddr> {
        let Some(placement) = self.placement().filter(|_| !self.is_only_observed()) else {
            return vec![];
        };
        // The new region of a rollout gets only its share.
        let active = placement
            .active()
            .filter_map(|name| self.config().region(name));
        active
            .flat_map(|region| self.live_servers(region))
            .collect()
    }

    /// Whether its visitors belong elsewhere.
    pub fn should_forward(&self, target: &TargetName) -> bool {
        !self.serves(target)
            && !self.is_chosen_by_hand(&target.region)
            && !self.forwarding_destinations().is_empty()
    }

    fn live_servers(&self, region: &Region) -> Vec<IpAddr> {
        let name = &region.name;
        if !self.is_live(name) && !self.is_partly_up(name) {
            return vec![];
        }
        let is_fit = |address: &IpAddr| {
            let server = TargetName::server(name, *address);
            self.serves(&server) && self.target_down_since(&server).is_none()
        };
        region.addresses().filter(is_fit).collect()
    }

    /// Whether a person has pointed a record at this live region. With steps, its database would not take their writes.
    fn is_chosen_by_hand(&self, region: &RegionName) -> bool {
        let is_set = |record: &RecordDelivery| record.is_held() && record.is_set_to(region);
        self.delivery.records().iter().any(is_set)
            && self.is_live(region)
            && !self.config().has_steps()
    }
}
