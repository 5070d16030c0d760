//! Runs the guards of rollouts: reads a number from a region's JSON answer, or runs an action's check or a program on this node.

use std::{path::PathBuf, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use serde_json::json;

use quorate_base::process;
use quorate_inspect::actions::ActionChecker;
use quorate_leader::Guards;
use quorate_probe::{self as probe, read_number};
use quorate_raft::Raft;
use quorate_rules::{
    ActionCall, Check, Guard, GuardResult, GuardSource, HttpCheck, Region, RuleOutcome,
    ServiceName, Site,
};

/// The longest time that one check may take.
const LONGEST: Duration = Duration::from_secs(10);

/// Checks guards from this node.
pub struct GuardReader {
    /// Makes the requests.
    pub client: Arc<probe::Client>,
    pub actions: ActionChecker,
    /// Knows the epoch that an action is asked with.
    pub raft: Raft,
    pub site: Site,
    /// As [`NodeDeps::guard_programs`](super::NodeDeps::guard_programs).
    pub programs: PathBuf,
}

impl Guards for GuardReader {
    fn check<'a>(
        &'a self,
        service: &'a ServiceName,
        guard: &'a Guard,
        new: &'a Region,
        old: &'a Region,
    ) -> BoxFuture<'a, GuardResult> {
        Box::pin(async move {
            let time = guard.interval.min(LONGEST);
            let (outcome, detail) = match &guard.source {
                GuardSource::Json {
                    path,
                    pointer,
                    limit,
                } => {
                    let read = async |region| self.read(region, path, pointer, time).await;
                    let (new, old) = tokio::join!(read(new), read(old));
                    let (is_good, detail) = limit.check(new, old);
                    (outcome(is_good), detail)
                }
                GuardSource::Action(action) => {
                    let epoch = self.raft.with_state(|state| {
                        Some(state.services().get(service)?.newest_epoch().next())
                    });
                    let call = ActionCall {
                        action: action.clone(),
                        is_run: false,
                        service: service.clone(),
                        phase: "guard",
                        step: guard.name.to_string(),
                        from: old.name.clone(),
                        to: new.name.clone(),
                        epoch: epoch.unwrap_or_default(),
                        cause: "rollout".to_owned(),
                        is_planned: true,
                        timeout: time,
                    };
                    let answer = self.actions.check(call).await;
                    (answer.outcome, answer.detail)
                }
                GuardSource::Program => {
                    let program = self.programs.join(guard.name.as_str());
                    let question =
                        json!({ "service": service, "region": new.name, "old_region": old.name });
                    let purpose =
                        process::Purpose::Check(format!("{service} guard {}", guard.name));
                    let question = question.to_string();
                    let run = process::run(&program, &[], time, &question);
                    match process::with_purpose(purpose, run).await {
                        Ok(ended) => {
                            let is_good = ended
                                .code
                                .filter(|code| matches!(code, 0 | 1))
                                .map(|code| code == 0);
                            (outcome(is_good), ended.describe(&program))
                        }
                        Err(error) => (RuleOutcome::Unknown, error.to_string()),
                    }
                }
            };
            GuardResult {
                guard: guard.name.clone(),
                site: self.site.clone(),
                outcome,
                detail,
            }
        })
    }
}

fn outcome(is_good: Option<bool>) -> RuleOutcome {
    match is_good {
        Some(true) => RuleOutcome::Pass,
        Some(false) => RuleOutcome::Fail,
        None => RuleOutcome::Unknown,
    }
}

impl GuardReader {
    /// Asks the endpoint of the region's first HTTP probe, with that probe's access.
    async fn read(
        &self,
        region: &Region,
        path: &str,
        pointer: &str,
        within: Duration,
    ) -> Result<f64, String> {
        let probe = region.probes.iter().find_map(|probe| match &*probe.check {
            Check::Http(check) => Some(check),
            _ => None,
        });
        let probe = probe.ok_or_else(|| format!("{} has no HTTP probe", region.name))?;
        let check = HttpCheck {
            tls: probe.tls.clone(),
            host: probe.host.clone(),
            is_http2: probe.is_http2,
            access: probe.access.clone(),
            ..HttpCheck::get(probe.target.clone(), path)
        };
        let number = read_number(&self.client, check, pointer, within).await;
        number.map_err(|why| format!("{}: {why}", region.name))
    }
}
