//! What a deed would do now, in words, and the facts that this rests on.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::deed::Deed;
use crate::cluster::Consistency;
use crate::operations::caller::Caller;
use crate::operations::consequences::{self, Consequences};
use crate::operations::context::Operations;
use crate::operations::drain::{DrainStatus, StartDrain};
use crate::operations::error::OperationError;
use crate::operations::home::{HomeStatus, SwitchHome};
use quorate_previews::NAMED_SERVICES;
use quorate_rules::{
    Action, Cause, Epoch, Freeze, Intent, Intervention, Procedure, Refusal, RegionName, Rule,
    ServiceName, ServiceState, join, name_all, name_some,
};
use quorate_telling::{Advice, ClusterState, Stakes, sentence, word_loss};

/// It stands for the reason, which the person gives afterwards.
const REASON: &str = "your reason";

#[derive(Default)]
pub(super) struct Plan {
    pub question: String,
    pub lines: Vec<String>,
    pub is_refused: bool,
    pub consequences: Consequences,
    /// A preview is outdated once one of them has changed.
    pub facts: Vec<String>,
    /// Of writes. `None`: it is not known.
    pub loss: Option<Duration>,
    /// The newest one of the deed's service.
    pub epoch: Epoch,
    pub overrides: BTreeSet<Rule>,
    pub is_outage: bool,
    pub going_home: BTreeSet<ServiceName>,
}

impl Operations {
    pub(super) async fn plan(&self, caller: &Caller, deed: &Deed) -> Result<Plan, OperationError> {
        let by = caller.name();
        let (question, action) = match deed.clone() {
            Deed::Approve(name) | Deed::Retry(name) | Deed::Abort(name) | Deed::Switch(name, _) => {
                let look = |state: &ClusterState| plan_switch(state, &name, deed, by);
                return Ok(self
                    .cluster
                    .read(Consistency::Linearizable, look)
                    .await?
                    .0?);
            }
            Deed::Home(services) => return self.plan_home(caller, services).await,
            Deed::Drain(region) => return self.plan_drain(caller, region).await,
            Deed::Freeze(service) => {
                let question = format!(
                    "Stop the automatic switches of {}?",
                    whose(service.as_ref())
                );
                let freeze = Freeze {
                    by,
                    reason: REASON.to_owned().into(),
                    until: None,
                };
                (question, Action::Freeze { service, freeze })
            }
            Deed::Unfreeze(service) => {
                let question = format!(
                    "Allow the automatic switches of {} again?",
                    whose(service.as_ref())
                );
                (question, Action::Unfreeze { service })
            }
            Deed::Undrain(target) => {
                let question = format!("Let traffic return to {target}?");
                (question, self.undrain_action(caller, target).await?)
            }
        };
        let mut plan = Plan {
            question,
            consequences: consequences::foresee(self.cluster.as_ref(), &action).await?,
            ..Plan::default()
        };
        if matches!(deed, Deed::Freeze(_)) {
            plan.lines
                .push("Nothing fails over until somebody ends the freeze.".to_owned());
        } else if plan.consequences.ended.is_empty() {
            plan.refuse("there is nothing to end");
        }
        Ok(plan)
    }

    async fn plan_home(
        &self,
        caller: &Caller,
        services: BTreeSet<ServiceName>,
    ) -> Result<Plan, OperationError> {
        let request = SwitchHome {
            services,
            reason: String::new(),
            plan_only: true,
        };
        let all = self.switch_home(caller, request).await?;
        let mut plan = Plan {
            consequences: all.consequences,
            ..Plan::default()
        };
        let mut fates = vec![];
        for switch in all.services {
            let home = name_all(&switch.home);
            let fate = match switch.status {
                HomeStatus::Home => format!("in {home} already"),
                HomeStatus::Moving => format!("on the way to {home}"),
                HomeStatus::Held => "stays".to_owned(),
                HomeStatus::Ready if switch.pauses_writes => {
                    format!("moves to {home}, and writes pause meanwhile")
                }
                HomeStatus::Ready => format!("moves to {home}"),
            };
            if switch.status == HomeStatus::Ready {
                plan.going_home.insert(switch.service.clone());
                plan.facts.push(fate.clone());
            }
            fates.push((switch.service, fate, switch.detail));
        }
        plan.question = match plan.going_home.len() {
            0 => "No service can go home now.".to_owned(),
            _ => format!("Bring {} home?", name_some(&plan.going_home, 3)),
        };
        plan.is_refused = plan.going_home.is_empty();
        plan.lines = group_fates(fates);
        Ok(plan)
    }

    async fn plan_drain(
        &self,
        caller: &Caller,
        region: RegionName,
    ) -> Result<Plan, OperationError> {
        let question =
            format!("Move all traffic out of region {region}, until somebody ends the drain?");
        let request = StartDrain {
            reason: REASON.to_owned(),
            lasts: None,
            plan_only: true,
        };
        let drain = self.drain_region(caller, region.clone(), request).await?;
        let mut plan = Plan {
            question,
            consequences: drain.consequences,
            ..Plan::default()
        };
        let mut fates = vec![];
        for drained in drain.services {
            let fate = match drained.status {
                DrainStatus::Due | DrainStatus::Moving => {
                    format!("moves to {}", name_all(&drained.to))
                }
                DrainStatus::Waiting => "moves later".to_owned(),
                DrainStatus::Held => format!("stays in {region}"),
            };
            plan.facts.push(format!("{} {fate}", drained.service));
            fates.push((drained.service, fate, drained.detail));
        }
        plan.lines = group_fates(fates);
        if plan.lines.is_empty() {
            plan.lines
                .push(format!("No service has traffic in {region}."));
        }
        Ok(plan)
    }
}

fn whose(service: Option<&ServiceName>) -> &str {
    service.map_or("all services", ServiceName::as_str)
}

/// One line for all services that fare alike, with the detail of the first.
fn group_fates(fates: Vec<(ServiceName, String, Option<String>)>) -> Vec<String> {
    let mut groups: BTreeMap<String, (Option<String>, Vec<ServiceName>)> = BTreeMap::new();
    for (service, fate, detail) in fates {
        groups
            .entry(fate)
            .or_insert((detail, vec![]))
            .1
            .push(service);
    }
    let mut lines = vec![];
    for (fate, (detail, services)) in groups {
        let detail = detail
            .map(|detail| format!(" ({detail})"))
            .unwrap_or_default();
        lines.push(format!(
            "{}: {fate}{detail}",
            name_some(services, NAMED_SERVICES)
        ));
    }
    lines
}

/// For the deeds that change one switch.
fn plan_switch(
    state: &ClusterState,
    name: &ServiceName,
    deed: &Deed,
    by: String,
) -> Result<Plan, Refusal> {
    let service = state.services().get(name);
    let service = service.ok_or_else(|| Refusal::NoService(name.clone()))?;
    let regions = service.config().regions.iter();
    let health = regions.map(|region| service.is_live(&region.name).to_string());
    let mut plan = Plan {
        epoch: service.newest_epoch(),
        facts: health
            .chain([format!("{} {}", service.newest_epoch(), service.revision())])
            .collect(),
        loss: Some(Duration::ZERO),
        lines: Vec::from_iter(word_present(service)),
        ..Plan::default()
    };
    let action = match deed {
        Deed::Switch(_, to) => plan.start(state, service, to),
        Deed::Abort(_) => plan.abort(service, by),
        Deed::Retry(_) => plan.intervene(state, service, Intervention::Retry, by),
        _ => plan.intervene(state, service, Intervention::Approve, by),
    };
    match action.and_then(|action| {
        consequences::of_service(state, name, &action).map_err(|why| why.to_string())
    }) {
        Ok(consequences) => plan.consequences = consequences,
        Err(why) => plan.refuse(&why),
    }
    Ok(plan)
}

fn word_present(service: &ServiceState) -> Option<String> {
    let primary = service.primary()?;
    let health = if service.is_live(primary) {
        "up"
    } else {
        "down"
    };
    Some(format!(
        "Traffic is in region {primary}, which is {health}."
    ))
}

impl Plan {
    fn refuse(&mut self, why: &str) {
        self.is_refused = true;
        self.lines
            .push(sentence(&format!("this is not possible now: {why}")));
    }

    fn intervene(
        &mut self,
        state: &ClusterState,
        service: &ServiceState,
        intervention: Intervention,
        by: String,
    ) -> Result<Action, String> {
        let name = &service.config().name;
        self.question = match intervention {
            Intervention::Approve => format!("Approve the switch of {name}?"),
            Intervention::Retry | Intervention::Skip(_) => {
                format!("Run the failed step of {name} again?")
            }
        };
        let switch = service.pending().or(service.open());
        let switch = switch.ok_or("no switch is under way")?;
        if let Some(procedure) = &switch.procedure {
            if intervention == Intervention::Approve && procedure.approval.is_some() {
                return Err("it is approved already".to_owned());
            }
            self.add_steps(procedure, &state.stakes(service, switch));
        }
        Ok(Action::Intervene {
            service: name.clone(),
            epoch: self.epoch,
            intervention,
            by,
            reason: String::new(),
        })
    }

    fn abort(&mut self, service: &ServiceState, by: String) -> Result<Action, String> {
        self.question = format!("Abort the switch of {}?", service.config().name);
        let back = service.abort_target().map_err(|why| why.to_string())?;
        self.lines
            .push(format!("It stays in {back}, or returns there."));
        let cause = Cause::Abort {
            by,
            reason: String::new(),
        };
        Ok(Action::Authorise(service.next_intent(&back, cause)))
    }

    /// With the overrides that `explain` would advise.
    fn start(
        &mut self,
        state: &ClusterState,
        service: &ServiceState,
        to: &RegionName,
    ) -> Result<Action, String> {
        self.question = format!("Switch {} to region {to}?", service.config().name);
        let advice = state.switch_command(service, to);
        let Some(Advice::Switch {
            overrides,
            is_outage,
            ..
        }) = &advice
        else {
            let explanation = state.explain_manual(service, to, false);
            return Err(explanation.map_or("it is there already".to_owned(), |it| it.conclusion));
        };
        if let Some(advice) = advice.as_ref().filter(|_| !overrides.is_empty()) {
            self.lines.push(format!(
                "This overrides {}{}.",
                name_all(overrides),
                advice.risk()
            ));
        }
        self.overrides = overrides.iter().copied().collect();
        self.is_outage = *is_outage;
        if let Some((procedure, stakes)) = state.plan_steps(service, to, self.is_outage) {
            self.add_steps(&procedure, &stakes);
        }
        if service.config().has_records() {
            let ttl = state.resolver_seconds(service);
            self.lines.push(format!(
                "Once DNS has changed, users follow within {ttl} s."
            ));
        }
        let cause = Cause::by_a_person(self.is_outage, self.overrides.clone());
        Ok(Action::Authorise(Intent {
            epoch: service.next_epoch(&cause),
            ..service.next_intent(to, cause)
        }))
    }

    fn add_steps(&mut self, procedure: &Procedure, stakes: &Stakes) {
        if procedure.moves_writer() {
            self.lines.push(sentence(&word_loss(
                &procedure.to,
                stakes.lost_writes.as_ref(),
            )));
            self.loss = stakes.lost_writes.as_ref().and_then(|loss| loss.bound);
        }
        for gate in stakes.gates.iter().filter(|gate| !gate.permits()) {
            self.facts.push(gate.rule.to_string());
            self.lines
                .push(format!("{} does not pass: {}.", gate.rule, gate.detail));
        }
        let steps = procedure.steps.iter().map(|run| &run.step.name);
        self.lines
            .push(format!("Its steps: {}.", join(steps, ", ")));
    }
}
