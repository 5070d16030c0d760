//! The `DynamoDB` client and the lag monitor.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use aws_sdk_dynamodb::types::{
    AttributeDefinition, BillingMode, KeySchemaElement, KeyType, ScalarAttributeType as Kind,
};
use quorate::aws::AwsError;
use quorate::aws::dynamodb::lag_monitor::{HeartbeatAuthor, LagMonitor, ReplicationLink};
use quorate::aws::dynamodb::{Heartbeat, HeartbeatKey, Tables};
use quorate::rules::{Lag, LogTime, Replica, Table};

use crate::dynamodb::{PARIS, SESSIONS, VIRGINIA, World, paris, proxy::Health, virginia};

fn beat(term: u64, at: u64) -> Heartbeat {
    Heartbeat {
        term,
        at: LogTime(at),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_heartbeat_arrives_in_the_other_region_and_an_older_one_is_refused() {
    let Some(world) = World::replicated().await else {
        return;
    };
    let dynamodb = world.dynamodb();
    let seen = dynamodb.describe(&virginia()).await.unwrap();
    assert_eq!(
        (seen.status.as_str(), seen.billing.as_str()),
        ("ACTIVE", "PAY_PER_REQUEST")
    );
    assert!(seen.replicas.contains_key(PARIS), "{seen:?}");
    let key = HeartbeatKey::new(&seen.keys, &"prod".parse().unwrap(), PARIS);
    assert_eq!(dynamodb.read_heartbeat(&virginia(), &key).await, Ok(None));
    dynamodb
        .write_heartbeat(&paris(), &key, beat(7, 100))
        .await
        .unwrap();
    assert_eq!(
        dynamodb.read_heartbeat(&virginia(), &key).await,
        Ok(Some(beat(7, 100)))
    );
    dynamodb
        .write_heartbeat(&paris(), &key, beat(8, 90))
        .await
        .unwrap();
    for late in [beat(7, 500), beat(8, 90), beat(8, 89)] {
        let refused = dynamodb
            .write_heartbeat(&paris(), &key, late)
            .await
            .unwrap_err();
        assert!(refused.is("ConditionalCheckFailedException"), "{refused:?}");
    }
    assert_eq!(
        dynamodb.read_heartbeat(&virginia(), &key).await,
        Ok(Some(beat(8, 90)))
    );
}

/// Heartbeats fit into tables with any keys.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn heartbeats_fit_every_kind_of_key() {
    let Some(world) = World::alone().await else {
        return;
    };
    let dynamodb = world.dynamodb();
    for (i, kinds) in [
        vec![Kind::N],
        vec![Kind::B, Kind::S],
        vec![Kind::S, Kind::N],
    ]
    .into_iter()
    .enumerate()
    {
        let table = Table {
            table: format!("keys-{i}"),
            region: PARIS.into(),
        };
        let mut create = world
            .server
            .dynamodb(PARIS)
            .create_table()
            .table_name(&table.table);
        for ((name, role), kind) in [("a", KeyType::Hash), ("b", KeyType::Range)]
            .into_iter()
            .zip(kinds)
        {
            let definition = AttributeDefinition::builder()
                .attribute_name(name)
                .attribute_type(kind)
                .build()
                .unwrap();
            let element = KeySchemaElement::builder()
                .attribute_name(name)
                .key_type(role)
                .build()
                .unwrap();
            create = create.attribute_definitions(definition).key_schema(element);
        }
        create
            .billing_mode(BillingMode::PayPerRequest)
            .send()
            .await
            .unwrap();
        let keys = dynamodb.describe(&table).await.unwrap().keys;
        let key = HeartbeatKey::new(&keys, &"prod".parse().unwrap(), PARIS);
        dynamodb
            .write_heartbeat(&table, &key, beat(1, 2))
            .await
            .unwrap();
        assert_eq!(
            dynamodb.read_heartbeat(&table, &key).await,
            Ok(Some(beat(1, 2))),
            "{keys:?}"
        );
    }
}

/// A region that hangs, fails, refuses or is gone has an error of its own, within the time limit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn every_failure_has_its_own_error_in_time() {
    let Some(world) = World::replicated().await else {
        return;
    };
    let dynamodb = world.dynamodb();
    let missing = Table {
        table: "no-such-table".into(),
        region: PARIS.into(),
    };
    assert!(
        dynamodb
            .describe(&missing)
            .await
            .unwrap_err()
            .is("ResourceNotFoundException")
    );
    for (health, down) in [
        (Health::Hangs, true),
        (Health::Fails, true),
        (Health::Denies, false),
    ] {
        world.paris.set_health(health);
        let began = Instant::now();
        let fault = dynamodb.describe(&paris()).await.unwrap_err();
        assert!(
            began.elapsed() < Duration::from_secs(10),
            "{health:?} took {:?}",
            began.elapsed()
        );
        assert_eq!(
            (
                matches!(fault, AwsError::Unavailable(_)),
                fault.is_about_credentials()
            ),
            (down, !down),
            "{health:?}: {fault:?}"
        );
        assert_eq!(
            world.dynamodb().describe(&virginia()).await.unwrap().status,
            "ACTIVE",
            "the other region lives"
        );
    }
    let asked = world.paris.asked("DescribeTable");
    assert_eq!(
        asked,
        3 + 1,
        "no answer is asked for twice behind anyone's back"
    );
}

/// A lag monitor between Paris and Virginia. Its clock counts the test's milliseconds.
fn meter(world: &World, term: u64) -> (LagMonitor, ReplicationLink) {
    let began = Instant::now();
    let clock = Arc::new(move || LogTime(u64::try_from(began.elapsed().as_millis()).unwrap()));
    let author = HeartbeatAuthor {
        cluster: "prod".parse().unwrap(),
        term,
        clock,
        gap: Arc::new(|_| None),
    };
    let mut meters = LagMonitor::new(
        Arc::new(world.dynamodb()),
        author,
        Duration::from_millis(100),
    );
    let link = ReplicationLink {
        table: SESSIONS.into(),
        through: PARIS.into(),
        read: VIRGINIA.into(),
    };
    meters.follow(&BTreeSet::from([link.clone()]), |_| None);
    (meters, link)
}

fn reading(meters: &LagMonitor, link: &ReplicationLink) -> (Replica, Lag) {
    meters
        .reading(link)
        .unwrap_or((Replica::Unknown(String::new()), Lag::Unknown(String::new())))
}

async fn until(what: &str, mut look: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !look() {
        assert!(Instant::now() < deadline, "in vain: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn unmeasured_lag_is_unknown_and_an_outage_keeps_its_bound() {
    let Some(world) = World::replicated().await else {
        return;
    };
    world.virginia.set_lag(Duration::from_secs(2));
    let (meters, link) = meter(&world, 5);
    assert_eq!(meters.reading(&link), None, "nothing is known at first");
    let mut first = None;
    until("a heartbeat arrives", || {
        if let Lag::Seen {
            seen,
            failing: None,
        } = reading(&meters, &link).1
        {
            first.get_or_insert((seen, Instant::now()));
        }
        first.is_some()
    })
    .await;
    assert_eq!(reading(&meters, &link).0, Replica::Usable("ACTIVE".into()));

    // Paris is gone: the last result stays, and the outage begins with the first heartbeat that failed.
    world.paris.set_health(Health::Hangs);
    until("the outage shows", || {
        matches!(
            reading(&meters, &link).1,
            Lag::Seen {
                failing: Some(_),
                ..
            }
        )
    })
    .await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    let Lag::Seen {
        seen,
        failing: Some(failing),
    } = reading(&meters, &link).1
    else {
        panic!("the bound is gone")
    };
    assert!(seen < failing, "nothing that failed can have been seen");
    tokio::time::sleep(Duration::from_secs(1)).await;
    let still = Lag::Seen {
        seen,
        failing: Some(failing),
    };
    assert_eq!(
        reading(&meters, &link).1,
        still,
        "an outage that goes on changes nothing"
    );

    // A leader that has never seen the clock of the first leaves the date of its heartbeats to the log.
    let (second, link) = meter(&world, 6);
    until(
        "the second leader has looked",
        || matches!(&reading(&second, &link).1, Lag::Inherited { heartbeat, .. } if heartbeat.at == seen && heartbeat.gap.is_none()),
    )
    .await;
    world.paris.set_health(Health::Well);
    until("its own arrive", || {
        matches!(reading(&second, &link).1, Lag::Seen { failing: None, .. })
    })
    .await;
    until(
        "the first caller is denied",
        || matches!(&reading(&meters, &link).1, Lag::Unknown(why) if why.contains("a later term")),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn missing_permissions_are_no_outage() {
    let Some(world) = World::replicated().await else {
        return;
    };
    let (meters, link) = meter(&world, 5);
    until("a heartbeat arrives", || {
        matches!(reading(&meters, &link).1, Lag::Seen { .. })
    })
    .await;
    world.paris.set_health(Health::Denies);
    until(
        "the lag is not known",
        || matches!(&reading(&meters, &link).1, Lag::Unknown(why) if why.contains("AccessDeniedException")),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_replicas_status_decides() {
    let Some(world) = World::replicated().await else {
        return;
    };
    let (meters, link) = meter(&world, 5);
    for (status, usable) in [
        ("CREATING", false),
        ("UPDATING", true),
        ("REGION_DISABLED", false),
        ("NEW_ONE", false),
    ] {
        world.virginia.set_own_status(Some(status));
        until(status, || match reading(&meters, &link).0 {
            Replica::Usable(text) => usable && text == status,
            Replica::Unusable(text) => !usable && text.starts_with(status),
            Replica::Unknown(_) => false,
        })
        .await;
    }
    world.virginia.set_health(Health::Fails);
    until("not known", || {
        matches!(reading(&meters, &link).0, Replica::Unknown(_))
    })
    .await;
}
