//! Reminds people once a week that a preferred region is up and has no traffic, for example after a manual switch.

use std::{collections::BTreeMap, time::Duration};

use tracing::warn;

use quorate_rules::{RegionName, RolloutStatus, ServiceName, ServiceState};
use quorate_telling::ClusterState;

const WEEK: Duration = Duration::from_hours(7 * 24);

/// For how many whole weeks each service was away from its preferred region when the state was last read.
///
/// The weeks follow from the replicated state alone. So every node counts them, the leader prints, and a new leader neither repeats
/// nor forgets a reminder.
#[derive(Debug, Default)]
pub struct Reminders {
    weeks: BTreeMap<ServiceName, u64>,
}

/// A service whose traffic could be back in its preferred region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reminder {
    service: ServiceName,
    active: RegionName,
    preferred: RegionName,
    weeks: u64,
}

impl Reminders {
    /// Reads the state; returns the services that have been away for one more week since the last call.
    pub fn update(&mut self, state: &ClusterState) -> Vec<Reminder> {
        let mut due = vec![];
        let mut weeks_now = BTreeMap::new();
        for (name, service) in state.services() {
            let Some(reminder) = reminder(state, service) else {
                continue;
            };
            // A node that has just started does not know what the leader printed.
            if self
                .weeks
                .get(name)
                .is_some_and(|before| *before < reminder.weeks)
            {
                due.push(reminder.clone());
            }
            weeks_now.insert(name.clone(), reminder.weeks);
        }
        self.weeks = weeks_now;
        due
    }
}

fn reminder(state: &ClusterState, service: &ServiceState) -> Option<Reminder> {
    // After a rollout, the preferred region has the old release.
    let is_rolled_out = service.rollout().is_some_and(|rollout| {
        rollout.status == RolloutStatus::Complete && service.primary() == Some(&rollout.plan.to)
    });
    if is_rolled_out {
        return None;
    }
    let away = state.log_time().since(service.away_since()?);
    Some(Reminder {
        service: service.config().name.clone(),
        active: service.primary()?.clone(),
        preferred: service.config().regions.first()?.name.clone(),
        weeks: away.as_secs() / WEEK.as_secs(),
    })
}

impl Reminder {
    /// Prints it.
    pub fn log(&self) {
        let Self {
            service,
            active,
            preferred,
            weeks,
        } = self;
        warn!(
            %service, weeks,
            "{service} is still served by {active}, although the preferred region {preferred} is up: to move it back, run \
             `quoratectl switch home {service} --reason 'back to the preferred region'`"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_telling::fixtures::{Cluster, service};

    #[test]
    fn a_forgotten_switch_is_a_reminder_each_week_whoever_leads() {
        let mut cluster = Cluster::serving(&[service("app", &["west", "east"])]);
        let mut nodes = [Reminders::default(), Reminders::default()];
        let mut update = |cluster: &Cluster| -> Option<u64> {
            let [first, second] = nodes.each_mut().map(|node| node.update(&cluster.state));
            assert_eq!(first, second, "every node counts the same");
            first.first().map(|reminder| reminder.weeks)
        };
        cluster.pass_time(WEEK);
        assert_eq!(update(&cluster), None, "traffic is in the preferred region");
        let to_east = cluster.manual("app", "east", &["candidate-up"]);
        cluster.apply(to_east);
        cluster.settle("app");
        for (passed, weeks) in [
            (WEEK / 2, None),
            (WEEK / 2, Some(1)),
            (WEEK / 2, None),
            (WEEK / 2, Some(2)),
        ] {
            cluster.pass_time(passed);
            cluster.elect();
            assert_eq!(update(&cluster), weeks);
            assert_eq!(update(&cluster), None, "once");
        }
        let back = cluster.manual("app", "west", &["candidate-up"]);
        cluster.apply(back);
        cluster.settle("app");
        cluster.pass_time(WEEK);
        assert_eq!(update(&cluster), None);
    }
}
