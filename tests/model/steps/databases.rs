//! A database in each region, with its watchdog and its jobs. Clients write to all of them all the time. Times are real ones, in ms.
//!
//! They do the least that the protocol of actions asks for: they refuse an older epoch, and write only during a lease. Unlike the
//! shipped programs, they do not look at a lease's epoch, so a fence that is lifted revives the lease from before it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quorate::core::{ActionAnswer, ActionCall, LeaseKind, RegionName, RuleOutcome};

#[derive(Debug, Default, Clone, Hash)]
struct Server {
    /// `None` for a primary.
    source: Option<RegionName>,
    epoch: u64,
    is_fenced: bool,
    /// It lives, but only its clients reach it.
    is_cut_off: bool,
    writes_until: u64,
    runs_jobs_until: u64,
    /// When other regions acknowledged the writes that this one lacks.
    missing: BTreeMap<RegionName, Range<u64>>,
}

#[derive(Debug, Clone, Hash)]
pub struct Databases {
    servers: BTreeMap<RegionName, Server>,
    pub now: u64,
    /// How often a replica became a primary.
    pub promotions: usize,
}

pub fn answer(outcome: RuleOutcome, lag: Option<Duration>) -> ActionAnswer {
    ActionAnswer {
        outcome,
        detail: String::new(),
        lag,
    }
}

impl Databases {
    /// The first region has the primary.
    pub fn new(regions: &[RegionName]) -> Self {
        let server = |region: &RegionName| Server {
            source: (*region != regions[0]).then(|| regions[0].clone()),
            ..Server::default()
        };
        Self {
            servers: regions.iter().map(|it| (it.clone(), server(it))).collect(),
            now: 0,
            promotions: 0,
        }
    }

    fn server(&mut self, region: &RegionName) -> &mut Server {
        self.servers.get_mut(region).expect("a region")
    }

    fn regions_where(&self, is_wanted: impl Fn(&Server) -> bool) -> Vec<RegionName> {
        let wanted = self.servers.iter().filter(|(_, server)| is_wanted(server));
        wanted.map(|(region, _)| region.clone()).collect()
    }

    pub fn writers(&self) -> Vec<RegionName> {
        self.regions_where(|it| it.source.is_none() && !it.is_fenced && it.writes_until > self.now)
    }

    pub fn job_runners(&self) -> Vec<RegionName> {
        self.regions_where(|it| it.runs_jobs_until > self.now)
    }

    pub fn reachable(&self) -> Vec<RegionName> {
        self.regions_where(|it| !it.is_cut_off)
    }

    pub fn is_cut_off(&self, region: &RegionName) -> bool {
        self.servers[region].is_cut_off
    }

    pub fn set_cut_off(&mut self, region: &RegionName, is_cut_off: bool) {
        self.server(region).is_cut_off = is_cut_off;
        self.replicate();
    }

    /// A shorter lease does not end a longer one: its answer may be lost.
    pub fn give_lease(&mut self, kind: LeaseKind, region: &RegionName, until: u64) {
        let server = self.server(region);
        let end = match kind {
            LeaseKind::Jobs => &mut server.runs_jobs_until,
            LeaseKind::Writer => &mut server.writes_until,
        };
        *end = until.max(*end);
    }

    /// The regions that a person could make replicas of `primary` now.
    pub fn strays(&self, primary: &RegionName) -> Vec<RegionName> {
        if self.is_cut_off(primary) || self.servers[primary].source.is_some() {
            return vec![];
        }
        let mut strays = self.reachable();
        strays.retain(|it| it != primary && !self.follows(it, primary));
        strays
    }

    pub fn rejoin(&mut self, primary: &RegionName) {
        for stray in self.strays(primary) {
            self.server(&stray).source = Some(primary.clone());
        }
        self.replicate();
    }

    pub fn follows(&self, replica: &RegionName, primary: &RegionName) -> bool {
        self.servers[replica].source.as_ref() == Some(primary)
    }

    fn replicate(&mut self) {
        let reachable = self.reachable();
        for server in self.servers.values_mut() {
            if !server.is_cut_off
                && server
                    .source
                    .as_ref()
                    .is_some_and(|it| reachable.contains(it))
            {
                server.missing.clear();
            }
        }
    }

    pub fn pass(&mut self, ms: u64) {
        for writer in self.writers() {
            let end = self.servers[&writer].writes_until.min(self.now + ms);
            for (_, other) in self.servers.iter_mut().filter(|(it, _)| **it != writer) {
                other
                    .missing
                    .entry(writer.clone())
                    .or_insert(self.now..end)
                    .end = end;
            }
        }
        self.now += ms;
        self.replicate();
    }

    /// The span of the writes that `from` has acknowledged, and `to` lacks.
    pub fn loss(&self, from: &RegionName, to: &RegionName) -> Duration {
        let missing = self.servers[to].missing.get(from);
        Duration::from_millis(missing.map_or(0, |span| span.end - span.start))
    }

    pub fn call(&mut self, call: &ActionCall) -> ActionAnswer {
        let ActionCall { from, to, .. } = call;
        let (outcome, lag) = match call.action.as_str() {
            "lag" if self.is_cut_off(to) => (RuleOutcome::Unknown, None),
            "lag" if !self.follows(to, from) => (RuleOutcome::Fail, None),
            "lag" => (
                RuleOutcome::Pass,
                (!self.is_cut_off(from)).then_some(Duration::ZERO),
            ),
            _ if !call.is_run => (RuleOutcome::Pass, None),
            "fence" => (self.mark(from, call.epoch.0, true), None),
            "catch-up" if self.is_cut_off(from) || self.is_cut_off(to) => {
                (RuleOutcome::Unknown, None)
            }
            "catch-up" if !self.loss(from, to).is_zero() => (RuleOutcome::Fail, None),
            "catch-up" => (RuleOutcome::Pass, Some(Duration::ZERO)),
            "promote" => (self.promote(to, call.epoch.0), None),
            _ => (RuleOutcome::Pass, None),
        };
        answer(outcome, lag)
    }

    fn promote(&mut self, region: &RegionName, epoch: u64) -> RuleOutcome {
        let outcome = self.mark(region, epoch, false);
        if outcome == RuleOutcome::Pass && self.server(region).source.take().is_some() {
            self.promotions += 1;
        }
        outcome
    }

    fn mark(&mut self, region: &RegionName, epoch: u64, is_fenced: bool) -> RuleOutcome {
        let server = self.server(region);
        if server.is_cut_off {
            return RuleOutcome::Unknown;
        }
        if epoch < server.epoch {
            return RuleOutcome::Fail;
        }
        server.epoch = epoch;
        server.is_fenced = is_fenced;
        RuleOutcome::Pass
    }
}
