//! `mode = "observe"`: the region dies, Quorate says what it would have done, and the DNS server never gets an update.

use std::time::Duration;

use crate::cluster::failover::nsupdate;
use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{
    Answer, Cluster, EAST, FENCE, RECORD, SOON, WEST, ZONE, quoratectl, until,
};
use crate::common::dns_server::DnsServer;

fn apply(cluster: &Cluster, toml: &str, more: &[&str]) -> Answer {
    let file = cluster.file("app.toml", toml);
    cluster.ctl(&[&["service", "apply", file.to_str().expect("a path")], more].concat())
}

/// Whether the first change that a preview shows has these words.
fn shows(preview: &Answer, words: &str) -> bool {
    preview.json["changes"][0]["detail"]
        .as_str()
        .is_some_and(|detail| detail.contains(words))
}

/// Another system moves the record.
fn change_to(server: &DnsServer, value: &str) {
    nsupdate(
        server,
        &format!("update delete {RECORD} A\nupdate add {RECORD} 300 A {value}"),
    );
}

/// Waits until the record's region is active and both regions have these verdicts.
#[track_caller]
fn sees(cluster: &Cluster, active: &str, verdicts: [&str; 2]) {
    until(
        &format!("{active} is active, and west and east are {verdicts:?}"),
        SOON,
        || {
            let app = cluster.app()?;
            let matches = (0..2).all(|i| app["regions"][i]["verdict"] == verdicts[i]);
            (matches && app["active_region"] == active && app["phase"] == "observing").then_some(())
        },
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn an_observed_service_is_never_written_until_its_mode_changes() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    let switching = regions.service(POLICY);
    let observing = format!("mode = 'observe'\n{switching}");
    change_to(&server, WEST);
    let updates = || server.log().matches("updating zone").count();
    let before = updates();

    // The preview, too, only reads.
    let applied = apply(&cluster, &observing, &[]).ok();
    assert_eq!(
        applied["changes"][0]["detail"],
        "Quorate only observes app: nothing is written"
    );
    sees(&cluster, "west", ["up", "up"]);
    regions.west.set(Health::Closed);
    let would_be = until("the failover is reported", SOON, || {
        cluster.switches().get(1).cloned()
    });
    assert_eq!(
        (&would_be["status"], &would_be["cause"]),
        (&"simulated".into(), &"failover".into()),
        "{would_be}"
    );
    assert!(
        would_be["authorised_at"]
            .as_str()
            .is_some_and(|at| at.starts_with("20")),
        "{would_be}"
    );
    let summary = would_be["summary"].as_str().unwrap();
    assert!(
        summary.starts_with("app: would have switched west -> east, because "),
        "{summary}"
    );

    let refused = cluster.ctl(&["switch", "start", "app", "--to", "east", "--reason", "now"]);
    let refused = refused.refused(3)["message"].to_string();
    assert!(
        refused.contains("remove `mode = ") && refused.contains("`quoratectl service apply FILE`"),
        "{refused}"
    );

    // The next leader neither repeats the report nor writes. It reads the record at least once before it sees the change.
    let leader = cluster.leader();
    cluster.node(leader).kill();
    sees(&cluster, "west", ["down", "up"]);
    assert_eq!(
        updates(),
        before,
        "the DNS server got an update:\n{}",
        server.log()
    );
    assert_eq!(server.dig(FENCE, "TXT"), [""; 0]);
    change_to(&server, EAST);
    sees(&cluster, "east", ["down", "up"]);
    cluster.check_switches(&["adopt", "failover", "outside"]);
    cluster.node(leader).start();

    // Quorate may write only after a person has seen what that means.
    let before = updates();
    let unconfirmed = apply(&cluster, &switching, &[]);
    assert!(
        unconfirmed.exit == 3 && shows(&unconfirmed, "Quorate begins to write"),
        "{unconfirmed:?}"
    );
    assert_eq!(cluster.app().expect("the service")["phase"], "observing");
    regions.west.set(Health::Up);
    cluster.apply(&switching);
    assert_eq!(
        (server.dig(RECORD, "A"), server.dig(FENCE, "TXT").len()),
        (vec![EAST.to_owned()], 1)
    );
    assert!(
        updates() > before,
        "an update is in BIND's log:\n{}",
        server.log()
    );
    regions.east.set(Health::Closed);
    until("a real failover", SOON, || {
        (server.dig(RECORD, "A") == [WEST]).then_some(())
    });
    cluster.serves("west", 5);

    let unconfirmed = apply(&cluster, &observing, &[]);
    assert!(
        unconfirmed.exit == 3 && shows(&unconfirmed, "app loses its failover"),
        "{unconfirmed:?}"
    );
    apply(&cluster, &observing, &["--yes"]).ok();
    sees(&cluster, "west", ["up", "down"]);
    // Quorate would write a record again that loses its fence, or goes back to a region that is down.
    nsupdate(&server, &format!("update delete {FENCE} TXT"));
    change_to(&server, EAST);
    sees(&cluster, "east", ["up", "down"]);
    until("the way back is reported", Duration::from_secs(60), || {
        (cluster.switches().last()?["status"] == "simulated").then_some(())
    });
    assert_eq!(
        (server.dig(RECORD, "A"), server.dig(FENCE, "TXT").len()),
        (vec![EAST.to_owned()], 0)
    );
    cluster.check_switches(&[
        "adopt", "failover", "outside", "adopt", "failover", "adopt", "outside", "failover",
    ]);
    cluster.check_hashes();
    let file = cluster.dir().join("evidence.json").display().to_string();
    cluster
        .ctl(&["history", "evidence", "app", "--out", &file])
        .ok();
    quoratectl(&["history", "verify", &file]).ok();
    let replayed = cluster.ctl(&["history", "replay", "--since", "1h"]).ok();
    let expected = (&true.into(), &3.into());
    assert_eq!(
        (
            &replayed["reproduces_recording"],
            &replayed["recorded"]["automatic"]
        ),
        expected,
        "{replayed}"
    );
}
