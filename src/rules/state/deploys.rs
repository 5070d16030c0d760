//! How deploys begin and end.
//!
//! ```text
//!            FinishDeploy             seen up, or not in time
//!   Running ─────────────▶ Starting ──────────────────────────▶ Over
//! ```
//! The log ends the freeze, so a job that dies after its script holds nothing. Any deploy vanishes when its own time is over.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::log::command::Response;
use crate::log::deploy::{Deploy, DeployId, DeployStage};
use crate::log::holds::Freeze;
use crate::log::refusal::{JOBS_LIMIT, Refusal};
use crate::model::names::{LogTime, ServiceName};
use crate::model::stamp::Stamp;
use crate::service::state::ServiceState;
use crate::state::State;

/// For how long the end of a deploy is remembered.
const KEPT_FOR: Duration = Duration::from_mins(5);

const NEVER: LogTime = LogTime(u64::MAX);

impl State {
    pub(super) fn begin_deploy(
        &mut self,
        stamp: Stamp,
        names: &BTreeSet<ServiceName>,
        id: Option<DeployId>,
        freeze: &Freeze,
        lasts: Duration,
    ) -> Result<Response, Refusal> {
        let timed = freeze.lasting(stamp, lasts)?;
        let mut begun = vec![];
        for name in names {
            let service = self.known_service(name)?;
            let mut known = service.recent_deploys();
            if id.is_some() && known.any(|deploy| deploy.belongs_to(&freeze.by, id)) {
                continue;
            }
            if service.deploys().count() >= JOBS_LIMIT {
                return Err(Refusal::TooManyJobs);
            }
            let deploy = Deploy {
                id,
                freeze: timed.clone(),
                reason: freeze.reason.to_string(),
                since: service.deploying_since().unwrap_or(stamp.at),
                awaited: service.targets_to_await(),
                stage: DeployStage::Running,
            };
            begun.push((name, deploy));
        }

        let response = Response::done_if(!begun.is_empty());
        for (name, deploy) in begun {
            self.change_deploys(name, |deploys| deploys.push(deploy));
        }
        Ok(response)
    }

    pub(super) fn finish_deploy(
        &mut self,
        stamp: Stamp,
        names: &BTreeSet<ServiceName>,
        id: DeployId,
        by: &str,
    ) -> Response {
        let is_running = |deploy: &Deploy| {
            deploy.belongs_to(by, Some(id)) && deploy.stage == DeployStage::Running
        };
        let mut has_changed = false;
        for name in names {
            let service = self.services.get(name);
            if let Some(place) = service.and_then(|own| own.recent_deploys().position(is_running)) {
                let stage = DeployStage::Starting {
                    since: stamp.at,
                    index: stamp.index,
                };
                self.change_deploys(name, |deploys| deploys[place].stage = stage);
                has_changed = true;
            }
        }
        Response::done_if(has_changed)
    }

    /// Ends one deploy of a job that unfreezes in a command of its own. Returns whether there was one.
    ///
    /// Jobs with one certificate look alike. So the freeze that would end first goes, and the rest lasts as long as any job has asked for.
    pub(super) fn end_unnamed_deploy(&mut self, name: &ServiceName, by: &str) -> bool {
        let service = self.services.get(name).into_iter();
        let deploys = service.flat_map(ServiceState::recent_deploys).enumerate();
        let shortest = deploys
            .filter(|(_, deploy)| deploy.belongs_to(by, None))
            .min_by_key(|(_, deploy)| deploy.freeze.until.map(|until| until.at));
        let Some((place, _)) = shortest else {
            return false;
        };
        self.change_deploys(name, |deploys| drop(deploys.remove(place)));
        true
    }

    /// Ends the deploys whose application is up again, or has had its time. It runs after the verdicts are counted.
    pub(super) fn follow_deploys(&mut self) {
        let now = self.log_time;
        if now < self.shortcuts.next_deadline {
            debug_assert!(self.services.values().all(|own| now < next_deadline(own)));
            return;
        }
        let mut changes = vec![];
        for (name, service) in &self.services {
            if now < next_deadline(service) {
                continue;
            }
            let recent = service.recent_deploys();
            let next: Vec<_> = recent
                .filter_map(|deploy| self.advance_deploy(service, deploy))
                .collect();
            if next != service.holds.deploys {
                changes.push((name.clone(), next));
            }
        }
        for (name, next) in changes {
            self.change_deploys(&name, |deploys| *deploys = next);
        }
        let deadlines = self.services.values().map(next_deadline);
        self.shortcuts.next_deadline = deadlines.min().unwrap_or(NEVER);
    }

    /// The deploy as it is now. `None` if it is forgotten.
    fn advance_deploy(&self, service: &ServiceState, deploy: &Deploy) -> Option<Deploy> {
        let now = self.log_time;
        let stage = match deploy.stage {
            DeployStage::Over { at, .. } if now.since(at) >= KEPT_FOR => return None,
            DeployStage::Over { .. } => None,
            _ if deploy.freeze.is_over(now) => return None,
            DeployStage::Running => None,
            DeployStage::Starting { index, .. } => self.end_of_start(service, deploy, index),
        };
        let mut next = deploy.clone();
        if let Some(stage) = stage {
            next.stage = stage;
        }
        Some(next)
    }

    /// `None` while the deploy must still wait for the application.
    fn end_of_start(
        &self,
        service: &ServiceState,
        deploy: &Deploy,
        script_end: u64,
    ) -> Option<DeployStage> {
        let (health, now) = (self.health(service), self.log_time);
        let down: Vec<_> = service
            .targets()
            .filter(|target| service.is_awaited_by(deploy, target))
            .filter(|target| !health.is_up_after_script(target, script_end))
            .collect();

        // The script of another job may have stopped the application again. The time to start counts from the last script's end.
        let has_had_its_time = |other: &Deploy| match other.stage {
            DeployStage::Running => false,
            DeployStage::Starting { since, .. } => now.since(since) >= service.start_timeout(),
            DeployStage::Over { .. } => true,
        };
        let has_ended = down.is_empty() || service.deploys().all(has_had_its_time);
        has_ended.then(|| DeployStage::Over {
            at: now,
            has_failed: down.iter().any(|target| service.serves(target)),
            down,
        })
    }

    /// Every change of deploys goes through here, because the nodes' probes must learn of it.
    pub(super) fn change_deploys(
        &mut self,
        name: &ServiceName,
        change: impl FnOnce(&mut Vec<Deploy>),
    ) {
        let Some(service) = self.services.get_mut(name) else {
            return;
        };
        let watched = service.deploy_watch();
        change(&mut service.holds.deploys);
        if service.deploy_watch() != watched {
            self.health.catalogue_at = self.position.index;
        }
        self.shortcuts.next_deadline = LogTime::default();
    }
}

/// When the service's freeze or one of its deploys may next change by itself.
fn next_deadline(service: &ServiceState) -> LogTime {
    let end = |freeze: &Freeze| freeze.until.map_or(NEVER, |until| until.at);
    let of_deploys = service.recent_deploys().map(|deploy| match deploy.stage {
        DeployStage::Running => end(&deploy.freeze),
        // Any report can end it.
        DeployStage::Starting { since, .. } => since,
        DeployStage::Over { at, .. } => at.after(KEPT_FOR),
    });
    of_deploys.fold(service.lone_freeze().map_or(NEVER, end), LogTime::min)
}
