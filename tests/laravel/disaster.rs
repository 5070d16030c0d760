//! The active application, its region of `DynamoDB` and the leader die in the same second, with the probes and the policy of the guides.

use std::fs;
use std::time::{Duration, Instant};

use crate::common::cluster::{Cluster, EAST, HTTP_TOKEN, PROVIDER, Place, WEST, ZONE, ovh, until};
use crate::common::fake_ovh::{FakeOvh, FakeRecord};
use crate::common::ministack::{self, Ministack};
use crate::dynamodb::proxy::{Health, Proxy};
use crate::laravel::app::{self, App};
use crate::laravel::aws_relay::AwsRelay;
use crate::laravel::failover::OUTAGE;
use crate::laravel::journey::Visitor;
use crate::laravel::php_is_there;
use crate::laravel::relay::{Relay, Way};

/// Name, AWS region and address of each region.
const REGIONS: [(&str, &str, &str); 2] =
    [("gra", "eu-west-3", WEST), ("bhs", "ca-central-1", EAST)];
const TABLE: &str = "cache";
const REPLICATION: Duration = Duration::from_millis(700);
/// Three failures of the probe that `artisan quorate:service` prints: three intervals of 5 s, and a timeout of 4 s.
const POLICY_BOUND: Duration = Duration::from_secs(19);

fn service(networks: &[Relay; 2]) -> String {
    let mut text = format!(
        "name = 'app'\n[[record]]\nprovider = '{PROVIDER}'\nzone = '{ZONE}'\nname = 'app'\ntype = 'A'\nttl = 60\n"
    );
    for ((name, aws, address), network) in REGIONS.iter().zip(networks) {
        text += &format!(
            "[[region]]\nname = '{name}'\nvalues = {{ A = ['{address}'] }}\ndynamodb = {{ table = '{TABLE}', region = '{aws}' }}\n\
             [[region.probe]]\nhttp = 'http://{}/health'\ninterval = '5s'\ntimeout = '4s'\njson = {{ '/status' = 'UP' }}\n",
            network.address
        );
    }
    text + "[policy]\nmax_replication_lag = '5s'\n"
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn traffic_sessions_and_jobs_move_although_the_table_and_the_leader_die_too() {
    if !php_is_there() {
        return;
    }
    let _ = rustls::crypto::ring::default_provider().install_default();
    let Some(dynamodb) = Ministack::start() else {
        return;
    };
    let [(_, gra_aws, _), (_, bhs_aws, _)] = REGIONS;
    dynamodb.create_table(gra_aws, TABLE, "key").await;
    dynamodb.replicate_table(gra_aws, TABLE, bhs_aws).await;
    // The proxy delays every item, also one that its own region wrote. So only the nodes use it.
    let (source, replica) = (
        Proxy::start(dynamodb.url()).await,
        Proxy::start(dynamodb.url()).await,
    );
    replica.set_lag(REPLICATION);
    let aws = AwsRelay::to(dynamodb.address()).await;

    let fake = FakeOvh::start(ZONE).await;
    let tables = format!(
        "[dynamodb]\naccess_key_id_env = 'E2E_AWS'\nsecret_access_key_env = 'E2E_AWS'\n\
         endpoints = {{ {gra_aws} = '{}', {bhs_aws} = '{}' }}\n",
        source.url(),
        replica.url()
    );
    let mut cluster = Cluster::start(vec![
        Place {
            timing: "",
            has_https: true,
            ..Place::local(ovh(&fake) + &tables)
        };
        3
    ]);

    // The first node leads, and is the first that the applications ask.
    let nodes: Vec<_> = cluster
        .nodes
        .iter()
        .map(|node| format!("https://{}", node.http))
        .collect();
    let (directory, trace) = (cluster.dir().join("app"), cluster.dir().join("trace"));
    app::make(&directory);
    let environment = [
        (
            "QUORATE_AWS_REGIONS",
            format!("gra={gra_aws},bhs={bhs_aws}"),
        ),
        ("AWS_ACCESS_KEY_ID", ministack::KEY.to_owned()),
        ("AWS_SECRET_ACCESS_KEY", ministack::KEY.to_owned()),
        ("DYNAMODB_ENDPOINT", aws.url()),
        ("DYNAMODB_CACHE_TABLE", TABLE.to_owned()),
        ("SESSION_DRIVER", "dynamodb".to_owned()),
        ("CACHE_DRIVER", "dynamodb".to_owned()),
        ("QUORATE_NODE", nodes.join(",")),
        ("QUORATE_NODE_TOKEN", HTTP_TOKEN.to_owned()),
        (
            "QUORATE_NODE_CA",
            cluster.pki().join("ca.crt").display().to_string(),
        ),
        ("TEST_TRACE", trace.display().to_string()),
        ("TMPDIR", cluster.dir().display().to_string()),
    ];
    let environment: Vec<_> = environment
        .iter()
        .map(|(name, value)| (*name, value.as_str()))
        .chain([app::PATIENT])
        .collect();
    let [gra, bhs] = REGIONS.map(|(name, ..)| App::start(&directory, name, &environment));
    let networks = [Relay::to(gra.address).await, Relay::to(bhs.address).await];
    // Lets both schedulers try, and returns the regions in which a task has run since the last call.
    let run_schedulers = || {
        for (name, ..) in REGIONS {
            app::artisan(
                &directory,
                &["schedule:run"],
                &[&environment[..], &[("QUORATE_REGION", name)]].concat(),
            );
        }
        let runs = fs::read_to_string(&trace).ok();
        fs::remove_file(&trace).ok();
        runs.map(|runs| {
            runs.lines()
                .filter_map(|line| Some(line.split_once(' ')?.0.to_owned()))
                .collect::<Vec<_>>()
        })
    };
    let next_jobs = || {
        until("a job runs", OUTAGE * 2, || {
            std::thread::sleep(Duration::from_secs(2));
            run_schedulers()
        })
    };

    let file = cluster.file("app.toml", &service(&networks));
    cluster
        .ctl(&["service", "apply", "--yes", file.to_str().unwrap()])
        .ok();
    assert_eq!(next_jobs(), ["gra"]);
    until(
        "the service is protected, and both regions are up",
        OUTAGE,
        || {
            let app = cluster.app()?;
            (app["not_protected"].is_null()
                && app["regions"]
                    .as_array()?
                    .iter()
                    .all(|region| region["verdict"] == "up"))
            .then_some(())
        },
    );
    let mut visitor = Visitor::default();
    for count in 1..=3 {
        assert_eq!(visitor.count(&gra).await, Some(count));
    }

    let leader = cluster.leader();
    let died = Instant::now();
    replica.set_stalled(true);
    source.set_health(Health::Hangs);
    aws.kill(gra_aws);
    networks[0].set(Way::Hung);
    cluster.node(leader).kill();
    drop(gra);
    assert!(died.elapsed() < Duration::from_secs(1));

    let is_east = |record: &FakeRecord| record.target == EAST;
    until("OVH has published the other region", OUTAGE, || {
        fake.published(ZONE).iter().any(is_east).then_some(())
    });
    let took = fake.publishers().last().expect("a refresh").0 - died;
    let lost = cluster.ctl(&["switch", "show", "app", "2"]).ok()["evidence"]["lost_writes"].clone();
    println!(
        "MEASURED application, table and leader died: OVH accepted the write after {took:?}; lost writes: {lost}"
    );
    assert!(took <= POLICY_BOUND + Duration::from_secs(2), "{took:?}");
    let bound = Duration::from_millis(lost["bound_ms"].as_u64().expect("a bound"));
    assert!(
        (REPLICATION..=Duration::from_secs(5)).contains(&bound),
        "{lost}"
    );

    for count in 4..=6 {
        assert_eq!(
            visitor.count(&bhs).await,
            Some(count),
            "the session goes on"
        );
    }
    // The old region's scheduler is on another machine, and lives.
    assert_eq!(next_jobs(), ["bhs"]);
    assert_eq!(next_jobs(), ["bhs"]);
    cluster.check_switches(&["adopt", "failover"]);
}
