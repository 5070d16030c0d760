//! One record on its way to the decision in effect.
//!
//! ```text
//! Unsent ◀──▶ Pending ──▶ Held ◀──▶ Answered
//!                ▲──────────┴───────────┘ a new decision
//! ```
//! A record whose values belong to somebody else is *skipped*: it counts as answered, so that it holds no other record.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::evidence::NameserverLine;
use crate::decision::placement::Placement;
use crate::decision::target::TargetName;
use crate::delivery::high_ttl::HighTtl;
use crate::delivery::resets::Corrections;
use crate::delivery::unanswered::UnansweredWrites;
use crate::model::names::{Epoch, LogTime, RegionName};
use crate::model::record::Record;

/// What the leader found out about a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordReport {
    /// The record cannot be read or written.
    Failed { why: String },
    /// No write of this decision can have reached the provider. None is sent before [`Self::Sending`] is committed.
    Unsent,
    /// A write is about to be sent after all.
    Sending,
    /// The provider holds the decision.
    Held {
        /// What the provider answered to the write, for the evidence.
        receipt: String,
    },
    /// The provider held the decision, and somebody else changed the record.
    Changed(OutsideChange),
    /// What the nameservers answer. Empty if there are none to ask.
    ///
    /// From version 3 on also while the provider fails: then empty unless they agree on other values than it last showed.
    Answers(Vec<NameserverLine>),
    /// The fence is this cluster's, with a later epoch than the log knows. The nodes may have returned to an older snapshot.
    FenceAhead(Epoch),
    /// The TTL came back higher than it was written; `None` once it does not. From version 1 on.
    HighTtl(Option<HighTtl>),
    /// How long its provider usually needs to publish; `None` if that is no time worth knowing. From version 2 on.
    PublicationTime(Option<Duration>),
    /// The record keeps the foreign values of its last change, and the decision goes on without it. From version 3 on.
    Skipped,
}

/// What a person or another program made of a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutsideChange {
    /// In words.
    pub what: String,
    /// The region whose values it has. For a dead region, former values count too.
    pub region: Option<RegionName>,
    /// Whether the values are those of no region. Only a person may overwrite them.
    pub is_foreign: bool,
    /// The regions and servers of the file that users get from it. From version 2 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<TargetName>,
    /// Whether users get only values that the file does not know. From version 2 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_elsewhere: bool,
    /// Whether not even a person's switch can overwrite it, as when the name has become a CNAME. From version 3 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_out_of_reach: bool,
    /// The regions of `targets` that no nameserver answers yet. From version 3 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unpublished: Vec<RegionName>,
}

impl OutsideChange {
    /// Whether users get its targets, and no others.
    pub fn has_all_targets(&self) -> bool {
        self.is_elsewhere || !self.targets.is_empty()
    }
}

/// How far a record has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Progress {
    /// Certainly no write was sent.
    Unsent,
    /// A write may be under way, or applied already.
    Pending,
    /// The provider holds the decision.
    Held,
    /// Every nameserver answers it.
    Answered,
}

/// What is known of one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordDelivery {
    record: Record,
    progress: Progress,
    /// The last decision that the provider was seen to hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    held: Option<(Epoch, Placement)>,
    /// The regions of later, superseded decisions whose writes may have been applied. The newest is first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    under_way: Vec<RegionName>,
    /// The regions that the provider held before, and that a nameserver may still answer. The newest is first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lingering: Vec<RegionName>,
    /// The last usable answer of each nameserver, or why it gave none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    answers: Vec<NameserverLine>,
    /// Since when the nameservers have not answered the decision in effect. A new decision does not restart it, so an alarm stays on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    behind_since: Option<LogTime>,
    /// Why the last attempt failed. It outlasts a decision too: a provider that is down stays down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    change: Option<OutsideChange>,
    /// Whether the decision in effect goes on without it. From version 3 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_skipped: bool,
    /// The dead region to which it was reset when Quorate last corrected that, and when.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restored: Option<(RegionName, LogTime)>,
    /// How many corrections of the same outage came before that one. From version 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    earlier_restorations: Option<NonZeroU32>,
    /// From version 3 on.
    #[serde(default, skip_serializing_if = "UnansweredWrites::is_empty")]
    pub(crate) unanswered: UnansweredWrites,
    /// The epoch of its fence, if that was later than the decision in effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fence_ahead: Option<Epoch>,
    /// It outlasts a decision, because the next write most likely gets the same TTL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    high_ttl: Option<HighTtl>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    publication_time: Option<Duration>,
}

impl RecordDelivery {
    /// Whether the provider has not yet been seen to hold any decision.
    pub fn was_never_held(&self) -> bool {
        self.held.is_none()
    }

    /// A record that Quorate has not written yet.
    pub(crate) fn new(record: &Record) -> Self {
        Self {
            record: record.clone(),
            progress: Progress::Unsent,
            held: None,
            under_way: vec![],
            lingering: vec![],
            answers: vec![],
            behind_since: None,
            error: None,
            change: None,
            is_skipped: false,
            restored: None,
            earlier_restorations: None,
            unanswered: UnansweredWrites::default(),
            fence_ahead: None,
            high_ttl: None,
            publication_time: None,
        }
    }

    /// Sets out for a new decision. `before` is the one that it replaces, and `record` may have another TTL.
    pub(crate) fn begin(&mut self, record: &Record, before: Option<&Placement>, now: LogTime) {
        if let Some(before) = before
            && self.progress == Progress::Pending
        {
            put_first(&mut self.under_way, before.regions());
        }
        self.record = record.clone();
        self.progress = Progress::Pending;
        self.is_skipped = false;
        self.answers.clear();
        self.behind_since.get_or_insert(now);
    }

    pub(crate) fn fence_ahead(&self) -> Option<Epoch> {
        self.fence_ahead
    }

    /// Whether somebody has set it to this region.
    pub fn is_set_to(&self, region: &RegionName) -> bool {
        self.change
            .as_ref()
            .is_some_and(|change| change.region.as_ref() == Some(region))
    }

    /// Counts a correction. `outage` is since when the region is down.
    pub(crate) fn note_restored(&mut self, region: &RegionName, outage: LogTime, now: LogTime) {
        let earlier = self.corrections_since(region, outage);
        self.earlier_restorations = earlier.and_then(|earlier| NonZeroU32::new(earlier.count));
        self.restored = Some((region.clone(), now));
    }

    /// Those of the last outage in which the record was set to a dead region.
    pub fn corrections(&self) -> Option<Corrections<'_>> {
        let (region, last) = self.restored.as_ref()?;
        let earlier = self.earlier_restorations.map_or(0, NonZeroU32::get);
        Some(Corrections {
            region,
            count: earlier.saturating_add(1),
            last: *last,
        })
    }

    pub(crate) fn corrections_since(
        &self,
        region: &RegionName,
        since: LogTime,
    ) -> Option<Corrections<'_>> {
        self.corrections()
            .filter(|corrections| corrections.region == region && corrections.last >= since)
    }

    /// Has the nameservers asked once more.
    pub(crate) fn doubt_answers(&mut self, now: LogTime) {
        if self.progress == Progress::Answered && !self.is_skipped {
            self.progress = Progress::Held;
            self.answers.clear();
            self.behind_since = Some(now);
        }
    }

    pub(crate) fn mark_unsent(&mut self) {
        if self.progress == Progress::Pending {
            self.progress = Progress::Unsent;
        }
    }

    /// Takes a report about the decision of `epoch`, which is in effect.
    pub(crate) fn take(
        &mut self,
        report: &RecordReport,
        epoch: Epoch,
        placement: &Placement,
        now: LogTime,
    ) {
        match report {
            RecordReport::Failed { why } => self.error = Some(why.clone()),
            RecordReport::Unsent => self.mark_unsent(),
            RecordReport::Sending => self.progress = self.progress.max(Progress::Pending),
            RecordReport::Held { .. } => self.hold(epoch, placement),
            RecordReport::Changed(change) => {
                self.error = None;
                self.change = Some(change.clone());
                if change.has_all_targets() {
                    put_first(&mut self.lingering, self.under_way.iter());
                    self.under_way.clear();
                }
            }
            RecordReport::Answers(lines) if !self.is_held() => self.answers.clone_from(lines),
            RecordReport::Answers(lines) => self.take_answers(lines, now),
            RecordReport::FenceAhead(epoch) => self.fence_ahead = Some(*epoch),
            RecordReport::HighTtl(ttl) => self.high_ttl.clone_from(ttl),
            RecordReport::PublicationTime(time) => self.publication_time = *time,
            RecordReport::Skipped => self.skip(),
        }
    }

    /// Only its change says where it sends users from now on: no write of Quorate is left in it.
    fn skip(&mut self) {
        self.is_skipped = true;
        self.error = None;
        self.held = None;
        self.under_way.clear();
        self.answers.clear();
        self.finish();
    }

    pub(crate) fn hold(&mut self, epoch: Epoch, placement: &Placement) {
        self.error = None;
        let replaced = self.change.take();
        self.fence_ahead = None;
        let was_skipped = std::mem::take(&mut self.is_skipped);
        if self.is_held() && !was_skipped {
            return;
        }
        self.progress = Progress::Held;
        self.answers.clear();
        if let Some((_, before)) = self.held.replace((epoch, placement.clone())) {
            put_first(&mut self.lingering, before.regions());
        }
        put_first(&mut self.lingering, self.under_way.iter());
        self.under_way.clear();
        self.let_linger(replaced.as_ref());
    }

    /// Nameservers go on answering what others wrote until they have the decision that replaces it.
    pub(crate) fn let_linger(&mut self, change: Option<&OutsideChange>) {
        let targets = change.iter().flat_map(|change| &change.targets);
        let regions = targets.filter(|target| target.server.is_none());
        put_first(&mut self.lingering, regions.map(|target| &target.region));
    }

    fn take_answers(&mut self, lines: &[NameserverLine], now: LogTime) {
        // A lost packet does not take back what a nameserver has answered.
        let is_contradicted = lines.iter().any(NameserverLine::contradicts);
        if self.progress == Progress::Answered && !is_contradicted {
            return;
        }

        // For the same reason, silence keeps the server's last line. So its changing errors are not logged either.
        let best = |line: &NameserverLine| {
            let last = self.answers.iter().find(|last| last.server == line.server);
            match last {
                Some(last) if line.is_silent() => last.clone(),
                _ => line.clone(),
            }
        };
        self.answers = lines.iter().map(best).collect();

        if self.answers.iter().all(|line| line.agrees) {
            self.finish();
        } else {
            self.progress = Progress::Held;
            self.behind_since.get_or_insert(now);
        }
    }

    pub(crate) fn finish(&mut self) {
        self.progress = Progress::Answered;
        self.lingering.clear();
        self.behind_since = None;
    }

    pub fn record(&self) -> &Record {
        &self.record
    }

    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// Whether the decision in effect goes on without it, because its values are somebody else's.
    pub fn is_skipped(&self) -> bool {
        self.is_skipped
    }

    /// What others made of it, if only a person may overwrite that.
    pub fn foreign_change(&self) -> Option<&OutsideChange> {
        self.change.as_ref().filter(|change| change.is_foreign)
    }

    /// Whether the provider was seen to hold the decision in effect, or the record is skipped.
    pub fn is_held(&self) -> bool {
        self.progress >= Progress::Held
    }

    /// Whether the nameservers have left what the provider last showed, although no write is known to have arrived.
    pub fn has_moved_unseen(&self) -> bool {
        !self.is_held() && !self.answers.is_empty()
    }

    /// The epoch of the last decision that the provider was seen to hold.
    pub fn held_epoch(&self) -> Option<Epoch> {
        self.held.as_ref().map(|(epoch, _)| *epoch)
    }

    /// Where the provider sent traffic when the record was last read; `None` if that is not known.
    pub fn held_placement(&self) -> Option<Placement> {
        match &self.change {
            Some(change) => change.region.as_ref().map(Placement::whole),
            None => self.held.as_ref().map(|(_, placement)| placement.clone()),
        }
    }

    pub fn answers(&self) -> &[NameserverLine] {
        &self.answers
    }

    /// Why the record cannot be read or written.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    pub fn change(&self) -> Option<&OutsideChange> {
        self.change.as_ref()
    }

    pub fn high_ttl(&self) -> Option<&HighTtl> {
        self.high_ttl.as_ref()
    }

    /// How long its provider usually needs to publish.
    pub fn publication_time(&self) -> Option<Duration> {
        self.publication_time
    }

    pub(crate) fn behind_since(&self) -> Option<LogTime> {
        self.behind_since
    }

    /// Those of superseded decisions whose writes may have been applied.
    pub fn regions_under_way(&self) -> impl Iterator<Item = &RegionName> {
        self.under_way.iter()
    }

    /// Every region that users may get from this record, the nearest in time first.
    pub fn regions(&self) -> impl Iterator<Item = &RegionName> {
        self.regions_at_provider().chain(&self.lingering)
    }

    /// Those that the provider may hold by a write of Quorate.
    pub fn regions_at_provider(&self) -> impl Iterator<Item = &RegionName> {
        let held = self
            .held
            .iter()
            .flat_map(|(_, placement)| placement.regions());
        held.chain(&self.under_way)
    }

    /// Forgets the regions that the service no longer has.
    pub(crate) fn keep_regions(&mut self, exists: impl Fn(&RegionName) -> bool) {
        self.under_way.retain(&exists);
        self.lingering.retain(&exists);
    }
}

/// Moves regions to the front of a list that has each region once.
fn put_first<'r>(list: &mut Vec<RegionName>, regions: impl Iterator<Item = &'r RegionName>) {
    let mut first: Vec<RegionName> = regions.cloned().collect();
    list.retain(|region| !first.contains(region));
    first.append(list);
    *list = first;
}
