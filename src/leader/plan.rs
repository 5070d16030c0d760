//! What to do about one record, given what was read: pure, so that every case is a line in a table.

use super::Lease;
use quorate_providers::{ConditionalWrite, FenceReading, Reading};
use quorate_rules::{
    ClusterId, Epoch, FencingToken, Record, RecordDelivery, RrSet, Sabotage, ServiceState, State,
    clip,
};

/// Whether the leader of `term` may act: only after a quorum confirmed it as the leader of exactly this term.
pub fn may_act(term: u64, confirmed: Option<Lease>) -> bool {
    Sabotage::NoReadIndex.active() || confirmed.is_some_and(|lease| lease.term == term)
}

/// What to do about one record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteDecision {
    /// Nothing: the record has the desired values and fence. An earlier attempt was applied.
    InSync,
    /// Write, on the condition that the record is still exactly as it was read.
    Write(Box<ConditionalWrite>),
    /// Nothing: the record carries this later epoch of the same cluster.
    Superseded(Epoch),
    /// Nothing until a person decides: the record belongs to others.
    Conflict(String),
    /// Nothing until a person has it overwritten: the values were changed outside Quorate.
    Changed(String),
}

/// How a record must be, and what may be overwritten for it.
#[derive(Debug, Clone, Copy)]
pub struct DesiredRecord<'a> {
    pub record: &'a Record,
    /// The desired values and TTL.
    pub rrset: &'a RrSet,
    /// The desired fence.
    pub fence: &'a FencingToken,
    /// Where the provider keeps the fence, in words.
    pub fence_place: &'a str,
    /// Whether the present values may be overwritten: see [`may_replace`]. The policy or an operator can allow it too.
    pub may_replace: bool,
}

/// Whether Quorate may overwrite what was read without being asked to.
///
/// It may if the record is empty, holds a region's values, or holds what this cluster wrote last. It may also correct a late write of
/// its own, whose fence is older than the last one: people leave the fence as it is. If a provider writes in steps, it may complete
/// an interrupted switch: values of two regions under this cluster's fence. And a switch takes a dead region or a server that leaves out
/// of the record, whatever stands beside it.
pub fn may_replace(
    service: &ServiceState,
    record: &Record,
    cluster: &ClusterId,
    writes_atomically: bool,
    found: &Reading,
) -> bool {
    let Some(rrset) = &found.rrset else {
        return true;
    };
    let known = service.delivery().record(record);
    let is_being_switched = known.is_some_and(awaits_write);
    let has_value_that_leaves =
        || service.dead_region_in(rrset).is_some() || service.region_left_out_in(rrset).is_some();
    if service.is_ours(record, rrset) || is_being_switched && has_value_that_leaves() {
        return true;
    }

    let FenceReading::Present(fence) = &found.fence else {
        return false;
    };
    let is_late_write = Some(fence.epoch) < known.and_then(RecordDelivery::held_epoch);
    let is_interrupted = !writes_atomically && service.is_partial_switch(record, rrset);
    // A restored cluster may not know the decision that left some servers out.
    let is_inherited = fence.epoch.incarnation() < service.epoch().incarnation()
        && service.answered_part(&[(record, Some(rrset))]).is_some();
    fence.cluster == *cluster && (is_late_write || is_interrupted || is_inherited)
}

/// Whether the decision in effect is not in the record yet. A skipped record gets it as soon as its values allow that.
pub(super) fn awaits_write(known: &RecordDelivery) -> bool {
    !known.is_held() || known.is_skipped()
}

/// Whether a switch finds the record with nothing but dead servers of a standby, which it may overwrite too.
pub(super) fn corrects_dead_standby(
    state: &State,
    service: &ServiceState,
    record: &Record,
    found: &Reading,
) -> bool {
    let known = service.delivery().record(record);
    let standby = |rrset| state.placer(service).standby_with_dead_values(rrset);
    known.is_some_and(awaits_write) && found.rrset.as_ref().and_then(standby).is_some()
}

/// Why the cluster and incarnation of `ours` must not write the record: somebody else's fence, or a text that is not a fence.
pub fn fence_conflict(
    record: &Record,
    found: &FenceReading,
    ours: &FencingToken,
    place: &str,
) -> Option<String> {
    if Sabotage::NoFence.active() {
        return None;
    }
    match found {
        FenceReading::Present(theirs) if theirs.cluster != ours.cluster => Some(format!(
            "{record} belongs to cluster `{}` (its marker says epoch {}): remove {place} if that cluster is gone",
            theirs.cluster, theirs.epoch,
        )),
        FenceReading::Present(theirs) if theirs.epoch.incarnation() > ours.epoch.incarnation() => {
            Some(format!(
                "{record} belongs to the nodes on which this cluster was restored (its marker says epoch {}): stop this node for good, or \
             remove {place} if those are gone",
                theirs.epoch,
            ))
        }
        FenceReading::Unreadable(texts) => {
            let text = clip(&texts.join("`, `"), 120);
            Some(format!(
                "{place} is not a marker: `{text}`; remove it if nobody needs it"
            ))
        }
        FenceReading::Present(_) | FenceReading::Absent => None,
    }
}

/// Decides what to do about a record that was read as `found`.
pub fn decide_write(desired: DesiredRecord<'_>, found: Reading) -> WriteDecision {
    let DesiredRecord {
        record,
        rrset,
        fence,
        fence_place,
        may_replace,
    } = desired;
    if found.fence == FenceReading::Present(fence.clone()) && found.rrset.as_ref() == Some(rrset) {
        return WriteDecision::InSync;
    }
    if let Some(why) = fence_conflict(record, &found.fence, fence, fence_place) {
        return WriteDecision::Conflict(why);
    }
    match &found.fence {
        FenceReading::Present(later)
            if later.epoch > fence.epoch && !Sabotage::NoFence.active() =>
        {
            return WriteDecision::Superseded(later.epoch);
        }
        _ => {}
    }
    match &found.rrset {
        Some(other) if !may_replace && other.values != rrset.values => {
            WriteDecision::Changed(format!(
                "{record} answers {other}, which are not the values of one region: it was changed outside Quorate"
            ))
        }
        _ => WriteDecision::Write(Box::new(ConditionalWrite {
            record: record.clone(),
            expected: found,
            rrset: rrset.clone(),
            fence: fence.clone(),
        })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rules::RecordValue;

    fn rrset(last: u8) -> RrSet {
        RrSet {
            ttl: 60,
            values: [RecordValue::A([192, 0, 2, last].into())].into(),
        }
    }

    fn fence(cluster: &str, epoch: u64) -> FencingToken {
        FencingToken {
            cluster: cluster.parse().unwrap(),
            epoch: Epoch(epoch),
        }
    }

    #[test]
    fn every_reading_has_its_decision() {
        let record = Record {
            provider: "main".parse().unwrap(),
            zone: "example.com".parse().unwrap(),
            name: "app.example.com".parse().unwrap(),
            rtype: quorate_rules::RecordType::A,
            ttl: 60,
        };
        let (ours, old, new) = (
            |epoch| FenceReading::Present(fence("prod", epoch)),
            rrset(1),
            rrset(2),
        );
        let cases = [
            ("the usual", Some(&old), ours(6), true, "write"),
            ("no record yet", None, FenceReading::Absent, false, "write"),
            (
                "never fenced",
                Some(&old),
                FenceReading::Absent,
                true,
                "write",
            ),
            ("applied, unanswered", Some(&new), ours(7), true, "in sync"),
            ("half written", Some(&old), ours(7), true, "write"),
            ("new values, old fence", Some(&new), ours(6), true, "write"),
            ("deleted outside Quorate", None, ours(6), true, "write"),
            (
                "a successor was faster",
                Some(&new),
                ours(8),
                true,
                "superseded",
            ),
            (
                "changed outside Quorate",
                Some(&old),
                ours(6),
                false,
                "changed",
            ),
            (
                "another cluster's",
                Some(&old),
                FenceReading::Present(fence("test", 6)),
                true,
                "conflict",
            ),
            (
                "another cluster's, same epoch",
                Some(&new),
                FenceReading::Present(fence("test", 7)),
                true,
                "conflict",
            ),
            (
                "restored on other nodes",
                Some(&old),
                ours(1_766_440_123_000_001),
                true,
                "conflict",
            ),
            (
                "not a fence",
                Some(&old),
                FenceReading::Unreadable(vec!["hello".into()]),
                true,
                "conflict",
            ),
        ];
        for (name, values, found_fence, may_replace, expected) in cases {
            let (fence, fence_place) = (fence("prod", 7), "the tag `quorate`");
            let desired = DesiredRecord {
                record: &record,
                rrset: &new,
                fence: &fence,
                fence_place,
                may_replace,
            };
            let found = Reading {
                rrset: values.cloned(),
                fence: found_fence,
            };
            let decision = match decide_write(desired, found.clone()) {
                WriteDecision::InSync => "in sync",
                WriteDecision::Superseded(_) => "superseded",
                WriteDecision::Conflict(why) => {
                    assert!(why.contains(fence_place), "{name}: {why}");
                    "conflict"
                }
                WriteDecision::Changed(_) => "changed",
                WriteDecision::Write(change) => {
                    assert_eq!(change.expected, found, "{name}: from what was read");
                    assert_eq!((&change.rrset, &change.fence), (&new, &fence), "{name}");
                    "write"
                }
            };
            assert_eq!(decision, expected, "{name}");
        }
    }
}
