//! What an incident keeps of one service. It has its own copy of each switch, because a service forgets its old ones.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use quorate_rules::{
    ENDLESS, Epoch, LagBound, LogTime, Moment, NameserverLine, Placement, Procedure, Rule,
    ServiceState, Spans, Stamp, Switch, SwitchStatus, Tally,
};
use serde::{Deserialize, Serialize};

use crate::incident::periods::Periods;
use crate::incident::waves::{Wave, Waves};

/// How many decisions are kept: the first ones, and the newest.
const MOVES_LIMIT: usize = 6;

/// Of how many relapses the times are kept.
const RELAPSES_LIMIT: usize = 4;

/// How many nameservers a decision names.
const NAMESERVERS_LIMIT: usize = 16;

/// A failover that has not come this long after the verdict is held by a rule.
pub(super) const HELD_AFTER: Duration = Duration::from_secs(3);

/// The outage of one region for one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Impact {
    pub first_failure: Moment,
    /// Why a probe failed.
    pub reason: String,
    /// When the cluster learnt of it. That is the first verdict "down", if there was one in time.
    pub verdict: Moment,
    pub tally: Tally,
    /// How often the verdict on the region became "down" again.
    pub relapses: u32,
    /// The first of those times, in cluster version 0.
    pub first_relapses: Vec<Relapse>,
    /// When the region was up again, or removed.
    pub ended: Option<Moment>,
    /// It ended because a person removed the region or the service.
    pub is_removed: bool,
    /// It ended because the records leave out the region's dead addresses.
    pub is_worked_around: bool,
    /// The longest TTL of the records, in seconds; `None` if there are none.
    pub ttl: Option<u32>,
    /// Whether live regions or addresses had traffic too, so that only some users got the dead one.
    pub is_partial: bool,
    /// The first rule that held the failover.
    pub held_by: Option<Rule>,
    /// The decisions of the outage, and the way back.
    pub moves: Vec<Move>,
    pub omitted_moves: u32,
    /// Until when users may get the region's addresses.
    pub(crate) exposed_until: u64,
    pub(crate) affected: Periods,
    /// The newest decision that was looked at.
    pub(crate) epoch: Epoch,
    /// From version 1 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) waves: Option<Box<Waves>>,
    /// The TTL of the records, if `ttl` is what was left of an earlier, higher one. From version 2 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub set_ttl: Option<u32>,
}

/// The region was up, and failed again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relapse {
    pub recovered: Moment,
    pub first_failure: Moment,
    pub verdict: Moment,
}

/// A decision in an incident, and how it reached users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    pub epoch: Epoch,
    /// The word of its cause.
    pub cause: String,
    /// The operator; empty if the cluster decided.
    pub by: String,
    pub to: Placement,
    /// That region was drained.
    pub is_last_resort: bool,
    pub status: SwitchStatus,
    pub decided: Moment,
    pub written: Option<Moment>,
    pub nameservers: Vec<NameserverChange>,
    pub lost_writes: Option<Box<LagBound>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub procedure: Option<Box<Procedure>>,
}

/// When a nameserver was first seen to answer a decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameserverChange {
    pub server: String,
    /// `None` while it is silent, or has an old answer.
    pub at: Option<Moment>,
    /// For how many records it had the new answer then.
    records: usize,
}

/// For how long the region or a server was down for any of these services, from the elapsed time `since` on.
pub(crate) fn down_time<'i>(
    impacts: impl Iterator<Item = &'i Impact>,
    since: u64,
    now: Moment,
) -> Duration {
    let spans: Spans = impacts.flat_map(Impact::down_spans).collect();
    let mut spans = spans.since(since);
    spans.end_at(now.elapsed);
    Duration::from_millis(spans.iter().map(|span| span.end - span.start).sum())
}

impl Impact {
    /// Its waves. Where some are forgotten, the time between them counts too.
    fn down_spans(&self) -> Vec<Range<u64>> {
        match self.waves.as_deref() {
            Some(waves) if waves.omitted == 0 && !waves.spans.is_empty() => {
                waves.spans.iter().collect()
            }
            _ => {
                let end = self.ended.map_or(ENDLESS, |ended| ended.elapsed);
                std::iter::once(self.first_failure.elapsed..end).collect()
            }
        }
    }

    /// The last wave that began before this elapsed time.
    pub(crate) fn wave_before(&self, time: u64) -> Option<Range<u64>> {
        let spans = self.down_spans().into_iter();
        let earlier = spans.filter(|span| span.start <= time);
        earlier.max_by_key(|span| span.start)
    }

    /// When the last wave began.
    pub fn last_failure(&self) -> Moment {
        let last = self.wave_before(ENDLESS);
        last.map_or(self.first_failure, |wave| self.verdict.moved_to(wave.start))
    }

    /// `ttl` is the highest one that a nameserver may answer now.
    pub(super) fn note_set_ttl(&mut self, ttl: u32) {
        let highest = self.set_ttl.map_or(ttl, |earlier| earlier.max(ttl));
        self.set_ttl = (Some(highest) < self.ttl).then_some(highest);
    }

    /// Its decisions, and how many more there were. Those for which it has no room come from the service, while that has them.
    pub fn all_moves(&self, service: Option<&ServiceState>) -> (Vec<Move>, u32) {
        let mut moves = self.moves.clone();
        let (Some(service), [.., before, last], 1..) =
            (service, &self.moves[..], self.omitted_moves)
        else {
            return (moves, self.omitted_moves);
        };
        let is_omitted =
            |switch: &&Switch| before.epoch < switch.epoch && switch.epoch < last.epoch;
        let mut omitted = self.omitted_moves;
        for switch in service.switches().filter(is_omitted) {
            moves.insert(self.moves.len() - 1, Move::recalled(switch, before.decided));
            omitted = omitted.saturating_sub(1);
        }
        (moves, omitted)
    }

    /// For how long users were sent to the dead region: from the first failed probe until the last nameserver had changed and
    /// the TTL had passed, or until the region was up again.
    pub fn affected(&self, now: Moment) -> Duration {
        self.affected.sum(0, now.elapsed)
    }

    pub fn affects_users(&self, now: Moment) -> bool {
        self.affected.goes_on(now.elapsed)
    }

    /// The first waves. There is one at least.
    pub fn first_waves(&self) -> Vec<Wave> {
        if let Some(waves) = self.waves.as_ref().filter(|waves| waves.count() > 0) {
            return waves.list(self.verdict);
        }
        let has_verdict = self
            .waves
            .as_ref()
            .is_none_or(|waves| !waves.verdicts.is_empty());
        let first = Wave {
            after: None,
            first_failure: self.first_failure,
            verdict: has_verdict.then_some(self.verdict),
            ..Wave::default()
        };
        let later = self.first_relapses.iter().map(|relapse| Wave {
            after: Some(relapse.recovered),
            first_failure: relapse.first_failure,
            verdict: Some(relapse.verdict),
            ..Wave::default()
        });
        std::iter::once(first).chain(later).collect()
    }

    /// How many waves came after the first.
    pub fn later_waves(&self) -> u32 {
        self.waves
            .as_ref()
            .map_or(self.relapses, |waves| waves.count().saturating_sub(1))
    }

    /// The servers that died. None if the whole region did.
    pub fn dead_servers(&self) -> impl Iterator<Item = IpAddr> {
        let partial = self.waves.iter().filter(|waves| !waves.is_whole);
        partial.flat_map(|waves| waves.servers.iter().copied())
    }

    /// Ends it with the times of one site's streak of failures, which count from `earliest` on.
    pub(super) fn date_by(&mut self, streak: &Range<u64>, earliest: u64) {
        let began = streak.start.max(earliest).min(self.first_failure.elapsed);
        self.first_failure = self.verdict.moved_to(began);
        self.ended = Some(self.verdict.moved_to(streak.end.max(began)));
    }

    /// Takes its waves out. One from cluster version 0 gets them from its verdicts, of which `down_since` is the present one.
    pub(crate) fn take_waves(&mut self, down_since: Option<LogTime>) -> Waves {
        if let Some(waves) = self.waves.take() {
            return *waves;
        }
        let known = self.first_waves();
        let ends = known
            .iter()
            .skip(1)
            .map(|next| next.after)
            .chain([self.ended]);
        let span = |(wave, end): (&Wave, Option<Moment>)| {
            wave.first_failure.elapsed..end.map_or(ENDLESS, |end| end.elapsed)
        };
        let mut waves = Waves {
            spans: known.iter().zip(ends).map(span).collect(),
            verdicts: known.iter().filter_map(|wave| wave.verdict).collect(),
            down_since: Some(down_since.unwrap_or_default()),
            is_whole: true,
            ..Waves::default()
        };
        waves.omitted = self
            .relapses
            .saturating_add(1)
            .saturating_sub(waves.count());
        waves
    }

    /// Goes on with a further outage.
    pub(crate) fn relapse(&mut self, next: &Self) {
        self.is_removed = false;
        self.is_worked_around = false;
        if next.waves.is_some() {
            self.waves = Some(Box::new(self.take_waves(None)));
            self.ended = None;
            return;
        }

        if let Some(recovered) = self.ended.take()
            && self.first_relapses.len() < RELAPSES_LIMIT
        {
            self.first_relapses.push(Relapse {
                recovered,
                first_failure: next.first_failure.max(recovered),
                verdict: next.verdict,
            });
        }
        self.relapses = self.relapses.saturating_add(1);
        self.exposed_until = next.exposed_until;
    }

    /// A person has removed the region or the service.
    pub(crate) fn end_by_removal(&mut self, now: Moment) {
        if self.ended.is_none() {
            self.ended = Some(now);
            self.is_removed = true;
            self.affected.expect(now.elapsed, 0, now.elapsed);
            if let Some(waves) = &mut self.waves {
                waves.spans.end_at(now.elapsed);
            }
        }
    }

    /// The times that no new count covers, because the region was out of the file after them.
    pub(crate) fn affected_before_count(&self) -> Spans {
        let mut spans = self.affected.spans();
        spans.end_at(self.waves.as_ref().map_or(0, |waves| waves.since));
        spans
    }

    pub(crate) fn add_move(&mut self, switch: &Switch, decided: Moment) {
        if self.moves.len() >= MOVES_LIMIT {
            self.moves.pop();
            self.omitted_moves = self.omitted_moves.saturating_add(1);
        }
        self.moves.reserve_exact(1);
        self.moves.push(Move::new(switch, decided));
    }
}

impl Move {
    fn new(switch: &Switch, decided: Moment) -> Self {
        Self {
            epoch: switch.epoch,
            cause: switch.cause.word().to_owned(),
            by: switch.cause.by().to_owned(),
            to: switch.placement(),
            is_last_resort: switch.is_last_resort(),
            status: SwitchStatus::Authorised,
            decided,
            written: None,
            nameservers: vec![],
            lost_writes: switch.evidence.lost_writes().cloned().map(Box::new),
            procedure: switch.procedure.clone(),
        }
    }

    /// From a switch that has ended. `earlier` is any moment before it.
    fn recalled(switch: &Switch, earlier: Moment) -> Self {
        let moment = |stamp: Stamp| Moment {
            elapsed: earlier
                .elapsed
                .saturating_add(stamp.wall.saturating_sub(earlier.wall)),
            wall: stamp.wall,
        };
        let mut recalled = Self::new(switch, moment(switch.authorised));
        recalled.status = switch.status();
        recalled.written = switch.written.map(moment);
        recalled.note_steps(switch);
        if let Some(answered) = switch.answered() {
            recalled.note_answers(&switch.evidence.get().answers, moment(answered));
        }
        recalled
    }

    /// As [`Switch::is_without_effect`].
    pub fn is_without_effect(&self) -> bool {
        self.procedure
            .as_ref()
            .is_some_and(|it| it.took_effect.is_none())
    }

    /// A promotion replaces the estimate of the lost writes.
    pub(crate) fn note_steps(&mut self, switch: &Switch) {
        if self.procedure != switch.procedure {
            self.procedure.clone_from(&switch.procedure);
        }
        if self.lost_writes.as_deref() != switch.lost_writes() {
            self.lost_writes = switch.lost_writes().cloned().map(Box::new);
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        matches!(
            self.status,
            SwitchStatus::Authorised | SwitchStatus::Written
        )
    }

    pub(crate) fn note_answers(&mut self, lines: &[NameserverLine], now: Moment) {
        let servers: BTreeSet<_> = lines.iter().map(|line| &line.server).collect();
        for server in servers {
            let is_known = self.nameservers.iter().any(|it| it.server == *server);
            if !is_known && self.nameservers.len() < NAMESERVERS_LIMIT {
                self.nameservers.reserve_exact(1);
                self.nameservers.push(NameserverChange {
                    server: server.clone(),
                    at: None,
                    records: 0,
                });
            }
        }

        for change in &mut self.nameservers {
            let mut its_lines = lines.iter().filter(|line| line.server == change.server);
            let records = its_lines.clone().filter(|line| line.agrees).count();
            if its_lines.any(NameserverLine::contradicts) {
                change.at = None;
                change.records = 0;
            } else if records > change.records {
                change.at = Some(now);
                change.records = records;
            }
        }
    }
}
