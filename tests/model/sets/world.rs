//! One service in the product's core, with its servers, its providers and an operator.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use quorate::rules::{
    Action, Cause, Command, Epoch, Failback, Freeze, Intent, LogTime, NameserverLine, Outcome,
    Position, Probe, Recent, Record, RecordReport, RecordType, RecordValue, RegionName, Report,
    Response, RolloutChange, RolloutPlan, Rule, Run, Service, ServiceState, State, Warnings,
};
use quorate::telling::ClusterState;
use quorate::telling::fixtures::service;

use super::judge::{Answer, Decision, Facts, Judge, Server};
use super::{Budget, Shape};

const NAMES: [&str; 3] = ["eu", "us", "ap"];
const AT: Position = Position { term: 1, index: 1 };
/// No budget gives reasons for so many decisions.
const EPOCH_LIMIT: Epoch = Epoch(30);
/// Longer than every wait of a policy, and than a timed drain. No other step takes time.
const WAIT: Duration = Duration::from_hours(25);

#[derive(Debug, Clone, Copy)]
pub enum Step {
    /// A server dies, or returns.
    Flip(Server),
    /// The leader proposes what is due.
    Decide,
    /// A write reaches a provider. Nobody knows that yet.
    Write(usize),
    /// The leader reads the decision back from a provider and its nameservers, and logs that.
    Confirm(usize),
    /// A new leader does not know what was sent.
    Elect,
    Wait,
    Drain {
        region: u8,
        is_timed: bool,
    },
    Undrain(u8),
    Switch {
        to: u8,
        overrides_drain: bool,
    },
    Abort,
    /// Freezes the service, or ends the freeze.
    Freeze,
}

#[derive(Clone)]
pub struct World {
    shape: Shape,
    state: ClusterState,
    now: LogTime,
    facts: Facts,
    /// What each provider really holds.
    providers: Vec<(Epoch, Answer)>,
    /// Whether the present leader made the decision in effect.
    is_own_decision: bool,
    left: Budget,
    pub path: Vec<Step>,
}

fn name(region: u8) -> RegionName {
    NAMES[usize::from(region)].parse().unwrap()
}

fn number(region: &RegionName) -> u8 {
    (0..3).find(|number| name(*number) == *region).unwrap()
}

fn address((region, server): Server) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, region * 10 + server)
}

fn server_of(value: &RecordValue) -> Server {
    let RecordValue::A(address) = value else {
        panic!("{value} is no address");
    };
    let [.., host] = address.octets();
    (host / 10, host % 10)
}

fn service_of(shape: Shape) -> Service {
    let mut app = service("app", &NAMES[..shape.servers.len()]);
    app.policy.min_active = shape.min_active;
    app.policy.opinion_ttl = Some(2 * WAIT);
    if shape.has_failback {
        app.policy.failback = Failback::Automatic;
    }
    for (region, count) in app.regions.iter_mut().zip(shape.servers) {
        let place = number(&region.name);
        let addresses = (0..*count).map(|server| address((place, server)));
        let probe = region.probes.remove(0);
        region.values = [(
            RecordType::A,
            addresses.clone().map(RecordValue::A).collect(),
        )]
        .into();
        region.probes = addresses
            .map(|address| Probe {
                address: Some(address.into()),
                ..probe.clone()
            })
            .collect();
        if *count > 1 {
            region.min_up = shape.min_up;
        }
    }
    let record = app.records.remove(0);
    for provider in ["one", "two"].iter().take(shape.providers) {
        let provider = provider.parse().unwrap();
        app.records.push(Record {
            provider,
            ..record.clone()
        });
    }
    app
}

impl World {
    pub fn new(shape: Shape, budget: Budget) -> Self {
        let mut world = Self {
            shape,
            state: ClusterState::default(),
            now: LogTime(0),
            facts: Facts::default(),
            providers: vec![Default::default(); shape.providers],
            is_own_decision: true,
            left: budget,
            path: vec![],
        };
        world
            .state
            .set_voters(AT, [(1, "a".parse().unwrap())].into());
        world.apply(Action::RaiseVersion(
            quorate::rules::ClusterVersion::proposed(),
        ));
        let app = service_of(shape);
        world.apply(Action::ApplyService {
            confirmed: world.state.effect(&app).digest(),
            service: Box::new(app),
            source: String::new(),
            by: "ann".into(),
        });
        world.report_health();
        world.apply(Action::Authorise(world.intent(name(0), Cause::Adopt)));
        world.wait();
        world.settle().unwrap();
        world.wait();

        if shape.has_rollout {
            let change = RolloutChange::Start(RolloutPlan {
                to: name(2),
                steps: "50,100".parse().unwrap(),
                every: Duration::ZERO,
                by: "ann".into(),
                reason: String::new(),
            });
            let service = world.app().config().name.clone();
            assert_eq!(
                world.apply(Action::Rollout { service, change }),
                Response::Done
            );
        }
        world
    }

    pub fn app(&self) -> &ServiceState {
        &self.state.services()["app"]
    }

    fn judge(&self) -> Judge<'_> {
        Judge {
            shape: self.shape,
            facts: &self.facts,
        }
    }

    fn apply(&mut self, action: Action) -> Response {
        self.state.apply(AT, &Command::stamped(self.now, 0, action))
    }

    fn report_health(&mut self) {
        let endpoints = self.app().endpoints().iter().flatten();
        let runs = endpoints
            .zip(self.shape.all_servers())
            .map(|(endpoint, server)| Run {
                endpoint: *endpoint,
                number: 1,
                outcome: if self.facts.dead.contains(&server) {
                    Outcome::Fail
                } else {
                    Outcome::Pass
                },
                count: 3,
                before: None,
                reason: String::new(),
                dependencies: vec![],
                recent: Recent::default(),
                warnings: Warnings::default(),
            });
        let report = Report {
            node: 1,
            seq: 2,
            runs: runs.collect(),
            ..Report::default()
        };
        self.apply(Action::Reports(vec![report]));
        self.state.reduce(State::forget_past);
    }

    fn report(&mut self, provider: usize, report: RecordReport) {
        let app = self.app();
        self.apply(Action::Delivery {
            service: app.config().name.clone(),
            epoch: app.epoch(),
            reports: vec![(app.config().records[provider].clone(), report)],
        });
    }

    /// What the leader would write now.
    fn wanted(&self) -> Answer {
        let (_, rrset) = self.app().wanted_answers().remove(0);
        let parts = rrset.parts();
        parts
            .iter()
            .flat_map(|part| &part.values)
            .map(server_of)
            .collect()
    }

    fn is_sent(&self, provider: usize) -> bool {
        self.providers[provider].0 == self.app().epoch()
    }

    fn intent(&self, to: RegionName, cause: Cause) -> Intent {
        Intent {
            service: self.app().config().name.clone(),
            epoch: self.app().epoch().next(),
            to,
            cause,
            found: None,
        }
    }

    /// Proposes an intent, and judges the decision. Returns whether the log accepted it.
    fn propose(&mut self, intent: &Intent) -> Result<bool, String> {
        let before = self.wanted();
        if !matches!(
            self.apply(Action::Authorise(intent.clone())),
            Response::Authorised(_)
        ) {
            return Ok(false);
        }
        self.is_own_decision = true;

        let after = self.wanted();
        let decision = Decision {
            cause: &intent.cause,
            before: &before,
            after: &after,
            held: self.providers.iter().map(|(_, held)| held).collect(),
        };
        self.judge().check_decision(&decision).map_err(|why| {
            format!(
                "{why}: {} from {before:?} to {after:?}",
                intent.cause.word()
            )
        })?;
        Ok(true)
    }

    /// What the leader's dispatcher proposes.
    fn due(&self) -> Option<Intent> {
        let is_unsent = self.is_own_decision
            && !(0..self.providers.len()).any(|provider| self.is_sent(provider));
        if is_unsent && let Some(withdrawal) = self.state.planner(self.app()).withdrawal() {
            return Some(withdrawal);
        }
        self.state.due().pop()
    }

    fn decide(&mut self, due: &Intent) -> Result<(), String> {
        if due.epoch > EPOCH_LIMIT {
            return Err("16: the decisions never end".into());
        }
        if self.propose(due)? {
            Ok(())
        } else {
            Err(format!("12: the log refuses what is due: {due:?}"))
        }
    }

    fn write(&mut self, provider: usize) {
        self.report(provider, RecordReport::Sending);
        self.providers[provider] = (self.app().epoch(), self.wanted());
    }

    fn confirm(&mut self, provider: usize) {
        let receipt = String::new();
        self.report(provider, RecordReport::Held { receipt });
        let line = NameserverLine {
            record: String::new(),
            server: String::new(),
            answer: String::new(),
            agrees: true,
        };
        self.report(provider, RecordReport::Answers(vec![line]));
    }

    fn wait(&mut self) {
        self.now = self.now.after(WAIT);
        self.facts.unsteady.clear();
        self.facts.drains.retain(|_, is_timed| !*is_timed);
        self.report_health();
    }

    pub fn steps(&self) -> Vec<Step> {
        let due = self.due();
        let mut steps = vec![];
        steps.extend(due.as_ref().map(|_| Step::Decide));

        let is_withdrawing = due.is_some_and(|intent| intent.cause == Cause::Withdraw);
        for provider in 0..self.providers.len() {
            if !self.is_sent(provider) {
                steps.extend((!is_withdrawing).then_some(Step::Write(provider)));
            } else if self.app().open().is_some() {
                steps.push(Step::Confirm(provider));
            }
        }

        if self.left.changes > 0 {
            steps.extend(self.shape.all_servers().into_iter().map(Step::Flip));
        }
        if self.left.elections > 0 && is_withdrawing {
            steps.push(Step::Elect);
        }
        if self.left.waits > 0 && self.can_wait_for_something() {
            steps.push(Step::Wait);
        }
        if self.left.commands > 0 {
            steps.extend([Step::Abort, Step::Freeze]);
        }
        for region in (0..).take(self.shape.servers.len()) {
            let is_drained = self.facts.drains.contains_key(&region);
            if self.left.drains > 0 {
                let drain = |is_timed| Step::Drain { region, is_timed };
                steps.push(drain(false));
                steps.extend((self.left.waits > 0).then_some(drain(true)));
                steps.extend(is_drained.then_some(Step::Undrain(region)));
            }
            if self.left.commands > 0 {
                let switch = |overrides_drain| Step::Switch {
                    to: region,
                    overrides_drain,
                };
                steps.push(switch(false));
                steps.extend(is_drained.then_some(switch(true)));
            }
        }
        steps
    }

    /// Whether a server has returned since the last wait, or a drain is timed.
    fn can_wait_for_something(&self) -> bool {
        let mut recent = self
            .path
            .iter()
            .rev()
            .take_while(|step| !matches!(step, Step::Wait));
        recent.any(|step| matches!(step, Step::Flip(server) if !self.facts.dead.contains(server)))
            || self.facts.drains.values().any(|is_timed| *is_timed)
    }

    pub fn take(&mut self, step: Step) -> Result<(), String> {
        self.path.push(step);
        match step {
            Step::Flip(server) => {
                self.left.changes -= 1;
                if self.judge().is_dead(server.0) {
                    self.facts.unsteady.insert(server.0);
                }
                if !self.facts.dead.remove(&server) {
                    self.facts.dead.insert(server);
                }
                self.report_health();
            }
            Step::Decide => self.decide(&self.due().unwrap())?,
            Step::Write(provider) => self.write(provider),
            Step::Confirm(provider) => self.confirm(provider),
            Step::Elect => {
                self.left.elections -= 1;
                self.is_own_decision = false;
            }
            Step::Wait => {
                self.left.waits -= 1;
                self.wait();
            }
            Step::Drain { region, is_timed } => {
                self.left.drains -= 1;
                let action = Action::Drain {
                    region: name(region),
                    by: "ann".into(),
                    reason: String::new(),
                    lasts: is_timed.then_some(WAIT / 2),
                };
                assert!(!matches!(self.apply(action), Response::Refused(_)));
                self.facts.drains.insert(region, is_timed);
            }
            Step::Undrain(region) => {
                self.left.drains -= 1;
                self.apply(Action::Undrain {
                    region: name(region),
                });
                self.facts.drains.remove(&region);
            }
            Step::Switch { .. } | Step::Abort | Step::Freeze => {
                self.left.commands -= 1;
                self.command(step)?;
                // An override may freeze the service too.
                self.facts.is_frozen = self.app().frozen().is_some();
            }
        }
        self.state.reduce(State::forget_past);
        Ok(())
    }

    fn command(&mut self, step: Step) -> Result<(), String> {
        let by = "ann".to_owned();
        let reason = String::new();
        let service = Some(self.app().config().name.clone());
        match step {
            Step::Switch {
                to,
                overrides_drain,
            } => {
                let overrides: BTreeSet<_> = overrides_drain
                    .then_some(Rule::Drained)
                    .into_iter()
                    .collect();
                self.propose(&self.intent(
                    name(to),
                    Cause::Manual {
                        by,
                        reason,
                        overrides,
                        is_outage: false,
                    },
                ))?;
            }
            Step::Abort => {
                if let Ok(to) = self.app().abort_target() {
                    self.propose(&self.intent(to, Cause::Abort { by, reason }))?;
                }
            }
            Step::Freeze if self.facts.is_frozen => drop(self.apply(Action::Unfreeze { service })),
            Step::Freeze => {
                let freeze = Freeze {
                    by,
                    reason: reason.into(),
                    until: None,
                };
                self.apply(Action::Freeze { service, freeze });
            }
            _ => unreachable!("it is no command"),
        }
        Ok(())
    }

    /// Decides and delivers until nothing is due.
    fn settle(&mut self) -> Result<(), String> {
        for _ in 0..16 {
            if let Some(due) = self.due() {
                self.decide(&due)?;
            } else if self.app().open().is_some() {
                for provider in 0..self.providers.len() {
                    self.write(provider);
                    self.confirm(provider);
                }
            } else {
                return Ok(());
            }
        }
        Err("16: the decisions never end".into())
    }

    /// Once providers work and nothing else happens, traffic is where it belongs. Only what has just returned may need a wait.
    pub fn comes_to_rest(mut self) -> Result<(), String> {
        self.settle()?;
        if !self.can_wait_for_something() {
            self.check_rest()?;
        }
        for _ in 0..2 {
            self.wait();
            self.settle()?;
        }
        self.check_rest()
    }

    fn check_rest(&self) -> Result<(), String> {
        let primary = number(self.app().primary().unwrap());
        for (_, held) in &self.providers {
            self.judge()
                .check_rest(held, primary)
                .map_err(|why| format!("{why}: {held:?} at rest"))?;
        }
        Ok(())
    }

    /// Equal for worlds with the same future.
    pub fn key(&self) -> String {
        let app = self.app();
        let open = app.open().map(|open| (&open.cause, open.written.is_some()));
        let rollout = app.rollout().map(|rollout| (rollout.done, rollout.status));
        let decision = (
            app.epoch(),
            app.placement(),
            open,
            rollout,
            app.recent().last(),
        );
        let known = (app.delivery(), app.verdicts());
        let real = (
            &self.facts,
            &self.providers,
            self.is_own_decision,
            self.left,
        );
        format!("{decision:?}{known:?}{real:?}")
    }
}
