//! Whether users are sent to a region, and so what its outage means for them.

use quorate_rules::{
    Clock, ENDLESS, LogTime, NameserverLine, Progress, RecordDelivery, RegionName, Sabotage,
    ServiceState, Switch, SwitchStatus, TargetName, Version,
};

use crate::incident::impact::{Impact, Move};

/// Whether there is a decision, or the leader has found values of the file in records that it cannot adopt.
pub(crate) fn are_answers_known(service: &ServiceState) -> bool {
    service.placement().is_some() || service.delivery().is_replaced()
}

/// Whether a nameserver may answer the region now. Where Quorate writes no record, that is taken from the decision.
pub(crate) fn sends_users_to(
    service: &ServiceState,
    region: &RegionName,
    version: Version,
    now: LogTime,
) -> bool {
    let is_placed = service.placement().is_some_and(|it| it.has(region));
    let answers_it = |record: &RecordDelivery| {
        if let Some(change) = record.change() {
            if let Some(set_to) = &change.region {
                return set_to == region;
            }
            // The change has replaced what the provider held. Only a later write can add to its targets.
            if change.has_all_targets() {
                let may_be_sent = is_placed && record.progress() != Progress::Unsent;
                return may_be_sent || record.regions_under_way().any(|its| its == region);
            }
        }
        is_placed
            || !has_left_past(service, record, version, now)
                && !record.has_moved_unseen()
                && record.regions().any(|its| its == region)
    };
    let by_decisions = match service.delivery().records() {
        [] => is_placed,
        records => records.iter().any(answers_it),
    };
    has_target(service, &TargetName::region(region), by_decisions)
}

/// Whether a record has a target. `by_decisions` says so for the records that nobody else has changed.
pub(crate) fn has_target(service: &ServiceState, target: &TargetName, by_decisions: bool) -> bool {
    let delivery = service.delivery();
    by_decisions && !delivery.is_replaced() || delivery.found_targets().any(|found| found == target)
}

/// Whether the earlier decisions of a record count as gone, although not every nameserver has answered the last one.
///
/// A nameserver that stays silent sends no user anywhere. A record that others have changed will never answer the decision, so only
/// [what its nameservers do answer](super::late_nameservers::is_contradicted_with) counts.
fn has_left_past(
    service: &ServiceState,
    record: &RecordDelivery,
    version: Version,
    now: LogTime,
) -> bool {
    let lacks_only_silent = (service.is_late(record, now) || record.has_moved_unseen())
        && !record.answers().is_empty()
        && !record.answers().iter().any(NameserverLine::contradicts);
    let is_overwritten = record.is_held() && record.change().is_some();
    lacks_only_silent || is_overwritten && !version.hashes_telling()
}

/// Whether no nameserver answers an earlier decision.
pub(crate) fn is_published(service: &ServiceState, version: Version, now: LogTime) -> bool {
    let mut records = service.delivery().records().iter();
    records.all(|record| {
        record.progress() == Progress::Answered || has_left_past(service, record, version, now)
    })
}

/// Until when resolvers may keep a region that traffic has left; 0 if it never had any.
pub(super) fn cached_until(service: &ServiceState, region: &RegionName, clock: &Clock) -> u64 {
    let mut left = None;
    for switch in service
        .switches()
        .filter(|switch| switch.took_effect().is_some())
    {
        if switch.placement().has(region) {
            return left.map_or(0, |at| expiry(clock, at, service.longest_ttl()));
        }
        left = switch.answered().map(|stamp| stamp.at).or(left);
    }
    0
}

fn expiry(clock: &Clock, answered: LogTime, ttl: Option<u32>) -> u64 {
    if Sabotage::IgnoreCaches.active() {
        return clock.moment(answered).elapsed;
    }
    let ttl = u64::from(ttl.unwrap_or_default()) * 1_000;
    clock.moment(answered).elapsed.saturating_add(ttl)
}

impl Impact {
    /// Notes until when users get the dead region.
    pub(super) fn follow_users(
        &mut self,
        service: &ServiceState,
        region: &RegionName,
        clock: &Clock,
        now: LogTime,
    ) {
        if self.ended.is_some() {
            self.exposed_until = 0;
        } else if sends_users_to(service, region, Version::V0, now) {
            self.exposed_until = ENDLESS;
            // Resolvers keep an answer for the TTL that it had, whatever a newer file says.
            self.ttl = self.ttl.max(service.longest_ttl());
            if let Some(placement) = service.placement() {
                self.is_partial &= placement
                    .regions()
                    .any(|it| service.is_live(it) || service.is_partly_up(it));
            }
        } else if self.exposed_until == ENDLESS && service.placement().is_some() {
            self.exposed_until = expiry(clock, now, self.ttl);
        }
    }

    /// Copies new decisions, and the progress of those that are open.
    pub(super) fn follow_switches(
        &mut self,
        service: &ServiceState,
        region: &RegionName,
        clock: &Clock,
        now: LogTime,
    ) {
        let is_new = |switch: &&Switch| switch.epoch > self.epoch;
        let new: Vec<_> = service.switches().take_while(is_new).collect();
        for switch in new.into_iter().rev() {
            let is_way_back = self.awaits_way_back(region) && switch.placement().has(region);
            if self.ended.is_none() || is_way_back {
                let mut decided = clock.moment(switch.authorised.at);
                // It may have been pending since an earlier term, whose times the clock cannot tell.
                if switch.procedure.is_some() {
                    decided.wall = switch.authorised.wall;
                }
                self.add_move(switch, decided);
            }
        }
        self.epoch = service.newest_epoch();

        for open in self.moves.iter_mut().filter(|it| it.is_open()) {
            let Some(switch) = service.switches().find(|it| it.epoch == open.epoch) else {
                open.status = SwitchStatus::Superseded;
                continue;
            };
            open.status = switch.status();
            open.note_steps(switch);
            if let Some(written) = switch.written {
                open.written.get_or_insert(clock.moment(written.at));
            }
            let seen = switch.answered().map_or(now, |stamp| stamp.at);
            open.note_answers(&switch.evidence.get().answers, clock.moment(seen));
        }
    }

    pub(super) fn has_moves_ahead(&self, region: &RegionName) -> bool {
        self.moves.iter().any(Move::is_open) || !self.is_removed && self.awaits_way_back(region)
    }

    /// Whether the region lost its traffic in the outage, and has not got it back.
    pub(crate) fn awaits_way_back(&self, region: &RegionName) -> bool {
        let last = self
            .moves
            .iter()
            .rfind(|it| it.status != SwitchStatus::Simulated && !it.is_without_effect());
        !self.affected.sum(0, ENDLESS).is_zero() && last.is_some_and(|last| !last.to.has(region))
    }
}
