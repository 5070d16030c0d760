//! The few services that concern a loop, found without a look at all the others.

use std::collections::BTreeSet;

use quorate_rules::{Service, ServiceName, ServiceState, Services};
use quorate_telling::ClusterState;

pub(super) struct Selection {
    is_meant: fn(&Service) -> bool,
    seen: Services,
    names: BTreeSet<ServiceName>,
}

impl Selection {
    pub(super) fn new(is_meant: fn(&Service) -> bool) -> Self {
        Self {
            is_meant,
            seen: Services::default(),
            names: BTreeSet::new(),
        }
    }

    /// The services whose files are meant, in the order of their names.
    pub(super) fn of<'s>(
        &'s mut self,
        state: &'s ClusterState,
    ) -> impl Iterator<Item = &'s ServiceState> {
        let services = state.services();
        for name in services.changed_since(&self.seen) {
            if services
                .get(&name)
                .is_some_and(|it| (self.is_meant)(it.config()))
            {
                self.names.insert(name);
            } else {
                self.names.remove(&name);
            }
        }
        self.seen = services.clone();
        self.names.iter().filter_map(|name| services.get(name))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use super::*;
    use quorate_telling::fixtures::{Cluster, service};

    #[test]
    fn only_the_files_of_changed_services_are_read() {
        static READ: AtomicUsize = AtomicUsize::new(0);
        let mut selection = Selection::new(|file| {
            READ.fetch_add(1, Ordering::Relaxed);
            file.policy.lease.is_some()
        });
        let mut found_and_read =
            |state: &ClusterState| (selection.of(state).count(), READ.swap(0, Ordering::Relaxed));

        let mut files = ["api", "app", "shop"].map(|name| service(name, &["west", "east"]));
        let mut cluster = Cluster::serving(&files);
        assert_eq!(found_and_read(&cluster.state), (0, 3));
        cluster.heartbeats();
        assert_eq!(found_and_read(&cluster.state), (0, 0));

        let longer = Some(Duration::from_mins(1));
        for (lease, found) in [(longer, 1), (None, 0), (longer, 1)] {
            files[1].policy.lease = lease;
            cluster.apply_service(&files[1]);
            assert_eq!(found_and_read(&cluster.state), (found, 1));
        }
        assert_eq!(found_and_read(&ClusterState::default()), (0, 0));
    }
}
