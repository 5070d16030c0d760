//! The web servers of a service with `forwarding=yes`. They outlive the application, unless the server is `gone` or `hangs`.

use std::collections::BTreeMap;

use super::World;
use crate::simulation::script::file::server_of;
use crate::simulation::script::{App, Fault, Region, Servers};

/// For how long a web server follows an answer.
const VALID_FOR: u64 = 5_000;

#[derive(Default)]
pub struct Proxies {
    /// For each region: the log index of its answer, the answer, and its end.
    answers: BTreeMap<Region, (u64, Forwarding, u64)>,
    /// Each change of the servers that forward, with its time.
    pub history: Vec<(u64, Servers)>,
}

/// Some servers, and those to which they send their visitors.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Forwarding {
    pub from: Servers,
    pub to: Servers,
}

impl Forwarding {
    fn read(text: &str, app: App) -> Self {
        let mut lines = text.lines();
        lines.find(|line| *line == format!("service {app}"));
        let own: Vec<_> = lines
            .take_while(|line| !line.starts_with("service "))
            .collect();
        let servers = |key: &str| {
            let lists = own.iter().filter_map(|line| line.strip_prefix(key));
            lists
                .flat_map(str::split_whitespace)
                .filter_map(server_of)
                .collect()
        };
        Self {
            from: servers("leave "),
            to: servers("to "),
        }
    }
}

impl World {
    /// As `deploy/forwarding/nodes.lua`, it believes the node with the most of the log.
    pub fn take_routes(&mut self, app: App, region: Region, index: u64, text: &str) {
        let (now, new) = (self.now, Forwarding::read(text, app));
        let proxies = &mut self.deployments.get_mut(&app).unwrap().proxies;
        let (known_index, known, valid_until) = proxies.answers.entry(region).or_default();
        if now >= *valid_until || index >= *known_index {
            (*known_index, *known) = (index, new);
        }
        if *known == new {
            *valid_until = now + VALID_FOR;
        }
    }

    /// What the web servers of a region believe now.
    pub fn routes_in(&self, app: App, region: Region) -> Option<Forwarding> {
        let (_, routes, valid_until) = self.deployments[&app].proxies.answers.get(&region)?;
        (self.now < *valid_until).then_some(*routes)
    }

    /// The servers whose web server does not answer.
    pub fn silent_web_servers(&self, app: App) -> Servers {
        let silent = self
            .faults
            .active()
            .iter()
            .filter_map(|fault| match *fault {
                Fault::Gone(scope, servers) | Fault::Hangs(scope, servers) => {
                    scope.covers(app).then_some(servers)
                }
                _ => None,
            });
        silent.collect()
    }

    /// Where visitors are really forwarded now.
    pub fn forwarding(&self, app: App) -> Forwarding {
        let mut all = Forwarding::default();
        let silent = self.silent_web_servers(app);
        for region in self.deployments[&app].proxies.answers.keys() {
            let routes = self.routes_in(app, *region).unwrap_or_default();
            let (from, to) = (
                (routes.from & region.servers()) - silent,
                routes.to - silent,
            );
            if !from.is_empty() && !to.is_empty() && !self.faults.has(&Fault::RegionsApart(app)) {
                (all.from, all.to) = (all.from | from, all.to | to);
            }
        }
        all
    }

    pub(super) fn note_forwarding(&mut self) {
        let apps: Vec<_> = self.deployments.keys().copied().collect();
        for app in apps {
            let from = self.forwarding(app).from;
            let history = &mut self.deployments.get_mut(&app).unwrap().proxies.history;
            if history.last().map_or(Servers::NONE, |(_, last)| *last) != from {
                history.push((self.now, from));
            }
        }
    }

    /// The headers of the answer to a node's check. `None` if the server has no forwarding.
    pub(super) fn check_forwarding(
        &self,
        app: App,
        server: Servers,
        is_drill: bool,
    ) -> Option<&'static str> {
        const FORWARDED: &str = "quorate-forwarded: 1\r\nquorate-forwarding: peer";
        let has_proxies = self.deployments[&app].file.has("forwarding");
        has_proxies.then(|| match self.routes_in(app, server.first().0) {
            None => "quorate-forwarding: no-answer",
            Some(_) if self.faults.has(&Fault::RegionsApart(app)) => {
                "quorate-forwarding: unreachable"
            }
            Some(_) if is_drill || self.forwarding(app).from.meets(server) => FORWARDED,
            Some(_) => "quorate-forwarding: here",
        })
    }
}
