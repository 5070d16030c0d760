//! Why a service switches or does not, in words that an operator can act on.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_rules::{
    Cause, Departure, Destination, DnsOpinion, Excursion, Intent, LogTime, Placement,
    RecordDelivery, Refusal, RegionName, Rule, Sentence, ServiceName, ServiceState, Switch,
    Verdict, earliest, human_duration, join,
};

use crate::findings::advice::Advice;
use crate::state::ClusterState;
use crate::status::drain::DrainProgress;
use crate::status::failure::cause_of_failure;
use crate::status::forecast::{
    RuleForecast, all_pass_at, blocked_by, failing_probes, forecast_rule, forecast_rules,
    intent_to_explain,
};
use crate::status::service::{dead_share, drift_origin, failover_status};
use crate::wording::Describe;
use crate::wording::records::describe_records;

/// The answer to "why does it not switch?".
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// The switch in question. `None` while the record is not adopted, and if the region asked for is the active one.
    pub intent: Option<Intent>,
    /// Every rule for it.
    pub rules: Vec<RuleForecast>,
    /// Whether it would be authorised now.
    pub due: bool,
    /// When it is due if nothing changes; `None` if waiting is not enough.
    pub due_at: Option<LogTime>,
    /// When it could be due if all sites make the necessary observations; `None` while it waits for a person or an
    /// event.
    pub forecast: Option<LogTime>,
    /// The rule that blocks it longest: one that waits for a person or an event, else the one that clears last.
    pub blocked_by: Option<Rule>,
    /// The state of the active region, and what follows: `eu-west-3 is up at 3 of 3 sites. No switch is planned.`
    pub conclusion: String,
}

impl ClusterState {
    /// Explains a service's next switch, to `to` or to where it would go.
    pub fn explain(&self, name: &ServiceName, to: Option<&RegionName>) -> Option<Explanation> {
        let service = self.services().get(name)?;
        let without_switch = |conclusion| {
            Some(Explanation {
                conclusion,
                ..Explanation::default()
            })
        };
        if let Some(first) = service.first_intent_without_records() {
            return without_switch(format!(
                "No region is active yet. The leader is about to begin with {}.",
                first.to
            ));
        }
        let Some(active) = service.primary() else {
            let reason = service.error().or_else(|| service.drift());
            let reason = reason.unwrap_or_else(|| "its provider has not been read yet".to_owned());
            let advice = self.overwrite_advice(service).unwrap_or_default();
            return without_switch(format!("The record is not adopted yet: {reason}.{advice}"));
        };
        if let Some(pending) = service.pending()
            && to.is_none_or(|to| *to == pending.to)
        {
            return without_switch(
                self.describe_pending(service, active, pending) + &self.describe_cause(service),
            );
        }
        if to == Some(active) && !service.is_standby(active) {
            return without_switch(service.refuse_target(active).to_string());
        }
        let intent = intent_to_explain(self, service, to)?;
        let rules = forecast_rules(self, service, &intent);
        let due = rules.iter().all(|rule| rule.result.permits());
        let mut explanation = Explanation {
            due,
            due_at: all_pass_at(&rules, self.log_time(), |rule| rule.result.clears_at)
                .filter(|_| !due),
            forecast: all_pass_at(&rules, self.log_time(), |rule| rule.forecast),
            blocked_by: blocked_by(&rules),
            intent: Some(intent),
            rules,
            conclusion: String::new(),
        };
        explanation.conclusion = self
            .conclude_dead_share(service, active)
            .or_else(|| self.conclude_adjustment(service, &explanation))
            .unwrap_or_else(|| self.conclude(service, active, &explanation));
        explanation.conclusion += &self.describe_cause(service);
        explanation.conclusion += &self.describe_placement(service);
        if service.config().observe_only {
            explanation
                .conclusion
                .push_str(" Quorate only observes this service: nothing is written.");
        } else if service.is_unconfirmed() && service.config().has_records() {
            explanation.conclusion += &format!(
                " Nothing is written until a person confirms the restore: `{}`.",
                Advice::UnfreezeCluster
            );
        }
        if !service.config().has_records() {
            explanation.conclusion.push_str(if service.is_unconfirmed() {
                " The nodes name no region to the provider's health checks until a person confirms the restore."
            } else if self.dns_opinion(service).is_some_and(DnsOpinion::is_wrong) {
                " DNS does not answer the active region: look at the provider's records and health checks."
            } else if service.config().dns.is_some() {
                " This service has no records: the nodes watch whether DNS follows them."
            } else {
                " This service has no records: Quorate does not see what DNS answers."
            });
        }
        if let Some(rollout) = service.running_rollout() {
            let (percent, to) = (rollout.percent(), &rollout.plan.to);
            let next = match self.rollouts(service).next_step() {
                Ok(_) => "due now".to_owned(),
                Err(wait) => wait.describe(),
            };
            explanation.conclusion.push_str(&format!(
                " A rollout gives {percent}% to {to}; next step: {next}."
            ));
        }
        if let Some(Excursion { home, .. }) = service.practice_away() {
            let when = match self.rollouts(service).rule_against_return() {
                Some(result) => format!("when the rule {} passes: {}", result.rule, result.detail),
                None => "after a minute".to_owned(),
            };
            explanation.conclusion +=
                &format!(" This is practice: traffic returns to {home} {when}.");
        }
        if let Some(drift) = self.drift(service) {
            // This comes first: the active region's health says nothing while DNS answers something else.
            let advice =
                self.overwrite_advice(service).unwrap_or_default() + &self.removal_advice(service);
            let origin = drift_origin(service);
            explanation
                .conclusion
                .insert_str(0, &format!("The record {origin}: {drift}.{advice} "));
        }
        if let (None, Some(why)) = (service.open(), self.sequencer(service).stalled()) {
            let warning = if service.error().is_some() {
                "A switch may fail"
            } else {
                "Some users may get another region"
            };
            explanation
                .conclusion
                .push_str(&format!(" {warning}: {}.", why.describe()));
        }
        explanation.conclusion += &describe_failing_records(service);
        // During an outage or a switch, the sentences above say what matters.
        let is_at_rest = service.dead_active_region().is_none() && service.open().is_none();
        if is_at_rest || service.fence_ahead().is_some() {
            explanation.conclusion += &self.describe_protection(service, active);
        }
        Some(explanation)
    }

    /// Explains a person's switch without overrides. It is `due` if the cluster would accept it.
    ///
    /// `None` if the traffic is in that region, or on its way there.
    pub fn explain_manual(
        &self,
        service: &ServiceState,
        to: &RegionName,
        is_outage: bool,
    ) -> Option<Explanation> {
        let is_needless = match service.pending() {
            Some(pending) => pending.to == *to,
            None => {
                service.primary() == Some(to)
                    && !service.is_standby(to)
                    && !service.has_drift()
                    && !service.is_unconfirmed()
                    && !self.would_person_change_servers(service)
            }
        };
        if is_needless {
            return None;
        }

        let intent = service.next_intent(to, Cause::by_a_person(is_outage, BTreeSet::new()));
        let refusal = self.check_intent(self.present_stamp(), &intent).err();
        let command = self.command_for(service, to, is_outage);
        let (blocked_by, conclusion) = match &refusal {
            None => {
                let command = command
                    .map(|command| format!(": `{command}`"))
                    .unwrap_or_default();
                (None, format!("You can switch to {to} now{command}."))
            }
            Some(Refusal::Rule { rule, detail }) => {
                let advice = match command {
                    Some(command) => format!(" To switch anyway: {}.", command.with_risk()),
                    None => self.describe_failure(service, to),
                };
                (
                    Some(*rule),
                    format!("A switch to {to} is blocked by {rule}: {detail}.{advice}"),
                )
            }
            Some(other) => (None, format!("A switch to {to} would be refused: {other}.")),
        };
        let results = self.check_rules(&intent).into_iter();
        Some(Explanation {
            rules: results
                .map(|result| forecast_rule(self, service, &intent, result))
                .collect(),
            intent: Some(intent),
            due: refusal.is_none(),
            blocked_by,
            conclusion,
            ..Explanation::default()
        })
    }

    /// Why an active region is down, or else one that traffic has left.
    fn describe_cause(&self, service: &ServiceState) -> String {
        let is_lost = |region: &&RegionName| {
            let is_wanted = service.prefers(region) || service.config().is_active_active();
            is_wanted && !service.is_live(region) && !service.counts_as_drained(region)
        };
        let dead = service
            .dead_active_region()
            .or_else(|| service.others().find(is_lost));
        dead.map(|dead| self.describe_failure(service, dead))
            .unwrap_or_default()
    }

    fn describe_failure(&self, service: &ServiceState, region: &RegionName) -> String {
        let cause = cause_of_failure(self, service, region);
        cause
            .map(|cause| format!(" Why {region} is down: {cause}."))
            .unwrap_or_default()
    }

    fn describe_protection(&self, service: &ServiceState, active: &RegionName) -> String {
        let readiness = self.readiness(service);
        if let Some(why) = readiness.hidden_defects() {
            return format!(" Not protected: {why}.");
        }
        if let Some(why) = readiness.at_risk() {
            return format!(" At risk: {why}.");
        }

        // While an outage may be beginning, nothing should sound like an all-clear.
        let is_failing = failing_probes(self, service, active)
            .iter()
            .any(|run| run.is_proven);
        let is_in_doubt = is_failing && service.dropped_in(active).is_empty()
            || service.dead_server_with_traffic().is_some();
        if is_in_doubt || !readiness.defects.is_empty() {
            return String::new();
        }
        let mut standbys = service.others().filter(|region| service.is_live(region));
        if standbys.all(|region| service.counts_as_drained(region)) {
            " Only a drained region could take over.".to_owned()
        } else {
            " The service is protected.".to_owned()
        }
    }

    fn describe_pending(
        &self,
        service: &ServiceState,
        active: &RegionName,
        pending: &Switch,
    ) -> String {
        let Switch { epoch, to, .. } = pending;
        let next = self
            .sequencer(service)
            .next_move()
            .map(|it| it.describe())
            .unwrap_or_default();
        let health = if service.is_live(active) {
            ""
        } else {
            ", which is down"
        };
        let lease = if service.is_fenced() {
            " No region gets a lease."
        } else {
            ""
        };
        let drift = self
            .drift(service)
            .map(|it| format!(" The record {}: {it}.", drift_origin(service)))
            .unwrap_or_default();
        format!(
            "Epoch {epoch} goes to {to} after its steps: {next}. Until then traffic stays in {active}{health}.{lease}{drift}"
        )
    }

    /// How a person replaces values of no region, if a record has such values and some region is up.
    fn overwrite_advice(&self, service: &ServiceState) -> Option<String> {
        if service.config().observe_only {
            return None;
        }
        if service.would_skip_steps() && (service.has_foreign_values() || service.error().is_some())
        {
            let waiting = if service.error().is_some() {
                " Quorate goes on by itself once it can read every record."
            } else {
                ""
            };
            // Without a primary, no gate has a lag to measure.
            let intent =
                service.next_intent(service.home()?, Cause::by_a_person(false, BTreeSet::new()));
            let rules = self
                .check_rules(&intent)
                .into_iter()
                .map(|result| result.rule);
            let gates: BTreeSet<_> = rules.filter(|rule| rule.is_gate()).collect();
            let gates = join(gates.iter().map(|gate| format!(" --override {gate}")), "");
            let first = if service.is_unconfirmed() {
                format!(
                    "confirm the restore with `{}`, and ",
                    Advice::UnfreezeCluster
                )
            } else {
                String::new()
            };
            return Some(format!(
                "{waiting} To overwrite it without any step, {first}name the region that already takes the writes: \
                 `quoratectl switch start {} --to REGION --override drift{gates}`.",
                service.config().name
            ));
        }
        if !service.has_foreign_values() {
            return None;
        }
        let command = self.overwrite_command(service);
        command.map(|command| format!(" To overwrite it: {}.", command.with_risk()))
    }

    fn overwrite_command(&self, service: &ServiceState) -> Option<Advice> {
        let mut changes = service.delivery().changes();
        if !changes.any(|change| change.is_foreign && !change.is_out_of_reach) {
            return None;
        }
        let mut regions = service.primary().into_iter().chain(service.others());
        let to = regions.find(|to| service.verdict(to) == Verdict::Up)?;
        let mut command = self.switch_command(service, to)?;

        // The rule lets the other records move, and only an override writes this one.
        if let Advice::Switch { overrides, .. } = &mut command
            && !overrides.contains(&Rule::Drift)
        {
            overrides.push(Rule::Drift);
        }
        Some(command)
    }

    /// How a person gives up the records that others have taken. The other records need nothing.
    fn removal_advice(&self, service: &ServiceState) -> String {
        let Some(records) = describe_records(service.delivery().foreign_records()) else {
            return String::new();
        };
        let name = &service.config().name;
        if self.checks(service).skips_foreign_records() {
            format!(
                " The other records still move. If the change is meant to last, take {records} out of the file of {name}, and apply that."
            )
        } else if service.config().records.len() > 1 {
            format!(
                " If the change is meant to last, take {records} out of the file of {name}, and apply that."
            )
        } else {
            format!(" If the change is meant to last, remove the service {name}.")
        }
    }

    /// Where an automatic switch will move the traffic if nothing changes, and after what time.
    pub fn planned_switch(&self, name: &ServiceName) -> Option<(Placement, Duration)> {
        self.services()
            .get(name)
            .filter(|service| !service.is_only_observed())?;
        let Explanation {
            intent,
            due,
            due_at,
            ..
        } = self.explain(name, None)?;
        let wait = if due {
            Duration::ZERO
        } else {
            due_at?.since(self.log_time())
        };
        let intent = intent?;
        Some((
            self.planner(&self.services()[name]).place(&intent).ok()?,
            wait,
        ))
    }

    /// `None` unless a rollout gives traffic to a dead region, beside a live one.
    fn conclude_dead_share(&self, service: &ServiceState, active: &RegionName) -> Option<String> {
        let dead = dead_share(service).filter(|_| service.is_live(active))?;
        let remedy = match failover_status(self, service).blocked_by() {
            Some(rule) => format!(
                "Blocked by {rule}. To take it back now: `{}`",
                Advice::AbortRollout(service.config().name.clone())
            ),
            None => format!("Quorate takes it back to {active}"),
        };
        let cause = self.describe_failure(service, dead);
        Some(format!(
            "{dead} is down, and still gets a share of the traffic. {remedy}.{cause}"
        ))
    }

    /// `None` unless the switch in question keeps the primary.
    fn conclude_adjustment(
        &self,
        service: &ServiceState,
        explanation: &Explanation,
    ) -> Option<String> {
        let cause = &explanation.intent.as_ref()?.cause;
        let region = cause.region()?;
        let change = match cause.departure() {
            Some(Departure::Down) => format!("{region} is down, and should leave the records"),
            Some(Departure::Degraded) => {
                format!("{region} is degraded, and should leave the records")
            }
            Some(Departure::Drained | Departure::Short) => {
                format!("{region} should leave the records")
            }
            None if !service.has_traffic(region) => {
                format!("{region} waits to join the records")
            }
            None => format!("The addresses of {region} should change"),
        };
        let results = explanation.rules.iter().map(|rule| &rule.result);
        let blocking = results
            .filter(|it| !it.permits())
            .map(|it| format!("{}: {}", it.rule, it.detail));
        let outcome = match explanation.due_at {
            _ if explanation.due => "That is due now".to_owned(),
            Some(at) => format!(
                "That is due in {}, and waits for {}",
                human_duration(at.since(self.log_time())),
                join(blocking, "; ")
            ),
            None => format!("Blocked by {}", join(blocking, "; ")),
        };
        let open = service
            .open()
            .into_iter()
            .map(|open| format!(" {}.", self.describe_open_switch(service, open)));
        let repair = service
            .dead_server_with_traffic()
            .filter(|_| !explanation.due && self.would_person_change_servers(service));
        let command = repair.and_then(|_| self.switch_command(service, service.primary()?));
        let advice = command
            .map(|command| format!(" To take the dead server out now: {}.", command.with_risk()));
        Some(format!(
            "{change}. {outcome}.{}{}",
            join(open, ""),
            advice.unwrap_or_default()
        ))
    }

    /// Whether a person's switch to the primary would choose other servers than the records have.
    fn would_person_change_servers(&self, service: &ServiceState) -> bool {
        service.placement().is_some_and(|present| {
            let intent =
                service.next_intent(&present.primary, Cause::by_a_person(false, BTreeSet::new()));
            !service.config().observe_only
                && self
                    .planner(service)
                    .place(&intent)
                    .is_ok_and(|it| it.dropped != present.dropped)
        })
    }

    /// What the name of the primary does not say: the other active regions, the addresses that are left out, and drains.
    fn describe_placement(&self, service: &ServiceState) -> String {
        let mut text = String::new();
        if let Some(placement) = service.placement()
            && (service.config().is_active_active() || !placement.is_plain())
        {
            text += &format!(" Active: {placement}.");
        }
        for (region, drain) in self
            .drains()
            .iter()
            .filter(|(region, _)| service.is_drained(region))
        {
            text += &format!(" {}.", drain.describe(region));
            if let DrainProgress::Held(why) = self.drain_progress(service, region) {
                text += &format!(" Its traffic cannot leave: {why}.");
            }
        }
        for (address, drain) in self
            .server_drains()
            .iter()
            .filter(|(it, _)| service.is_server_drained(**it))
        {
            text += &format!(" {}.", drain.describe_server(*address));
            if let DrainProgress::Held(why) = self.server_drain_progress(service, *address) {
                text += &format!(" Its traffic cannot leave: {why}.");
            }
        }
        for trouble in self
            .placer(service)
            .flapping_servers()
            .into_iter()
            .chain(self.placer(service).overload())
        {
            text += &format!(" {trouble}.");
        }
        text
    }

    fn conclude(
        &self,
        service: &ServiceState,
        active: &RegionName,
        explanation: &Explanation,
    ) -> String {
        let tally = self.health(service).tally(active);
        let failing = failing_probes(self, service, active);
        let region = service.config().region(active);
        let degradation = region.and_then(|region| self.health(service).degradation(region));
        // A failure that `need` tolerates, or one of many short ones, is not the beginning of an outage.
        let is_failing = degradation.is_none() && failing.iter().any(|run| run.is_proven);
        let wants_to_leave = explanation
            .intent
            .as_ref()
            .is_some_and(|it| it.cause == Cause::Degraded);
        let is_healthy = tally.verdict() == Verdict::Up && !is_failing && !wants_to_leave;
        let health = if let Some(why) = degradation {
            format!("{active} is degraded: {why}")
        } else if is_healthy {
            format!("{active} is up at {} of {} sites", tally.up, tally.sites)
        } else if is_failing {
            Sentence::SitesDown(active.clone(), tally).to_string()
        } else {
            Sentence::SitesUp(active.clone(), tally).to_string()
        };

        let to = explanation
            .intent
            .as_ref()
            .map_or(active, |intent| &intent.to);
        let time_left = |at: LogTime| human_duration(at.since(self.log_time()));
        let mut details = explanation.rules.iter().map(|rule| &rule.result.detail);
        let is_own_fence = details.any(Sentence::is_about_own_fence);
        let outcome = if let Some(open) = service.open() {
            self.describe_open_switch(service, open)
        } else if is_own_fence {
            format!("No switch yet: one to {to} comes only if {active} stays down with its lease")
        } else if explanation.due && service.config().observe_only {
            format!("Quorate would switch to {to}")
        } else if explanation.due {
            format!("A switch to {to} is due now")
        } else if let Some(at) = explanation.due_at {
            format!("A switch to {to} is due in {}", time_left(at))
        } else if is_healthy {
            let has_standby = service.others().any(|region| {
                service.verdict(region) == Verdict::Up || service.is_partly_up(region)
            });
            let warning = if has_standby {
                ""
            } else {
                " No other region is up, so none could take over."
            };
            return format!("{health}. No switch is planned.{warning}");
        } else if is_failing && service.is_partly_up(to) && !service.is_wholly_down(active) {
            format!(
                "No switch: {to} has a dead address, so it takes over only when {active} is wholly down"
            )
        } else if is_failing && service.is_wholly_down(to) {
            // The forecast supposes that a region recovers in this moment, and nothing says so.
            "No switch: no other region is up".to_owned()
        } else if let Some(at) = explanation.forecast.filter(|_| is_failing) {
            format!(
                "No switch yet: one to {to} could come {}",
                earliest(at.since(self.log_time()))
            )
        } else if tally.verdict() == Verdict::Undecided && failing.iter().any(|run| !run.is_proven)
        {
            let command = self
                .switch_command(service, to)
                .filter(|_| !service.config().observe_only);
            let advice = command
                .map(|command| format!(". If {active} is really down: {}", command.with_risk()))
                .unwrap_or_default();
            format!(
                "No switch: a site ignores the failures of a new probe until it has seen it pass{advice}"
            )
        } else {
            format!("No switch: {active} stays active")
        };

        let users = self.describe_left_region(service);
        let mut conclusion = format!("{}{health}. {outcome}.", users.unwrap_or_default());
        let results = || {
            explanation
                .rules
                .iter()
                .map(|rule| &rule.result)
                .filter(|result| result.rule != Rule::ActiveDown)
        };
        let blocking: Vec<String> = results()
            .filter(|result| !result.permits())
            .map(|result| format!("{}: {}", result.rule, result.detail))
            .collect();
        // During a switch, blocking rules matter only if its target is failing.
        if !blocking.is_empty() && (service.open().is_none() || is_failing) {
            conclusion.push_str(&format!(" Blocked by {}.", blocking.join("; ")));
            if tally.verdict() == Verdict::Down && !service.config().observe_only {
                conclusion.push_str(&match self.switch_command(service, to) {
                    Some(command) if is_own_fence => format!(
                        " Only if you know that {active} is really down: {}.",
                        command.with_risk()
                    ),
                    Some(command)
                        if service.verdict(to) == Verdict::Up || service.is_partly_up(to) =>
                    {
                        format!(" To switch now: {}.", command.with_risk())
                    }
                    Some(command) => format!(
                        " Only if you know that {to} works: {}.",
                        command.with_risk()
                    ),
                    None if service.verdict(to) == Verdict::Down => {
                        format!(" {to} is down too, so a switch there would not help.")
                    }
                    None => self
                        .checks(service)
                        .obstacle_to_start(to, false)
                        .map_or_else(String::new, |why| {
                            format!(" A switch by hand would be refused: {}.", why.describe())
                        }),
                });
            }
        }
        if let Some(lag) = results().find(|result| result.rule == Rule::GateLag && result.permits())
        {
            let permits = if lag.overridden {
                "lets it through"
            } else {
                "passes"
            };
            conclusion.push_str(&format!(" {} {permits}: {}.", lag.rule, lag.detail));
        }
        conclusion
    }

    /// The region that DNS still sends users to, while a stalled switch has reached no record.
    fn describe_left_region(&self, service: &ServiceState) -> Option<String> {
        self.sequencer(service).stalled()?;
        let held = service.delivery().held_everywhere()?.primary;
        // Drift has a sentence of its own.
        if service.primary() == Some(&held) || service.has_drift() {
            return None;
        }
        let state = if service.verdict(&held) == Verdict::Down {
            ", which is down"
        } else {
            ""
        };
        Some(format!("DNS still answers {held}{state}. "))
    }

    fn describe_open_switch(&self, service: &ServiceState, open: &Switch) -> String {
        let Switch { epoch, cause, .. } = open;
        let to = Placement {
            share: None,
            ..open.placement()
        };
        let progress = if matches!(
            cause.capabilities().destination,
            Destination::Back | Destination::Unmoved
        ) {
            format!("The switch was called off. Epoch {epoch} returns to {to}")
        } else {
            format!("Epoch {epoch} is under way to {to}")
        };
        let Some(why) = self.sequencer(service).stalled() else {
            return match self.sequencer(service).next_move() {
                Some(next) => format!("{progress}: {}", next.describe()),
                None => progress,
            };
        };
        // While both regions are up, only a person calls off a switch that may have been sent.
        let withdrawal = self.planner(service).withdrawal();
        let back = withdrawal.and(service.abort_target().ok());
        let back = back.filter(|to| *to != open.to && service.verdict(to) == Verdict::Up);
        let advice = back.map(|to| {
            let name = &service.config().name;
            format!(". {to} is up. To call off the switch: `quoratectl switch abort {name}`")
        });
        format!(
            "{progress}, but it is stuck: {}{}",
            why.describe(),
            advice.unwrap_or_default()
        )
    }

    /// What an operator types to switch to a region now, whatever blocks the cluster.
    ///
    /// `None` if that region is down, if the cluster would refuse the switch, or if it would go round the steps.
    pub fn switch_command(&self, service: &ServiceState, to: &RegionName) -> Option<Advice> {
        self.command_for(service, to, false)
    }

    fn command_for(
        &self,
        service: &ServiceState,
        to: &RegionName,
        is_outage: bool,
    ) -> Option<Advice> {
        let overrides = self.checks(service).overrides_for(to, is_outage)?;
        let cause = Cause::by_a_person(is_outage, overrides.iter().copied().collect());
        let forced = Intent {
            epoch: service.next_epoch(&cause),
            ..service.next_intent(to, cause)
        };
        self.check_intent(self.present_stamp(), &forced).ok()?;
        Some(Advice::Switch {
            service: forced.service,
            to: forced.to,
            is_outage,
            overrides,
        })
    }
}

/// A zone that has left its provider only shows as an error that never ends.
fn describe_failing_records(service: &ServiceState) -> String {
    let records = service.delivery().records();
    let is_failing =
        |record: &&RecordDelivery| record.error().is_some() && record.change().is_none();
    let has_working_record = records.iter().any(|record| record.error().is_none());
    match describe_records(records.iter().filter(is_failing)) {
        Some(failing) if has_working_record => format!(
            " The other records still move. If {failing} has left that provider, take it out of the service file."
        ),
        _ => String::new(),
    }
}
