//! Commands that take several services, and channels that get only some.

use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{Cluster, EAST, Place, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::DnsServer;
use crate::common::fake_channels::{CHAT, FakeChannels, PAGER, PHONE};

const MAX_WAIT: Duration = Duration::from_mins(2);
const SHOPS: [&str; 3] = ["shop", "shop-api", "shop-www"];
const BROCHURES: [&str; 3] = ["bakery", "dental", "hotel"];

/// The shops and the brochures have a pair of servers each.
struct Stage {
    cluster: Cluster,
    server: DnsServer,
    shops: Regions,
    brochures: Regions,
}

impl Stage {
    async fn start(channels: &str) -> Option<Self> {
        let server = DnsServer::bind(ZONE, &[SHOPS, BROCHURES].concat())?;
        let provider = rfc2136(server.address(), server.address());
        let cluster = Cluster::single(Place::local(provider + channels));
        let (shops, brochures) = (Regions::start().await, Regions::start().await);
        for (names, regions) in [(SHOPS, &shops), (BROCHURES, &brochures)] {
            for name in names {
                let file = regions.service(POLICY);
                let file = file.replace("name = 'app'", &format!("name = '{name}'"));
                let file = cluster.file("service.toml", &file);
                let apply = ["service", "apply", "--yes", file.to_str().unwrap()];
                cluster.ctl(&apply).ok();
            }
        }
        until("each service would switch", MAX_WAIT, || {
            let drill = cluster.ctl(&["switch", "drill", "--region", "west"]);
            (drill.exit == 0).then_some(())
        });
        Some(Self {
            cluster,
            server,
            shops,
            brochures,
        })
    }

    fn answers(&self, names: [&str; 3]) -> [String; 3] {
        names.map(|name| self.server.dig(&format!("{name}.{ZONE}"), "A").concat())
    }

    fn await_exit_code(&self, code: i32) {
        until(&format!("status exits with {code}"), MAX_WAIT, || {
            (self.cluster.ctl(&["status", "--exit-code"]).exit == code).then_some(())
        });
    }
}

fn names(list: &Value) -> Value {
    let entries = list.as_array().unwrap().iter();
    entries.map(|entry| entry["service"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_refusal_for_one_service_holds_no_other() {
    let Some(stage) = Stage::start("").await else {
        return;
    };
    let ctl = |line: &str| stage.cluster.ctl(&line.split(' ').collect::<Vec<_>>());
    stage.await_exit_code(0);
    for line in [
        "switch start shop shpo --to east",
        "switch start shop hotel --to north",
        "switch start --region north --to east",
        "switch drill shop shpo",
    ] {
        assert_eq!(ctl(line).exit, 4, "{line}");
    }
    assert_eq!(stage.answers(SHOPS), [WEST; 3]);

    stage.brochures.east.set(Health::Closed);
    until("the brochures' standby is down", MAX_WAIT, || {
        let list = ctl("verdict list").json;
        let verdicts = list["verdicts"].as_array()?.iter();
        let down = verdicts.filter(|each| each["regions"][1]["verdict"] == "down");
        (down.count() == BROCHURES.len()).then_some(())
    });
    let drill = ctl("switch drill shop hotel");
    let reports = drill.json["reports"].as_array().unwrap().iter();
    let passes: Vec<_> = reports.map(|report| report["stops"] == 0).collect();
    assert_eq!((drill.exit, passes), (3, vec![false, true]));

    let first = ctl("switch start --region west --to east --wait");
    assert_eq!(first.exit, 14, "{first:?}");
    assert_eq!(names(&first.json["switches"]), json!(SHOPS));
    assert_eq!(names(&first.json["failures"]), json!(BROCHURES));
    assert_eq!(stage.answers(SHOPS), [EAST; 3]);
    assert_eq!(stage.answers(BROCHURES), [WEST; 3]);

    // Nothing switches this time, so the code is that of the refusal.
    let again = ctl("switch start --region west --to east");
    assert_eq!((again.exit, &again.json["unchanged"]), (3, &json!(SHOPS)));

    stage.await_exit_code(0);
    stage.brochures.west.set(Health::Closed);
    stage.await_exit_code(10);
    assert_eq!(ctl("status").exit, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn each_owner_hears_of_their_services_and_of_no_other() {
    let people = FakeChannels::start().await;
    let channels = [
        people.settings("chat", "slack", CHAT),
        people.settings("pager", "pagerduty", PAGER) + "services = ['shop*', 'shpo']\n",
        people.settings("agency", "ntfy", PHONE) + "services = ['!shop*']\n",
    ];
    let Some(stage) = Stage::start(&channels.concat()).await else {
        return;
    };

    stage.brochures.west.set(Health::Closed);
    for channel in [CHAT, PHONE] {
        people.wait_for(channel, "Region west is down: 3 services are moving");
    }
    // The node's short certificate concerns every service.
    people.wait_for(PAGER, "certificate of node 1");
    assert_eq!(people.find(PAGER, "west"), None);

    stage.shops.west.set(Health::Closed);
    people.wait_for(PAGER, "Region west is down: 3 services are moving");
    // Whether users of the brochures still suffer depends on the time.
    until("the chat hears of all six services", MAX_WAIT, || {
        people
            .find(CHAT, "6 services")
            .or_else(|| people.find(CHAT, "3 other services work"))
    });

    // The shops' page ends, although the region stays down for the others.
    stage.shops.west.set(Health::Up);
    people.wait_for(PAGER, "resolve [e2e] ✔ Region west is up again");
    let (paged, phoned) = (people.texts(PAGER).concat(), people.texts(PHONE).concat());
    assert!(
        BROCHURES.iter().all(|name| !paged.contains(name)),
        "{paged}"
    );
    assert!(
        !phoned.contains("shop") && !phoned.contains("up again"),
        "{phoned}"
    );

    let test = stage.cluster.ctl(&["notify", "test"]);
    assert!(
        test.stderr.contains("`shpo` matches no service"),
        "{test:?}"
    );
}
