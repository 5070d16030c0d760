//! The operations without a transport: they check the role and write the audit entry themselves.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::api::cluster::StateReader;
use quorate::api::operations::drain::StartDrain;
use quorate::api::operations::freeze::StartFreeze;
use quorate::api::operations::holds::HoldKind;
use quorate::api::operations::home::SwitchHome;
use quorate::api::operations::members::NewMember;
use quorate::api::operations::provider_test::TestProvider;
use quorate::api::operations::rollout::StartRollout;
use quorate::api::operations::services::{ConfirmedFile, RemoveService};
use quorate::api::operations::switch::{AbortSwitch, StartSwitch};
use quorate::api::operations::{Caller, OperationError, Operations};
use quorate::rules::{Epoch, Holder, Intervention, Refusal, RegionName, ServiceName, WatchdogId};
use quorate::tls::Role;

use super::{EU_1, file};
use crate::cli::World;

fn ada(role: Role) -> Caller {
    let name = "ada".into();
    Caller::Person { name, role }
}

fn app() -> ServiceName {
    "app".parse().unwrap()
}

fn us() -> RegionName {
    "us".parse().unwrap()
}

fn freeze() -> StartFreeze {
    StartFreeze {
        service: Some(app()),
        reason: "migration".into(),
        lasts: None,
        only_own: false,
    }
}

fn switch(expected_epoch: Option<Epoch>) -> StartSwitch {
    StartSwitch {
        service: app(),
        to: us(),
        overrides: BTreeSet::new(),
        expected_epoch,
        reason: String::new(),
        is_outage: false,
    }
}

/// Name, role and action of each entry.
fn audit_log(world: &World) -> Vec<String> {
    let mut lines = vec![];
    world.fake.with_state(&mut |state, _| {
        for entry in &state.audit().entries {
            lines.push(format!(
                "{} {} {}",
                entry.by.name,
                entry.by.role,
                entry.action.word()
            ));
        }
    });
    lines
}

#[tokio::test]
async fn a_change_and_a_refusal_are_audited_under_the_name_of_the_caller() {
    let world = World::of([file("app", "")]).await;
    let operations = Operations::new(world.fake.clone());
    let (operator, before) = (ada(Role::Operator), audit_log(&world).len());

    operations.freeze(&operator, freeze()).await.unwrap();
    let change = operations
        .unfreeze(&operator, Some(app()), false)
        .await
        .unwrap();
    assert_eq!(change.consequences.ended[0].kind, HoldKind::Freeze);
    let refusal = operations
        .start_switch(&operator, switch(Some(Epoch(7))))
        .await;
    assert!(
        matches!(refusal, Err(OperationError::Refused(Refusal::Epoch { .. }))),
        "{refusal:?}"
    );

    assert_eq!(
        audit_log(&world)[before..],
        [
            "ada operator freeze",
            "ada operator unfreeze",
            "ada operator switch"
        ]
    );
}

#[tokio::test]
async fn viewers_watchdogs_and_nodes_can_change_nothing() {
    let world = World::of([file("app", "")]).await;
    let operations = Operations::new(world.fake.clone());
    let before = *world.fake.applied().borrow();
    let why = || "a reason".to_owned();
    let drain = || StartDrain {
        reason: why(),
        lasts: None,
        plan_only: false,
    };
    let member = || NewMember::new(4, "bern".parse().unwrap(), "127.0.0.1:7700".into()).unwrap();
    let server = EU_1.parse().unwrap();

    for caller in &[ada(Role::Viewer), ada(Role::Watchdog), Caller::Node(1)] {
        let abort = AbortSwitch {
            service: app(),
            expected_epoch: None,
            reason: why(),
            only_rollout: false,
        };
        let home = SwitchHome {
            services: BTreeSet::new(),
            reason: why(),
            plan_only: false,
        };
        let rollout = StartRollout {
            service: app(),
            to: us(),
            steps: "100".parse().unwrap(),
            every: Duration::from_mins(1),
            reason: why(),
            plan_only: false,
        };
        let changed = ConfirmedFile {
            toml: file("app", "rise = 5"),
            confirmation: String::new(),
        };
        let removal = RemoveService {
            service: app(),
            is_confirmed: true,
            confirmation: String::new(),
        };
        let watchdog = WatchdogId {
            region: us(),
            name: "db".parse().unwrap(),
        };
        let test = TestProvider {
            provider: "main".parse().unwrap(),
            zone: "example.com".parse().unwrap(),
            label: None,
            max_wait: None,
            plan_only: false,
        };
        let errors = [
            operations.start_switch(caller, switch(None)).await.err(),
            operations.abort_switch(caller, abort).await.err(),
            operations.switch_home(caller, home).await.err(),
            operations
                .intervene(caller, app(), Epoch(1), Intervention::Approve, why())
                .await
                .err(),
            operations.start_rollout(caller, rollout).await.err(),
            operations.pause_rollout(caller, app()).await.err(),
            operations.resume_rollout(caller, app()).await.err(),
            operations.freeze(caller, freeze()).await.err(),
            operations.unfreeze(caller, None, false).await.err(),
            operations.drain_region(caller, us(), drain()).await.err(),
            operations.undrain_region(caller, us()).await.err(),
            operations.drain_server(caller, server, drain()).await.err(),
            operations.undrain_server(caller, server).await.err(),
            operations
                .preview_files(caller, file("app", ""), vec![], vec![])
                .await
                .err(),
            operations.apply_files(caller, changed, vec![]).await.err(),
            operations.preview_removal(caller, app(), false).await.err(),
            operations.remove_service(caller, removal).await.err(),
            operations.pause_fence(caller, app(), why()).await.err(),
            operations.resume_fence(caller, app()).await.err(),
            operations
                .forget_watchdog(caller, app(), watchdog)
                .await
                .err(),
            operations.drill(caller, app(), None).await.err(),
            operations.test_provider(caller, test).err(),
            operations.init_cluster(caller, vec![member()]).await.err(),
            operations.add_member(caller, member()).await.err(),
            operations.promote_member(caller, 3).await.err(),
            operations.remove_member(caller, 3).await.err(),
            operations.replace_member(caller, 3, member()).await.err(),
            operations.transfer_leadership(caller, 2, true).await.err(),
            operations.take_version(caller).await.err(),
            operations.hold_version(caller, why()).await.err(),
            operations
                .revoke(caller, Holder::Node(3), why())
                .await
                .err(),
            operations.reinstate(caller, Holder::Node(3)).await.err(),
        ];
        for (place, error) in errors.iter().enumerate() {
            assert!(
                matches!(error, Some(OperationError::Denied(_))),
                "operation {place} of {caller:?}: {error:?}"
            );
        }
    }
    assert_eq!(*world.fake.applied().borrow(), before);
}
