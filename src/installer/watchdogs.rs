//! Upgrades the watchdogs that are older than the last release, before their nodes.

use super::host::Host;
use super::last_release;
use super::programs::{Catalog, Programs, Source};
use super::servers::{Duty, Server};
use quorate_client::failure::Failure;
use quorate_client::output::Screen;

/// The servers under `watchdogs` in the cluster file.
#[derive(Default)]
pub(super) struct Watchdogs {
    outdated: Vec<Outdated>,
    /// How many have a watchdog that is new enough, or will be.
    covered: usize,
}

struct Outdated {
    host: Host,
    /// That of the running process, which may be older than its file.
    release: String,
    programs: Programs,
}

impl Watchdogs {
    /// Changes nothing.
    pub async fn inspect(
        servers: &[Server],
        source: &Source,
        catalog: &mut Catalog,
        screen: &mut Screen<'_>,
    ) -> Result<Self, Failure> {
        let (mut outdated, mut covered) = (vec![], 0);
        for server in servers
            .iter()
            .filter(|server| server.duty == Duty::Watchdog)
        {
            let printed = server.host.text(&["watchdog_releases"]).await?;
            let mut releases = printed.lines();
            let Some(release) = releases.find(|release| last_release::is_too_old(release)) else {
                covered += usize::from(!printed.is_empty());
                continue;
            };
            let host = Host::connect(&server.host.site, &server.host.destination).await?;
            // New programs would restart that node while the others run.
            if host.found.node.is_some() && host.found.is_running {
                continue;
            }
            let programs = catalog.find(source, &host, screen).await?;
            programs.check_fit(&host)?;
            covered += 1;
            outdated.push(Outdated {
                host,
                release: release.to_owned(),
                programs,
            });
        }
        Ok(Self { outdated, covered })
    }

    /// `expected`: how many regions of all services have a watchdog.
    pub fn describe(&self, expected: usize) -> String {
        let mut text = String::new();
        if !self.outdated.is_empty() {
            text += "\nBefore the nodes, these watchdogs restart with new programs. With the commit fence, WRITES pause during that restart:\n";
        }
        for server in &self.outdated {
            text += &format!(
                "  {}: {} -> {}\n",
                server.host.destination,
                server.release,
                server.programs.describe()
            );
        }
        if self.covered < expected {
            text += &format!(
                "\nWRITES CAN STOP where a watchdog is older than {}, and this command covers only {} of {expected}.\n\
                 List each database server under `watchdogs` in the cluster file, or upgrade and restart its watchdog first.\n",
                last_release::name(),
                self.covered
            );
        }
        text
    }

    /// One at a time, so that a failure meets only one server.
    pub async fn upgrade(&self, screen: &mut Screen<'_>) -> Result<(), Failure> {
        for Outdated { host, programs, .. } in &self.outdated {
            programs.stage(host, screen).await?;
        }
        for Outdated { host, .. } in &self.outdated {
            let server = &host.destination;
            screen.progress(&format!("watchdogs: upgrading {server}"))?;
            host.step(&["upgrade_watchdogs"]).await.map_err(|failure| {
                failure.hint(format!(
                    "no node was stopped. WRITES STOP on {server} unless its watchdog runs: correct that now, \
                     or see \"Write without Quorate\" in databases.md. Then run the same command again"
                ))
            })?;
        }
        Ok(())
    }
}
