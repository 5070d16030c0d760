//! The rules about regions that fail often: `active-degraded` and `candidate-clean`.

use crate::checks::switch::Checks;
use crate::decision::cause::Cause;
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::sentence::Sentence;
use crate::model::service::Region;
use crate::model::tolerance::Tolerance;
use crate::reports::opinion::{LoggedRun, Opinion};
use crate::reports::verdict::Verdict;

impl Checks<'_> {
    /// The rule `active-degraded`.
    pub(crate) fn active_degraded(&self, cause: &Cause) -> RuleResult {
        let Some(active) = cause.leaving().or(self.service.primary()) else {
            return RuleResult::new(Rule::ActiveDegraded, false, Sentence::NotAdopted);
        };
        match self.health.excess(active) {
            Some(tally) => RuleResult::new(
                Rule::ActiveDegraded,
                tally.verdict() == Verdict::Down,
                Sentence::SitesDegraded(active.clone(), tally),
            ),
            None => RuleResult::new(Rule::ActiveDegraded, false, Sentence::NoTolerance),
        }
    }

    /// The rule `candidate-clean`, if it applies.
    pub(crate) fn candidate_clean(&self, to: &Region, cause: &Cause) -> Option<RuleResult> {
        let service = self.service;
        let refuse = |detail| RuleResult::new(Rule::CandidateClean, false, detail);
        if let Some(why) = self.lack_of_servers(to, cause) {
            return Some(refuse(why));
        }
        let is_optional = cause.waits_for_clean();
        let name = || to.name.clone();

        let Some(tolerance) = service.config().policy.tolerance() else {
            let is_held = is_optional
                && self
                    .health
                    .degradation(to)
                    .is_some_and(|it| it.bad.is_some() && it.address.is_none());
            return is_held.then(|| refuse(Sentence::Degraded(name())));
        };
        match cause {
            _ if is_optional => {
                let is_bad =
                    |run: &LoggedRun| run.opinion != Opinion::Up || !tolerance.is_clean(run.recent);
                let tally = if self.joins_in_part(&to.name, cause) {
                    self.health
                        .tally_without(to, &service.addresses_not_up(&to.name), |run| {
                            Opinion::up_if(!is_bad(run))
                        })
                } else {
                    self.health.tally_bad(&to.name, is_bad)
                };
                let is_clean = tally.verdict() == Verdict::Up;
                Some(RuleResult::new(
                    Rule::CandidateClean,
                    is_clean,
                    Sentence::SitesClean(name(), tally),
                ))
            }
            Cause::Failover => {
                let unreliable = self
                    .health
                    .tally_bad(&to.name, |run| tolerance.is_unreliable(run.recent));
                let is_held =
                    unreliable.down * 2 > unreliable.sites && !self.is_wholly_dead(tolerance);
                is_held.then(|| refuse(Sentence::Unreliable(name(), tolerance.among)))
            }
            // The policy would undo such a switch at once.
            Cause::Manual { .. } if service.primary() != Some(&to.name) => {
                let tally = self.health.excess(&to.name)?;
                let is_held = tally.verdict() == Verdict::Down && service.is_live(&to.name);
                is_held.then(|| refuse(Sentence::SitesDegraded(name(), tally)))
            }
            _ => None,
        }
    }

    /// Whether a quorum has seen no good check of the active region in a whole window.
    fn is_wholly_dead(&self, tolerance: Tolerance) -> bool {
        self.service.primary().is_some_and(|active| {
            let tally = self
                .health
                .tally_bad(active, |run| u32::from(run.recent.bad) >= tolerance.among);
            tally.verdict() == Verdict::Down
        })
    }
}
