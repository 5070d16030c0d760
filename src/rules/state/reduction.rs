//! For models and scenarios. A model makes states equal that differ only in what no rule reads, so that it has fewer to check.

use crate::decision::evidence::Evidence;
use crate::decision::switch::Switch;
use crate::log::command::Position;
use crate::model::service::Service;
use crate::model::shared::Shared;
use crate::model::version::ClusterVersion;
use crate::service::parts::falls::Falls;
use crate::service::parts::file::AppliedFile;
use crate::service::parts::steady::RecentSwitches;
use crate::state::State;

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
        self.outages = Shared::default();
        self.services.stays_unpacked = true;
        self.health.observations.clear();
    }

    /// Drops the numbers of reports, evidence, ended switches and the lease.
    pub fn forget_past(&mut self) {
        self.outages = Shared::default();
        self.services.stays_unpacked = true;
        for observations in self.health.observations.values_mut() {
            observations.seq = 1;
        }
        for service in self.services.values_mut() {
            service.falls = Falls::default();
            service.past.forget_switches();
            service.leases.forget_holders();
            if let Some(open) = service.decisions.open_mut() {
                open.evidence = Evidence::default().into();
            }
        }
    }

    /// Drops the numbers of reports, the switches before the one in effect, and all evidence but the lost writes.
    pub fn forget_history(&mut self) {
        self.outages = Shared::default();
        self.services.stays_unpacked = true;
        for observations in self.health.observations.values_mut() {
            observations.seq = 1;
        }
        for service in self.services.values_mut() {
            service.falls = Falls::default();
            service
                .past
                .rewrite(|ended| ended.retain(|it| it.epoch >= service.decisions.epoch()));
            let forget = |switch: &mut Switch| {
                switch.evidence = Evidence {
                    lost_writes: switch.evidence.lost_writes().cloned(),
                    ..Evidence::default()
                }
                .into();
            };
            if let Some(pending) = service.decisions.pending_mut() {
                forget(&mut pending.switch);
            }
            if let Some(open) = service.decisions.open_mut() {
                forget(open);
            }
        }
    }

    /// All that steps, gates and leases depend on, in a service whose file changes only the lease's length.
    pub fn describe_steps(&self) -> String {
        let mut text = format!("{:?}{:?}", self.log_time, self.position);
        for it in self.services.values() {
            let writer = it.decisions.pending().map(|pending| &pending.writer);
            let decision = (it.epoch(), it.primary(), writer, &it.recent, it.frozen());
            let leases = (it.config().policy.lease, &it.leases);
            let known = (it.verdicts(), &it.readings, it.delivery.origin());
            text += &format!("{decision:?}{leases:?}{known:?}");
            text.extend(
                it.open()
                    .into_iter()
                    .chain(it.pending())
                    .map(describe_switch),
            );
            let without_effect = it.switches().take_while(|switch| switch.epoch > it.epoch());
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
            service.health.keep_regions(|_| false);
        }
    }

    /// Drops evidence, old switches and the lease.
    pub fn forget_details(&mut self) {
        self.outages = Shared::default();
        self.services.stays_unpacked = true;
        for service in self.services.values_mut() {
            service.falls = Falls::default();
            service.recent = RecentSwitches::default();
            service.leases.forget_holders();
            if let Some(open) = service.decisions.open_mut() {
                open.evidence = Evidence::default().into();
            }

            let last = service.history().back().map(|last| last.epoch);
            service.past.rewrite(|ended| {
                ended.retain(|switch| switch.cause.is_automatic() || Some(switch.epoch) == last);
                for switch in ended {
                    switch.evidence = Evidence::default().into();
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
            });
        }
    }

    /// Changes the file of `app` and its text, as if they had always been so.
    pub fn suppose_file(&mut self, change: impl FnOnce(&mut Service, &mut String)) {
        let app = self
            .services
            .get_mut("app")
            .expect("the scenario has this service");
        let (mut config, mut source) = (app.config().clone(), app.source().to_owned());
        change(&mut config, &mut source);
        let mut file = AppliedFile::new(&config, &source, app.revision());
        file.accept(app.endpoints().to_vec());
        app.file = file;
    }
}

/// What scenarios need to look behind the state.
impl State {
    pub fn suppose_unpacked(&mut self) {
        self.services.stays_unpacked = true;
    }

    pub fn suppose_version(&mut self, version: ClusterVersion) {
        self.version = version;
    }

    pub fn suppose_history(&mut self, name: &str, change: impl FnOnce(&mut Vec<Switch>)) {
        self.services
            .get_mut(name)
            .expect("the scenario has this service")
            .past
            .rewrite(change);
    }

    /// Whether a new count gives the same verdicts.
    pub fn has_current_verdicts(&self) -> bool {
        let mut counted = self.clone();
        counted.refresh_verdicts();
        counted == *self
    }

    /// Whether a node that has just started finds the same in the files.
    pub fn has_current_file_index(&self) -> bool {
        let mut restarted = self.clone();
        restarted.shortcuts.clear();
        self.file_index() == restarted.file_index()
    }
}
