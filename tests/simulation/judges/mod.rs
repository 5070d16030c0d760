//! The judges. They are written from the manual and the invariants, and import no rule of the product.
//!
//! They see the world (servers and their access logs, records, the providers' logs, databases, notices) and the answers of the API.
//! Each check is named after its invariant or subject, such as `9/served`.
//!
//! Three of them know no feature: `served`, `quiet` and `truthful`.

mod advice;
pub mod agreement;
mod alerts;
mod availability;
mod case;
mod consensus;
mod court;
mod databases;
mod decisions;
mod delivery;
mod deploys;
mod destinations;
mod elections;
mod forwarding;
mod gates;
mod high_ttl;
mod holds;
mod ignorance;
mod incidents;
pub mod known;
mod leases;
mod names;
mod notices;
mod owners;
mod placement;
mod previews;
mod promise;
mod promotions;
mod quiet;
mod quorum;
mod scene;
mod served;
mod servers;
mod steady;
mod steps;
mod succession;
mod truthful;
mod users;
mod writes;

use std::collections::BTreeMap;

use self::case::Case;
pub use self::court::{Court, Tally, Violation};
use self::scene::Scene;
use super::clients::seen::Seen;
use super::script::{App, Fault, Servers, ServiceFile};
use super::world::World;

pub const LOOK_INTERVAL: u64 = 250;

/// The judges that remember something of one life of a service.
#[derive(Default)]
struct Panel {
    proof: Proof,
    advice: advice::Effects,
    alerts: alerts::Alerts,
    availability: availability::Availability,
    delivery: delivery::Success,
    leases: leases::Leases,
    names: names::Names,
    previews: previews::Previews,
    promise: promise::Promise,
    writes: writes::Intents,
}

impl Panel {
    fn look(&mut self, case: &Case<'_>, court: &mut Court) {
        // A copied file names a record that the world lacks, so only its preview can be judged.
        let mut files = case.service.files.iter();
        if files.any(|(_, file)| file.has("renamed")) {
            return self.previews.look(case, court);
        }

        self.proof.follow(case);
        self.writes.look(case, court);
        for decision in case.decisions() {
            for judge in [
                decisions::judge,
                quorum::judge,
                steady::judge,
                servers::judge,
                destinations::judge,
                gates::judge,
                availability::judge,
            ] {
                judge(case, &decision, court);
            }
        }
        self.advice.look(case, court);
        self.alerts.look(case, court);
        self.delivery.look(case, court);
        self.availability.look(case, court);
        self.leases.look(case, court);
        self.names.look(case, court);
        self.previews.look(case, court);
        self.promise.look(case, court);
        for look in [
            writes::look,
            decisions::look,
            served::look,
            quiet::look,
            truthful::look,
            placement::look,
            servers::look,
            delivery::look,
            deploys::look,
            forwarding::look,
            high_ttl::look,
            steps::look,
            promotions::look,
            succession::look,
            agreement::look_at_service,
            notices::look_at_service,
            incidents::look,
        ] {
            look(case, court);
        }
    }
}

/// Which probes have had the chance to pass. The failures of the others do not count yet.
#[derive(Default)]
struct Proof {
    file: Option<ServiceFile>,
    proven: Servers,
    /// Since when a quorum has been able to report on this file.
    since: u64,
}

impl Proof {
    fn follow(&mut self, case: &Case<'_>) {
        if self.file.as_ref() != Some(case.file) {
            let old = self.file.replace(case.file.clone());
            let is_same = |region: &_| {
                old.as_ref()
                    .is_some_and(|old| old.region_text(*region) == case.file.region_text(*region))
            };
            self.proven = self.proven
                & case
                    .file
                    .servers
                    .regions()
                    .filter(is_same)
                    .map(|region| case.file.of(region))
                    .collect();
            self.since = case.now;
        }
        // A site where a probe has only ever failed does not count, and that may be a new node.
        if case.world.nodes.len() > case.world.cluster.value("voters").unwrap_or(3)
            && case.was_shaken(case.ago(LOOK_INTERVAL))
        {
            self.proven = Servers::NONE;
        }
        if self.proven == case.file.servers {
            return;
        }
        let needed = case.file.interval + 2_000 + case.slowness();
        if case.time_to_judge().is_err()
            || case.was_shaken(case.ago(8_000).max(1))
            || case
                .world
                .faults
                .any(|fault| matches!(fault, Fault::Blind(_)))
        {
            self.since = case.now;
        } else if self.since < case.ago(needed) {
            let passes = |server: &Servers| {
                case.deployment.were_sound(*server, case.last(needed))
                    && !(case.file.has("typo") && server.first().0.0 == 0)
            };
            self.proven = self.proven | case.file.servers.each().filter(passes).collect();
        }
    }
}

#[derive(Default)]
pub struct Bench {
    pub court: Court,
    /// The violation that the script is about.
    awaited: Option<String>,
    grammar: advice::Grammar,
    consensus: consensus::Consensus,
    elections: elections::Elections,
    owners: owners::Owners,
    /// By service and the beginning of its life.
    panels: BTreeMap<(App, u64), Panel>,
    /// How much of the logs is judged.
    writes: usize,
    notices: usize,
    runs: usize,
}

fn new_in<'a, T>(log: &'a [T], judged: &mut usize) -> &'a [T] {
    &log[std::mem::replace(judged, log.len())..]
}

impl Bench {
    pub fn new(awaited: Option<String>) -> Self {
        Self {
            awaited,
            ..Self::default()
        }
    }

    /// Whether the rest of the script could add nothing.
    pub fn is_over(&self) -> bool {
        match &self.awaited {
            Some(awaited) => self
                .court
                .violations
                .iter()
                .any(|violation| violation.name() == awaited),
            None => self.court.surprise().is_some(),
        }
    }

    pub fn look(&mut self, world: &World, seen: &Seen) {
        let scene = &Scene {
            now: world.now,
            world,
            seen,
            writes: new_in(&world.requests.writes, &mut self.writes),
            notices: new_in(&world.inbox.all, &mut self.notices),
            runs: new_in(&world.actions.runs, &mut self.runs),
        };
        let court = &mut self.court;
        let judged = court.violations.len();
        self.consensus.look(scene, court);
        self.elections.look(scene, court);
        self.grammar.look(scene, court);
        notices::look(scene, court);
        alerts::look(scene, court);
        self.owners.look(scene, court);
        agreement::look(scene, court);
        known::recognise(&mut court.violations[judged..], scene, None);

        for (app, service) in &seen.services {
            let panel = self.panels.entry((*app, service.born_at)).or_default();
            let deployment = &world.deployments[app];
            let file = service.file();
            let case = Case {
                scene,
                app: *app,
                service,
                file,
                poll: service.poll(),
                deployment,
                health: deployment.health(),
                proven: panel.proof.proven & file.servers,
            };
            court.app = Some(*app);
            let judged = court.violations.len();
            panel.look(&case, court);
            known::recognise(&mut court.violations[judged..], scene, Some(&case));
        }
        court.end_look();
    }
}
