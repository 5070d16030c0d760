//! A person's switch to the first region of the file, for many services at once.

use std::collections::BTreeSet;

use futures::{StreamExt, stream};

use super::caller::{Caller, Permission};
use super::consequences::{self, Consequences};
use super::context::Operations;
use super::error::OperationError;
use super::input::optional_reason;
use super::switch::check_start;
use crate::cluster::{ClusterError, Consistency};
use quorate_rules::{
    Action, Actor, Cause, Epoch, Intent, Placement, Refusal, RegionName, ServiceName, ServiceState,
    join,
};
use quorate_telling::{ClusterState, Describe, Homecoming, describe_records};

/// How many switches wait for the log at a time.
const PROPOSALS: usize = 64;

#[derive(Debug, Clone)]
pub struct SwitchHome {
    /// All services if it is empty.
    pub services: BTreeSet<ServiceName>,
    pub reason: String,
    /// Nothing is changed.
    pub plan_only: bool,
}

#[derive(Debug, Clone, Default)]
pub struct HomeSwitches {
    pub services: Vec<HomeSwitch>,
    pub consequences: Consequences,
}

/// What the call means for one service.
#[derive(Debug, Clone)]
pub struct HomeSwitch {
    pub service: ServiceName,
    /// `None` if the service was removed meanwhile.
    pub home: Option<RegionName>,
    pub status: HomeStatus,
    pub detail: Option<String>,
    /// The epoch of the switch that this call has started.
    pub epoch: Option<Epoch>,
    pub runs_steps: bool,
    pub pauses_writes: bool,
    /// DNS is on its way, and all visitors are seen to be forwarded home.
    pub is_forwarded: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HomeStatus {
    Home,
    Ready,
    Moving,
    Held,
}

struct Plan {
    answer: HomeSwitch,
    switch: Option<Intent>,
    consequences: Consequences,
}

impl Operations {
    /// Overrides no rule, and returns once the switches are in the log. It is safe to repeat.
    pub async fn switch_home(
        &self,
        caller: &Caller,
        request: SwitchHome,
    ) -> Result<HomeSwitches, OperationError> {
        let by = caller.authorise(Permission::Operate)?;
        self.cluster.redirect_to_leader()?;
        let SwitchHome {
            services,
            reason,
            plan_only,
        } = request;
        let cause = Cause::Manual {
            by: by.name.clone(),
            reason: optional_reason(reason)?,
            overrides: BTreeSet::new(),
            is_outage: false,
        };
        let look = |state: &ClusterState| select(state, services);
        let (names, _) = self.cluster.read(Consistency::Linearizable, look).await?;

        let proposer = (!plan_only).then_some(&by);
        let results: Vec<_> = stream::iter(names?)
            .map(|name| self.bring_home(name, &cause, proposer))
            .buffered(PROPOSALS)
            .collect()
            .await;

        let mut all = HomeSwitches::default();
        for result in results {
            let plan = match result {
                Ok(plan) => plan,
                Err(error) if plan_only => return Err(error),
                // Other services may have switched, so the error must not say that nothing was changed.
                Err(_) => return Err(ClusterError::OutcomeUnknown.into()),
            };
            all.services.push(plan.answer);
            all.consequences.append(plan.consequences);
        }
        Ok(all)
    }

    /// Judges the service just before its switch. Without a proposer, it only plans.
    async fn bring_home(
        &self,
        name: ServiceName,
        cause: &Cause,
        proposer: Option<&Actor>,
    ) -> Result<Plan, OperationError> {
        let look = |state: &ClusterState| Plan::new(state, &name, cause);
        let (mut plan, _) = self.cluster.read(Consistency::Stale, look).await?;
        let Some((by, intent)) = proposer.zip(plan.switch.take()) else {
            return Ok(plan);
        };
        let epoch = intent.epoch;
        match self.propose(by.clone(), Action::Authorise(intent)).await {
            Ok(_) => {
                plan.answer.epoch = Some(epoch);
                Ok(plan.with_status(HomeStatus::Moving))
            }
            Err(OperationError::Refused(refusal)) => Ok(plan.held(refusal.to_string())),
            Err(error) => Err(error),
        }
    }
}

/// A mistyped name stops the call before any service moves.
fn select(
    state: &ClusterState,
    chosen: BTreeSet<ServiceName>,
) -> Result<BTreeSet<ServiceName>, Refusal> {
    if let Some(unknown) = chosen
        .iter()
        .find(|name| !state.services().contains_key(*name))
    {
        return Err(Refusal::NoService(unknown.clone()));
    }
    Ok(if chosen.is_empty() {
        state.services().keys().cloned().collect()
    } else {
        chosen
    })
}

/// The records that do not go home with the others.
fn describe_foreign(service: &ServiceState) -> Option<String> {
    let records = describe_records(service.delivery().foreign_records())?;
    Some(format!("somebody else's values stay in {records}"))
}

/// The records that others have set to another region or TTL. A switch writes them as any other.
fn describe_replaced(service: &ServiceState) -> Option<String> {
    let records = service.delivery().records().iter();
    let changed = records.filter(|record| record.change().is_some_and(|change| !change.is_foreign));
    Some(format!(
        "it replaces the change of {}",
        describe_records(changed)?
    ))
}

impl Plan {
    fn new(state: &ClusterState, name: &ServiceName, cause: &Cause) -> Self {
        let mut plan = Self {
            answer: HomeSwitch {
                service: name.clone(),
                home: None,
                status: HomeStatus::Held,
                detail: None,
                epoch: None,
                runs_steps: false,
                pauses_writes: false,
                is_forwarded: false,
            },
            switch: None,
            consequences: Consequences::default(),
        };
        let Some(service) = state.services().get(name) else {
            return plan.held("it was removed".to_owned());
        };
        plan.answer.home = service.home().cloned();
        match state.homecoming(service) {
            // Steps may be left after the nameservers answer home.
            Homecoming::AtHome if state.sequencer(service).next_move().is_none() => {
                plan.answer.detail = describe_foreign(service);
                plan.with_status(HomeStatus::Home)
            }
            Homecoming::Held(why) => plan.held(why),
            Homecoming::Ready(to) => plan.ready(state, service, &to, cause),
            Homecoming::AtHome | Homecoming::Moving => {
                if let Some(hold) = state.sequencer(service).step_hold() {
                    return plan.held(hold.describe());
                }
                plan.answer.detail = state.sequencer(service).stalled().map(|why| why.describe());
                plan.answer.is_forwarded = plan.answer.detail.is_none()
                    && service.procedure().is_none()
                    && service.primary() == service.home()
                    && state.has_moved_by_forwarding(service);
                plan.with_status(HomeStatus::Moving)
            }
        }
    }

    fn ready(
        mut self,
        state: &ClusterState,
        service: &ServiceState,
        to: &Placement,
        cause: &Cause,
    ) -> Self {
        let name = &service.config().name;
        if let Err(error) = check_start(state, name, &to.primary, false) {
            return self.held(error.to_string());
        }
        let intent = Intent {
            service: name.clone(),
            epoch: service.next_epoch(cause),
            to: to.primary.clone(),
            cause: cause.clone(),
            found: None,
        };
        match consequences::of_service(state, name, &Action::Authorise(intent.clone())) {
            Ok(consequences) => self.consequences = consequences,
            Err(refusal) => return self.held(refusal.to_string()),
        }

        if let Some((procedure, _)) = state.plan_steps(service, &to.primary, false) {
            self.answer.runs_steps = true;
            self.answer.pauses_writes = procedure.moves_writer();
        }
        let left_out = to.dropped.get(&to.primary);
        let left_out = left_out.map(|servers| format!("without {}", join(servers, ", ")));
        let remarks = [
            left_out,
            describe_foreign(service),
            describe_replaced(service),
        ];
        let remarks = join(remarks.into_iter().flatten(), "; ");
        self.answer.detail = (!remarks.is_empty()).then_some(remarks);
        self.switch = Some(intent);
        self.with_status(HomeStatus::Ready)
    }

    fn with_status(mut self, status: HomeStatus) -> Self {
        self.answer.status = status;
        self
    }

    fn held(self, why: String) -> Self {
        Self {
            answer: HomeSwitch {
                status: HomeStatus::Held,
                detail: Some(why),
                runs_steps: false,
                pauses_writes: false,
                ..self.answer
            },
            switch: None,
            consequences: Consequences::default(),
        }
    }
}
