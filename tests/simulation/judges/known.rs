//! The known faults of the product. Random worlds count them, and go on.
//!
//! Each has a script with its reason in `scripts/known_faults.txt`. When that script passes, remove the fault here, and move the
//! script to the file of its subject.

use super::case::Case;
use super::court::Violation;
use super::incidents::outages;
use super::scene::Scene;
use crate::simulation::clients::seen::Answer;
use crate::simulation::script::{Command, Fault};

/// What must be true at the moment of the violation.
enum Signature {
    /// The check is about nothing else: the product lacks the rule, or the check was split off a wider one for it.
    Check,
    Cluster(fn(&Scene<'_>) -> bool),
    Service(fn(&Case<'_>) -> bool),
}

pub struct KnownFault {
    pub name: &'static str,
    checks: &'static [&'static str],
    signature: Signature,
}

const fn fault(
    name: &'static str,
    checks: &'static [&'static str],
    signature: Signature,
) -> KnownFault {
    KnownFault {
        name,
        checks,
        signature,
    }
}

pub const KNOWN_FAULTS: &[KnownFault] = {
    use Signature::{Check, Cluster, Service};
    &[
        fault("drained-region-pages", &["notices/drained"], Check),
        fault(
            "restore-changes-the-keys",
            &["notices/same-key", "notices/ends-after-restore"],
            Cluster(has_keys_of_lost_cluster),
        ),
        fault(
            "lost-node-is-healthy-again",
            &["notices/true"],
            Cluster(|scene| {
                scene.world.restored_at.is_some()
                    || scene
                        .seen
                        .commands_since(scene.ago(30_000))
                        .any(Command::changes_members)
            }),
        ),
        fault(
            "restore-keeps-an-ended-notice",
            &["26/alarm"],
            Service(|case| {
                let mut notices =
                    case.world.inbox.all.iter().filter(|notice| {
                        notice.app == Some(case.app) && notice.topic == "no-writes"
                    });
                notices
                    .next_back()
                    .is_some_and(|last| last.is_over && Some(last.at) <= case.world.restored_at)
            }),
        ),
        fault(
            "first-delivery-skips-a-beginning",
            &["notices/same-key"],
            Cluster(|scene| {
                scene
                    .world
                    .inbox
                    .all
                    .first()
                    .is_some_and(|first| first.at > scene.ago(3_000))
            }),
        ),
        fault("notice-lacks-the-cause", &["notices/cause"], Check),
        fault(
            "incident-begins-at-a-blind-site",
            &["incidents/affected", "incidents/real"],
            Service(had_outage_soon_after_blindness),
        ),
        fault(
            "incident-needs-a-quorum",
            &["incidents/affected", "incidents/real"],
            Service(had_outage_without_verdict),
        ),
        fault(
            "earlier-ttl-is-forgotten",
            &["previews/ttl", "incidents/affected"],
            Service(had_other_ttl),
        ),
        fault(
            "incident-ignores-single-servers",
            &["incidents/single-servers"],
            Check,
        ),
        fault(
            "explain-judges-an-automatic-switch",
            &["previews/explain"],
            Service(was_blocked_by_rule_of_policy),
        ),
    ]
};

pub(super) fn recognise(violations: &mut [Violation], scene: &Scene<'_>, case: Option<&Case<'_>>) {
    for violation in violations {
        let mut candidates = KNOWN_FAULTS
            .iter()
            .filter(|fault| fault.checks.contains(&violation.check.as_str()));
        let known = candidates.find(|fault| match fault.signature {
            Signature::Check => true,
            Signature::Cluster(fits) => fits(scene),
            Signature::Service(fits) => case.is_some_and(fits),
        });
        violation.known = known.map(|fault| fault.name.to_owned());
    }
}

/// These rules hold no person.
fn was_blocked_by_rule_of_policy(case: &Case<'_>) -> bool {
    const RULES: [&str; 5] = ["active-down", "failback", "steady", "frozen", "window"];
    case.answers().any(|(_, answer)| {
        matches!(answer, Answer::Switched { blocked_by: Some(rule), .. } if RULES.contains(&rule.as_str()))
    })
}

fn had_other_ttl(case: &Case<'_>) -> bool {
    case.records()
        .flat_map(|(_, record)| &record.versions)
        .any(|version| u64::from(version.rrset.ttl) * 1_000 != case.file.ttl)
}

/// An incident joins the failures that began this close together.
fn had_outage_soon_after_blindness(case: &Case<'_>) -> bool {
    let together = case.file.detection() + 12_000;
    let regions = case.file.servers.regions();
    let mut outages = regions.flat_map(|region| outages(case, region));
    outages.any(|(_, outage)| {
        let mut spells = case
            .world
            .faults
            .times(|fault| matches!(fault, Fault::Blind(_)));
        spells.any(|blind| blind.contains(&outage.start) && outage.start < blind.start + together)
    })
}

/// Whether too few nodes were together for a verdict at some time of an outage.
fn had_outage_without_verdict(case: &Case<'_>) -> bool {
    let was_disturbed =
        case.world.faults.any_since(0, Fault::disturbs_consensus) || case.was_shaken(1);
    was_disturbed
        && case.file.servers.regions().any(|region| {
            let gaps = case.service.polls.windows(2).filter(|pair| {
                pair[1].answered > pair[0].answered + 2_000
                    || !(pair[1].up | pair[1].down).meets(region.servers())
            });
            let outages = outages(case, region);
            gaps.into_iter().any(|pair| {
                outages.iter().any(|(_, time)| {
                    pair[0].answered < time.end + 15_000 && time.start < pair[1].answered
                })
            })
        })
}

/// Each end without a beginning has one from before the restore, whose key differs only in the cluster's incarnation.
fn has_keys_of_lost_cluster(scene: &Scene<'_>) -> bool {
    let inbox = &scene.world.inbox;
    let number = |subject: &str| subject.splitn(3, '-').last().map(str::to_owned);
    let earlier = inbox
        .all
        .iter()
        .filter(|notice| Some(notice.at) <= scene.world.restored_at);
    let mut orphans = scene
        .notices
        .iter()
        .filter(|notice| notice.is_over && inbox.beginning_of(notice).is_none());
    orphans.all(|end| {
        earlier
            .clone()
            .any(|notice| number(&notice.subject) == number(&end.subject))
    })
}
