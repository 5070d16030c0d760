//! What a judge sees of one service, and what the manual lets one expect of it.

use std::ops::Deref;

use quorate::proto::v1 as pb;

use super::court::{Excuse, unless};
use super::quorum::is_blind_unawares;
use super::scene::Scene;
use crate::simulation::clients::seen::{Call, News, Poll, Service};
use crate::simulation::clock::time_of;
use crate::simulation::play::BEGIN;
use crate::simulation::script::file::{DATABASE_INTERVAL, STEP_TIMEOUT, WINDOW};
use crate::simulation::script::{
    App, Command, Fault, Provider, Region, Seat, Servers, ServiceFile,
};
use crate::simulation::world::actions::name_of;
use crate::simulation::world::providers::SentWrite;
use crate::simulation::world::records::{StoredRecord, Traffic};
use crate::simulation::world::servers::{Deployment, Health};

/// A leader hands over at most twice a minute, and needs some seconds to find a successor.
pub const HANDOVER: u64 = 30_000 + 7_000;
/// The longest pause after a provider's error, and a call that is still under way.
const RETRY_PAUSE: u64 = 15_000 + 4_000;
/// Each node reads each zone and checks each action once a minute, and they take turns.
pub const CHECK_PERIOD: u64 = 75_000;

pub struct Case<'a> {
    pub scene: &'a Scene<'a>,
    pub app: App,
    pub service: &'a Service,
    pub file: &'a ServiceFile,
    pub poll: Poll,
    pub deployment: &'a Deployment,
    pub health: Health,
    /// The servers whose present probes must have passed at a majority.
    pub proven: Servers,
}

/// Where users are sent: by a record, or by the nodes' answers if the service has none.
#[derive(Clone, Copy)]
pub struct Route<'a> {
    pub record: Option<(Provider, &'a StoredRecord)>,
    pub traffic: Traffic,
}

/// A switch that the API shows for the first time.
pub struct Decision<'a> {
    pub switch: &'a pb::Switch,
    pub cause: &'a str,
    pub at: u64,
    pub before: Traffic,
    pub after: Traffic,
}

impl Route<'_> {
    pub fn name(&self) -> &'static str {
        self.record
            .map_or("the nodes", |(provider, _)| provider.name())
    }

    pub fn is_edited(&self) -> bool {
        self.record
            .and_then(|(_, record)| record.held())
            .is_some_and(|held| held.fence.is_none())
    }
}

impl Decision<'_> {
    /// Whether no person asked for this switch at this time.
    pub fn is_automatic(&self) -> bool {
        [
            "failover",
            "degraded",
            "failback",
            "leave",
            "join",
            "addresses",
            "drain",
            "rollout",
            "take-back",
            "practice",
            "spread",
            "short",
        ]
        .contains(&self.cause)
    }
}

impl<'a> Deref for Case<'a> {
    type Target = Scene<'a>;

    fn deref(&self) -> &Scene<'a> {
        self.scene
    }
}

impl<'a> Case<'a> {
    /// By default three times what the providers say, and a minute at least.
    pub fn max_publication(&self) -> u64 {
        let usual = self.world.cluster.time("publication").unwrap_or(0);
        let written = self.file.settings.time("max_publication");
        written.unwrap_or((3 * usual).max(60_000))
    }

    pub fn records(&self) -> impl Iterator<Item = (Provider, &'a StoredRecord)> {
        self.scene.world.records.of(self.app)
    }

    /// The decision in effect, as the API shows it.
    pub fn decided(&self) -> Option<Traffic> {
        self.poll.primary?;
        Some(self.service.traffic_of(self.service.in_effect(u64::MAX)?))
    }

    pub fn routes(&self) -> Vec<Route<'a>> {
        if self.file.providers.is_empty() {
            return Vec::from_iter(self.decided().map(|traffic| Route {
                record: None,
                traffic,
            }));
        }
        let route = |record: (Provider, &'a StoredRecord)| {
            Some(Route {
                record: Some(record),
                traffic: record.1.held()?.traffic,
            })
        };
        self.records().filter_map(route).collect()
    }

    pub fn decision(&self, epoch: u64) -> Option<Decision<'a>> {
        let switch = self.service.switches.get(&epoch)?;
        let before = self
            .service
            .in_effect(epoch - 1)
            .map(|before| self.service.traffic_of(before));
        Some(Decision {
            switch,
            cause: &switch.cause,
            at: time_of(switch.authorised_at),
            before: before.unwrap_or_default(),
            after: self.service.traffic_of(switch),
        })
    }

    pub fn decisions(&self) -> impl Iterator<Item = Decision<'a>> {
        self.seen.news.iter().filter_map(|news| match news {
            News::Decision(app, epoch) if *app == self.app => self.decision(*epoch),
            _ => None,
        })
    }

    /// Whether it is a person's switch that has given way to a change of servers, and goes on behind that.
    pub fn is_repetition(&self, decision: &Decision<'_>) -> bool {
        let mut earlier = self.service.switches.range(..decision.switch.epoch).rev();
        let (Some((_, overtaking)), Some((_, first))) = (earlier.next(), earlier.next()) else {
            return false;
        };
        decision.cause == "manual"
            && first.cause == "manual"
            && first.without_effect
            && first.to == decision.switch.to
            && overtaking.authorised_at == decision.switch.authorised_at
    }

    pub fn writes(&self) -> impl Iterator<Item = &'a SentWrite> {
        self.scene
            .writes
            .iter()
            .filter(|write| write.app == self.app && write.at > self.service.born_at)
    }

    /// The calls that may have changed the service since then.
    pub fn calls_since(&self, then: u64) -> impl Iterator<Item = &'a Call> {
        self.scene
            .seen
            .calls
            .iter()
            .filter(move |call| call.command.concerns(self.app) && call.may_act_since(then))
    }

    pub fn was_commanded(&self, then: u64) -> bool {
        self.calls_since(then).next().is_some()
    }

    pub fn has_same_file(&self, then: u64) -> Result<(), Excuse> {
        let changes_file = |call: &Call| {
            matches!(
                call.command,
                Command::Apply(..) | Command::ApplyUnconfirmed(..) | Command::Remove(_)
            )
        };
        unless(
            self.service.file_since() > then || self.calls_since(then).any(changes_file),
            "the file changes",
        )
    }

    /// The files that can have been in force in this life. No read shows one that the next replaced at once.
    pub fn possible_files(&self) -> impl Iterator<Item = ServiceFile> {
        let read = self.service.files.iter().map(|(_, file)| file.clone());
        let sent = self
            .calls_since(self.service.born_at)
            .filter_map(|call| match &call.command {
                Command::Apply(_, change) | Command::ApplyUnconfirmed(_, change) => Some(change),
                _ => None,
            })
            .map(|change| self.deployment.file.with(change));
        read.chain(sent)
    }

    /// Whether somebody else has changed a record or its fence since then.
    pub fn was_edited(&self, then: u64) -> bool {
        self.records().any(|(_, record)| {
            record.edits().any(|edit| edit.at >= then) || record.fence_edited_at >= Some(then)
        })
    }

    /// Whether such a change may have been in force since then. It ends when Quorate has written the record, and read it again.
    pub fn had_edit(&self, then: u64) -> bool {
        self.records().any(|(_, record)| {
            let edits = record.edits().map(|edit| edit.at);
            edits
                .chain(record.fence_edited_at)
                .max()
                .is_some_and(|edited| {
                    let rewritten = record.rewritten_after(edited);
                    record.was_fence_raised
                        || rewritten.is_none_or(|at| at + self.file.reconcile() > then)
                })
        })
    }

    /// Whether each read since then says so.
    pub fn was_always(&self, then: u64, holds: impl Fn(&Poll) -> bool) -> bool {
        self.service.born_at < then && self.service.polls_since(then).iter().all(holds)
    }

    pub fn is_dead(&self, region: Region) -> bool {
        !self.file.of(region).is_empty() && self.health.dead.contains(self.file.of(region))
    }

    pub fn sound(&self) -> Servers {
        self.proven - self.health.troubled - self.poll.drained_servers
    }

    pub fn is_sound(&self, region: Region) -> bool {
        self.sound().contains(self.file.of(region))
    }

    pub fn is_drained(&self, region: Region) -> bool {
        self.poll.drained.meets(region.servers())
    }

    pub fn others(&self, region: Region) -> impl Iterator<Item = Region> {
        (self.file.servers - region.servers()).regions()
    }

    /// Whether no rule about grey failure can hold a move to this region.
    pub fn is_clean(&self, region: Region) -> bool {
        self.poll.up.meets(region.servers()) && self.are_clean(self.file.of(region))
    }

    pub fn are_clean(&self, servers: Servers) -> bool {
        let checks = if self.file.has_tolerance { 105 } else { 25 };
        let memory = checks * self.file.interval;
        // A node needs 20 checks after its start to call a region clean.
        let of_database = if self.file.has("database_probe") {
            DATABASE_INTERVAL
        } else {
            0
        };
        let warming_since = self.ago(25 * self.file.interval.max(of_database));
        let is_warm = self.service.file_since() < warming_since && !self.was_shaken(warming_since);
        self.sound().contains(servers)
            && self.deployment.were_sound(servers, self.last(memory))
            && (!self.file.has_tolerance
                || is_warm && !self.had_fault(memory, |fault| matches!(fault, Fault::Blind(_))))
    }

    /// Whether the gates must let traffic into this region.
    pub fn has_open_gates(&self, region: Region) -> bool {
        let is_outage = self
            .poll
            .primary
            .is_none_or(|primary| self.health.troubled.meets(self.file.of(primary)));
        let is_new = self.service.file_since() > self.ago(5_000)
            || self
                .service
                .switches_since(self.ago(5_000))
                .any(|switch| !switch.without_effect);
        let is_table_ready = (!self.had_fault(8_000, Fault::stops_replication)
            || self.has_logged_disaster())
            && self.world.replication_delay() < 1_000;
        let is_gate_ready = !self.had_fault(5_000, |fault| matches!(fault, Fault::ActionFails(scope, action) if scope.covers(self.app) && action.name() == "lag"));
        let is_replica = self
            .world
            .actions
            .databases
            .get(&self.app)
            .is_none_or(|databases| {
                // Nobody can measure the lag behind a dead primary. The manual counts from the last measurement, with elections.
                let has_measurement = !is_outage
                    || self.service.verdict.blocked_by.as_deref() != Some("gate:action")
                    || self.is_first_trouble();
                has_measurement
                    && !self.had_fault(5_000, |fault| {
                        fault
                            .kills_database()
                            .is_some_and(|(app, _)| app == self.app)
                    })
                    && self.poll.primary.is_some_and(|primary| {
                        databases.follows(&name_of(region), &name_of(primary))
                    })
            });
        (!self.file.has("table") || is_table_ready && !is_new)
            && (!self.file.has_gate() || is_gate_ready && is_replica && !is_new)
    }

    /// Whether a calm cluster saw the primary die with its table. Then the lag is known, whatever happens to the nodes later.
    fn has_logged_disaster(&self) -> bool {
        let faults = &self.world.faults;
        let stops: Vec<_> = faults.times(Fault::stops_replication).collect();
        let (Some(primary), [stop]) = (self.poll.primary, &stops[..]) else {
            return false;
        };
        let calm = stop.start.saturating_sub(8_000)..stop.start + 3_000;
        let mut troubles = faults.times(Fault::disturbs_consensus);
        faults.has(&Fault::TableDown(primary))
            && calm.end < self.now
            && troubles.all(|time| time.start > calm.end + self.file.detection())
            && self.world.nodes_changed_at < calm.start
            && self.service.switches_since(calm.start).next().is_none()
            && self
                .deployment
                .were_dead(self.file.of(primary), calm.end..self.now)
            && self
                .has_same_file(calm.start)
                .and(self.has_right_clocks())
                .is_ok()
    }

    /// Whether only one thing has happened to the service and its cluster.
    pub fn is_first_trouble(&self) -> bool {
        self.deployment.history.len() <= 2
            && self.world.faults.times(|_| true).count() == 1
            && self.service.switches.len() == 1
            && !self.was_shaken(0)
            && self.seen.calls.len() == self.world.deployments.len()
    }

    pub fn may_spread(&self) -> bool {
        self.file.has("overload") && self.poll.is_overloaded
    }

    pub fn is_in_window(&self) -> bool {
        self.file.has("windows") && (WINDOW.start..WINDOW.end + 1_000).contains(&self.now)
    }

    /// Whether a voter of this site is blind, and cannot know. Its failures count, so the site has no opinion.
    fn has_misled_neighbour(&self, seat: Seat) -> bool {
        let site = self.voters().find(|it| it.seat == seat).map(|it| it.site);
        let mut neighbours = self.voters().filter(|it| Some(it.site) == site);
        neighbours.any(|it| is_blind_unawares(self, it.seat, &self.last(0)))
    }

    /// How long the cluster may need to turn what its sites see into a verdict.
    pub fn time_to_judge(&self) -> Result<u64, Excuse> {
        let time = self.time_to_log()?;
        let sees = |seat: Seat| {
            !self
                .world
                .faults
                .any(|fault| [Fault::Blind(seat), Fault::NoControls(seat)].contains(fault))
                && !self.has_misled_neighbour(seat)
        };
        unless(
            !self.has_majority(self.file.quorum(self.sites()), sees),
            "too few sites can see",
        )?;
        self.has_same_file(self.seen.read_at + 1)?;
        Ok(time + self.time_to_see_again())
    }

    /// How much longer it takes because a node has just been blind.
    pub fn time_to_see_again(&self) -> u64 {
        let was_blind = self.had_fault(10_000, |fault| {
            matches!(fault, Fault::Blind(_) | Fault::NoControls(_))
        });
        if was_blind {
            3_000 + self.file.recovery()
        } else {
            0
        }
    }

    /// How long it may need for a switch that the verdicts ask for. Windows are not considered.
    pub fn time_to_decide(&self) -> Result<u64, Excuse> {
        Ok(self.time_to_choose()? + self.time_for_steps()?)
    }

    /// The same for a switch without steps.
    pub fn time_to_choose(&self) -> Result<u64, Excuse> {
        unless(self.file.is_observed(), "Quorate only observes")?;
        let time = self.time_to_judge()?;
        unless(self.poll.is_frozen, "a freeze")?;
        unless(
            self.may_spread(),
            "traffic is spread over what dies in turn",
        )?;
        unless(
            self.was_commanded(self.seen.read_at),
            "a command is under way",
        )?;
        Ok(time)
    }

    pub fn time_for_steps(&self) -> Result<u64, Excuse> {
        if !self.file.has("steps") {
            return Ok(0);
        }
        let progress = self.service.verdict.step_progress.as_ref();
        unless(
            progress.is_some_and(|progress| progress.held_by.is_some()),
            "the steps wait for a person",
        )?;
        unless(
            self.had_fault(
                STEP_TIMEOUT,
                |fault| matches!(fault, Fault::ActionHangs(scope, _) if scope.covers(self.app)),
            ),
            "an action hangs",
        )?;
        let lease = if self.file.has_database() {
            self.longest_lease() * 11 / 10
        } else {
            0
        };
        // A switch waits this long for a watchdog's sign, for its confirmation and for its commit, before it asks for a person.
        let is_ailing = |fault: &Fault| fault.host().is_some_and(|(app, _)| app == self.app);
        let may_wait = self.file.has_database()
            && (self.had_fault(lease, is_ailing)
                || self.file.has("unwatched")
                || self
                    .calls_since(0)
                    .any(|call| call.command == Command::PauseFence(self.app)));
        let watchdog_timeouts = if may_wait {
            15_000 + 10_000 + 10_000
        } else {
            0
        };
        let promote_after = self.file.settings.time("promote_after").unwrap_or(0);
        Ok(self.time_to_log_steps() + lease + watchdog_timeouts + promote_after)
    }

    /// The start and the end of each step are commits, and so are the watchdogs' confirmations.
    pub fn time_to_log_steps(&self) -> u64 {
        5_000 + 3 * self.slowness()
    }

    pub fn longest_lease(&self) -> u64 {
        let of_earlier_life = if self.is_reborn() { 30_000 } else { 0 };
        self.service
            .files
            .iter()
            .map(|(_, file)| file.lease())
            .fold(of_earlier_life, u64::max)
    }

    /// Whether the service had another life before this one.
    pub fn is_reborn(&self) -> bool {
        self.service.born_at > BEGIN
    }

    /// How long it may need to write a decision. `is_urgent`: users are on a dead region.
    pub fn time_to_write(&self, route: Route<'_>, is_urgent: bool) -> Result<u64, Excuse> {
        let Some((provider, record)) = route.record else {
            return Ok(0);
        };
        let faults = &self.world.faults;
        unless(
            faults.any(|fault| fault.broken_api() == Some(provider)),
            "the provider fails",
        )?;
        unless(record.was_fence_raised, "the fence is ahead")?;
        unless(
            self.world.call_limit(provider).is_some()
                && self.world.requests.limited_at > Some(self.ago(60_000)),
            "the limit of calls is reached",
        )?;
        let may_write = |seat| !faults.any(|fault| fault.locked_out(self.app) == Some(seat));
        unless(!self.has_majority(0, may_write), "too few keys work")?;
        unless(
            !is_urgent && faults.any(|fault| fault.locked_out(self.app).is_some()),
            "no outage forces a handover",
        )?;

        let is_locked_out = |fault: &Fault| fault.locked_out(self.app).is_some();
        let has_failed = self.had_fault(RETRY_PAUSE, |fault| {
            fault.broken_api() == Some(provider) || is_locked_out(fault)
        });
        Ok(1_000
            + if has_failed {
                self.retry_pause(provider)
            } else {
                0
            }
            + if faults.any(is_locked_out) {
                HANDOVER
            } else {
                0
            })
    }

    /// How long the leader may wait after an error of this provider.
    pub fn retry_pause(&self, provider: Provider) -> u64 {
        if self.world.call_limit(provider).is_some() {
            60_000
        } else {
            RETRY_PAUSE
        }
    }

    /// How long the leader may need to notice what a record holds.
    pub fn time_to_read(&self, route: Route<'_>) -> u64 {
        let is_limited = route
            .record
            .is_some_and(|(provider, _)| self.world.call_limit(provider).is_some());
        self.file.reconcile() * 3 / 2 + if is_limited { 30_000 } else { 0 }
    }

    /// How long it may need for a move that ends no outage.
    pub fn time_to_improve(&self, route: Route<'_>) -> Result<u64, Excuse> {
        let time = self.time_to_decide()? + self.time_to_write(route, false)?;
        // A record that leads wholly elsewhere holds no other.
        let holds_others = |other: &Route<'_>| {
            other.is_edited()
                && (!other.traffic.servers.is_empty() || self.seen.has_last_releases_rules)
        };
        unless(
            route.is_edited() || self.routes().iter().any(holds_others),
            "somebody else wrote a record",
        )?;
        unless(
            self.records().any(|(_, record)| record.was_fence_raised),
            "the fence is ahead",
        )?;
        unless(self.poll.primary.is_none(), "the records are not adopted")?;
        Ok(time + self.time_for_late_write(route))
    }

    pub fn time_for_late_write(&self, route: Route<'_>) -> u64 {
        if route
            .record
            .is_some_and(|(_, record)| super::writes::holds_late_write(record))
        {
            self.time_to_read(route)
        } else {
            0
        }
    }

    /// The longest wait of these servers. It doubles each time that one of them leaves alone.
    pub fn longest_wait_of(&self, servers: Servers) -> u64 {
        let decisions = self
            .service
            .switches
            .keys()
            .filter_map(|epoch| self.decision(*epoch));
        let departures =
            decisions.filter(|it| (it.before.servers - it.after.servers).meets(servers));
        self.longest_steady()
            .max(self.file.steady << departures.count().saturating_sub(1).min(5))
    }

    /// The longest wait for a region that came back. It grows with the automatic switches of the last hour.
    pub fn longest_steady(&self) -> u64 {
        self.file.steady << self.service.switches.len().saturating_sub(1).min(2)
    }
}
