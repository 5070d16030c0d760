//! `mode = "answer"`: a real `PowerDNS` asks three nodes, with the LUA records that `quoratectl` prints. The nodes have no provider.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use serde_json::Value;

use crate::cluster::stage::{Health, Regions, Watch, log_time};
use crate::common::cluster::{
    Answer, Cluster, EAST, Place, RECORD, SOON, WEST, ZONE, quoratectl, until,
};
use crate::common::ports::free_port;
use crate::common::powerdns_server::PowerDnsServer;

pub fn service(regions: &Regions) -> String {
    let mut text = "name = 'app'\nmode = 'answer'\n".to_owned();
    // Each kind of check that PowerDNS has for HTTP.
    for (region, more) in [
        (&regions.west, ""),
        (&regions.east, ", host = 'app.example.test', body = 'UP'"),
    ] {
        text += &format!(
            "[[region]]\nname = '{}'\nprobe = {{ http = 'http://{}/health', interval = '500ms', timeout = '300ms'{more} }}\n",
            region.name(),
            region.address()
        );
    }
    text + "[policy]\nfall = 2\nrise = 2\nsteady = '100ms'\nopinion_ttl = '4s'\n"
}

pub fn place() -> Place {
    Place {
        public: Some((Ipv4Addr::LOCALHOST, free_port()).into()),
        ..Place::local("")
    }
}

fn path(service: &str, region: &str) -> String {
    format!("/v1/services/{service}/regions/{region}/active")
}

pub fn apply(cluster: &Cluster, toml: &str, more: &[&str]) -> Answer {
    let file = cluster.file("app.toml", toml);
    cluster.ctl(&[&["service", "apply", file.to_str().unwrap()], more].concat())
}

#[track_caller]
fn answers(cluster: &Cluster, active: &str, verdicts: [&str; 2]) {
    until(
        &format!("{active} is active, and the regions are {verdicts:?}"),
        SOON,
        || {
            let app = cluster.app()?;
            let matches = (0..2).all(|i| app["regions"][i]["verdict"] == verdicts[i]);
            (matches && app["active_region"] == active && app["phase"] == "answering").then_some(())
        },
    );
}

/// A nameserver with the printed records.
struct Provider(PowerDnsServer);

impl Provider {
    fn set_up(
        server: PowerDnsServer,
        cluster: &Cluster,
        regions: &Regions,
        ports: &[SocketAddr],
    ) -> Self {
        let file = cluster.file("app.toml", &service(regions));
        let nodes: Vec<_> = ports.iter().map(ToString::to_string).collect();
        let command = format!(
            "service health-checks {} --for powerdns --zone {ZONE} --name {RECORD} --value west={WEST} --value east={EAST} --ask {}",
            file.display(),
            nodes.join(",")
        );
        let printed = quoratectl(&command.split(' ').collect::<Vec<_>>()).ok();
        let printed = printed["text"].as_str().unwrap();

        // PowerDNS shares a check between records. So a copy of the script with another end shows what the first one sees.
        let (script, _) = printed.split_once("  \" for _, r in").unwrap();
        let witness = script
            .replace(&format!("{RECORD}."), &format!("seen.{ZONE}."))
            .replace("LUA A", "LUA TXT")
            + "  \" local function seen(r) return r.votes .. (r.alive and '-alive' or '-dead') end\"\n  \
               \" return seen(regions[1]) .. '/' .. seen(regions[2])\"\n)\n";
        server.load_zone(ZONE, &format!("{printed}{witness}"));
        Self(server)
    }

    /// Waits until its checks have these votes and results for west and east. Then it must answer `value`.
    #[track_caller]
    fn sees(&self, results: &str, value: &str) {
        let mut last = Vec::new();
        until(&format!("PowerDNS sees {results}"), SOON, || {
            let seen = self.0.dig(&format!("seen.{ZONE}"), "TXT");
            if seen != last {
                println!("{} PowerDNS sees {seen:?}", log_time());
                last.clone_from(&seen);
            }
            (seen == [format!("\"{results}\"")]).then_some(())
        });
        assert_eq!(self.0.dig(RECORD, "A"), [value], "with {results}");
    }
}

fn kill(cluster: &mut Cluster, ids: &[u64]) {
    for id in ids {
        cluster.node(*id).kill();
    }
}

fn start(cluster: &mut Cluster, ids: &[u64]) {
    for id in ids {
        cluster.node(*id).start();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn powerdns_follows_the_nodes_and_keeps_the_decision_when_two_are_lost() {
    let Some(server) = PowerDnsServer::start(ZONE, &[]) else {
        return;
    };
    let regions = Regions::start().await;
    let places = vec![place(), place(), place()];
    let ports: Vec<_> = places.iter().filter_map(|place| place.public).collect();
    let mut cluster = Cluster::start(places);
    apply(&cluster, &service(&regions), &[]).ok();
    answers(&cluster, "west", ["up", "up"]);
    let provider = Provider::set_up(server, &cluster, &regions, &ports);
    provider.sees("3-alive/0-alive", WEST);
    let watch = Watch::begin(provider.0.address());

    // Before a failover, the loss of two nodes moves nothing.
    kill(&mut cluster, &[2, 3]);
    provider.sees("1-alive/0-alive", WEST);

    // Two of three decide. Node 3 misses the failover.
    start(&mut cluster, &[2]);
    answers(&cluster, "west", ["up", "up"]);
    // If PowerDNS saw west die before it saw node 2, it would leave west by itself, and return for the majority.
    provider.sees("2-alive/0-alive", WEST);
    regions.west.set(Health::Closed);
    provider.sees("0-dead/2-alive", EAST);

    // A node stores that an entry is committed a moment later, at the latest with the next entry.
    cluster.ctl(&["freeze", "app", "--reason", "an entry"]).ok();
    cluster.ctl(&["unfreeze", "app"]).ok();

    // The two that know of it are lost. Neither silence nor the node that still names west sends traffic back.
    kill(&mut cluster, &[1, 2]);
    provider.sees("0-dead/0-alive", EAST);
    start(&mut cluster, &[3]);
    provider.sees("1-dead/0-alive", EAST);

    // One node that knows of the failover keeps the decision, whether west is dead or back.
    start(&mut cluster, &[1]);
    provider.sees("0-dead/2-alive", EAST);
    kill(&mut cluster, &[3]);
    provider.sees("0-dead/1-alive", EAST);
    regions.west.set(Health::Up);
    provider.sees("0-alive/1-alive", EAST);
    assert_eq!(watch.end(), [WEST, EAST]);

    // What remains: without any node, the first region that is alive gets the traffic. One node ends that, without a quorum.
    kill(&mut cluster, &[1]);
    provider.sees("0-alive/0-alive", WEST);
    start(&mut cluster, &[1]);
    provider.sees("0-alive/1-alive", EAST);

    // A majority counts for more than what the provider sees: a freeze holds the traffic.
    start(&mut cluster, &[2]);
    answers(&cluster, "east", ["up", "up"]);
    cluster.ctl(&["freeze", "app", "--reason", "not now"]).ok();
    regions.east.set(Health::Closed);
    provider.sees("0-alive/2-dead", EAST);
    cluster.check_switches(&["adopt", "failover"]);
}

/// The record as `PowerDNS` 5 reads it, with nothing between its parts. The new parts end at spaces, so any release reads the same.
fn joined_without_spaces(printed: &str) -> String {
    let (head, parts) = printed.split_once("(\n").unwrap();
    let code: String = parts.split('"').skip(1).step_by(2).collect();
    let words: Vec<_> = code.split_whitespace().collect();
    format!("{head}\"{}\"\n", words.join(" \" \""))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_record_that_powerdns_cannot_run_is_a_finding_until_the_printed_one_is_loaded() {
    let Some(server) = PowerDnsServer::start(ZONE, &[]) else {
        return;
    };
    server.load_zone(
        ZONE,
        &format!("{RECORD}. 30 IN LUA A \";endlocal function\"\n"),
    );
    let regions = Regions::start().await;
    let place = place();
    let ask = format!(
        "{},127.0.0.1:{},127.0.0.1:{}",
        place.public.unwrap(),
        free_port(),
        free_port()
    );
    let cluster = Cluster::single(place);
    let findings = || cluster.app().map(|app| app["findings"].to_string());
    apply(&cluster, &service(&regions), &[]).ok();
    answers(&cluster, "west", ["up", "up"]);
    assert!(findings().unwrap().contains("dns-unwatched/app"));

    let watched = format!(
        "{}[dns]\nzone = '{ZONE}'\nnames = ['{RECORD}']\nvalues = {{ west = ['{WEST}'], east = ['{EAST}'] }}\nnameservers = ['{}']\nmax_delay = '5s'\n",
        service(&regions),
        server.address()
    );
    apply(&cluster, &watched, &[]).ok();
    until("the node has found the SERVFAIL", 2 * SOON, || {
        findings().filter(|all| all.contains("wrong-answer/app") && all.contains("ServFail"))
    });
    let drill = || {
        finding(
            &cluster.ctl(&["switch", "drill", "app"]).json,
            "nameservers",
        )["outcome"]
            .clone()
    };
    assert_eq!(drill(), "fail");

    let file = cluster.file("app.toml", &watched).display().to_string();
    let printed = quoratectl(&[
        "service",
        "health-checks",
        &file,
        "--for",
        "powerdns",
        "--ask",
        &ask,
    ])
    .ok();
    server.load_zone(
        ZONE,
        &joined_without_spaces(printed["text"].as_str().unwrap()),
    );
    assert_eq!(server.dig(RECORD, "A"), [WEST]);
    until("the finding has ended", 2 * SOON, || {
        findings().filter(|all| !all.contains("wrong-answer"))
    });
    assert_eq!(drill(), "pass");
}

fn connect(port: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(port).unwrap();
    stream.set_read_timeout(Some(SOON)).unwrap();
    stream
}

/// Status and body. The request would keep the connection, so the node must close it.
fn get(port: SocketAddr, path: &str) -> String {
    let mut stream = connect(port);
    write!(stream, "GET {path} HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(
        head.contains("cache-control: no-store") && head.contains("connection: close"),
        "{head}"
    );
    format!("{} {}", &head[9..12], body.trim())
}

fn finding<'r>(drill: &'r Value, subject: &str) -> &'r Value {
    let mut findings = drill["findings"].as_array().unwrap().iter();
    findings.find(|it| it["subject"] == subject).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_public_port_serves_one_thing_and_no_command_speaks_for_dns() {
    let regions = Regions::start().await;
    let mut place = place();
    // Nobody listens there: the second service only has to exist.
    let nobody = (Ipv4Addr::LOCALHOST, free_port()).into();
    place.provider = crate::common::cluster::rfc2136(nobody, nobody);
    let port = place.public.unwrap();
    let cluster = Cluster::single(place);
    let with_records = regions.service("");
    apply(
        &cluster,
        &with_records.replacen("'app'", "'shop'", 1),
        &["--yes"],
    )
    .ok();
    let refusal = cluster.ctl(&["switch", "show", "shop"]).refused(4);
    assert_eq!(refusal["message"], "service `shop` has no switch yet");
    let created = apply(&cluster, &service(&regions), &[]).ok();
    assert!(
        created
            .to_string()
            .contains("begin to answer that west is active"),
        "{created}"
    );
    answers(&cluster, "west", ["up", "up"]);

    assert_eq!(get(port, &path("app", "west")), "200 active");
    assert_eq!(get(port, &path("app", "east")), "503 standby");
    let lease = path("app", "west").replace("active", "lease");
    let others = [
        path("shop", "west"),
        path("none", "west"),
        path("app", "north"),
        lease,
    ];
    let private = ["/", "/metrics", "/livez", "/readyz", "/v1/verdicts"];
    for path in others.iter().map(String::as_str).chain(private) {
        assert_eq!(get(port, path), "404 not found", "{path}");
    }

    // More idle clients than the port has places.
    let mut idle: Vec<_> = (0..300).map(|_| connect(port)).collect();
    assert_eq!(get(port, &path("app", "west")), "200 active");
    idle[0].set_read_timeout(Some(SOON / 10)).unwrap();
    assert_eq!(
        idle[0].read(&mut [0]).unwrap(),
        0,
        "the oldest lost its place"
    );
    drop(idle);

    let drill = cluster.ctl(&["switch", "drill", "app"]).ok();
    assert_eq!(finding(&drill, "public-port")["outcome"], "pass");
    assert_eq!(finding(&drill, "nameservers")["outcome"], "unknown");
    let steps = cluster.ctl(&["rollout", "start", "app", "--to", "east"]);
    assert_eq!(steps.refused(3)["reason"], "STEPS_WITHOUT_RECORDS");

    let switched = cluster.ctl(&["switch", "start", "app", "--to", "east", "--wait=20s"]);
    assert!(
        switched.stderr.contains("does not see whether DNS follows"),
        "{switched:?}"
    );
    assert_eq!(switched.ok()["status"], "decided");
    assert_eq!(get(port, &path("app", "east")), "200 active");
    regions.east.set(Health::Closed);
    answers(&cluster, "west", ["up", "down"]);
    for switch in cluster.switches() {
        assert_eq!(switch["status"], "decided", "{switch}");
        assert!(switch["written_log_ms"].is_null() && switch["observed_log_ms"].is_null());
    }
    let node = &cluster.nodes[0];
    assert!(node.log().contains("failover app: east -> west"));
    let metrics = node.metrics();
    assert!(
        metrics.contains("cause=\"failover\"} 1")
            && !metrics.contains("service=\"app\",until=\"dns\""),
        "{metrics}"
    );

    let file = cluster.dir().join("evidence.json").display().to_string();
    cluster
        .ctl(&["history", "evidence", "app", "--out", &file])
        .ok();
    quoratectl(&["history", "verify", &file]).ok();
    until("the replay has the failover", SOON, || {
        let replay = cluster.ctl(&["history", "replay", "--since", "1h"]).ok();
        (replay["recorded"]["automatic"] == 1 && replay["reproduces_recording"] == true)
            .then_some(())
    });

    // Both would leave the provider's checks without an answer.
    let records_again = with_records.replace("name = 'app'\ntype", "name = 'www'\ntype");
    for unconfirmed in [
        cluster.ctl(&["service", "remove", "app"]),
        apply(&cluster, &records_again, &[]),
    ] {
        assert_eq!(unconfirmed.exit, 3);
        assert!(
            unconfirmed.json.to_string().contains("stops answering"),
            "{unconfirmed:?}"
        );
    }
}
