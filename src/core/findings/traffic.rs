//! Findings about what users get from DNS and from the database.

use crate::decision::rules::Rule;
use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::findings::service::Survey;
use crate::health::verdict::Verdict;
use crate::placement::target::TargetName;
use crate::status::service::Phase;
use crate::status::topic::Topic;

impl Survey<'_> {
    pub(super) fn of_traffic(&self) -> Vec<Finding> {
        let found = [
            self.overload(),
            self.blocked(),
            self.no_writes(),
            self.stuck(),
            self.drift(),
            self.switch(),
            self.no_verdict(),
            self.late_rollout(),
            self.moved(),
        ];
        found.into_iter().flatten().collect()
    }

    fn overload(&self) -> Option<Finding> {
        let why = self.state.overload(self.service)?;
        let finding = Finding::about(Topic::Overload(self.name.clone()), why.to_string());
        Some(finding.with_command(self.command("switch list")))
    }

    fn blocked(&self) -> Option<Finding> {
        let Self {
            state,
            service,
            name,
            ..
        } = *self;
        let rule = self.status.failover.blocked_by()?;
        let finding = |text: &str| {
            Finding::about(Topic::Blocked(name.clone()), text).with_command(self.command("explain"))
        };

        let mut regions = service.config().regions.iter().map(|region| &region.name);
        if regions.all(|it| service.verdict(it) == Verdict::Down && !service.is_partly_up(it)) {
            let finding =
                finding("ALL regions are down, so no switch can help: repair one of them");
            let cause = service
                .primary()
                .and_then(|it| state.cause_of_failure(service, it));
            return Some(
                finding
                    .because(cause)
                    .with_command(self.command("verdict get")),
            );
        }
        let finding = match service.dead_active_region() {
            Some(dead) if state.is_spread_over(service, &TargetName::region(dead)) => {
                let finding = finding(&format!("{dead} is down, and stays in the records"));
                return Some(
                    finding
                        .because(state.overload(service)?.to_string())
                        .explained(Some(FindingKind::Overload)),
                );
            }
            Some(_) => finding(&format!("the rule {rule} blocks the failover")),
            None => finding(&format!("the rule {rule} keeps a dead server in DNS"))
                .with_condition(Condition::DeadServer),
        };
        Some(match rule {
            Rule::Frozen if service.frozen().is_some() => {
                finding.with_command(self.command("unfreeze"))
            }
            Rule::Frozen => finding.with_command("unfreeze"),
            _ => finding,
        })
    }

    fn no_writes(&self) -> Option<Finding> {
        let why = self.status.no_writes.as_ref()?;
        let finding = Finding::about(Topic::NoWrites(self.name.clone()), why.to_string());
        Some(finding.with_command(self.command("watchdog list")))
    }

    fn stuck(&self) -> Option<Finding> {
        let why = self.status.stalled.as_ref()?;
        let finding = Finding::about(Topic::Stuck(self.name.clone()), why.to_string());
        Some(if self.state.step_hold(self.service).is_some() {
            finding
                .with_condition(Condition::Held)
                .with_command(self.command("switch show"))
        } else if self.service.error().is_some() {
            finding.with_command(self.command("provider check --service"))
        } else {
            finding.with_command(self.command("switch show"))
        })
    }

    fn drift(&self) -> Option<Finding> {
        let change = self.status.drift.clone()?;
        let finding = Finding::about(
            Topic::Drift(self.name.clone()),
            "the record was changed outside Quorate",
        );
        Some(
            finding
                .because(change)
                .with_command(self.command("explain")),
        )
    }

    /// Its notice comes from the history, because most switches are over before anybody looks.
    fn switch(&self) -> Option<Finding> {
        if !matches!(self.status.phase, Phase::Authorised | Phase::Written) {
            return None;
        }
        let switch = self.service.pending().or(self.service.open())?;
        let text = if switch.is_pending() {
            format!(
                "traffic moves to {} after the steps of its switch",
                switch.to
            )
        } else if switch.answered().is_some() {
            format!("DNS answers {}, and steps are left", switch.placement())
        } else {
            format!("not every nameserver answers {} yet", switch.placement())
        };
        let is_held = self.state.step_hold(self.service).is_some();
        let next = self.state.next_move(self.service).filter(|_| !is_held);
        Some(
            self.finding(FindingKind::Switch, "", text)
                .because(next.map(|it| it.describe()))
                .with_command(self.command("switch show"))
                .planned_if(switch.cause.is_planned())
                .with_notice_if(false),
        )
    }

    fn no_verdict(&self) -> Option<Finding> {
        let Some(placement) = self.service.placement() else {
            let finding = self.finding(FindingKind::NoVerdict, "", "no region is active yet");
            return Some(finding.with_command(self.command("explain")));
        };
        let region = placement.regions().find(|it| {
            self.service.verdict(it) == Verdict::Undecided && self.service.is_live(it)
        })?;
        let finding = self.finding(
            FindingKind::NoVerdict,
            "",
            format!("too few sites agree on {region}"),
        );
        Some(finding.with_command(self.command("verdict get")))
    }

    fn late_rollout(&self) -> Option<Finding> {
        let why = self.state.late_step(self.service)?;
        let finding = Finding::about(Topic::Rollout(self.name.clone()), why);
        Some(finding.with_command(self.command("rollout status")))
    }

    fn moved(&self) -> Option<Finding> {
        let placement = self.service.placement()?;
        if placement.share.is_some() {
            let finding =
                self.finding(FindingKind::Moved, "", format!("in a rollout: {placement}"));
            return Some(finding.with_command(self.command("rollout status")));
        }
        let left = self.left().next()?;
        let finding = self
            .finding(
                FindingKind::Moved,
                "",
                format!("traffic has moved from {left} to {placement}"),
            )
            .explained(self.switch().map(|it| it.kind));
        let may_return =
            self.service.away_since().is_some() && !self.service.counts_as_drained(left);
        Some(if may_return {
            finding.with_command(self.command("switch home"))
        } else {
            finding
        })
    }
}
