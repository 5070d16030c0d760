//! Services in regions that die, three nodes that probe them, and a leader that decides, delivers and logs notices.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use crate::fixtures::{Cluster, service};
use crate::*;
use quorate_rules::*;

const FIRST_WALL: u64 = 1_800_000_000_000;

pub fn name(number: usize) -> ServiceName {
    format!("app-{number}").parse().unwrap()
}

/// Probes come every 2 s, for half of the services in the odd seconds. `ns1` answers a write after 1 s, `ns2` after 2 s. The TTL is 60 s.
pub struct World {
    pub state: ClusterState,
    /// The services whose provider refuses writes.
    pub unwritable: BTreeSet<ServiceName>,
    /// The services whose records fail every node's check.
    pub failing_checks: BTreeSet<ServiceName>,
    /// Each with its second.
    pub notices: Vec<(u64, Notice)>,
    pub second: u64,
    pub dead_servers: BTreeSet<IpAddr>,
    /// What probes say that begin to fail.
    pub reason: &'static str,
    /// The node whose probes never fail.
    pub dissenter: Option<NodeId>,
    leaderless: u64,
    position: Position,
    dead: BTreeSet<(ServiceName, RegionName)>,
    runs: BTreeMap<EndpointId, Run>,
    /// The last of each endpoint.
    streaks: BTreeMap<EndpointId, Streak>,
    first_seen: BTreeMap<Topic, u64>,
    /// The end of a script that each endpoint has passed a probe after.
    passed_after_script: SharedMap<EndpointId, u64>,
}

struct Streak {
    number: u32,
    began: u64,
    ended: Option<u64>,
    reason: String,
}

impl World {
    pub fn new(services: usize, regions: &[&str], edit: impl Fn(&mut Service)) -> Self {
        let mut world = Self {
            state: Cluster::three().state.clone(),
            unwritable: BTreeSet::new(),
            failing_checks: BTreeSet::new(),
            notices: vec![],
            second: 0,
            dead_servers: BTreeSet::new(),
            reason: "timeout",
            dissenter: None,
            leaderless: 0,
            position: Position { term: 1, index: 1 },
            dead: BTreeSet::new(),
            runs: BTreeMap::new(),
            streaks: BTreeMap::new(),
            first_seen: BTreeMap::new(),
            passed_after_script: SharedMap::default(),
        };
        for name in (0..services).map(name) {
            let mut service = Box::new(service(name.as_str(), regions));
            edit(&mut service);
            world.apply(Action::ApplyService {
                service,
                source: String::new(),
                by: "bob".into(),
                confirmed: Hash::new(),
            });
            world.decide(&name, regions[0], Cause::Adopt);
        }
        world.run(20);
        world.notices.clear();
        world
    }

    pub fn pair(services: usize) -> Self {
        Self::new(services, &["west", "east"], |_| {})
    }

    /// Three regions that are all active.
    pub fn active_active(services: usize, min_active: usize) -> Self {
        let mut world = Self::new(services, &["west", "east", "north"], |service| {
            service.policy.min_active = Some(min_active);
        });
        world.run(60);
        world.notices.clear();
        world
    }

    #[track_caller]
    pub fn apply(&mut self, action: Action) {
        self.position.index += 1;
        let at = LogTime((self.second - self.leaderless) * 1_000);
        let command = Command::stamped(at, FIRST_WALL + self.second * 1_000, action);
        let response = self.state.apply(self.position, &command);
        assert!(!matches!(response, Response::Refused(_)), "{response:?}");
    }

    fn decide(&mut self, name: &ServiceName, to: &str, cause: Cause) {
        let intent = self.state.services()[name].next_intent(&to.parse().unwrap(), cause);
        self.apply(Action::Authorise(intent));
    }

    pub fn switch(&mut self, number: usize, to: &str) {
        let cause = Cause::Manual {
            by: "ann".into(),
            reason: String::new(),
            overrides: [].into(),
            is_outage: false,
        };
        self.decide(&name(number), to, cause);
    }

    pub fn kill(&mut self, region: &str, services: Range<usize>) {
        self.dead
            .extend(services.map(|it| (name(it), region.parse().unwrap())));
    }

    pub fn revive(&mut self, region: &str, services: Range<usize>) {
        for number in services {
            self.dead.remove(&(name(number), region.parse().unwrap()));
        }
    }

    /// After some seconds without a leader, one that starts from a snapshot takes over.
    pub fn elect(&mut self, after: u64) {
        for _ in 0..after {
            self.second += 1;
            self.probe();
        }
        self.leaderless += after;
        self.position.term += 1;
        self.first_seen.clear();

        let mut snapshot = vec![];
        ciborium::into_writer(&self.state, &mut snapshot).unwrap();
        let restored: ClusterState = ciborium::from_reader(&snapshot[..]).unwrap();
        assert!(restored == self.state, "the snapshot lost something");
        self.state = restored;
        self.apply(Action::Tick);
        self.log_notices();
    }

    /// Time passes in which nothing changes.
    pub fn skip(&mut self, seconds: u64) {
        self.second += seconds - 2;
        self.run(2);
    }

    pub fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.second += 1;
            self.probe();
            self.report();
            for intent in self.state.due() {
                self.apply(Action::Authorise(intent));
            }
            let services = self.state.services().values();
            let deliveries: Vec<_> = services.filter_map(|it| self.delivery(it)).collect();
            for delivery in deliveries {
                self.apply(delivery);
            }
            self.log_notices();
        }
    }

    fn probe(&mut self) {
        for (id, endpoint) in self.state.endpoints() {
            let number: u64 = endpoint.service.as_str()["app-".len()..].parse().unwrap();
            if number % 2 != self.second % 2 {
                continue;
            }
            let is_dead = self
                .dead
                .contains(&(endpoint.service.clone(), endpoint.region.clone()))
                || endpoint
                    .probe
                    .address
                    .is_some_and(|it| self.dead_servers.contains(&it));
            let outcome = if is_dead {
                Outcome::Fail
            } else {
                Outcome::Pass
            };
            let run = self.runs.entry(*id).or_insert(Run::new(*id, outcome, 1, 0));
            if run.outcome != outcome {
                *run = Run::new(*id, outcome, run.number + 1, 0);
                run.reason = if is_dead { self.reason } else { "" }.into();
            }
            run.count += 1;

            let deploys = self.state.services()[&endpoint.service].deploys();
            let script_ends = deploys.filter_map(|deploy| match deploy.stage {
                DeployStage::Starting { index, .. } => Some(index),
                DeployStage::Running | DeployStage::Over { .. } => None,
            });
            match script_ends.max().filter(|_| !is_dead) {
                Some(index) => self.passed_after_script.insert(*id, index),
                None => drop(self.passed_after_script.remove(id)),
            }

            let began = self.second - u64::from(run.count - 1) * 2;
            if is_dead && run.count == 3 {
                self.streaks.insert(
                    *id,
                    Streak {
                        number: run.number,
                        began,
                        ended: None,
                        reason: run.reason.clone(),
                    },
                );
            } else if !is_dead
                && run.count == 2
                && let Some(streak) = self.streaks.get_mut(id)
            {
                streak.ended.get_or_insert(began);
            }
        }
    }

    fn timing(&self, node: NodeId) -> Timing {
        let age = |second| (self.second - second) * 1_000;
        let streaks = self.streaks.iter().map(|(id, streak)| ReportedStreak {
            endpoint: *id,
            number: streak.number,
            began_ago: age(streak.began),
            end: streak.ended.map(|ended| (StreakEnd::Passed, age(ended))),
            reason: streak.reason.clone(),
        });
        Timing {
            process: 1,
            seeing_for: Some(age(0)),
            streaks: streaks.filter(|_| self.dissenter != Some(node)).collect(),
        }
    }

    pub fn take_version(&mut self) {
        self.apply(Action::RaiseVersion(ClusterVersion::proposed()));
        self.run(10);
    }

    fn report(&mut self) {
        let report = |node| {
            let known = self.state.electorate().current_observations(node);
            let runs = self
                .runs
                .values()
                .filter(|it| it.outcome == Outcome::Pass || self.dissenter != Some(node))
                .filter(|it| known.is_none() || it.count <= 3);
            Report {
                node,
                seq: self.second,
                base: known.map(|it| it.seq),
                runs: runs.cloned().collect(),
                unchanged: known.map_or(0, |_| u32::MAX),
                self_check: Some(SelfCheck {
                    records: Some(RecordChecks {
                        revision: u64::MAX,
                        services: self
                            .failing_checks
                            .iter()
                            .map(|it| (it.clone(), Some("REFUSED".into())))
                            .collect(),
                    }),
                    passed_after_script: self.passed_after_script.clone(),
                    ..SelfCheck::default()
                }),
                timing: self
                    .state
                    .version()
                    .number
                    .dates_outages()
                    .then(|| Box::new(self.timing(node))),
                ..Report::default()
            }
        };
        self.apply(Action::Reports((1..=3).map(report).collect()));
    }

    fn delivery(&self, service: &ServiceState) -> Option<Action> {
        let record = &service.config().records.first()?;
        let report = if let Some(written) = service.open()?.written {
            let line = |delay| NameserverLine {
                record: record.to_string(),
                server: format!("ns{delay}"),
                answer: String::new(),
                agrees: self.state.log_time().since(written.at).as_secs() >= delay,
            };
            RecordReport::Answers(vec![line(1), line(2)])
        } else if self.unwritable.contains(&service.config().name) {
            RecordReport::Failed {
                why: "REFUSED".into(),
            }
        } else {
            RecordReport::Held {
                receipt: String::new(),
            }
        };
        Some(Action::Delivery {
            service: service.config().name.clone(),
            epoch: service.epoch(),
            reports: vec![((*record).clone(), report)],
        })
    }

    fn log_notices(&mut self) {
        let state = &self.state;
        let news = state.news();
        let open: BTreeSet<_> = state.notices.open().collect();
        self.first_seen
            .retain(|topic, _| news.contains_key(topic) && !state.is_announced(topic));
        let over = open
            .iter()
            .filter(|it| !news.contains_key(it) && state.is_over(it));
        let end = |topic: &&Topic| NoticeChange::Ends {
            topic: (*topic).clone(),
            text: state.resolved_text(topic),
            brief: None,
        };
        let mut changes: Vec<_> = over.map(end).collect();

        let new = news
            .into_iter()
            .filter(|(topic, _)| !state.is_announced(topic));
        let (due, waiting): (BTreeMap<_, _>, _) = new.partition(|(topic, _)| {
            let since = self.first_seen.entry(topic.clone()).or_insert(self.second);
            state.is_notice_due(topic, Duration::from_secs(self.second - *since))
        });
        let waiting: Vec<_> = waiting.into_keys().collect();
        changes.extend(state.begin_notices(due, &waiting));
        state.add_briefs(&mut changes, &[]);

        let up_to = state.notices.last_index();
        self.apply(Action::NoticesDelivered {
            channel: "all".into(),
            up_to,
        });
        self.apply(Action::Notices(changes));
        self.apply(Action::Notices(self.state.due_summaries(&waiting)));
        let pending = self.state.notices.pending("all");
        self.notices
            .extend(pending.map(|it| (self.second, it.clone())));
    }

    /// The posts to a chat with all topics since the last call. What is logged together is one post.
    pub fn posts(&mut self) -> Vec<String> {
        let mut posts: BTreeMap<u64, String> = BTreeMap::new();
        for (second, notice) in self.notices.drain(..) {
            let is_for_chat = match &notice.audience {
                Audience::All => true,
                Audience::Programs => false,
                Audience::People(summary) => summary.occasion != Occasion::Consequence,
            };
            if is_for_chat {
                let mark = if notice.ends.is_some() { '✔' } else { '⚠' };
                println!("{second} {mark} {}", notice.text);
                *posts.entry(second).or_default() += &format!("{mark} {}\n", notice.text);
            }
        }
        posts.into_values().collect()
    }

    pub fn impact(&self, incident: u64) -> &Impact {
        &self.state.incidents()[&incident].services[&name(0)]
    }

    /// For how many seconds an incident affected users.
    pub fn affected(&self, incident: u64) -> u64 {
        self.state.incidents()[&incident]
            .affected(self.state.moment())
            .as_secs()
    }

    /// Known and affected seconds of the first service.
    pub fn availability(&self, seconds: u64) -> (u64, u64) {
        let found = self.state.availability(
            &self.state.services()[&name(0)],
            Duration::from_secs(seconds),
        );
        (found.known.as_secs(), found.affected.as_secs())
    }
}

pub fn second_of(moment: Moment) -> u64 {
    (moment.wall - FIRST_WALL) / 1_000
}
