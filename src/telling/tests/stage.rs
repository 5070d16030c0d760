//! The service `app` in regions eu, us and ap, for tests that tell a story in a few lines.

use super::*;

pub const STEADY: Duration = Duration::from_secs(15);

pub fn app() -> Service {
    service("app", &["eu", "us", "ap"])
}

pub fn active_active(min_active: usize) -> Service {
    let mut app = app();
    app.policy.min_active = Some(min_active);
    app
}

pub fn region(name: &str) -> RegionName {
    name.parse().unwrap()
}

pub fn address(host: u8) -> std::net::IpAddr {
    [192, 0, 2, host].into()
}

/// The record with the addresses that end in these numbers.
pub fn rrset(hosts: &[u8]) -> RrSet {
    RrSet {
        ttl: 60,
        values: hosts
            .iter()
            .map(|host| RecordValue::A([192, 0, 2, *host].into()))
            .collect(),
    }
}

impl Cluster {
    pub(super) fn at_rest(service: Service) -> Self {
        let mut cluster = Self::at_rest_in_v0(service);
        cluster.apply(Action::RaiseVersion(ClusterVersion::proposed()));
        cluster
    }

    pub(super) fn at_rest_in_v0(service: Service) -> Self {
        let mut cluster = Self::serving(&[service]);
        cluster.play();
        cluster
    }

    pub(super) fn kill(&mut self, endpoints: &[u32]) -> &mut Self {
        self.all_see(endpoints, Outcome::Fail)
    }

    pub(super) fn revive(&mut self, endpoints: &[u32]) -> &mut Self {
        self.all_see(endpoints, Outcome::Pass)
    }

    /// They are up, and fail a third of their checks.
    pub(super) fn grey(&mut self, endpoints: &[u32]) -> &mut Self {
        self.all_report(endpoints, Outcome::Pass, (7, 5))
    }

    pub(super) fn all_see(&mut self, endpoints: &[u32], outcome: Outcome) -> &mut Self {
        let counts = if outcome == Outcome::Pass {
            (0, 0)
        } else {
            (3, 1)
        };
        self.all_report(endpoints, outcome, counts)
    }

    fn all_report(
        &mut self,
        endpoints: &[u32],
        outcome: Outcome,
        (bad, lapses): (u8, u8),
    ) -> &mut Self {
        self.pass_time(Duration::from_millis(1));
        let run = |endpoint: &u32| Run {
            endpoint: EndpointId(*endpoint),
            number: 1,
            outcome,
            count: 3,
            before: None,
            reason: "timeout".into(),
            dependencies: vec![],
            recent: Recent {
                bad,
                lapses,
                windows: 5,
            },
            warnings: Warnings::default(),
        };
        for node in 1..=3 {
            self.report(node, endpoints.iter().map(run).collect(), None);
        }
        self
    }

    pub(super) fn drains_server(&mut self, host: u8, lasts: Option<Duration>) -> &mut Self {
        let drain = Action::DrainServer {
            address: address(host),
            by: "ann".into(),
            reason: "new disk".into(),
            lasts,
        };
        assert!(!matches!(self.apply(drain), Response::Refused(_)));
        self
    }

    pub(super) fn restores(&mut self, stamp: Stamp) {
        let by = Actor {
            name: "ann".into(),
            role: "root".into(),
        };
        let action = AuditAction::RestoreCluster {
            node: 1,
            source: String::new(),
            reason: String::new(),
        };
        let incarnation = self.state.next_incarnation(1);
        self.state.restore(incarnation, stamp, &by, action);
    }

    pub(super) fn after(&mut self, span: Duration) -> &mut Self {
        self.pass_time(span);
        self
    }

    pub(super) fn drains(&mut self, name: &str, lasts: Option<Duration>) -> &mut Self {
        let drain = Action::Drain {
            region: region(name),
            by: "ann".into(),
            reason: "new routers".into(),
            lasts,
        };
        assert_eq!(self.apply(drain), Response::Done);
        self
    }

    /// Decides and delivers until nothing is due: `leave: eu + ap; join: eu + ap + us`.
    pub(super) fn play(&mut self) -> String {
        let mut story = vec![];
        while let Some(response) = self.step().pop() {
            assert!(
                matches!(response, Response::Authorised(_)) && story.len() < 9,
                "{response:?} after {story:?}"
            );
            let switch = self.service("app").switches().next().unwrap();
            story.push(format!("{}: {}", switch.cause.word(), switch.placement()));
            if !switch.simulated {
                assert!(
                    self.state.planner(self.service("app")).has_reason(switch),
                    "it would be withdrawn at once: {story:?}"
                );
                self.settle("app");
            }
        }
        story.join("; ")
    }

    pub(super) fn answer(&self) -> RrSet {
        self.service("app").wanted_answers().remove(0).1
    }

    pub(super) fn app_status(&self) -> ServiceStatus {
        self.state.status(self.service("app"))
    }
}
