//! What a person does with a button: each deed has a preview, and is done only as that has shown it.

mod deed;
mod plan;

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::deed::Deed;
use self::plan::Plan;
use super::caller::{Caller, Permission};
use super::consequences::Consequences;
use super::context::Operations;
use super::drain::StartDrain;
use super::error::OperationError;
use super::freeze::StartFreeze;
use super::holds::{Hold, HoldKind};
use super::home::{HomeStatus, SwitchHome};
use super::switch::{AbortSwitch, StartSwitch};
use quorate_base::runtime::WallClock;
use quorate_rules::{DrainTarget, Hash, Intervention, ServiceName, digest, millis};

/// A preview that has lain open for longer is shown again.
const PREVIEW_LIFETIME: Duration = Duration::from_mins(2);
/// A loss of writes moves with each measurement. It is news once it has doubled, and grown by this.
const LOSS_MARGIN: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct Preview {
    pub question: String,
    pub lines: Vec<String>,
    pub consequences: Consequences,
    /// `None` if the cluster would refuse the deed. The lines say why.
    pub confirmation: Option<Confirmation>,
}

/// What a preview rested on. It gives no rights, so it needs no signature.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmation {
    /// In ms since 1970.
    at: u64,
    facts: Hash,
    /// Of writes. `None`: it was not known.
    loss_ms: Option<u64>,
}

impl Confirmation {
    fn still_holds(&self, present: &Self) -> bool {
        let has_grown = match (self.loss_ms, present.loss_ms) {
            (None, _) => false,
            (Some(_), None) => true,
            (Some(shown), Some(loss)) => {
                loss > shown.saturating_mul(2).saturating_add(millis(LOSS_MARGIN))
            }
        };
        self.facts == present.facts
            && self.at.abs_diff(present.at) < millis(PREVIEW_LIFETIME)
            && !has_grown
    }
}

pub enum DeedOutcome {
    Done,
    /// Nothing was changed, and this is the preview now.
    Outdated(Box<Preview>),
}

impl Operations {
    pub async fn preview_deed(
        &self,
        caller: &Caller,
        deed: &Deed,
    ) -> Result<Preview, OperationError> {
        Ok(preview(deed, &self.plan_checked(caller, deed).await?))
    }

    pub async fn do_deed(
        &self,
        caller: &Caller,
        deed: Deed,
        confirmation: &Confirmation,
        reason: String,
    ) -> Result<DeedOutcome, OperationError> {
        let plan = self.plan_checked(caller, &deed).await?;
        let present = preview(&deed, &plan);
        if !present
            .confirmation
            .as_ref()
            .is_some_and(|it| confirmation.still_holds(it))
        {
            return Ok(DeedOutcome::Outdated(Box::new(present)));
        }
        self.carry_out(caller, deed, plan, reason).await?;
        Ok(DeedOutcome::Done)
    }

    async fn plan_checked(&self, caller: &Caller, deed: &Deed) -> Result<Plan, OperationError> {
        caller.authorise(Permission::Operate)?;
        self.cluster.redirect_to_leader()?;
        self.plan(caller, deed).await
    }

    /// The state refuses a switch whose epoch has changed since the plan.
    async fn carry_out(
        &self,
        caller: &Caller,
        deed: Deed,
        plan: Plan,
        reason: String,
    ) -> Result<(), OperationError> {
        let (epoch, expected_epoch) = (plan.epoch, Some(plan.epoch));
        match deed {
            Deed::Approve(service) => {
                self.intervene(caller, service, epoch, Intervention::Approve, reason)
                    .await?;
            }
            Deed::Retry(service) => {
                self.intervene(caller, service, epoch, Intervention::Retry, reason)
                    .await?;
            }
            Deed::Abort(service) => {
                let abort = AbortSwitch {
                    service,
                    expected_epoch,
                    reason,
                    only_rollout: false,
                };
                self.abort_switch(caller, abort).await?;
            }
            Deed::Switch(service, to) => {
                let switch = StartSwitch {
                    service,
                    to,
                    overrides: plan.overrides,
                    expected_epoch,
                    reason,
                    is_outage: plan.is_outage,
                };
                self.start_switch(caller, switch).await?;
            }
            Deed::Home(_) => self.bring_all_home(caller, plan.going_home, reason).await?,
            Deed::Freeze(service) => {
                let freeze = StartFreeze {
                    service,
                    reason,
                    lasts: None,
                    only_own: false,
                };
                self.freeze(caller, freeze).await?;
            }
            Deed::Unfreeze(service) => {
                self.unfreeze(caller, service, false).await?;
            }
            Deed::Drain(region) => {
                let drain = StartDrain {
                    reason,
                    lasts: None,
                    plan_only: false,
                };
                self.drain_region(caller, region, drain).await?;
            }
            Deed::Undrain(DrainTarget::Region(region)) => {
                self.undrain_region(caller, region).await?;
            }
            Deed::Undrain(DrainTarget::Server(address)) => {
                self.undrain_server(caller, address).await?;
            }
        }
        Ok(())
    }

    async fn bring_all_home(
        &self,
        caller: &Caller,
        services: BTreeSet<ServiceName>,
        reason: String,
    ) -> Result<(), OperationError> {
        let home = SwitchHome {
            services,
            reason,
            plan_only: false,
        };
        let mut switches = self.switch_home(caller, home).await?.services.into_iter();
        match switches.find(|switch| switch.status == HomeStatus::Held) {
            Some(held) => Err(OperationError::unconfirmed(format!(
                "{} stays where it is, and others may have moved: {}",
                held.service,
                held.detail.unwrap_or_default()
            ))),
            None => Ok(()),
        }
    }
}

fn preview(deed: &Deed, plan: &Plan) -> Preview {
    let Consequences {
        ended,
        remaining,
        moves,
    } = &plan.consequences;
    // The detail of a rule has running figures.
    let hold = |it: &Hold| {
        let detail = (it.kind != HoldKind::Rule).then_some(&it.detail);
        format!("{:?}", (it.kind, &it.service, &it.subject, detail))
    };
    let holds: Vec<_> = ended.iter().chain(remaining).map(hold).collect();
    let moves: Vec<_> = moves.iter().map(|(name, it)| (name, &it.to)).collect();
    let facts = (
        deed,
        &plan.facts,
        &plan.overrides,
        &plan.going_home,
        holds,
        moves,
    );
    let confirmation = Confirmation {
        at: millis(WallClock::default().now()),
        facts: digest(format!("{facts:?}").as_bytes()),
        loss_ms: plan.loss.map(millis),
    };
    Preview {
        question: plan.question.clone(),
        lines: plan.lines.clone(),
        consequences: plan.consequences.clone(),
        confirmation: (!plan.is_refused).then_some(confirmation),
    }
}
