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

    fn all_see(&mut self, endpoints: &[u32], outcome: Outcome) -> &mut Self {
        self.pass_time(Duration::from_millis(1));
        for node in 1..=3 {
            for endpoint in endpoints {
                self.sees(node, *endpoint, outcome, 3);
            }
        }
        self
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

impl State {
    /// Changes the file of `app` and its text, as if they had always been so.
    pub(crate) fn suppose_file(&mut self, change: impl FnOnce(&mut Service, &mut String)) {
        let app = self.services.get_mut("app").unwrap();
        let (mut config, mut source) = (app.config().clone(), app.source().to_owned());
        change(&mut config, &mut source);
        let mut file =
            crate::state::parts::file::AppliedFile::new(&config, &source, app.revision());
        file.accept(app.endpoints().to_vec());
        app.file = file;
    }
}
