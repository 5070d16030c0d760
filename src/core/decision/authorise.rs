//! How a proposal becomes a decision, and what changes when that takes effect.
//!
//! Every node checks the leader's proposal again here: the log itself refuses a leader that is wrong or late.

use crate::decision::cause::{Author, Cause, Destination, Subject};
use crate::decision::evidence::{Evidence, LagBound};

use crate::decision::placement::Placement;
use crate::decision::rules::Rule;
use crate::decision::sentence::Sentence;
use crate::decision::switch::{Intent, Switch};
use crate::health::verdict::Verdict;
use crate::model::names::{Epoch, LogTime, RegionName};
use crate::model::stamp::Stamp;
use crate::model::version::Version;
use crate::sabotage::Sabotage;
use crate::state::command::Freeze;
use crate::state::refusal::Refusal;
use crate::state::{ServiceState, State};

impl State {
    pub(crate) fn authorise(&mut self, stamp: Stamp, intent: &Intent) -> Result<Epoch, Refusal> {
        let switch = self.check_intent(stamp, intent)?;
        let counts_as_flapping = switch.cause.counts_as_flapping() && self.counts_flapping();
        let wall = self.wall;

        let service = self.service_mut(&intent.service)?;
        let displaced = service
            .request_to_repeat()
            .filter(|_| switch.cause.powers().subject == Subject::Servers);
        service.recent.record(stamp.at, counts_as_flapping);
        if switch.cause.powers().author == Author::Person {
            service.obey_person(&switch);
        }
        // One server more or less ends no plan.
        if switch.cause.powers().destination != Destination::Adjusted {
            let unsent = service.withdraws_unsent(&switch).then(|| service.epoch());
            service.plans.continue_rollout(&switch, unsent);
            service.continue_practice(&switch, wall);
        }
        service.note_restoration(&switch);
        let has_addresses = !service.health.servers().is_empty();
        if switch.procedure.is_some() {
            service.begin_steps(switch);
            self.advance_steps(stamp, &intent.service)?;
        } else {
            service.decide(switch, stamp);
        }

        // A verdict ignores the addresses that are left out.
        if has_addresses {
            self.refresh_verdicts_of(&intent.service..=&intent.service);
        }
        if let Some(request) = displaced {
            // If a rule forbids it now, it could not have gone on either.
            let _ = self.authorise(
                stamp,
                &Intent {
                    epoch: intent.epoch.next(),
                    ..request
                },
            );
        }
        Ok(intent.epoch)
    }

    /// Tests need one rule that differs between two versions of the cluster.
    fn counts_flapping(&self) -> bool {
        !cfg!(feature = "testing") || self.version.number < Version::OF_TESTS
    }

    /// The switch that an intent asks for, unless something forbids it.
    pub(crate) fn check_intent(&self, stamp: Stamp, intent: &Intent) -> Result<Switch, Refusal> {
        let service = self.known_service(&intent.service)?;
        let author = intent.cause.powers().author;
        if service.config().observe_only && !matches!(author, Author::Policy | Author::Records) {
            return Err(Refusal::ObserveOnly(intent.service.clone()));
        }
        if Sabotage::OpenSwitchBlocks.active()
            && service.open().is_some()
            && author == Author::Person
        {
            return Err(Refusal::SwitchOpen(service.epoch()));
        }
        check_epoch(service, intent)?;
        self.check_beside_steps(service, intent)?;

        // The details of a rollout's switch are those of the moment at which it is applied.
        let planned = self.planned_intent(service, intent)?;
        let intent = planned.as_ref().unwrap_or(intent);
        let placement = self.place(service, intent)?;

        let rules = self.check_rules(intent);
        if let Some(result) = rules.iter().find(|result| !result.permits()) {
            return Err(Refusal::Rule {
                rule: result.rule,
                detail: result.detail.clone(),
            });
        }
        let procedure = service.procedure_for(intent);
        let of_table = self.lost_writes(service, intent);
        let of_gates = self.expected_loss(service, intent, stamp);
        let evidence = Evidence {
            lost_writes: LagBound::worst(of_table.into_iter().chain(of_gates)),
            ..self.evidence(service, rules)
        };
        let from = service.primary().cloned();
        Ok(Switch {
            procedure: procedure.map(Box::new),
            ..Switch::new(
                intent.epoch,
                from,
                placement,
                intent.cause.clone(),
                stamp,
                evidence,
                self.version.number,
            )
        })
    }

    /// What the rollout asks for now, if `intent` claims to be that.
    fn planned_intent(
        &self,
        service: &ServiceState,
        intent: &Intent,
    ) -> Result<Option<Intent>, Refusal> {
        if intent.cause.powers().destination != Destination::Planned {
            return Ok(None);
        }
        match self.rollout_intent(service) {
            Some(due) if due.to == intent.to && due.cause.word() == intent.cause.word() => {
                Ok(Some(due))
            }
            _ => Err(Refusal::NoRollout(intent.service.clone())),
        }
    }

    /// The placement of an intent, if its cause may lead there.
    pub fn place(&self, service: &ServiceState, intent: &Intent) -> Result<Placement, Refusal> {
        let to = &intent.to;
        let destination = intent.cause.powers().destination;

        // An abort has its own words for a region that is missing.
        if destination != Destination::Back && service.config().region(to).is_none() {
            return Err(Refusal::NoRegion {
                service: intent.service.clone(),
                region: to.clone(),
            });
        }
        if let Cause::Restore { changed_to } = &intent.cause
            && service.was_restored(changed_to)
        {
            return Err(Refusal::Restored(changed_to.clone()));
        }

        if let (Cause::Drain { .. }, Some(primary)) = (&intent.cause, service.primary())
            && !service.counts_as_drained(primary)
        {
            return Err(Refusal::Rule {
                rule: Rule::Drained,
                detail: Sentence::NotDrained(primary.clone()),
            });
        }

        if intent.cause == Cause::Short
            && service
                .primary()
                .is_none_or(|it| !self.is_short(service, it))
        {
            return Err(Refusal::NotDue);
        }

        let whole = match &intent.found {
            _ if intent.cause.powers().author != Author::Records => {
                self.placement_on(service, to, &intent.cause)
            }
            Some(found)
                if found.primary == *to && found.share.is_none() && !found.beside.contains(to) =>
            {
                // From version 1 on, any part of a region is that region.
                let missing = found
                    .dropped
                    .values()
                    .flatten()
                    .filter(|_| self.places_targets());
                found.fitted_to(service.config(), &missing.copied().collect())
            }
            _ => Placement::whole(to),
        };
        let is_primary = service.primary() == Some(to);
        let no_way_back = Refusal::NothingToGoBackTo(service.epoch());
        match destination {
            Destination::First | Destination::Other | Destination::Preferred if is_primary => {
                Err(service.refuse_target(to))
            }
            Destination::First if service.placement().is_some() => Err(Refusal::Adopted),
            Destination::Preferred if !service.prefers(to) => Err(Refusal::Rule {
                rule: Rule::Failback,
                detail: Sentence::NotPreferred(to.clone()),
            }),
            Destination::First | Destination::Other | Destination::Preferred | Destination::Any => {
                Ok(whole)
            }

            Destination::Same if is_primary => Ok(whole),
            Destination::Same => Err(no_way_back),
            Destination::Adjusted if is_primary => self
                .adjusted_placement(service, &intent.cause)
                .ok_or(Refusal::NotDue),
            Destination::Adjusted => Err(Refusal::NotDue),
            Destination::Revised => Err(Refusal::NotOpen(intent.epoch)),

            Destination::Answered if service.placement() == Some(&whole) => {
                Err(service.refuse_target(to))
            }
            Destination::Answered if !service.is_live(to) && !service.is_only_observed() => {
                Err(Refusal::Rule {
                    rule: Rule::CandidateUp,
                    detail: Sentence::SitesUp(to.clone(), self.tally(service, to)),
                })
            }
            Destination::Answered => Ok(whole),

            Destination::Planned => Ok(self.planned_placement(service, intent)),
            Destination::Back if service.abort_target()? == *to => Ok(whole),
            Destination::Back => Err(no_way_back),
            Destination::Unmoved => match self.withdrawn_placement(service) {
                Some(placement) if placement.primary == *to => Ok(placement),
                Some(_) => Err(no_way_back),
                None if service.open().is_some() => Err(Refusal::SwitchOpen(service.epoch())),
                None => Err(Refusal::NothingToAbort(service.epoch())),
            },
        }
    }
}

fn check_epoch(service: &ServiceState, intent: &Intent) -> Result<(), Refusal> {
    let next = service.next_epoch(&intent.cause);
    let before = Epoch(intent.epoch.0.saturating_sub(1));
    let follows = if intent.cause.powers().destination == Destination::First {
        // An adoption continues from the epoch in this cluster's own fence. A forged one must not lead to a later incarnation.
        intent.epoch >= next && before.incarnation() == service.epoch().incarnation()
    } else {
        intent.epoch == next
    };
    if follows {
        Ok(())
    } else {
        Err(Refusal::Epoch {
            expected: before,
            current: service.newest_epoch(),
        })
    }
}

impl ServiceState {
    /// What a person's switch or abort means beside its placement.
    fn obey_person(&mut self, switch: &Switch) {
        // After a restore, it confirms that the cluster may write this service's records.
        self.holds.confirm();

        // An abort that keeps the primary chooses no region, unless steps were about to leave that one.
        let chooses_region = switch.changes_primary() || self.pending().is_some();
        let is_abort = switch.cause.powers().destination == Destination::Back;
        if is_abort && !chooses_region {
            return;
        }

        // A switch to a dead region froze the service. That freeze has no purpose once an operator leaves the region.
        if switch
            .from
            .as_ref()
            .is_some_and(|from| self.is_frozen_by_switch_to(from))
        {
            self.holds.unfreeze();
        }

        // An operator who chooses a region that is down, degraded or drained has a reason. The policy must not undo it at once.
        let evidence = switch.evidence.get();
        let mut rules = evidence.rules.iter();
        let reason = if self.verdict(&switch.to) == Verdict::Down
            && !self.takes_over_in_part(&switch.to, &switch.cause)
        {
            Sentence::SwitchedToDown(switch.to.clone())
        } else if rules.any(|result| result.rule == Rule::CandidateClean) {
            Sentence::SwitchedToDegraded(switch.to.clone())
        } else if self.counts_as_drained(&switch.to) && chooses_region {
            Sentence::SwitchedToDrained(switch.to.clone())
        } else {
            return;
        };
        self.holds.freeze(Freeze {
            by: switch.cause.by().to_owned(),
            reason,
            until: None,
        });
    }

    fn is_frozen_by_switch_to(&self, region: &RegionName) -> bool {
        matches!(
            self.frozen().map(|freeze| &freeze.reason),
            Some(Sentence::SwitchedToDown(to) | Sentence::SwitchedToDegraded(to) | Sentence::SwitchedToDrained(to)) if to == region
        )
    }

    /// Puts an authorised switch into effect.
    pub(crate) fn decide(&mut self, mut switch: Switch, stamp: Stamp) {
        let was_unsent = self.withdraws_unsent(&switch);
        self.hand_on_steps(&mut switch);
        self.supersede(stamp);
        self.keep_file(switch.evidence.file());
        self.decisions.advance_to(switch.epoch);

        // In observe mode another system moves the records. The policy's own decision is only noted.
        if self.is_only_observed() && switch.cause.is_automatic() {
            switch.simulated = true;
            self.archive(switch);
            return;
        }

        if was_unsent {
            self.delivery.mark_unsent();
        }
        if switch.from.as_ref() != Some(&switch.to) {
            self.roster.depose_writer(stamp, switch.epoch);
        }
        self.take_effect(&switch, stamp.at);
        if !self.config().has_records() {
            self.end_without_records(switch);
        } else if self.is_only_observed() {
            switch.observed = Some(stamp);
            self.archive(switch);
        } else {
            self.decisions.begin_delivery(switch);
        }
    }

    /// From now on delivery, `/active` and the lease follow this decision.
    fn take_effect(&mut self, switch: &Switch, now: LogTime) {
        if !switch.rules_version.is_of_v0() {
            self.note_departures(switch, now);
        }
        let before = self.decisions.place(switch.placement());
        if switch.from.as_ref() != Some(&switch.to) {
            self.readings.forget_gates();
        }
        if !self.is_only_observed() {
            self.delivery
                .begin(&self.file.config().records, before, switch, now);
        }

        self.pass_leases(switch, now);
    }
}
