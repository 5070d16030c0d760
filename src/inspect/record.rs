//! Inspects one record: compares it with the state, and says what a switch would write.

use super::{ServiceState, subject};
use quorate_leader::plan::{DesiredRecord, WriteDecision, decide_write, may_replace};
use quorate_providers::inspect::Inspector;
use quorate_providers::{FenceReading, Finding, Grade, Reading};
use quorate_rules::{
    Cause, ClusterId, DriftPolicy, FencingToken, HighTtl, Record, RecordDelivery, RecordValue,
    RegionName, RrSet, clip,
};

/// What to do about a fence that is not this cluster's.
const NOT_OURS: &str = "see `fence`: no switch overwrites it, not even one that an operator starts";
/// The subject of the finding on what a switch would write.
const WRITE: &str = "write";

/// Every finding about one record. With a `candidate`, a switch to it is rehearsed.
pub(super) async fn inspect(
    inspector: &Inspector,
    cluster: &ClusterId,
    service: Option<&ServiceState>,
    record: &Record,
    candidate: Option<&RegionName>,
    earlier_ttl: u32,
) -> Vec<Finding> {
    let inspection = RecordInspection {
        inspector,
        cluster,
        service,
        record,
    };
    let regions = inspection.regions(candidate);
    let (mut findings, values, reading) = futures::join!(
        inspector.check_permissions(record),
        inspector.check_region_values(record, &regions),
        inspector.read(record),
    );
    findings.extend(values);
    match reading {
        Err(error) => {
            findings.push(Finding::from_error(subject::RECORD, &error));
            if error.retryable() {
                findings.push(unreadable(&error));
            }
        }
        Ok(reading) => {
            findings.extend([
                inspection.record(&reading),
                inspection.ttl(&reading, earlier_ttl),
                inspection.fence(&reading),
            ]);
            findings.extend(candidate.and_then(|to| inspection.rehearse(reading, to)));
        }
    }
    findings
}

/// If the record cannot be read, a switch would stall.
pub(super) fn unreadable(why: &impl std::fmt::Display) -> Finding {
    Finding::fail(
        WRITE,
        format!("a switch reads the record before it writes, and could not now: {why}"),
        "the leader would try again until the provider answers; the record stays as it is until then",
    )
}

struct RecordInspection<'a> {
    inspector: &'a Inspector,
    cluster: &'a ClusterId,
    service: Option<&'a ServiceState>,
    record: &'a Record,
}

impl RecordInspection<'_> {
    /// What the provider should answer now; `None` while no region is active.
    fn desired(&self) -> Option<RrSet> {
        let mut answers = self.service?.wanted_answers().into_iter();
        let (_, rrset) = answers.find(|(record, _)| record.is_same(self.record))?;
        Some(self.inspector.normalize(&rrset))
    }

    /// The record's values in the candidate, or in every region.
    fn regions(&self, candidate: Option<&RegionName>) -> Vec<(RegionName, RrSet)> {
        let Some(service) = self.service.map(ServiceState::config) else {
            return vec![];
        };
        let regions = service
            .regions
            .iter()
            .filter(|region| candidate.is_none_or(|name| *name == region.name));
        regions
            .filter_map(|region| Some((region.name.clone(), service.rrset(self.record, region)?)))
            .collect()
    }

    fn high_ttl(&self) -> Option<&HighTtl> {
        self.service?.delivery().record(self.record)?.high_ttl()
    }

    /// Whether the record is new to its service, and the provider has never held a decision.
    fn awaits_first_write(&self) -> bool {
        let delivery = self
            .service
            .and_then(|own| own.delivery().record(self.record));
        delivery.is_some_and(RecordDelivery::was_never_held)
    }

    fn record(&self, reading: &Reading) -> Finding {
        match (&reading.rrset, self.desired()) {
            (Some(found), Some(desired)) if *found == desired => Finding::pass(
                subject::RECORD,
                format!("answers {found}, as the cluster wrote it"),
            ),
            (Some(found), Some(desired))
                if found.values == desired.values && self.high_ttl().is_some() =>
            {
                Finding::pass(
                    subject::RECORD,
                    format!("answers {found}, with the values that the cluster wrote"),
                )
            }
            (Some(found), Some(desired)) => {
                let is_behind = |service: &ServiceState| {
                    service.open().is_some() && service.is_ours(self.record, found)
                };
                let name = self
                    .service
                    .map_or("SERVICE", |it| it.config().name.as_str());
                let hint = if self.service.is_some_and(is_behind) {
                    format!(
                        "the leader has not written it yet, and tries again by itself; `quoratectl switch show {name}` says what is left"
                    )
                } else {
                    format!(
                        "find out who changed it; `quoratectl explain {name}` says what Quorate does about it"
                    )
                };
                let detail = format!("answers {found}, the cluster's state says {desired}");
                Finding::fail(subject::RECORD, detail, hint)
            }
            (None, Some(_)) if self.record.rtype.is_in_dns() && self.awaits_first_write() => {
                Finding::pass(
                    subject::RECORD,
                    "does not exist yet: it is new, and the leader is about to create it",
                )
            }
            // A reading does not tell a missing load balancer from an idle one. The provider's own findings do.
            (None, Some(_)) if !self.record.rtype.is_in_dns() => Finding::fail(
                subject::RECORD,
                "is gone from the provider, or has no active member",
                "if the load balancer is gone, create it again; the next reconciliation sets its members",
            ),
            (None, None) if !self.record.rtype.is_in_dns() => Finding::pass(
                subject::RECORD,
                "has no active member yet: Quorate sets the members, but you must create the load balancer",
            ),
            (None, Some(_)) => Finding::fail(
                subject::RECORD,
                "is gone from the provider",
                "the next reconciliation writes it again",
            ),
            (Some(found), None) => Finding::pass(
                subject::RECORD,
                format!("answers {found}, and is not adopted yet"),
            ),
            (None, None) => Finding::pass(
                subject::RECORD,
                "does not exist yet: adopting the service creates it",
            ),
        }
    }

    fn ttl(&self, reading: &Reading, earlier_ttl: u32) -> Finding {
        let asked = self.record.ttl;
        if !self.record.rtype.is_in_dns() {
            return Finding::pass(
                subject::TTL,
                "none: resolvers do not cache what a pool answered",
            );
        }
        let is_alias = |value: &RecordValue| matches!(value, RecordValue::Alias(_));
        if reading
            .rrset
            .iter()
            .flat_map(|found| &found.values)
            .any(is_alias)
        {
            return Finding::pass(subject::TTL, "none: an alias has the TTL of its target");
        }
        let published = self
            .inspector
            .normalize(&RrSet {
                ttl: asked,
                values: [].into(),
            })
            .ttl;
        let earlier_ttl = earlier_ttl.max(reading.rrset.as_ref().map_or(0, |found| found.ttl));
        let cached = |ttl: u32| {
            let why = if earlier_ttl > ttl {
                ", because they may have it with a higher TTL"
            } else {
                ""
            };
            format!(
                "resolvers cache an old answer for up to {} s{why}",
                ttl.max(earlier_ttl)
            )
        };
        // This reading is newer than the leader's.
        let high_ttl = self.high_ttl().cloned().and_then(|known| {
            let at_provider = reading.rrset.as_ref().map(|found| found.ttl);
            HighTtl {
                at_provider,
                ..known
            }
            .if_higher()
        });
        if let Some(ttl) = high_ttl {
            return Finding::fail(
                subject::TTL,
                format!("{ttl}: {}", cached(ttl.highest())),
                format!(
                    "lower the TTL at the provider; if it cannot be lower, set `ttl = {}` in the service file",
                    ttl.highest()
                ),
            );
        }
        match &reading.rrset {
            Some(found) if found.ttl != published && self.desired().is_some() => Finding::fail(
                subject::TTL,
                format!(
                    "{} s at the provider, {published} s wanted: {}",
                    found.ttl,
                    cached(found.ttl)
                ),
                "the next switch sets it; `quoratectl service apply FILE` does at once when the file changes",
            ),
            Some(found) if found.ttl != published => Finding::pass(
                subject::TTL,
                format!(
                    "{} s now, adopting makes it {published} s: {}",
                    found.ttl,
                    cached(published)
                ),
            ),
            _ if published != asked => Finding::pass(
                subject::TTL,
                format!(
                    "{asked} s asked for, the provider makes it {published} s: {}",
                    cached(published)
                ),
            ),
            _ => Finding::pass(
                subject::TTL,
                format!("{published} s: {}", cached(published)),
            ),
        }
    }

    fn fence(&self, reading: &Reading) -> Finding {
        let place = self.inspector.fence_place(self.record);
        let adopted = self.service.filter(|service| service.primary().is_some());
        match &reading.fence {
            FenceReading::Present(fence) if fence.cluster != *self.cluster => Finding::fail(
                subject::FENCE,
                format!(
                    "cluster `{}` owns the record, at epoch {}",
                    fence.cluster, fence.epoch
                ),
                format!("if that cluster is gone, delete {place}"),
            ),
            FenceReading::Present(fence) => match adopted {
                Some(service) if service.open().is_none() && service.epoch() != fence.epoch => {
                    Finding::fail(
                        subject::FENCE,
                        format!(
                            "ours, but it says epoch {}, the cluster's state {}",
                            fence.epoch,
                            service.epoch()
                        ),
                        format!(
                            "wait for the next reconciliation; if it stays, somebody restored an old zone or old nodes: see `quoratectl explain {}`",
                            service.config().name
                        ),
                    )
                }
                _ => Finding::pass(subject::FENCE, format!("ours, epoch {}", fence.epoch)),
            },
            FenceReading::Absent
                if adopted.is_some_and(|service| service.open().is_none())
                    && !self.awaits_first_write() =>
            {
                Finding::fail(
                    subject::FENCE,
                    format!("{place} is gone"),
                    "find out who removed it; the next reconciliation writes it again",
                )
            }
            FenceReading::Absent => {
                Finding::pass(subject::FENCE, "none yet: nobody owns the record")
            }
            FenceReading::Unreadable(texts) => Finding::fail(
                subject::FENCE,
                format!("{place} is not a marker: {}", clip(&texts.join(" | "), 100)),
                "delete it if nobody needs it",
            ),
        }
    }

    /// What the leader would do about this reading. The leader's own function decides it.
    fn rehearse(&self, reading: Reading, to: &RegionName) -> Option<Finding> {
        let service = self.service?;
        let placement = service.regions_on(to, &Cause::Failover);
        let rrset = self
            .inspector
            .normalize(&placement.answer(service.config(), self.record)?);
        let fence = FencingToken {
            cluster: self.cluster.clone(),
            epoch: service.epoch().next(),
        };
        let found = reading
            .rrset
            .as_ref()
            .map_or_else(|| "nothing".to_owned(), ToString::to_string);
        let writes_atomically = self.inspector.writes_atomically(self.record);
        // The rehearsal treats the active region as dead.
        let active_and_found = service.primary().zip(reading.rrset.as_ref());
        let has_dead_value =
            active_and_found.is_some_and(|(active, found)| service.has_value_of(active, found));
        let may_replace = has_dead_value
            || service.config().policy.drift == DriftPolicy::Correct
            || may_replace(
                service,
                self.record,
                self.cluster,
                writes_atomically,
                &reading,
            );
        let fence_place = &self.inspector.fence_place(self.record);
        let desired = DesiredRecord {
            record: self.record,
            rrset: &rrset,
            fence: &fence,
            fence_place,
            may_replace,
        };
        Some(match decide_write(desired, reading) {
            WriteDecision::Write(_) => {
                let strength = match self.inspector.grade() {
                    Grade::A => "refused by the provider if anything differs by then (grade A)",
                    Grade::B => {
                        "refused by the provider if the old record is another by then (grade B)"
                    }
                    Grade::C => "checked before and after, not refused (grade C)",
                };
                Finding::pass(
                    WRITE,
                    format!(
                        "from {found} to {rrset} under epoch {}, {strength}",
                        fence.epoch
                    ),
                )
            }
            WriteDecision::InSync => {
                Finding::pass(WRITE, "nothing to write: the record is as desired")
            }
            WriteDecision::Superseded(later) => Finding::fail(
                WRITE,
                format!(
                    "the record carries epoch {later}, and a switch would have epoch {}",
                    fence.epoch
                ),
                "another cluster with this id writes the record, or this cluster's store is an old one",
            ),
            WriteDecision::Conflict(why) => Finding::fail(WRITE, why, NOT_OURS),
            WriteDecision::Changed(why) => {
                let name = &service.config().name;
                let hint = format!("`quoratectl explain {name}` says how to overwrite it");
                Finding::fail(WRITE, why, hint)
            }
        })
    }
}
