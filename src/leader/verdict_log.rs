//! Logs a region that goes down or comes back up: once for each change.

use tracing::{info, warn};

use quorate_rules::{RegionName, Rule, ServiceName, Services, Tally};
use quorate_telling::{ClusterState, failover_status};

/// The verdicts when the state was last read.
///
/// Every node keeps this log up to date, and the leader prints it. An election voids all opinions, so that every verdict is
/// undecided for a moment. That changes nothing here, and a new leader does not repeat what the old one printed.
#[derive(Debug, Default)]
pub struct VerdictLog {
    seen: Services,
}

/// A region that went down or came back up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerdictChange {
    /// The service that the region belongs to.
    pub service: ServiceName,
    pub region: RegionName,
    /// Whether it went down.
    pub is_down: bool,
}

impl VerdictLog {
    /// Reads the state; returns what changed since the last call.
    pub fn update(&mut self, state: &ClusterState) -> Vec<VerdictChange> {
        let before = std::mem::replace(&mut self.seen, state.services().clone());
        let mut changes = vec![];
        for name in self.seen.changed_since(&before) {
            let Some(service) = self.seen.get(&name) else {
                continue;
            };
            let earlier = before.get(&name);
            for (region, current) in service.verdicts() {
                let is_down = current.down_since().is_some();
                let was_down = earlier
                    .and_then(|it| it.verdicts().get(region)?.down_since())
                    .is_some();
                if is_down != was_down {
                    changes.push(VerdictChange {
                        service: name.clone(),
                        region: region.clone(),
                        is_down,
                    });
                }
            }
        }
        changes
    }
}

impl VerdictChange {
    /// What the sites report, and the rule that blocks the failover of the service.
    fn circumstances(&self, state: &ClusterState) -> Option<(Tally, Option<Rule>)> {
        let service = state.services().get(&self.service)?;
        Some((
            state.health(service).tally(&self.region),
            failover_status(state, service).blocked_by(),
        ))
    }

    /// Prints the change. `state` is the one in which it was found.
    pub fn log(&self, state: &ClusterState) {
        let Some((tally, blocked_by)) = self.circumstances(state) else {
            return;
        };
        let Self {
            service,
            region,
            is_down,
            ..
        } = self;
        if *is_down {
            warn!(%service, %region, "region {region} is down ({} of {} sites report it down)", tally.down, tally.sites);
        } else {
            info!(%service, %region, "region {region} is up again ({} of {} sites report it up)", tally.up, tally.sites);
        }
        if let Some(rule) = blocked_by {
            warn!(%service, "failover blocked by rule `{rule}`: see `quoratectl explain {service}`");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rules::Outcome;
    use quorate_telling::fixtures::{Cluster, service};

    fn changes(log: &mut VerdictLog, cluster: &Cluster) -> Vec<(String, bool, u32)> {
        let changes = log.update(&cluster.state).into_iter();
        changes
            .map(|change| {
                let (tally, _) = change.circumstances(&cluster.state).unwrap();
                (change.region.to_string(), change.is_down, tally.down)
            })
            .collect()
    }

    #[test]
    fn a_change_names_the_rule_that_blocks_the_failover() {
        let mut cluster = Cluster::serving(&[service("app", &["west", "east"])]);
        let mut log = VerdictLog::default();
        cluster.pass_time(std::time::Duration::from_secs(60));
        let (west, east) = (0, 1);
        for (endpoint, outcome, blocked_by) in [
            (east, Outcome::Fail, None),
            (west, Outcome::Fail, Some(Rule::CandidateUp)),
            (east, Outcome::Pass, Some(Rule::Steady)),
        ] {
            for node in 1..=3 {
                cluster.sees(node, endpoint, outcome, 3);
            }
            let change = &log.update(&cluster.state)[0];
            assert_eq!(change.circumstances(&cluster.state).unwrap().1, blocked_by);
        }
    }

    #[test]
    fn a_region_is_logged_once_when_it_goes_down_and_once_when_it_comes_back() {
        let mut cluster = Cluster::serving(&[service("app", &["west", "east"])]);
        let mut log = VerdictLog::default();
        let west = cluster.state.catalogue().endpoints[0].id.0;
        assert_eq!(changes(&mut log, &cluster), [], "both regions are up");

        cluster.sees(1, west, Outcome::Fail, 3);
        assert_eq!(
            changes(&mut log, &cluster),
            [],
            "one site of three is no quorum"
        );
        cluster.sees(2, west, Outcome::Fail, 3);
        assert_eq!(changes(&mut log, &cluster), [("west".to_owned(), true, 2)]);
        cluster.sees(3, west, Outcome::Fail, 3);
        assert_eq!(changes(&mut log, &cluster), [], "it was logged already");

        cluster.elect();
        assert_eq!(
            changes(&mut log, &cluster),
            [],
            "an election voids the verdict, which is no news"
        );
        for node in 1..=3 {
            cluster.sees(node, west, Outcome::Fail, 4);
        }
        assert_eq!(
            changes(&mut log, &cluster),
            [],
            "the new leader finds the same verdict"
        );

        for node in 1..=3 {
            cluster.sees(node, west, Outcome::Pass, 2);
        }
        assert_eq!(changes(&mut log, &cluster), [("west".to_owned(), false, 0)]);
    }
}
