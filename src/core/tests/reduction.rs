//! Makes states equal that differ only in what no rule reads, so that a model has fewer to check.

use crate::incident::book::Incidents;
use crate::placement::falls::Falls;
use crate::{Evidence, Position, RecentSwitches, State, Switch};

fn describe_switch(switch: &Switch) -> String {
    let mut text = format!(
        "{:?}",
        (
            switch.epoch,
            &switch.to,
            &switch.cause,
            switch.authorised.at
        )
    );
    if let Some(it) = &switch.procedure {
        let approved = it.approval.as_ref().map(|approval| approval.at.at);
        let released = it.released.map(|stamp| stamp.at);
        let attempts = it.current().map(|run| run.attempts);
        let last_end = it.steps.iter().filter_map(|run| Some(run.ended?.at)).max();
        let steps: Vec<_> = it.steps.iter().map(|run| run.status).collect();
        text += &format!(
            "{:?}",
            (
                it.epoch,
                &it.from,
                it.is_planned,
                approved,
                released,
                attempts,
                last_end,
                steps
            )
        );
    }
    text
}

impl State {
    pub fn forget_reports(&mut self) {
        self.incidents = Incidents::default();
        self.observations.clear();
    }

    /// Drops the numbers of reports, evidence, ended switches and the lease.
    pub fn forget_past(&mut self) {
        self.incidents = Incidents::default();
        for observations in self.observations.values_mut() {
            observations.seq = 1;
        }
        for service in self.services.values_mut() {
            service.falls = Falls::default();
            service.history.clear();
            service.lease = None;
            if let Some(open) = &mut service.open {
                open.evidence = Evidence::default();
            }
        }
    }

    /// Drops the numbers of reports, the switches before the one in effect, and all evidence but the lost writes.
    pub fn forget_history(&mut self) {
        self.incidents = Incidents::default();
        for observations in self.observations.values_mut() {
            observations.seq = 1;
        }
        for service in self.services.values_mut() {
            service.falls = Falls::default();
            service.history.retain(|it| it.epoch >= service.epoch);
            let pending = service.pending.iter_mut().map(|it| &mut it.switch);
            for switch in pending.chain(&mut service.open) {
                switch.evidence = Evidence {
                    lost_writes: switch.evidence.lost_writes.take(),
                    ..Evidence::default()
                };
            }
        }
    }

    /// All that steps, gates and leases depend on, in a service whose file changes only the lease's length.
    pub fn describe_steps(&self) -> String {
        let mut text = format!("{:?}{:?}", self.log_time, self.position);
        for it in self.services.values() {
            let writer = it.pending.as_ref().map(|pending| &pending.writer);
            let decision = (it.epoch, it.target(), writer, &it.recent, &it.frozen);
            let leases = (
                it.config.policy.lease,
                &it.lease,
                &it.writer_lease,
                it.longer_leases,
            );
            let known = (
                &it.verdicts,
                &it.gate_readings,
                &it.watchdogs,
                it.delivery.origin(),
            );
            text += &format!("{decision:?}{leases:?}{known:?}");
            text.extend(it.open.iter().chain(it.pending()).map(describe_switch));
            let without_effect = it.switches().take_while(|switch| switch.epoch > it.epoch);
            for steps in without_effect.filter_map(|switch| switch.procedure.as_ref()) {
                text += &format!("{}>{}", steps.from, steps.to);
            }
        }
        text
    }

    /// Drops reports and verdicts. The sites report again before the next decision.
    pub fn forget_observations(&mut self) {
        self.forget_reports();
        self.position = Position { term: 1, index: 1 };
        for service in self.services.values_mut() {
            service.verdicts.clear();
        }
    }

    /// Drops evidence, old switches and the lease.
    pub fn forget_details(&mut self) {
        self.incidents = Incidents::default();
        for service in self.services.values_mut() {
            service.falls = Falls::default();
            service.recent = RecentSwitches::default();
            service.lease = None;
            if let Some(open) = &mut service.open {
                open.evidence = Evidence::default();
            }

            let last = service.history.back().map(|last| last.epoch);
            service
                .history
                .retain(|switch| switch.cause.is_automatic() || Some(switch.epoch) == last);
            for switch in &mut service.history {
                switch.evidence = Evidence::default();
                switch.from = None;
                switch.authorised.term = 0;
                let stamps = [
                    &mut switch.written,
                    &mut switch.observed,
                    &mut switch.superseded,
                ];
                for stamp in stamps.into_iter().flatten() {
                    stamp.term = 0;
                }
            }
        }
    }
}
