//! An operator who knows nothing, and types the first advice that the status shows.

use quorate::proto::v1 as pb;
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;

use super::operator::Order;
use super::seen::{Call, News};
use super::{Clients, Reply, within};
use crate::advice::{commands_in, words_of};
use crate::simulation::clock::now;
use crate::simulation::script::{App, Command, Scope};

/// One look at a service, and what the operator did then.
#[derive(Debug, Clone)]
pub struct Advice {
    pub app: App,
    /// What the status showed.
    pub status: Vec<String>,
    pub had_active_region: bool,
    /// What `explain` said too.
    pub read: Vec<String>,
    /// The place of the call. `None` if all advice only reads, or needs knowledge that this operator lacks.
    pub call: Option<usize>,
}

/// The findings as a person reads them, and the switch that they belong to.
pub fn shown(verdict: &pb::ServiceVerdict) -> Vec<String> {
    let describe = |finding: &pb::StatusFinding| {
        format!(
            "{}: {} `{}`",
            finding.text,
            finding.cause(),
            finding.command()
        )
    };
    let steps = verdict.step_progress.as_ref();
    let pending = steps.and_then(|steps| Some(steps.switch.as_ref()?.epoch));
    let decision = format!("epoch {}, {pending:?}", verdict.epoch);
    verdict
        .findings
        .iter()
        .map(describe)
        .chain([decision])
        .collect()
}

impl Clients {
    pub(super) async fn follow_advice(&self, app: App) {
        let Ok((mut advice, command)) = within(3_000, self.read_advice(app)).await else {
            return;
        };
        {
            let mut seen = self.seen.borrow_mut();
            if let Some(command) = command.clone() {
                advice.call = Some(seen.calls.len());
                seen.calls.push(Call {
                    command,
                    sent_at: now(),
                    answer: None,
                });
            }
            seen.news.push(News::Advice(advice.clone()));
        }
        if let Some(call) = advice.call {
            let order = Order {
                call,
                old_node: 0,
                new_node: 0,
            };
            self.carry_out(order).await;

            // Advice from `explain` can lead on while the status stays as it is.
            let again = within(3_000, self.read_advice(app)).await;
            if again.is_ok_and(|(_, next)| next != command) {
                self.seen.borrow_mut().news.push(News::AdviceGone(app));
            }
        }
    }

    async fn read_advice(&self, app: App) -> Reply<(Advice, Option<Command>)> {
        let mut client = VerdictServiceClient::new(self.channel(self.favourite.get()));
        let request = pb::ExplainRequest {
            service: app.to_string(),
            ..Default::default()
        };
        let explanation = client.explain(request.clone()).await?.into_inner();
        let verdict = explanation.verdict.unwrap_or_default();
        let status = shown(&verdict);

        // An operator who is sent to `explain` reads its conclusion, and then what it says of a switch by hand.
        let mut read = vec![];
        for text in &status {
            read.push(text.clone());
            if text.contains("`quoratectl explain ") {
                read.push(explanation.conclusion.clone());
            }
        }
        if verdict.active_region.is_none() {
            let to = verdict.regions.last().map(|region| region.region.clone());
            let request = pb::ExplainRequest {
                to: to.unwrap_or_default(),
                ..request
            };
            let second = client.explain(request).await?.into_inner();
            // With an active region, this would answer a question that the operator no longer has.
            if second.verdict.unwrap_or_default().active_region.is_none() {
                read.extend(second.manual_switch.map(|manual| manual.conclusion));
            }
        }

        let mut advised = read.iter().flat_map(|text| commands_in(text));
        let command = advised.find_map(command_of);
        drop(advised);
        let advice = Advice {
            app,
            status,
            had_active_region: verdict.active_region.is_some(),
            read,
            call: None,
        };
        Ok((advice, command))
    }
}

/// `None` for a command that changes nothing, or that has a word to fill in.
fn command_of(line: &str) -> Option<Command> {
    let words = words_of(line);
    let values_of = |option: &str| -> Vec<&str> {
        let pairs = words.windows(2).filter(|pair| pair[0] == option);
        pairs.map(|pair| pair[1]).collect()
    };
    Some(match words[1..] {
        ["unfreeze"] => Command::Unfreeze(Scope::ALL),
        ["unfreeze", service] => Command::Unfreeze(service.parse().ok()?),
        ["switch", "home", service] => Command::Home(service.parse().ok()?),
        ["switch", "start", service, ..] => {
            let (app, to) = (
                service.parse().ok()?,
                values_of("--to").first()?.parse().ok()?,
            );
            match values_of("--override").join(",") {
                rules if rules.is_empty() => Command::Switch(app, to),
                rules => Command::Override(app, to, rules),
            }
        }
        ["switch", "approve", service, ..] => Command::Approve(service.parse().ok()?),
        ["switch", "retry", service, ..] => Command::Retry(service.parse().ok()?),
        ["switch", "abort", service, ..] => Command::Abort(service.parse().ok()?),
        ["rollout", "resume", service] => Command::ResumeRollout(service.parse().ok()?),
        ["watchdog", "resume", service] => Command::ResumeFence(service.parse().ok()?),
        _ => return None,
    })
}
