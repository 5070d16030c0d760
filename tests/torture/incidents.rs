//! Incidents of the service `wide`. Something keeps its switches open: a provider is down, or a nameserver stays behind.
//! Meanwhile regions die and return, and operators type commands in any order, some of them twice.
//!
//! No command has an expected result here. The checkers judge what came of it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use quorate::demo::region::Health;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom, SliceRandom};
use rand::{Rng, SeedableRng};

use crate::torture::clients::Client;
use crate::torture::edn::{key, map, vector};
use crate::torture::outages::EVERYBODY;
use crate::torture::services::{FLOOR, Provider, WIDE};
use crate::torture::world::World;

/// What keeps the switches of an incident open.
#[derive(Debug, Clone, Copy)]
pub enum Hindrance {
    DnsDown,
    OvhDown,
    BothDown,
    LateNameserver,
}

impl Hindrance {
    pub const ALL: [Self; 4] = [
        Self::DnsDown,
        Self::OvhDown,
        Self::BothDown,
        Self::LateNameserver,
    ];

    pub fn word(self) -> &'static str {
        match self {
            Self::DnsDown => "wide-dns-down",
            Self::OvhDown => "wide-ovh-down",
            Self::BothDown => "wide-both-down",
            Self::LateNameserver => "wide-nameserver-late",
        }
    }

    fn providers(self) -> &'static [Provider] {
        match self {
            Self::DnsDown => &[Provider::WideDns],
            Self::OvhDown => &[Provider::WideOvh],
            Self::BothDown => WIDE.providers,
            Self::LateNameserver => &[],
        }
    }
}

/// One thing that happens in an incident.
#[derive(Debug, Clone, Copy)]
pub enum Step {
    ActiveRegionDies,
    DeadRegionReturns,
    Abort,
    Freeze,
    Unfreeze,
    Switch,
    Rollout,
    RolloutAbort,
}

impl Step {
    const FIRST: [Self; 3] = [
        Self::ActiveRegionDies,
        Self::ActiveRegionDies,
        Self::Rollout,
    ];
    const LATER: [Self; 12] = [
        Self::ActiveRegionDies,
        Self::ActiveRegionDies,
        Self::ActiveRegionDies,
        Self::DeadRegionReturns,
        Self::DeadRegionReturns,
        Self::Abort,
        Self::Abort,
        Self::Freeze,
        Self::Unfreeze,
        Self::Switch,
        Self::Rollout,
        Self::RolloutAbort,
    ];
}

pub struct Incidents<'w> {
    world: &'w World,
    operator: Client,
    random: StdRng,
    dead: BTreeSet<usize>,
}

impl<'w> Incidents<'w> {
    pub fn new(world: &'w World, seed: u64) -> Self {
        Self {
            world,
            operator: Client::new(&world.history),
            random: StdRng::seed_from_u64(seed),
            dead: BTreeSet::new(),
        }
    }

    /// One incident after the other, until the run is over.
    pub fn run(mut self) {
        let mut bag = vec![];
        while !self.world.is_over() {
            if bag.is_empty() {
                bag = Hindrance::ALL.into();
                bag.shuffle(&mut self.random);
            }
            let hindrance = bag.pop().expect("the bag was just filled");
            self.incident(hindrance);
            self.wait_until_calm();
        }
    }

    fn incident(&mut self, hindrance: Hindrance) {
        self.hinder(hindrance, true);
        for number in 0..self.random.random_range(3..8) {
            let steps: &[Step] = if number == 0 {
                &Step::FIRST
            } else {
                &Step::LATER
            };
            let step = *steps.choose(&mut self.random).expect("steps");
            if !self.world.is_over() {
                self.take(step);
            }
            self.pause(0..2000);
        }
        // Often longer than the checkers wait for a record or an alarm.
        self.pause(5_000..20_000);
        self.hinder(hindrance, false);
        // What was decided is delivered while the regions are still dead.
        self.pause(0..3000);
        self.clean_up();
    }

    fn pause(&mut self, milliseconds: std::ops::Range<u64>) {
        let pause = Duration::from_millis(self.random.random_range(milliseconds));
        self.world.rest(pause);
    }

    /// Begins or ends a hindrance.
    pub fn hinder(&self, hindrance: Hindrance, is_on: bool) {
        let world = self.world;
        if is_on {
            world.history.nemesis("incident", key(hindrance.word()));
        }
        if let Hindrance::LateNameserver = hindrance {
            world.witness.late.set_behind(is_on);
        }
        for provider in hindrance.providers() {
            world.witness.set_down(*provider, is_on);
            let fault = map([
                ("id", provider.name().into()),
                ("kind", key("provider-down")),
                ("provider", provider.name().into()),
                ("phase", key(if is_on { "start" } else { "stop" })),
            ]);
            world.history.nemesis("fault", fault);
        }
    }

    pub fn take(&mut self, step: Step) {
        let name = WIDE.name;
        let (any_region, _) = *WIDE.regions.choose(&mut self.random).expect("regions");
        let words: &[&str] = match step {
            Step::ActiveRegionDies => return self.kill_active_region(),
            Step::DeadRegionReturns => return self.revive_a_region(),
            Step::Abort => &["switch", "abort", name],
            Step::Freeze => &["freeze", name, "--reason", "torture"],
            Step::Unfreeze => &["unfreeze", name],
            Step::Switch => &["switch", "start", name, "--to", any_region],
            Step::Rollout => &[
                "rollout", "start", name, "--to", any_region, "--steps", "100", "--every", "5s",
            ],
            Step::RolloutAbort => &["rollout", "abort", name],
        };
        for _ in 0..self.random.random_range(1..=2) {
            self.command(words);
        }
    }

    fn command(&mut self, words: &[&str]) {
        let world = self.world;
        let value = map([
            ("service", WIDE.name.into()),
            ("words", vector(words.iter().copied())),
        ]);
        let call = || world.fleet.any(&[&["--timeout", "3s"], words].concat());
        let answer = self
            .operator
            .perform("command", value.clone(), call, |_| Some(value));
        assert_ne!(answer.exit, 2, "wrong usage: {words:?}: {}", answer.stderr);
    }

    fn active_region(&self) -> Option<usize> {
        WIDE.region_named(self.world.verdict(WIDE.name)?["active_region"].as_str()?)
    }

    fn kill_active_region(&mut self) {
        let Some(region) = self.active_region() else {
            return;
        };
        if self.dead.insert(region) {
            self.note(region, EVERYBODY);
            self.world.regions[WIDE.name][region].set(Health::Closed);
        }
        self.wait_for_verdict(region, "down");
    }

    fn revive_a_region(&mut self) {
        if let Some(region) = self.dead.iter().copied().choose(&mut self.random) {
            self.revive(region);
            self.wait_for_verdict(region, "up");
        }
    }

    fn revive(&mut self, region: usize) {
        self.dead.remove(&region);
        self.world.regions[WIDE.name][region].set(Health::Up);
        self.note(region, []);
    }

    /// A freeze may hold the failover, so this is no outage in the sense of the bound.
    fn note(&self, region: usize, dead_for: impl IntoIterator<Item = u64>) {
        let value = map([
            ("service", WIDE.name.into()),
            ("region", WIDE.regions[region].0.into()),
            ("dead-for", vector(dead_for)),
            ("outage", false.into()),
            ("kind", key("incident")),
        ]);
        self.world.history.nemesis("region", value);
    }

    /// Gives the cluster time to notice. Under a fault it may not, and the next step comes all the same.
    fn wait_for_verdict(&self, region: usize, wanted: &str) {
        let deadline = Instant::now() + FLOOR * 3;
        while Instant::now() < deadline && !self.world.is_over() {
            let verdict = self.world.verdict(WIDE.name);
            if verdict.is_some_and(|of| of["regions"][region]["verdict"] == wanted) {
                return;
            }
            self.world.rest(Duration::from_millis(300));
        }
    }

    /// Revives all regions, and ends a freeze.
    pub fn clean_up(&mut self) {
        for region in self.dead.clone() {
            self.revive(region);
        }
        self.command(&["unfreeze", WIDE.name]);
    }

    /// Waits until the service serves with all regions up. If it never does, the checkers say so at the end.
    fn wait_until_calm(&mut self) {
        while !self.world.is_over() {
            if let Some(of) = self.world.verdict(WIDE.name) {
                let mut regions = of["regions"].as_array().into_iter().flatten();
                let all_up = regions.all(|region| region["verdict"] == "up");
                if !of["frozen"].is_null() {
                    self.command(&["unfreeze", WIDE.name]);
                } else if all_up && of["phase"] == "serving" && of["stalled"].is_null() {
                    return;
                }
            }
            self.world.rest(Duration::from_millis(500));
        }
    }
}
