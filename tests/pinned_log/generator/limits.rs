//! Histories that fill the state's lists beyond their limits, which no short random history does.

use std::time::Duration;

use quorate_rules::{
    Action, ArrivedHeartbeat, Cause, ENDPOINTS_LIMIT, Holder, Lag, LogTime, NoticeChange,
    REVOCATIONS_LIMIT, RecordType, RecordValue, Replica, ReplicationSample, Topic,
};
use quorate_telling::CHANNELS_LIMIT;

use super::cluster::Cluster;
use super::{files, mistakes, people, probes, scripts, watchdogs};
use crate::fixture::History;

const ENTRIES_PER_HASH: usize = 200;

pub fn histories() -> Vec<History> {
    vec![
        fill_lists().into_history("full lists", ENTRIES_PER_HASH),
        renumber().into_history("many former values", ENTRIES_PER_HASH),
        crowd_roster().into_history("many watchdogs", 5),
        elect_often().into_history("a heartbeat of many terms ago", 5),
        flap().into_history("endless flapping", ENTRIES_PER_HASH),
    ]
}

fn fill_lists() -> Cluster {
    let mut cluster = Cluster::with_sites("a");

    let mut file = files::plain("app");
    file.regions[0].probes = vec![file.regions[0].probes[0].clone(); ENDPOINTS_LIMIT];
    people::apply_file(&mut cluster, file);

    // These fill the audit log too.
    for node in (2..).take(REVOCATIONS_LIMIT + 1) {
        let reason = "x".repeat(if node == 500 { 600 } else { 0 });
        cluster.propose_as_person(Action::Revoke {
            holder: Holder::Node(node),
            by: "ann".into(),
            reason,
        });
    }

    for channel in 0..=CHANNELS_LIMIT {
        let changes = (0..8).flat_map(|node| {
            [
                NoticeChange::Begins {
                    topic: Topic::Node(node),
                    text: "silent".into(),
                    group: None,
                    channels: vec![],
                    brief: None,
                },
                NoticeChange::Ends {
                    topic: Topic::Node(node),
                    text: "back".into(),
                    brief: None,
                },
            ]
        });
        cluster.propose(Action::Notices(changes.collect()));
        let up_to = cluster.state().notices().last_index();
        cluster.propose(Action::NoticesDelivered {
            channel: format!("chat{channel}"),
            up_to,
        });
    }
    cluster
}

/// A region lists 16 watchdogs, and forgets the silent ones after an hour.
fn crowd_roster() -> Cluster {
    let mut cluster = scripts::at_rest(watchdogs::database(2));
    cluster.watchdogs = watchdogs::Kind::Port;
    for number in 0..19 {
        if number == 18 {
            cluster.wait(3_600_000);
        }
        let report = watchdogs::report_of(
            &cluster,
            &cluster.any_service(),
            "eu",
            &format!("db{number}"),
        );
        watchdogs::send(&mut cluster, scripts::app(), report);
    }
    cluster
}

/// Each leader inherits the last heartbeat of a dead table. The log remembers 8 terms.
fn elect_often() -> Cluster {
    let mut file = scripts::quick_file();
    file.policy.max_replication_lag = Some(Duration::from_secs(1));
    files::add_tables(&mut file);
    let mut cluster = scripts::at_rest(file);
    let measure = |cluster: &mut Cluster, lag| {
        cluster.propose(Action::ReplicationSamples(vec![ReplicationSample {
            service: scripts::app(),
            region: "us".parse().unwrap(),
            through: "eu".parse().unwrap(),
            replica: Replica::Usable("active".into()),
            lag,
        }]));
    };
    let seen = LogTime(cluster.now);
    measure(
        &mut cluster,
        Lag::Seen {
            seen,
            failing: None,
        },
    );

    let heartbeat = ArrivedHeartbeat {
        term: cluster.term,
        at: seen,
        gap: None,
    };
    for _ in 0..10 {
        cluster.elect();
        scripts::fail_only(&mut cluster, &["eu"]);
        let failing = Some(LogTime(cluster.now));
        measure(&mut cluster, Lag::Inherited { heartbeat, failing });
        scripts::authorise(&mut cluster, "us", Cause::Failover);
    }
    cluster
}

/// The regions fail in turn: first as separate incidents, then as relapses of one.
fn flap() -> Cluster {
    let file = scripts::quick_file();
    let mut cluster = scripts::at_rest(file.clone());
    for (turn, region) in file.regions.iter().cycle().take(230).enumerate() {
        cluster.wait(if turn < 210 { 400_000 } else { 10_000 });
        scripts::fail_only(&mut cluster, &[region.name.as_str()]);
        // The early incidents only fill the list. Switches would slow the replay.
        if turn >= 180 {
            mistakes::propose_too_early(&mut cluster);
            cluster.wait(5_000);
            probes::report(&mut cluster);
            scripts::decide(&mut cluster);
            scripts::settle(&mut cluster);
        }
    }
    cluster
}

/// A service remembers the values that its regions had.
fn renumber() -> Cluster {
    let mut file = scripts::quick_file();
    let mut cluster = scripts::at_rest(file.clone());
    for host in 0..135 {
        let value = RecordValue::A([198, 51, 100, host].into());
        file.regions[1].values.insert(RecordType::A, [value].into());
        people::apply_file(&mut cluster, file.clone());
    }
    cluster
}
