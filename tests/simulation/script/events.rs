//! All that can happen in a script. Each event is a word with its arguments.

use std::fmt;

use anyhow::{Context, Result, ensure};

use super::{Action, App, Provider, Region, Scope, Seat, Seconds, Servers, Settings};

/// One text for each name. Only a change of settings has several words.
fn arguments(event: &str, names: &[&str], words: &[&str]) -> Result<Vec<String>> {
    let has_list = names.last() == Some(&"change");
    ensure!(
        words.len() == names.len() || has_list && words.len() > names.len(),
        "write `{}`",
        format!("{event} {}", names.join(" ").to_uppercase()).trim_end()
    );
    let (single, last) = words.split_at(names.len().saturating_sub(1));
    let single = single.iter().map(|word| (*word).to_owned());
    Ok(single.chain([last.join(" ")]).collect())
}

macro_rules! events {
    ($(#[$doc:meta])* $type:ident { $($(#[$about:meta])* $word:literal => $variant:ident $(($($name:ident: $kind:ty),+))?,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum $type {
            $($(#[$about])* $variant $(($($kind),+))?,)+
        }

        impl $type {
            pub const WORDS: &[&str] = &[$($word),+];

            pub fn word(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $word,)+
                }
            }

            /// `None` if the first word is not of this kind.
            pub fn parse(text: &str) -> Result<Option<Self>> {
                let words: Vec<_> = text.split_whitespace().collect();
                match words.split_first() {
                    $(Some((&$word, rest)) => {
                        let names: &[&str] = &[$($(stringify!($name)),+)?];
                        #[allow(unused_mut, unused_variables, reason = "some events have no arguments")]
                        let mut arguments = arguments($word, names, rest)?;
                        Ok(Some(Self::$variant $(($(
                            arguments.remove(0).parse::<$kind>().context(concat!("its ", stringify!($name)))?
                        ),+))?))
                    })+
                    _ => Ok(None),
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.word())?;
                match self {
                    $(Self::$variant $(($($name),+))? => { $($(write!(f, " {}", $name)?;)+)? })+
                }
                Ok(())
            }
        }
    };
}

events! {
    /// It lasts `for` a time, until its `end`, or for good.
    Fault {
        /// They answer 503, and name their database as the cause.
        "down" => Down(service: Scope, servers: Servers),
        "gone" => Gone(service: Scope, servers: Servers),
        "hangs" => Hangs(service: Scope, servers: Servers),
        /// The region that is the service's primary when this begins is down.
        "primary-down" => PrimaryDown(service: App),
        /// Every third request of a site fails.
        "grey" => Grey(service: Scope, servers: Servers),
        /// One request in so many gets no answer.
        "lossy" => Lossy(service: Scope, servers: Servers, odds: u64),
        /// Answers take 300 ms.
        "slow" => Slow(service: Scope, servers: Servers),
        /// They fail whenever they get traffic.
        "fragile" => Fragile(service: Scope, servers: Servers),
        /// Their allow list lacks this site.
        "shut-out" => ShutOut(service: Scope, servers: Servers, node: Seat),

        /// It loses what it has not synced.
        "power-off" => PowerOff(node: Seat),
        "blackout" => Blackout,
        "isolate" => Isolate(node: Seat),
        /// These two reach each other, and no other node.
        "split" => Split(node: Seat, other: Seat),
        "cut" => Cut(node: Seat, other: Seat),
        "one-way" => OneWay(sender: Seat, receiver: Seat),
        /// Its own connections work, and those of other nodes to it hang.
        "closed-port" => ClosedPort(node: Seat),
        /// Its links to other nodes lose each message above 1,400 bytes.
        "small-mtu" => SmallMtu(node: Seat),
        /// Its messages from and to other nodes wait.
        "pause" => Pause(node: Seat),
        /// About once a second, each link between nodes stands still until TCP has sent a lost packet again.
        "packet-loss" => PacketLoss,
        /// Messages between nodes take up to 400 ms.
        "latency" => Latency,
        /// Each message between nodes takes this much longer.
        "delay" => Delay(one_way: Seconds),
        "slow-disk" => SlowDisk(node: Seat, sync: Seconds),
        "slow-disks" => SlowDisks(sync: Seconds),
        "disk-hangs" => DiskHangs(node: Seat),
        "wrong-clock" => WrongClock(node: Seat, hours: i64),
        /// It reaches no control and no server.
        "blind" => Blind(node: Seat),
        "no-controls" => NoControls(node: Seat),
        /// Its probes of databases overrun their time, as on a starved processor.
        "probes-starve" => ProbesStarve(node: Seat),

        "wrong-key" => WrongKey(node: Seat),
        /// Its key may read the service's records, and not write them.
        "no-right" => NoRight(node: Seat, service: Scope),
        "provider-down" => ProviderDown(provider: Provider),
        "provider-refuses" => ProviderRefuses(provider: Provider),
        /// It answers 429.
        "provider-busy" => ProviderBusy(provider: Provider),
        /// It answers 500, also to some writes that it has carried out.
        "provider-errors" => ProviderErrors(provider: Provider),
        /// It carries out requests, and answers none.
        "provider-mute" => ProviderMute(provider: Provider),
        /// Requests take seconds, and overtake each other.
        "provider-slow" => ProviderSlow(provider: Provider),
        "late-writes" => LateWrites(provider: Provider, delay: Seconds),
        /// The provider of grade C answers no write. After the delay it changes the values, and leaves the fence alone.
        "stuck-writes" => StuckWrites(delay: Seconds),
        /// It makes 120 s of a lower TTL in each write. The record keeps that when the fault ends.
        "provider-raises-ttl" => ProviderRaisesTtl(provider: Provider),
        /// The same, but its API lists the TTL of the write.
        "nameservers-raise-ttl" => NameserversRaiseTtl(provider: Provider),
        "secondary-lags" => SecondaryLags(provider: Provider, delay: Seconds),
        "secondary-silent" => SecondarySilent(provider: Provider),
        "slow-publication" => SlowPublication(provider: Provider, delay: Seconds),

        /// So many of the two nameservers answer SERVFAIL for a service without records.
        "name-fails" => NameFails(service: Scope, nameservers: u64),
        /// Their health checks take this long to follow the nodes.
        "name-lags" => NameLags(service: Scope, delay: Seconds),
        /// It does not reach those nameservers.
        "no-dns" => NoDns(node: Seat),

        /// The registrar names another provider, which has a copy of the zone.
        "zone-moved" => ZoneMoved,
        /// The service's name has an address of the other family, which stays where it is.
        "stray-address" => StrayAddress(service: App),
        /// The region passes its probes, and answers 404 for the service's name.
        "unserved" => Unserved(service: App, region: Region),

        /// The region's web servers reach no node.
        "proxies-cut" => ProxiesCut(service: App, region: Region),
        /// No web server reaches another.
        "regions-apart" => RegionsApart(service: App),

        "replication-stalls" => ReplicationStalls,
        "table-down" => TableDown(region: Region),
        /// Every region throttles `DescribeTable`.
        "describe-throttled" => DescribeThrottled,
        "action-fails" => ActionFails(service: Scope, action: Action),
        /// Its next run is carried out when this ends, even if its sender is gone by then.
        "action-hangs" => ActionHangs(service: Scope, action: Action),
        /// Its check passes.
        "run-fails" => RunFails(service: App, action: Action),

        /// It is killed, and starts again when this ends.
        "watchdog-off" => WatchdogOff(service: App, region: Region),
        /// It reaches no node.
        "watchdog-cut" => WatchdogCut(service: App, region: Region),
        /// It reaches no other watchdog.
        "watchdog-apart" => WatchdogApart(service: App, region: Region),
        /// Its disk hangs.
        "watchdog-disk" => WatchdogDisk(service: App, region: Region),
        /// The database's machine is off. With this and the next three, the region's servers still pass their probes.
        "reboot" => Reboot(service: App, region: Region),
        "database-dead" => DatabaseDead(service: App, region: Region),
        /// It runs, and admits no new session: neither the agent's nor that of a step.
        "database-deaf" => DatabaseDeaf(service: App, region: Region),
        /// It answers, and takes no writes.
        "database-stuck" => DatabaseStuck(service: App, region: Region),
        /// The probes read the database, and so fail while the port fence keeps its port closed.
        "probes-need-port" => ProbesNeedPort(service: App),
    }
}

events! {
    /// What an operator asks of the cluster.
    Command {
        /// Applies the script's file with this change, and confirms the preview. `-` changes nothing.
        "apply" => Apply(service: App, change: Settings),
        "apply-unconfirmed" => ApplyUnconfirmed(service: App, change: Settings),
        "remove" => Remove(service: App),
        /// What `service remove --delete-fences` does first.
        "remove-fences" => RemoveFences(service: App),
        "freeze" => Freeze(service: Scope),
        "freeze-for" => FreezeFor(service: Scope, time: Seconds),
        "unfreeze" => Unfreeze(service: Scope),
        /// A job of a pipeline begins its script, and says that it has ended. All jobs have one certificate.
        "deploy" => Deploy(service: Scope, job: u64, time: Seconds),
        "finish" => Finish(service: Scope, job: u64),
        /// The same for a job that freezes and unfreezes in two commands.
        "hold" => Hold(service: App, time: Seconds),
        "release" => Release(service: App),
        "drain" => Drain(region: Region),
        "drain-for" => DrainFor(region: Region, time: Seconds),
        "undrain" => Undrain(region: Region),
        /// The first of these servers. Services with AAAA records share their addresses.
        "drain-server" => DrainServer(service: App, server: Servers),
        "undrain-server" => UndrainServer(service: App, server: Servers),
        "home" => Home(service: Scope),
        /// Asks `explain` first.
        "switch" => Switch(service: App, to: Region),
        "override" => Override(service: App, to: Region, rules: String),
        "abort" => Abort(service: App),
        "approve" => Approve(service: App),
        "retry" => Retry(service: App),
        /// Skips the step that runs or has failed.
        "skip" => Skip(service: App),
        /// Skips the checks before the fence.
        "skip-checks" => SkipChecks(service: App),
        /// `switch start --outage`.
        "declare-outage" => DeclareOutage(service: App, to: Region),
        "pause-fence" => PauseFence(service: App),
        "resume-fence" => ResumeFence(service: App),
        "forget" => Forget(service: App, region: Region),
        "rollout" => Rollout(service: App, to: Region, steps: String, every: Seconds),
        "rollout-pause" => PauseRollout(service: App),
        "rollout-resume" => ResumeRollout(service: App),
        "rollout-abort" => AbortRollout(service: App),
        "drill" => Drill(service: App),

        "lead" => Lead(node: Seat),
        /// Starts a node at a free seat, adds it and promotes it.
        "add-member" => AddMember,
        "remove-member" => RemoveMember(node: Seat),
        /// The node is lost for good, and a new one takes its seat.
        "replace-member" => ReplaceMember(node: Seat),
        "hold-version" => HoldVersion,
        "take-version" => TakeVersion,
        "backup" => Backup,
    }
}

events! {
    /// What people and other programs do without asking the cluster.
    Deed {
        "set-record" => SetRecord(service: App, provider: Provider, servers: Servers),
        /// Adds a value of no region.
        "add-value" => AddValue(service: App, provider: Provider),
        /// Leaves only such a value.
        "foreign-value" => ForeignValue(service: App, provider: Provider),
        "set-ttl" => SetTtl(service: App, provider: Provider, seconds: u32),
        "delete-fence" => DeleteFence(service: App, provider: Provider),
        "raise-fence" => RaiseFence(service: App, provider: Provider),
        /// The provider of grade C carries out the write of the epoch before once more.
        "repeat-write" => RepeatWrite(service: App),
        /// Makes the other databases replicas of the primary's.
        "rejoin" => Rejoin(service: App),
        /// The region that the setting `unwatched` names gets its watchdog.
        "install-watchdog" => InstallWatchdog(service: App),
        /// Reads the service's status, and types the first advice that changes something.
        "follow-advice" => FollowAdvice(service: App),
        /// Restarts a node with this release.
        "upgrade" => Upgrade(node: Seat),
        /// All nodes are lost, and a new one continues from the last backup.
        "restore" => Restore,
    }
}

impl Fault {
    /// Whether it can cost a node its place in a majority, or cause an election.
    pub fn disturbs_consensus(&self) -> bool {
        self.slows_log()
            || self.cuts_links()
            || matches!(
                self,
                Self::PowerOff(_) | Self::Blackout | Self::DiskHangs(_)
            )
    }

    pub fn hits_servers(&self) -> bool {
        matches!(
            self,
            Self::Down(..) | Self::Gone(..) | Self::Hangs(..) | Self::Grey(..)
        )
    }

    pub fn slows_log(&self) -> bool {
        self.slowness() > 0
    }

    pub fn slows_links(&self) -> bool {
        matches!(self, Self::PacketLoss | Self::Latency | Self::Delay(_))
    }

    /// How much later something may be decided, logged and seen: twenty syncs, or twenty round trips.
    pub fn slowness(&self) -> u64 {
        20 * match self {
            Self::SlowDisk(_, sync) | Self::SlowDisks(sync) => sync.0,
            Self::Delay(one_way) => 2 * one_way.0,
            Self::Latency | Self::PacketLoss => 400,
            _ => 0,
        }
    }

    pub fn cuts_links(&self) -> bool {
        matches!(
            self,
            Self::Isolate(_) | Self::Split(..) | Self::Cut(..) | Self::OneWay(..) | Self::Pause(_)
        ) || self.half_cut_node().is_some()
    }

    /// The node whose links it breaks only in part.
    pub fn half_cut_node(&self) -> Option<Seat> {
        match *self {
            Self::ClosedPort(node) | Self::SmallMtu(node) => Some(node),
            _ => None,
        }
    }

    /// Whether it drops the messages from one node to another.
    pub fn drops(&self, from: Seat, to: Seat) -> bool {
        match *self {
            _ if from == to => false,
            Self::Isolate(node) => [from, to].contains(&node),
            Self::Split(one, other) => [one, other].contains(&from) != [one, other].contains(&to),
            Self::Cut(one, other) => [(one, other), (other, one)].contains(&(from, to)),
            Self::OneWay(sender, receiver) => sender == from && receiver == to,
            _ => false,
        }
    }

    /// The provider whose API it breaks.
    pub fn broken_api(&self) -> Option<Provider> {
        match *self {
            Self::ProviderDown(provider)
            | Self::ProviderRefuses(provider)
            | Self::ProviderBusy(provider)
            | Self::ProviderErrors(provider)
            | Self::ProviderMute(provider)
            | Self::ProviderSlow(provider)
            | Self::LateWrites(provider, _) => Some(provider),
            Self::StuckWrites(_) => Some(Provider::UNCONDITIONAL),
            _ => None,
        }
    }

    /// The provider whose nameservers it disturbs.
    pub fn late_nameservers(&self) -> Option<Provider> {
        match *self {
            Self::SecondaryLags(provider, _)
            | Self::SecondarySilent(provider)
            | Self::SlowPublication(provider, _) => Some(provider),
            _ => None,
        }
    }

    /// The node that may not write the service's records.
    pub fn locked_out(&self, app: App) -> Option<Seat> {
        match *self {
            Self::WrongKey(node) => Some(node),
            Self::NoRight(node, scope) if scope.covers(app) => Some(node),
            _ => None,
        }
    }

    pub fn kills_watchdog(&self) -> Option<(App, Region)> {
        match *self {
            Self::WatchdogOff(app, region) | Self::Reboot(app, region) => Some((app, region)),
            _ => None,
        }
    }

    pub fn kills_database(&self) -> Option<(App, Region)> {
        match *self {
            Self::DatabaseDead(app, region)
            | Self::DatabaseDeaf(app, region)
            | Self::Reboot(app, region) => Some((app, region)),
            _ => None,
        }
    }

    /// The database that takes no writes.
    pub fn stops_database(&self) -> Option<(App, Region)> {
        match *self {
            Self::DatabaseStuck(app, region) => Some((app, region)),
            _ => self.kills_database(),
        }
    }

    /// The database's machine that it aims at.
    pub fn host(&self) -> Option<(App, Region)> {
        match *self {
            Self::WatchdogOff(app, region)
            | Self::WatchdogCut(app, region)
            | Self::WatchdogApart(app, region)
            | Self::WatchdogDisk(app, region) => Some((app, region)),
            _ => self.stops_database(),
        }
    }

    pub fn stops_replication(&self) -> bool {
        matches!(self, Self::ReplicationStalls | Self::TableDown(_))
    }
}

impl Command {
    /// Whether it can change the state of this service.
    pub fn concerns(&self, app: App) -> bool {
        match *self {
            Self::Apply(own, _)
            | Self::ApplyUnconfirmed(own, _)
            | Self::Remove(own)
            | Self::RemoveFences(own)
            | Self::Switch(own, _)
            | Self::Override(own, ..)
            | Self::Abort(own)
            | Self::Approve(own)
            | Self::Retry(own)
            | Self::Skip(own)
            | Self::SkipChecks(own)
            | Self::Hold(own, _)
            | Self::Release(own)
            | Self::DeclareOutage(own, _)
            | Self::PauseFence(own)
            | Self::ResumeFence(own)
            | Self::Forget(own, _)
            | Self::Rollout(own, ..)
            | Self::PauseRollout(own)
            | Self::ResumeRollout(own)
            | Self::AbortRollout(own) => own == app,
            Self::Freeze(scope)
            | Self::FreezeFor(scope, _)
            | Self::Unfreeze(scope)
            | Self::Deploy(scope, ..)
            | Self::Finish(scope, _)
            | Self::Home(scope) => scope.covers(app),
            Self::Drain(_)
            | Self::DrainFor(..)
            | Self::Undrain(_)
            | Self::DrainServer(..)
            | Self::UndrainServer(..) => true,
            Self::Drill(_)
            | Self::Lead(_)
            | Self::AddMember
            | Self::RemoveMember(_)
            | Self::ReplaceMember(_)
            | Self::HoldVersion
            | Self::TakeVersion
            | Self::Backup => false,
        }
    }

    pub fn changes_members(&self) -> bool {
        matches!(
            self,
            Self::AddMember | Self::RemoveMember(_) | Self::ReplaceMember(_)
        )
    }
}
