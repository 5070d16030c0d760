//! Invariant 1, checked on a state of the rules alone.

use quorate::rules::Switch;
use quorate::telling::ClusterState;

use super::tables::service_of;

/// The violated invariant.
pub fn violation(state: &ClusterState) -> Option<&'static str> {
    let service = service_of(state);
    let switches: Vec<&Switch> = service.switches().collect();
    let epoch = service.epoch();
    if switches.iter().any(|switch| switch.epoch > epoch)
        || service.open().is_some_and(|open| open.epoch != epoch)
    {
        return Some("1: a switch has an epoch that its service never had");
    }
    let unended = switches
        .iter()
        .filter(|s| s.observed.is_none() && s.superseded.is_none())
        .count();
    if unended > 1 {
        return Some("1: two switches are open");
    }
    None
}
