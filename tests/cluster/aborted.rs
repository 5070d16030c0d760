//! An operator aborts a switch while its write is still on its way. The abort's fence refuses that write (invariants 2 and 6).

use std::time::Duration;

use crate::cluster::delayed::{NXRRSET, YXRRSET, lead};
use crate::cluster::stage::{POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, FENCE, Place, RECORD, SOON, WEST, ZONE, rfc2136};
use crate::common::dns_server::DnsServer;
use crate::common::hold_proxy::HoldProxy;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_write_on_its_way_is_refused_once_its_switch_is_aborted() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let proxy = HoldProxy::start(server.address()).await;
    let slow = Place::local(rfc2136(proxy.address, server.address()));
    let direct = Place::local(rfc2136(server.address(), server.address()));
    let cluster = Cluster::start(vec![slow, direct.clone(), direct]);
    cluster.apply(&regions.service(POLICY));
    lead(&cluster, 1);
    let watch = Watch::begin(server.address());

    let nothing = cluster.ctl(&["switch", "abort", "app"]).refused(3);
    assert!(
        nothing.to_string().contains("NOTHING_TO_ABORT") && nothing.to_string().contains("epoch 1"),
        "{nothing}"
    );

    // Every update is held: on a busy machine the leader may give one up and send another.
    proxy.hold_updates("epoch=2").await;
    assert_eq!(
        cluster
            .ctl(&["switch", "start", "app", "--to", "east"])
            .ok()["epoch"],
        2
    );
    tokio::time::timeout(SOON, proxy.caught())
        .await
        .expect("the leader's update is on its way");
    let other = cluster
        .ctl(&["switch", "abort", "app", "--expected-epoch", "1"])
        .refused(3);
    assert!(other.to_string().contains("EPOCH_CHANGED"), "{other}");
    // The operator asks a follower, which names the leader.
    let why = "the wrong service";
    let aborted = cluster
        .at(
            2,
            &[
                "switch",
                "abort",
                "app",
                "--expected-epoch",
                "2",
                "--reason",
                why,
                "--wait=10s",
            ],
        )
        .ok();
    assert_eq!(
        (&aborted["epoch"], &aborted["to"], &aborted["status"]),
        (&3.into(), &"west".into(), &"observed".into())
    );
    assert_eq!(server.dig(FENCE, "TXT"), ["\"v=1 cluster=e2e epoch=3\""]);
    cluster.serves("west", 3);

    // The record has the value that the held update expects. Only the fence differs.
    let rcode = proxy.release().await;
    assert!(
        [YXRRSET, NXRRSET].contains(&rcode),
        "the late update was answered with rcode {rcode}"
    );
    assert_eq!(
        server.dig(RECORD, "A"),
        [WEST],
        "the late update changed the record"
    );
    assert_eq!(
        server.dig(FENCE, "TXT"),
        ["\"v=1 cluster=e2e epoch=3\""],
        "the late update changed the fence"
    );
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(watch.end(), [WEST], "the aborted switch was never seen");

    cluster.check_switches(&["adopt", "manual", "abort"]);
    let switches = cluster.switches();
    assert_eq!(
        (&switches[1]["status"], &switches[2]["by"]),
        (&"superseded".into(), &"e2e".into())
    );
    assert_eq!(
        cluster.ctl(&["switch", "show", "app"]).ok()["evidence"]["reason"],
        why
    );
    println!(
        "MEASURED {:?}: the update of an aborted switch was refused with rcode {rcode}",
        server.kind
    );
}
