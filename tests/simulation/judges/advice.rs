//! Advice parses, is accepted, does no harm that it does not announce, and leads on.

use std::collections::BTreeSet;

use quorate::proto::v1 as pb;

use super::case::Case;
use super::court::{Court, unless};
use super::scene::Scene;
use crate::advice::{commands_in, usage_error};
use crate::simulation::clients::adviser::{Advice, shown};
use crate::simulation::clients::seen::{Call, News};
use crate::simulation::script::Command;

/// The commands that the parser has seen.
#[derive(Default)]
pub struct Grammar(BTreeSet<String>);

impl Grammar {
    /// Reads all that people get: findings, notices, explanations, and the answers to commands.
    pub fn look(&mut self, scene: &Scene<'_>, court: &mut Court) {
        let mut texts: Vec<_> = scene
            .notices
            .iter()
            .map(|notice| notice.text.clone())
            .collect();
        for news in &scene.seen.news {
            match news {
                News::Answer(call) => texts.push(scene.seen.calls[*call].describe_answer()),
                News::Advice(advice) => texts.extend(advice.read.clone()),
                News::Outputs(looks) => {
                    texts.extend(looks.iter().map(|look| look.page.to_string()))
                }
                News::Read { .. } => {
                    let services = scene.seen.services.values();
                    texts.extend(services.flat_map(|service| shown(&service.verdict)));
                }
                _ => {}
            }
        }
        for command in texts.iter().flat_map(|text| commands_in(text)) {
            if self.0.insert(command.to_owned()) {
                let error = usage_error(command);
                court.require("advice/parses", error.is_none(), || {
                    format!("`{command}`: {}", error.unwrap_or_default())
                });
            }
        }
    }
}

/// The advice that the operator has typed last, until the status or the advice changes.
#[derive(Default)]
pub struct Effects(Option<Advice>);

impl Effects {
    pub fn look(&mut self, case: &Case<'_>, court: &mut Court) {
        for news in &case.seen.news {
            match news {
                News::Advice(advice) if advice.app == case.app => {
                    let Some(call) = advice.call else { continue };
                    judge_harm(case, advice, &case.seen.calls[call].command, court);
                    self.0 = Some(advice.clone());
                }
                News::AdviceGone(app) if *app == case.app => self.0 = None,
                _ => {}
            }
        }
        let status = shown(&case.service.verdict);
        self.0.take_if(|advice| advice.status != status);
        if let Some(advice) = &self.0
            && let Some(call) = advice.call
        {
            owe_change(case, &case.seen.calls[call], call, court);
        }
    }
}

/// The first advice never undoes where a person has sent the traffic, and never goes round the steps.
fn judge_harm(case: &Case<'_>, advice: &Advice, command: &Command, court: &mut Court) {
    let is_harmful = match command {
        Command::Home(_) => {
            let home = case.file.servers.first().0.name();
            let is_persons =
                |switch: &pb::Switch| ["manual", "rollout", "outside"].contains(&&*switch.cause);
            let mut moves = case.service.switches.values().filter(|switch| {
                switch.from.as_ref().is_some_and(|from| *from != switch.to)
                    && !switch.without_effect
            });
            // The advice itself may be the last one.
            moves
                .rfind(|switch| switch.to != home && (switch.from() == home || is_persons(switch)))
                .is_some_and(is_persons)
        }
        Command::Override(..) => case.file.has("steps") && !advice.had_active_region,
        _ => false,
    };
    let is_known = case.has_same_file(case.seen.read_at);
    court.judge("advice/harmless", is_known.map(|()| !is_harmful), || {
        format!("the first advice is `{command}`")
    });
}

fn owe_change(case: &Case<'_>, call: &Call, place: usize, court: &mut Court) {
    // A step may fail again in the same way.
    if call.answer.is_none() || matches!(call.command, Command::Retry(_)) {
        return;
    }
    let limit = || {
        let lately = call.sent_at.saturating_sub(5_000);
        unless(
            call.accepted().is_none() && !call.is_refused(),
            "no majority is connected",
        )?;
        unless(case.calls_since(lately).count() > 1, "people interfere")?;
        unless(
            case.was_shaken(lately)
                || case.deployment.changed_at() > lately.saturating_sub(case.file.detection()),
            "faults interfere",
        )?;
        case.time_to_log()
    };
    court.owe("advice/leads-on", place, limit(), || {
        format!(
            "`{}` has changed nothing: {}",
            call.command,
            call.describe_answer()
        )
    });
}
