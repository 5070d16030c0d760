//! When a server that users still get was seen to forward them. Only that time counts as served.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use quorate_rules::{Action, ENDLESS, RegionName, ServiceState, Spans, Switch, TargetName, millis};

use crate::incident::caches::{CachedTarget, Caches};
use crate::state::ClusterState;

impl CachedTarget {
    fn is_forwarded(&self) -> bool {
        self.forwarded.open_since().is_some()
    }

    fn set_forwarded(&mut self, is_forwarded: bool, now: u64) {
        if is_forwarded {
            self.forwarded.insert(now..ENDLESS);
        } else if self.is_forwarded() {
            self.forwarded.end_at(now);
        }
    }
}

impl Caches {
    /// When a target had to serve the users who got it.
    pub(super) fn times_of_visits(&self, name: &TargetName) -> Spans {
        let target = self.targets.iter().find(|target| target.name == *name);
        target.map_or(Spans::EMPTY, |target| {
            target.times.without(&target.forwarded)
        })
    }

    /// [`Self::follow_forwarding`] concludes what that means for their regions.
    pub(super) fn note_forwarded(&mut self, servers: &BTreeSet<IpAddr>, now: u64) {
        for target in &mut self.targets {
            if let Some(address) = target.name.server {
                target.set_forwarded(servers.contains(&address), now);
            }
        }
    }

    /// Web servers forward only while a node with a quorum answers them.
    pub(super) fn end_forwarding(&mut self, at: u64) {
        for target in &mut self.targets {
            target.set_forwarded(false, at);
        }
    }

    /// A server stops when the decision says so. A region forwards while all its servers do that users may get.
    pub(super) fn follow_forwarding(&mut self, service: &ServiceState, now: u64) {
        if !self.targets.iter().any(CachedTarget::is_forwarded) {
            return;
        }
        let mut forwarding = BTreeSet::new();
        let mut keeping = BTreeSet::new();
        let is_server = |target: &&mut CachedTarget| target.name.server.is_some();
        for server in self.targets.iter_mut().filter(is_server) {
            let has_users = server.times.contains(now);
            let goes_on =
                has_users && server.is_forwarded() && service.should_forward(&server.name);
            server.set_forwarded(goes_on, now);
            if goes_on {
                forwarding.insert(server.name.region.clone());
            } else if has_users {
                keeping.insert(server.name.region.clone());
            }
        }
        for target in &mut self.targets {
            let TargetName { region, server } = &target.name;
            if server.is_none() {
                let is_forwarded = forwarding.contains(region) && !keeping.contains(region);
                target.set_forwarded(is_forwarded, now);
            }
        }
    }
}

impl ClusterState {
    /// The targets that resolvers may have now.
    fn cached_targets(&self, service: &ServiceState) -> impl Iterator<Item = &CachedTarget> {
        let (caches, now) = (
            self.incidents.caches.get(&service.config().name),
            self.moment().elapsed,
        );
        let targets = caches.into_iter().flat_map(|caches| &caches.targets);
        targets.filter(move |target| target.times.contains(now))
    }

    /// The servers that users may still get, and that should forward them.
    pub fn servers_due_to_forward(&self, service: &ServiceState) -> BTreeSet<IpAddr> {
        let targets = self.cached_targets(service).map(|target| &target.name);
        let due = targets.filter(|name| service.should_forward(name));
        let servers = due.filter_map(|name| name.server);
        servers
            .filter(|_| self.version().number.allows_forwarding())
            .collect()
    }

    /// Those of them that are seen to do so.
    pub fn forwarded_servers(&self, service: &ServiceState) -> BTreeSet<IpAddr> {
        let seen = self
            .cached_targets(service)
            .filter(|target| target.is_forwarded());
        seen.filter_map(|target| target.name.server).collect()
    }

    /// What the leader logs after it has seen these servers forward. `None` if the state knows that.
    pub fn news_of_forwarding(
        &self,
        service: &ServiceState,
        seen: &BTreeSet<IpAddr>,
    ) -> Option<Action> {
        let servers = seen & &self.servers_due_to_forward(service);
        (servers != self.forwarded_servers(service)).then(|| Action::Forwarded {
            service: service.config().name.clone(),
            servers,
        })
    }

    pub fn is_forwarded(&self, service: &ServiceState, name: &TargetName) -> bool {
        let mut targets = self.cached_targets(service);
        targets.any(|target| target.name == *name && target.is_forwarded())
    }

    /// Whether a server of the region has forwarded its visitors since the last decision, and no longer does although it should.
    pub(crate) fn has_stopped_forwarding(
        &self,
        service: &ServiceState,
        region: &RegionName,
    ) -> bool {
        let Some(decided) = service.switches().next().map(|last| self.elapsed_at(last)) else {
            return false;
        };
        self.cached_targets(service).any(|target| {
            let ended = target.forwarded.last().map(|span| span.end);
            target.name.region == *region
                && ended.is_some_and(|ended| (decided + 1..ENDLESS).contains(&ended))
                && service.should_forward(&target.name)
        })
    }

    /// When a switch was decided.
    pub(super) fn elapsed_at(&self, switch: &Switch) -> u64 {
        let age = self.present_stamp().since(switch.authorised);
        self.moment().elapsed.saturating_sub(millis(age))
    }

    /// Whether all users reach the decision in effect, some of them only because they are forwarded.
    pub fn has_moved_by_forwarding(&self, service: &ServiceState) -> bool {
        let cached = self.cached_targets(service);
        let mut left = cached
            .filter(|target| !service.serves(&target.name))
            .peekable();
        left.peek().is_some() && left.all(CachedTarget::is_forwarded)
    }

    /// For how long the region that a switch left has been seen to forward the users who still got it.
    pub fn time_forwarded(&self, service: &ServiceState, switch: &Switch) -> Duration {
        let now = self.moment().elapsed;
        let decided = self.elapsed_at(switch);
        let left = switch.from.as_ref().map(TargetName::region);
        let caches = self.incidents.caches.get(&service.config().name);
        let mut targets = caches.into_iter().flat_map(|caches| &caches.targets);
        let Some(target) = targets.find(|target| Some(&target.name) == left.as_ref()) else {
            return Duration::ZERO;
        };
        let stay = target.times.iter().filter(|span| span.contains(&decided));
        let until_now: Spans = stay.map(|span| decided..span.end.min(now)).collect();
        let seen = target.forwarded.intersection(&until_now);
        Duration::from_millis(seen.iter().map(|span| span.end - span.start).sum())
    }
}
