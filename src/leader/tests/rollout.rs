//! A rollout through the leader: the guard looks, the log decides, and the provider gets one write.

use super::*;
use futures::future::BoxFuture;
use quorate_rules::{
    EndpointId, Guard, GuardResult, GuardSource, Region, RolloutChange, RolloutPlan, RuleOutcome,
    Run,
};

const INTERVAL: Duration = Duration::from_secs(10);

/// Passes until the new region has a quarter of the traffic, then fails.
pub struct ErrorsAt25(pub Option<Arc<TestProvider>>, pub Mutex<Option<Instant>>);

impl Guards for ErrorsAt25 {
    fn check<'a>(
        &'a self,
        _: &'a ServiceName,
        guard: &'a Guard,
        new: &'a Region,
        _: &'a Region,
    ) -> BoxFuture<'a, GuardResult> {
        Box::pin(async move {
            assert_eq!(new.name.as_str(), "us");
            if guard.name.as_str() == "slow" {
                tokio::time::sleep(3 * INTERVAL).await;
                let (outcome, detail) = (RuleOutcome::Pass, String::new());
                return GuardResult {
                    guard: guard.name.clone(),
                    site: "a".parse().unwrap(),
                    outcome,
                    detail,
                };
            }
            let found = self
                .0
                .as_ref()
                .map(|provider| provider.record.lock().unwrap().to_string())
                .unwrap_or_default();
            let is_bad = found.starts_with("25% ");
            if is_bad {
                self.1.lock().unwrap().get_or_insert_with(Instant::now);
            }
            let outcome = if is_bad {
                RuleOutcome::Fail
            } else {
                RuleOutcome::Pass
            };
            GuardResult {
                guard: guard.name.clone(),
                site: "a".parse().unwrap(),
                outcome,
                detail: found,
            }
        })
    }
}

/// A rollout from eu to us begins, and both are up.
async fn rolling(guards: Vec<Guard>, every: Duration) -> World {
    let world = World::new(Some(0), FenceReading::Absent, u32::MAX, Fault::Before);
    let mut app = service("app", &["eu", "us"]);
    app.policy.opinion_ttl = Some(Duration::from_hours(1));
    app.guards = guards;
    let (service, source, by) = (Box::new(app), String::new(), String::new());
    world.commit(Action::ApplyService {
        service,
        source,
        by,
        confirmed: String::new(),
    });
    world.lead(|app| app.serving().is_some()).await;
    let run = |endpoint| Run {
        endpoint: EndpointId(endpoint),
        number: 1,
        outcome: Outcome::Pass,
        count: 9,
        before: None,
        reason: String::new(),
        dependencies: vec![],
        recent: quorate_rules::Recent::default(),
        warnings: quorate_rules::Warnings::default(),
    };
    let catalogue = world.log.with_state(|state| state.catalogue());
    let runs = catalogue
        .endpoints
        .iter()
        .map(|endpoint| run(endpoint.id.0))
        .collect();
    world.commit(Action::Reports(vec![Report {
        node: 1,
        seq: 1,
        runs,
        ..Report::default()
    }]));
    let plan = RolloutPlan {
        to: "us".parse().unwrap(),
        steps: "5,25,50,100".parse().unwrap(),
        every,
        by: "ann".into(),
        reason: String::new(),
    };
    let change = RolloutChange::Start(plan);
    assert_eq!(
        world.commit(Action::Rollout {
            service: "app".parse().unwrap(),
            change
        }),
        Response::Done
    );
    world
}

#[tokio::test(start_paused = true)]
async fn errors_at_25_percent_return_all_traffic_within_two_intervals() {
    let guard = |name: &str| {
        let (name, source) = (name.parse().unwrap(), GuardSource::Program);
        Guard {
            name,
            source,
            interval: INTERVAL,
            unknown_returns: false,
        }
    };
    let world = rolling(vec![guard("slow"), guard("errors")], Duration::from_mins(1)).await;
    let guards = Arc::new(ErrorsAt25(Some(world.provider.clone()), Mutex::default()));
    let context = LeaderContext {
        guards: guards.clone(),
        ..World::context(world.provider.clone())
    };
    world
        .lead_in(context, |app| {
            app.open().is_none() && app.running_rollout().is_none()
        })
        .await;
    let texts: Vec<_> = world
        .writes()
        .iter()
        .map(|(epoch, rrset)| format!("{epoch}: {rrset}"))
        .collect();
    assert_eq!(
        texts[1..],
        [
            "2: 5% 192.0.2.1, 95% 192.0.2.0 (TTL 60 s)",
            "3: 25% 192.0.2.1, 75% 192.0.2.0 (TTL 60 s)",
            "4: 192.0.2.0 (TTL 60 s)"
        ]
    );
    let took = guards
        .1
        .lock()
        .unwrap()
        .expect("the guard looked")
        .elapsed();
    assert!(took <= 2 * INTERVAL, "{took:?}");
}

/// Terraform resets the record to the old region.
#[tokio::test(start_paused = true)]
async fn who_gives_the_old_region_everything_back_ends_the_rollout() {
    let world = rolling(vec![], Duration::from_mins(30)).await;
    world
        .lead(|app| app.open().is_none() && app.share().is_some())
        .await;
    world.provider.record.lock().unwrap().rrset = Some(rrset(0));
    world
        .lead(|app| app.open().is_none() && app.running_rollout().is_none())
        .await;
    assert_eq!(world.writes().last(), Some(&(3, rrset(0))));
    let app = world
        .log
        .with_state(|state| state.services()["app"].clone());
    assert_eq!(
        (app.switches().next().map(|last| &last.cause), app.share()),
        (Some(&Cause::Outside), None)
    );
}
