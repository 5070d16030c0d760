//! Finds the lines that aim at something which the world lacks. They would change nothing, and their script would pass.

use anyhow::{Result, ensure};

use super::claim::{Claim, Fact, ServiceFact};
use super::{
    App, Command, Deed, Event, Fault, Provider, Scope, Script, Seat, Servers, ServiceFile,
};

impl Script {
    pub(super) fn check_targets(&self, event: &Event) -> Result<()> {
        match event {
            Event::Fault(fault, _) | Event::End(fault) => self.check_fault(fault),
            Event::Command(command) | Event::Refused(command) => self.check_command(command),
            Event::Deed(deed) => self.check_deed(deed),
            Event::Within(_, claim) | Event::During(_, claim) => match claim.fact {
                Fact::Service(
                    app,
                    ServiceFact::Dns(Some(provider)) | ServiceFact::History(Some(provider)),
                ) => self
                    .check_record(app.into(), provider)
                    .and(self.check_claimed_servers(app, claim)),
                Fact::Service(app, _) => self
                    .check_service(app.into())
                    .and(self.check_claimed_servers(app, claim)),
                _ => Ok(()),
            },
            Event::Heal | Event::Wait(_) => Ok(()),
        }
    }

    /// For the scripts that programs write.
    pub fn drop_idle_lines(&mut self) {
        let whole = self.clone();
        self.lines
            .retain(|line| whole.check_targets(&line.event).is_ok());
    }

    fn check_claimed_servers(&self, app: App, claim: &Claim) -> Result<()> {
        let mut named = claim.servers();
        named.try_for_each(|servers| self.check_servers(app.into(), servers))
    }

    fn check_fault(&self, fault: &Fault) -> Result<()> {
        match *fault {
            Fault::Down(scope, servers)
            | Fault::Gone(scope, servers)
            | Fault::Hangs(scope, servers)
            | Fault::Grey(scope, servers)
            | Fault::Lossy(scope, servers, _)
            | Fault::Slow(scope, servers)
            | Fault::Fragile(scope, servers) => self.check_servers(scope, servers),
            Fault::ShutOut(scope, servers, seat) => self
                .check_servers(scope, servers)
                .and(self.check_seat(seat)),
            Fault::WatchdogOff(app, region)
            | Fault::WatchdogCut(app, region)
            | Fault::WatchdogApart(app, region)
            | Fault::WatchdogDisk(app, region)
            | Fault::Reboot(app, region)
            | Fault::DatabaseDead(app, region)
            | Fault::DatabaseDeaf(app, region)
            | Fault::DatabaseStuck(app, region) => self
                .check_servers(app.into(), region.servers())
                .and(self.check_database(app)),
            Fault::ProbesNeedPort(app) => self.check_database(app),
            Fault::Unserved(app, region) | Fault::ProxiesCut(app, region) => {
                self.check_servers(app.into(), region.servers())
            }
            Fault::StrayAddress(app)
            | Fault::RegionsApart(app)
            | Fault::PrimaryDown(app)
            | Fault::RunFails(app, _) => self.check_service(app.into()),
            Fault::NameFails(scope, _)
            | Fault::NameLags(scope, _)
            | Fault::ActionFails(scope, _)
            | Fault::ActionHangs(scope, _) => self.check_service(scope),
            Fault::NoRight(seat, scope) => self.check_seat(seat).and(self.check_service(scope)),
            Fault::PowerOff(seat)
            | Fault::Isolate(seat)
            | Fault::Pause(seat)
            | Fault::ClosedPort(seat)
            | Fault::SmallMtu(seat)
            | Fault::SlowDisk(seat, _)
            | Fault::DiskHangs(seat)
            | Fault::WrongClock(seat, _)
            | Fault::Blind(seat)
            | Fault::NoControls(seat)
            | Fault::ProbesStarve(seat)
            | Fault::NoDns(seat)
            | Fault::WrongKey(seat) => self.check_seat(seat),
            Fault::Split(one, other) | Fault::Cut(one, other) | Fault::OneWay(one, other) => {
                self.check_seat(one).and(self.check_seat(other))
            }
            Fault::ProviderDown(provider)
            | Fault::ProviderRefuses(provider)
            | Fault::ProviderBusy(provider)
            | Fault::ProviderErrors(provider)
            | Fault::ProviderMute(provider)
            | Fault::ProviderSlow(provider)
            | Fault::LateWrites(provider, _)
            | Fault::SecondaryLags(provider, _)
            | Fault::SecondarySilent(provider)
            | Fault::ProviderRaisesTtl(provider)
            | Fault::NameserversRaiseTtl(provider)
            | Fault::SlowPublication(provider, _) => self.check_record(Scope::ALL, provider),
            Fault::Blackout
            | Fault::PacketLoss
            | Fault::Latency
            | Fault::Delay(_)
            | Fault::SlowDisks(_)
            | Fault::ReplicationStalls
            | Fault::DescribeThrottled
            | Fault::ZoneMoved
            | Fault::StuckWrites(_)
            | Fault::TableDown(_) => Ok(()),
        }
    }

    fn check_command(&self, command: &Command) -> Result<()> {
        match *command {
            Command::Lead(seat) | Command::RemoveMember(seat) | Command::ReplaceMember(seat) => {
                self.check_seat(seat)
            }
            Command::Switch(app, to)
            | Command::DeclareOutage(app, to)
            | Command::Forget(app, to)
            | Command::Override(app, to, _)
            | Command::Rollout(app, to, ..) => self.check_servers(app.into(), to.servers()),
            Command::Drain(region) | Command::DrainFor(region, _) | Command::Undrain(region) => {
                self.check_servers(Scope::ALL, region.servers())
            }
            Command::DrainServer(app, server) | Command::UndrainServer(app, server) => {
                self.check_servers(app.into(), server)
            }
            Command::Freeze(scope)
            | Command::FreezeFor(scope, _)
            | Command::Unfreeze(scope)
            | Command::Deploy(scope, ..)
            | Command::Finish(scope, _)
            | Command::Home(scope) => self.check_service(scope),
            Command::Apply(app, _)
            | Command::ApplyUnconfirmed(app, _)
            | Command::Remove(app)
            | Command::RemoveFences(app)
            | Command::Hold(app, _)
            | Command::Release(app)
            | Command::Abort(app)
            | Command::Approve(app)
            | Command::Retry(app)
            | Command::Skip(app)
            | Command::SkipChecks(app)
            | Command::PauseFence(app)
            | Command::ResumeFence(app)
            | Command::PauseRollout(app)
            | Command::ResumeRollout(app)
            | Command::AbortRollout(app)
            | Command::Drill(app) => self.check_service(app.into()),
            Command::AddMember | Command::HoldVersion | Command::TakeVersion | Command::Backup => {
                Ok(())
            }
        }
    }

    fn check_deed(&self, deed: &Deed) -> Result<()> {
        match *deed {
            Deed::SetRecord(app, provider, servers) => self
                .check_record(app.into(), provider)
                .and(self.check_servers(app.into(), servers)),
            Deed::AddValue(app, provider)
            | Deed::ForeignValue(app, provider)
            | Deed::SetTtl(app, provider, _)
            | Deed::DeleteFence(app, provider)
            | Deed::RaiseFence(app, provider) => self.check_record(app.into(), provider),
            Deed::RepeatWrite(app) => self.check_record(app.into(), Provider::UNCONDITIONAL),
            Deed::InstallWatchdog(app) => self.check_database(app),
            Deed::Rejoin(app) | Deed::FollowAdvice(app) => self.check_service(app.into()),
            Deed::Upgrade(seat) => self.check_seat(seat),
            Deed::Restore => {
                let has_backup = self.commands().any(|command| *command == Command::Backup);
                ensure!(has_backup, "no line saves a backup");
                Ok(())
            }
        }
    }

    fn commands(&self) -> impl Iterator<Item = &Command> {
        self.lines.iter().filter_map(|line| match &line.event {
            Event::Command(command) => Some(command),
            _ => None,
        })
    }

    /// The first files of these services, and those that the script applies later.
    fn files(&self, scope: Scope) -> Vec<ServiceFile> {
        let mut files = vec![];
        for file in self.services.iter().filter(|file| scope.covers(file.app)) {
            files.push(file.clone());
            for command in self.commands() {
                if let Command::Apply(app, change) | Command::ApplyUnconfirmed(app, change) =
                    command
                    && *app == file.app
                {
                    files.push(file.with(change));
                }
            }
        }
        files
    }

    fn check_service(&self, scope: Scope) -> Result<()> {
        ensure!(
            self.services.iter().any(|file| scope.covers(file.app)),
            "the script has no line `service {scope}`"
        );
        Ok(())
    }

    fn check_database(&self, app: App) -> Result<()> {
        let mut files = self.services.iter();
        ensure!(
            files.any(|file| file.app == app && file.has_database()),
            "`{app}` has no database"
        );
        Ok(())
    }

    fn check_servers(&self, scope: Scope, servers: Servers) -> Result<()> {
        self.check_service(scope)?;
        let known: Servers = self.files(scope).iter().map(|file| file.servers).collect();
        for region in servers.regions() {
            // A region's name stands for as many servers as it has.
            let exists = if servers.contains(region.servers()) {
                known.meets(region.servers())
            } else {
                known.contains(servers & region.servers())
            };
            ensure!(exists, "the servers of `{scope}` are {known}");
        }
        Ok(())
    }

    fn check_record(&self, scope: Scope, provider: Provider) -> Result<()> {
        self.check_service(scope)?;
        let mut files = self.services.iter();
        ensure!(
            files.any(|file| scope.covers(file.app) && file.providers.contains(&provider)),
            "provider {provider} has no record of `{scope}`"
        );
        Ok(())
    }

    fn check_seat(&self, seat: Seat) -> Result<()> {
        let added = self
            .commands()
            .filter(|command| **command == Command::AddMember);
        let seats = self.voters() + added.count();
        let is_taken = match seat.name() {
            "leader" => true,
            "follower" | "last-follower" => seats > 1,
            _ => seat.0 < seats,
        };
        ensure!(is_taken, "the cluster has no node `{seat}`");
        Ok(())
    }
}
