//! Clusters with many services, and what happens to them. The pure core builds their states.

use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use quorate::api::cluster::StateReader;
use quorate::rules::{Action, Cause, Epoch, Intent, Response, ServiceName};
use quorate::service_file;
use quorate::telling::ClusterState;

use super::APP;
use crate::cli::fake::Fake;

pub const EU: &str = "eu-west-3";
const TEAMS: [&str; 8] = [
    "api", "billing", "checkout", "images", "login", "mail", "search", "shop",
];

pub fn name(i: usize) -> String {
    format!("{}-{}", TEAMS[i % TEAMS.len()], i / TEAMS.len() + 1)
}

/// Each third service has a third region.
pub fn file(i: usize) -> String {
    let mut file = APP.replace("\"app\"", &format!("\"{}\"", name(i)));
    if i % 3 == 1 {
        file += "[[region]]\nname = 'ap-south-1'\nvalues = { A = ['192.0.2.30'] }\nprobe = { http = 'https://192.0.2.30/health' }\n";
    }
    file.replace("113.10", &format!("113.{}", i % 250 + 1))
}

pub fn state_of(fake: &Fake) -> ClusterState {
    let mut copy = ClusterState::default();
    fake.with_state(&mut |state, _| copy = state.clone());
    copy
}

fn holding(state: ClusterState) -> Arc<Fake> {
    let fake = Fake::holding("production", state);
    fake.has_write_error.store(false, Ordering::Relaxed);
    fake.has_expiring_certificate
        .store(false, Ordering::Relaxed);
    fake
}

/// Services that were adopted, and of which no node has reported yet.
fn adopted(files: impl Iterator<Item = String>) -> ClusterState {
    let fake = Fake::new();
    for source in files {
        let (service, _) = service_file::parse(&source).unwrap();
        let adoption = Intent {
            service: service.name.clone(),
            epoch: Epoch(1),
            to: service.regions[0].name.clone(),
            cause: Cause::Adopt,
            found: None,
        };
        let apply = Action::ApplyService {
            service: Box::new(service),
            source,
            by: "ada".into(),
            confirmed: String::new(),
        };
        assert_eq!(fake.apply(apply), Response::Done);
        switch(&fake, adoption);
    }
    state_of(&fake)
}

fn switch(fake: &Fake, intent: Intent) {
    let Intent { service, epoch, .. } = intent.clone();
    assert_eq!(
        fake.apply(Action::Authorise(intent)),
        Response::Authorised(epoch)
    );
    deliver(fake, service, epoch);
}

fn deliver(fake: &Fake, service: ServiceName, epoch: Epoch) {
    let written = Action::Written {
        service: service.clone(),
        epoch,
        receipts: [].into(),
    };
    assert_eq!(fake.apply(written), Response::Done);
    assert_eq!(
        fake.apply(Action::Observed {
            service,
            epoch,
            answers: vec![]
        }),
        Response::Done
    );
}

fn after_a_calm_week(state: ClusterState) -> Arc<Fake> {
    let fake = holding(state);
    fake.report(|_, _| true);
    fake.pass(Duration::from_hours(8 * 24));
    fake.report(|_, _| true);
    fake
}

pub fn of(files: impl IntoIterator<Item = String>) -> Arc<Fake> {
    after_a_calm_week(adopted(files.into_iter()))
}

pub fn calm(services: usize) -> Arc<Fake> {
    static THOUSAND: LazyLock<ClusterState> = LazyLock::new(|| adopted((0..1_000).map(file)));
    if services == 1_000 {
        after_a_calm_week(THOUSAND.clone())
    } else {
        of((0..services).map(file))
    }
}

/// The leader makes and delivers every decision that is due.
pub fn lead(fake: &Fake) {
    loop {
        let due = state_of(fake).due();
        if due.is_empty() {
            return;
        }
        for intent in due {
            switch(fake, intent);
        }
    }
}

/// The leader makes the decisions that are due, and no provider follows.
pub fn begin_due_switches(fake: &Fake) {
    for intent in state_of(fake).due() {
        let authorised = Response::Authorised(intent.epoch);
        assert_eq!(fake.apply(Action::Authorise(intent)), authorised);
    }
}

/// The preferred region of thirteen services with the same regions is dead. They wait for their provider.
pub fn thirteen_moving() -> Arc<Fake> {
    let fake = of((0..13).map(|i| file(3 * i)));
    fake.report(|_, region| region != EU);
    begin_due_switches(&fake);
    fake
}

/// These regions of these services have been dead for five minutes.
pub fn kill(fake: &Fake, is_dead: impl Fn(&str, &str) -> bool) {
    let report = || fake.report_each(|_, it| !is_dead(it.service.as_str(), it.region.as_str()));
    report();
    lead(fake);
    fake.pass(Duration::from_mins(5));
    report();
}

/// The preferred region of all services is dead. The last service is frozen, so it stays there.
pub fn outage(services: usize) -> Arc<Fake> {
    let fake = calm(services);
    super::freeze(&fake, &name(services - 1));
    kill(&fake, |_, region| region == EU);
    fake
}

/// The last of 40 by name has failed over.
pub fn one_failover() -> Arc<Fake> {
    let fake = calm(40);
    kill(&fake, |service, region| service == "shop-5" && region == EU);
    fake
}

/// The node has lost the others. Since then its probes of one active region fail.
pub fn without_quorum() -> Arc<Fake> {
    let fake = calm(40);
    fake.is_alone.store(true, Ordering::Relaxed);
    let endpoints = state_of(&fake).catalogue().endpoints.into_iter();
    let checks = endpoints.map(|it| {
        (
            it.id,
            it.service.as_str() != "shop-5" || it.region.as_str() != EU,
        )
    });
    *fake.own_checks.lock().unwrap() = checks.collect();
    fake
}
