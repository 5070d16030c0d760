//! What steps, gates and guards call, and the databases behind them. A call can be carried out after its node has given up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_trait::async_trait;
use quorate::rules::{ActionAnswer, ActionCall, RegionName, RuleOutcome};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::SharedWorld;
use super::faults::Faults;
use super::servers::Deployment;
use super::writers::Writer;
use crate::model::steps::databases::{Databases, answer};
use crate::simulation::cluster::current_machine;
use crate::simulation::script::{Action, App, Fault, Region, Servers, ServiceFile};

const CALL_DELAY: u64 = 100;

/// A line of an action's own log.
#[derive(Debug, Clone)]
pub struct Run {
    pub app: App,
    pub action: Action,
    pub epoch: u64,
    pub to: Region,
    pub is_planned: bool,
    pub sent_at: u64,
    /// When the watchdog of `to` had last reported.
    pub watched_at: u64,
    /// When it was carried out, and whether it succeeded.
    pub ended: Option<(u64, bool)>,
}

struct Call {
    due: u64,
    app: App,
    request: ActionCall,
    /// Its place in the log. A check has none.
    run: Option<usize>,
    reply: oneshot::Sender<ActionAnswer>,
}

#[derive(Default)]
pub struct Actions {
    pub runs: Vec<Run>,
    pub databases: BTreeMap<App, Databases>,
    pub writers: BTreeMap<App, BTreeMap<Region, Writer>>,
    /// When several regions last took writes, and which.
    pub rivals: BTreeMap<App, (u64, Vec<RegionName>)>,
    under_way: Vec<Call>,
}

pub fn name_of(region: Region) -> RegionName {
    region.name().parse().expect("it is a name")
}

pub fn fails(faults: &Faults, app: App, name: &str) -> bool {
    faults.any(|fault| matches!(fault, Fault::ActionFails(scope, action) if scope.covers(app) && action.name() == name))
}

impl Actions {
    pub fn new(files: &[ServiceFile]) -> Self {
        let mut actions = Self::default();
        for file in files.iter().filter(|file| file.has_database()) {
            let mut databases =
                Databases::new(&file.servers.regions().map(name_of).collect::<Vec<_>>());
            actions
                .writers
                .insert(file.app, Writer::all_of(file, &mut databases));
            actions.databases.insert(file.app, databases);
        }
        actions
    }

    pub fn writer(&mut self, app: App, region: Region) -> &mut Writer {
        let writers = self.writers.get_mut(&app);
        writers
            .and_then(|writers| writers.get_mut(&region))
            .expect("it has a database")
    }

    pub fn run_writers(&mut self, now: u64, faults: &Faults) {
        for ((app, writers), databases) in self.writers.iter_mut().zip(self.databases.values_mut())
        {
            databases.pass(now - databases.now);
            // A promotion may have come since the last tick, and a watchdog may be about to stop it.
            let rivals = databases.writers();
            if rivals.len() > 1 {
                self.rivals.insert(*app, (now, rivals));
            }
            for (region, writer) in writers {
                writer.advance(*app, *region, faults, databases);
            }
        }
    }

    /// The databases of a service, with all that their clients have written until now.
    pub fn databases_at(&mut self, now: u64, app: App) -> Option<&mut Databases> {
        let databases = self.databases.get_mut(&app)?;
        databases.pass(now - databases.now);
        Some(databases)
    }

    /// The servers of the regions in which the port fence keeps clients out.
    pub fn closed_ports(&self, file: &ServiceFile) -> Servers {
        let is_closed = |region: &Region| {
            file.has("fence") && !self.databases[&file.app].is_open(&name_of(*region))
        };
        let closed = file.servers.regions().filter(is_closed);
        closed.map(|region| file.of(region)).collect()
    }

    /// The database of a dead region is the worst case: it is cut off, and its own clients go on writing.
    pub fn follow_outages(&mut self, now: u64, deployment: &Deployment) {
        let file = &deployment.file;
        if let Some(databases) = self.databases_at(now, file.app) {
            for region in file.servers.regions() {
                databases.set_cut_off(
                    &name_of(region),
                    deployment.health().dead.contains(file.of(region)),
                );
            }
        }
    }

    pub fn deliver(&mut self, now: u64, faults: &Faults) {
        let hangs = |call: &Call| {
            faults.any(|fault| matches!(fault, Fault::ActionHangs(scope, action) if scope.covers(call.app) && action.name() == call.request.step))
        };
        let mut hanging = BTreeSet::new();
        let is_due = |call: &mut Call| {
            call.due <= now
                && !(call.run.is_some()
                    && hangs(call)
                    && hanging.insert((call.app, call.request.step.clone())))
        };
        for call in self.under_way.extract_if(.., is_due).collect::<Vec<_>>() {
            let fails_unforeseen = call
                .run
                .is_some_and(|run| faults.has(&Fault::RunFails(call.app, self.runs[run].action)));
            let answer = match self.databases_at(now, call.app) {
                _ if fails_unforeseen || fails(faults, call.app, &call.request.step) => {
                    answer(RuleOutcome::Fail, None)
                }
                Some(databases) => databases.call(&call.request),
                None => answer(
                    RuleOutcome::Pass,
                    (call.request.phase == "gate").then_some(Duration::ZERO),
                ),
            };
            if let Some(run) = call.run {
                self.runs[run].ended = Some((now, answer.outcome == RuleOutcome::Pass));
            }
            // Its node may be gone.
            let _ = call.reply.send(answer);
        }
    }

    fn send(&mut self, now: u64, request: ActionCall) -> oneshot::Receiver<ActionAnswer> {
        let app = request.service.as_str().parse().unwrap();
        let run = request.is_run.then_some(self.runs.len());
        if request.is_run {
            let to = Region::named(request.to.as_str());
            self.runs.push(Run {
                app,
                action: request.step.parse().unwrap(),
                epoch: request.epoch.0,
                to,
                watched_at: self
                    .writers
                    .get(&app)
                    .map_or(0, |writers| writers[&to].reported_at),
                is_planned: request.is_planned,
                sent_at: now,
                ended: None,
            });
        }
        let (reply, answer) = oneshot::channel();
        self.under_way.push(Call {
            due: now + CALL_DELAY,
            app,
            request,
            run,
            reply,
        });
        answer
    }
}

#[async_trait]
impl quorate::leader::Actions for SharedWorld {
    async fn call(&self, call: &ActionCall) -> ActionAnswer {
        let seat = || current_machine().expect("a node calls").seat;
        if call.phase == "probe" && self.lock().faults.has(&Fault::Blind(seat())) {
            return answer(RuleOutcome::Fail, None);
        }
        if call.phase == "probe" && self.lock().faults.has(&Fault::ProbesStarve(seat())) {
            return std::future::pending().await;
        }
        let reply = {
            let world = &mut *self.lock();
            world.actions.send(world.now, call.clone())
        };
        let answer = match timeout(call.timeout, reply).await {
            Ok(Ok(answer)) => answer,
            _ => answer(RuleOutcome::Unknown, None),
        };

        // A site that finds a database dead is a witness against all servers of its region.
        if call.phase == "probe" && answer.outcome == RuleOutcome::Fail {
            let world = &mut *self.lock();
            let deployment = world
                .deployments
                .get_mut(&call.service.as_str().parse().unwrap())
                .unwrap();
            for server in Region::named(call.to.as_str()).servers().each() {
                deployment
                    .access_log
                    .entry((seat(), server))
                    .or_default()
                    .push((world.now, false));
            }
        }
        answer
    }
}
