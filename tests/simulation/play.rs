//! Plays one script in this process.

use std::collections::BTreeSet;
use std::rc::Rc;

use quorate::proto::v1::Phase;
use quorate::rules::Sabotage;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::clients::operator::Order;
use super::clients::seen::{Call, Service};
use super::clients::{Clients, Job};
use super::clock::now;
use super::cluster::Cluster;
use super::facts::Facts;
use super::judges::{Bench, Court, LOOK_INTERVAL};
use super::script::{
    App, Claim, Command, Deed, Event, Fault, Line, Provider, Scope, Script, Seat, Servers, Settings,
};
use super::trace::Trace;
use super::world::SharedWorld;
use super::world::actions::name_of;

/// A script's time begins this long after the nodes' start. Until then the cluster forms, and gets its services.
pub const BEGIN: u64 = 10_000;
const FORMING_LIMIT: u64 = 60_000;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub court: Court,
    pub simulated: u64,
    pub processor_time: u64,
    /// Equal runs have equal fingerprints.
    pub fingerprint: u64,
    /// The commands that were accepted, the causes of the switches, and the topics of the notices.
    pub happened: BTreeSet<String>,
}

/// The court has a violation that is no known fault.
struct Failed;

type Played = Result<(), Failed>;

struct Run {
    cluster: Cluster,
    world: SharedWorld,
    clients: Rc<Clients>,
    jobs: mpsc::UnboundedSender<Job>,
    bench: Bench,
    facts: Facts,
    trace: Trace,
    /// Each fault as the script names it, and with the seats and regions that it got.
    aimed: Vec<(Fault, Fault)>,
}

/// A process must not play a second one: tokio numbers all its tasks with one counter, and the numbers affect a run.
pub fn play(script: &Script, is_traced: bool) -> Outcome {
    Sabotage::set(script.broken);
    super::node::prepare_metrics();
    let world = SharedWorld::new(script);
    let mut cluster = Cluster::new(script.seed, &world);
    for seat in 0..script.voters() {
        cluster.start_node(Seat(seat), script.cluster.has("release"));
    }
    let clients = Clients::new(script.seed, world.clone(), cluster.admin_certificate());
    let (jobs, queue) = mpsc::unbounded_channel();
    cluster.start_clients(clients.clone().run(queue));

    let bench = Bench::new(script.fails.clone());
    let mut run = Run {
        cluster,
        world,
        clients,
        jobs,
        bench,
        facts: Facts::default(),
        trace: Trace::new(is_traced),
        aimed: vec![],
    };
    if run.play(script).is_err() {
        run.trace.print_state(&run.clients.seen.borrow());
    }
    Outcome {
        court: run.bench.court.adjourn(),
        simulated: now(),
        processor_time: super::clock::processor_time(),
        fingerprint: run.trace.fingerprint(),
        happened: run.trace.happened,
    }
}

impl Run {
    fn play(&mut self, script: &Script) -> Played {
        self.form(script)?;
        let began = now();
        for line in &script.lines {
            // Forming may take longer than usual, and that is no mistake of the script.
            if let Some(at) = line.at
                && now() > began.max(BEGIN + at.0 + self.cluster.tick)
            {
                let why = format!("`{at} {}` comes after its time", line.event);
                return self.fail("script/time", why);
            }
            self.play_line(line)?;
        }
        self.start(Job::PostMortem);
        self.finish_jobs()?;
        self.pass(LOOK_INTERVAL)
    }

    fn form(&mut self, script: &Script) -> Played {
        self.start(Job::FormCluster);
        self.finish_jobs()?;
        for file in script.services.iter().filter(|file| !file.has("later")) {
            self.order_and_wait(Command::Apply(file.app, Settings::default()), true)?;
        }
        self.pass(BEGIN.saturating_sub(now()))?;

        let is_ready = |service: &Service| {
            service.verdict.phase() != Phase::Adopting || service.file().has("existing")
        };
        while !self.clients.seen.borrow().services.values().all(is_ready) {
            if now() > FORMING_LIMIT {
                return self.fail("script/forming", "a service is not adopted".to_owned());
            }
            self.tick()?;
        }
        Ok(())
    }

    fn fail(&mut self, check: &'static str, why: String) -> Played {
        self.bench.court.require(check, false, || why);
        Err(Failed)
    }

    fn tick(&mut self) -> Played {
        if let Err(error) = self.cluster.step() {
            return self.fail("10/nodes-run", error.to_string());
        }
        if !now().is_multiple_of(LOOK_INTERVAL) {
            return Ok(());
        }
        let mut seen = self.clients.seen.borrow_mut();
        let mut world = self.world.lock();
        for (app, service) in &seen.services {
            if let Some(primary) = service.poll().primary {
                world.run_health_checks(*app, primary);
            }
        }
        self.trace.follow(&world, &seen);
        self.facts.follow(&seen);
        self.bench.look(&world, &seen);
        seen.news.clear();
        if self.bench.is_over() {
            Err(Failed)
        } else {
            Ok(())
        }
    }

    fn pass(&mut self, time: u64) -> Played {
        (0..time.div_ceil(self.cluster.tick)).try_for_each(|_| self.tick())
    }

    fn start(&self, job: Job) {
        self.clients.seen.borrow_mut().open_jobs += 1;
        assert!(self.jobs.send(job).is_ok(), "the clients run until the end");
    }

    fn finish_jobs(&mut self) -> Played {
        while self.clients.seen.borrow().open_jobs > 0 {
            self.tick()?;
        }
        Ok(())
    }

    fn play_line(&mut self, line: &Line) -> Played {
        if let Some(at) = line.at {
            self.pass((BEGIN + at.0).saturating_sub(now()))?;
        }
        let event = self.aim(&line.event);
        self.trace.note(format_args!("> {event}"));
        match event {
            Event::Fault(fault, lasts) => {
                if let Event::Fault(named, _) = &line.event {
                    self.aimed.push((named.clone(), fault.clone()));
                }
                self.world
                    .lock()
                    .faults
                    .begin(fault, lasts.map(|time| time.0));
            }
            Event::End(named) => {
                let Some(place) = self.aimed.iter().position(|(own, _)| *own == named) else {
                    return self.fail("script/end", format!("`{named}` has not begun"));
                };
                let (_, aimed) = self.aimed.remove(place);
                self.world.lock().faults.end(|fault| *fault == aimed);
            }
            Event::Heal => self.world.lock().faults.end(|_| true),
            Event::Command(command) if line.at.is_some() => self.order(command),
            Event::Command(command) => self.order_and_wait(command, true)?,
            Event::Refused(command) => self.order_and_wait(command, false)?,
            Event::Deed(deed) => {
                self.act(&deed);
                if line.at.is_none() && matches!(deed, Deed::FollowAdvice(_)) {
                    self.finish_jobs()?;
                }
            }
            Event::Wait(time) => self.pass(time.0)?,
            Event::Within(time, claim) => self.check(&claim, time.0, false)?,
            Event::During(time, claim) => self.check(&claim, time.0, true)?,
        }
        Ok(())
    }

    /// Replaces roles by the seats and regions that have them now.
    fn aim(&self, event: &Event) -> Event {
        if let Event::Fault(Fault::PrimaryDown(app), lasts) = *event {
            let primary = self
                .clients
                .seen
                .borrow()
                .services
                .get(&app)
                .and_then(|service| service.poll().primary);
            return primary.map_or(event.clone(), |region| {
                Event::Fault(Fault::Down(Scope(app.0), region.servers()), lasts)
            });
        }
        if matches!(event, Event::End(_) | Event::Within(..) | Event::During(..)) {
            return event.clone();
        }

        let world = self.world.lock();
        let leader = self
            .cluster
            .leader()
            .map_or(Seat(0), |id| world.nodes[&id].seat);
        let seats = (0..Seat::COUNT).map(Seat);
        let followers: Vec<_> = seats
            .filter(|seat| *seat != leader && world.node_at(*seat).is_some())
            .collect();
        let text = event.to_string();
        let aimed = text.split(' ').map(|part| match part {
            "leader" => leader.name(),
            "follower" => followers.first().unwrap_or(&leader).name(),
            "last-follower" => followers.last().unwrap_or(&leader).name(),
            other => other,
        });
        aimed
            .collect::<Vec<_>>()
            .join(" ")
            .parse()
            .expect("a seat may stand for a role")
    }

    fn order(&mut self, command: Command) {
        let node_at = |seat| self.world.lock().node_at(seat);
        let (old_node, new_seat) = match command {
            Command::Lead(seat) | Command::RemoveMember(seat) => (node_at(seat), None),
            Command::ReplaceMember(seat) => (node_at(seat), node_at(seat).map(|_| seat)),
            Command::AddMember => (
                None,
                (0..Seat::COUNT)
                    .map(Seat)
                    .find(|seat| node_at(*seat).is_none()),
            ),
            _ => (None, None),
        };
        if let (Some(replaced), Some(_)) = (old_node, new_seat) {
            self.cluster
                .change_machine(replaced, |machine| machine.is_lost = true);
        }
        let new_node = new_seat.map_or(0, |seat| self.cluster.start_node(seat, false));

        let call = self.clients.seen.borrow().calls.len();
        self.clients.seen.borrow_mut().calls.push(Call {
            command,
            sent_at: now(),
            answer: None,
        });
        self.start(Job::Order(Order {
            call,
            old_node: old_node.unwrap_or(0),
            new_node,
        }));
    }

    fn order_and_wait(&mut self, command: Command, must_succeed: bool) -> Played {
        self.order(command);
        self.finish_jobs()?;
        let clients = self.clients.clone();
        if let Some(call) = clients.seen.borrow().calls.last()
            && !(if must_succeed {
                call.accepted().is_some()
            } else {
                // A mistake in its arguments is no refusal that a script can mean.
                call.is_refused() && !call.is_invalid()
            })
        {
            return self.fail(
                "script/command",
                format!("`{}`: {}", call.command, call.describe_answer()),
            );
        }

        // The next claim must see what the command has done.
        let answered = now();
        while clients.seen.borrow().read_at < answered && now() < answered + 5_000 {
            self.tick()?;
        }
        Ok(())
    }

    fn act(&mut self, deed: &Deed) {
        match *deed {
            Deed::SetRecord(app, provider, _)
            | Deed::AddValue(app, provider)
            | Deed::ForeignValue(app, provider)
            | Deed::SetTtl(app, provider, _)
            | Deed::DeleteFence(app, provider)
            | Deed::RaiseFence(app, provider) => self.change_record(app, provider, deed),
            Deed::RepeatWrite(app) => self.change_record(app, Provider::UNCONDITIONAL, deed),
            Deed::Rejoin(app) => {
                if let Some(databases) = self.world.lock().actions.databases_at(now(), app)
                    && let Some(service) = self.clients.seen.borrow().services.get(&app)
                    && let Some(primary) = service.poll().primary.map(name_of)
                    && databases.writers() == [primary.clone()]
                {
                    databases.rejoin(&primary);
                }
            }
            Deed::InstallWatchdog(app) => {
                let mut world = self.world.lock();
                for region in world.deployments[&app].file.servers.regions() {
                    world
                        .actions
                        .writer(app, region)
                        .installed_at
                        .get_or_insert(now());
                }
            }
            Deed::FollowAdvice(app) => self.start(Job::Advice(app)),
            Deed::Upgrade(seat) => {
                let node = self.world.lock().node_at(seat);
                if let Some(node) = node {
                    self.cluster
                        .change_machine(node, |machine| machine.has_last_release = false);
                }
            }
            Deed::Restore => {
                let mut seen = self.clients.seen.borrow_mut();
                if let Some(backup) = &seen.backup {
                    seen.voters = vec![self.cluster.restore(backup)];
                    seen.services.clear();
                    seen.news.clear();
                }
            }
        }
    }

    fn change_record(&self, app: App, provider: Provider, deed: &Deed) {
        let world = &mut *self.world.lock();
        let Some(record) = world.records.0.get_mut(&(app, provider)) else {
            return;
        };
        let file = &world.deployments[&app].file;
        let held = record
            .held()
            .map(|version| version.traffic)
            .unwrap_or_default();
        match *deed {
            Deed::SetRecord(_, _, servers) => record.edit(now(), file, servers, false),
            Deed::AddValue(..) => record.edit(now(), file, held.servers, true),
            Deed::ForeignValue(..) => record.edit(now(), file, Servers::NONE, true),
            Deed::SetTtl(_, _, seconds) => record.set_ttl(now(), seconds),
            Deed::RepeatWrite(_) => record.repeat_earlier_write(now()),
            _ => {
                record.fence_edited_at = Some(now());
                record
                    .fence
                    .take_if(|_| matches!(deed, Deed::DeleteFence(..)));
                if let Some(fence) = &mut record.fence {
                    fence.epoch.0 += 5;
                    record.was_fence_raised = true;
                }
            }
        }
    }

    fn check(&mut self, claim: &Claim, time: u64, must_last: bool) -> Played {
        let end = now() + time;
        loop {
            let found =
                self.facts
                    .find(&claim.fact, &self.world.lock(), &self.clients.seen.borrow());
            let found = match found {
                Ok(found) => found,
                Err(error) => return self.fail("script/claim", format!("`{claim}`: {error}")),
            };
            let holds = found.as_deref().is_some_and(|found| claim.holds_for(found));
            match (holds, now() >= end) {
                (true, is_over) if is_over || !must_last => return Ok(()),
                (false, is_over) if is_over || must_last => {
                    let why = match found {
                        Some(found) => format!("not `{claim}`, but `{found}`"),
                        None => format!("`{claim}`: the API does not have this fact now"),
                    };
                    return self.fail("script/claim", why);
                }
                _ => self.tick()?,
            }
        }
    }
}
