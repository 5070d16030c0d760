//! Thirteen names in five zones, at two providers and on two pairs of servers: from `service init --into` to a failover of one name.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};

use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::common::cluster::{Answer, Cluster, Place, SOON, ZONE, rfc2136, until};
use crate::common::dns_server::{DnsServer, KEY_512, KEY_NAME, has_soa};
use crate::common::ports::free_port;
use crate::common::servers::{Behaviour, answer, response};

const WEB: [&str; 2] = ["127.0.38.1", "127.0.38.2"];
const API: [&str; 2] = ["127.0.38.3", "127.0.38.4"];
/// Each zone with the key of its provider, and its names on the two pairs. Only `sub.test` cannot be listed.
const ZONES: [(&str, &str, &[&str], &[&str]); 5] = [
    (
        "shop.test",
        KEY_NAME,
        &["@", "www", "admin"],
        &["api", "hooks"],
    ),
    ("blog.test", KEY_NAME, &["@", "www"], &[]),
    ("acme.test", KEY_512, &["@", "www"], &["api"]),
    ("bolt.test", KEY_512, &["@"], &[]),
    ("sub.test", KEY_512, &["www", "portal"], &[]),
];
/// In `shop.test`. No service may move them: a mail server, a name that is no site, one at the standby, and one on two servers.
const STRANGERS: &str = "@ MX 10 mail\nmail A 127.0.38.1\nftp A 127.0.38.1\nus A 127.0.38.2\nboth A 127.0.38.1\nboth A 192.0.2.1\n";

fn serve_zones(dns: &DnsServer, directory: &Path) {
    let mut declarations = String::new();
    for (zone, key, on_web, on_api) in ZONES {
        let mut text = format!(
            "$TTL 300\n@ SOA ns1.{ZONE}. hostmaster 1 3600 900 604800 300\n@ NS ns1.{ZONE}.\n"
        );
        for (names, [primary, _]) in [(on_web, WEB), (on_api, API)] {
            text.extend(names.iter().map(|name| format!("{name} A {primary}\n")));
        }
        if zone == "shop.test" {
            text += STRANGERS;
            // So that the transfer has several messages.
            text.extend((0..3000).map(|number| format!("other{number} A 192.0.2.2\n")));
        }
        let file = directory.join(zone);
        fs::write(&file, text).unwrap();
        let file = file.display();
        let readers = if zone == "sub.test" {
            "none".to_owned()
        } else {
            format!("key {key}")
        };
        declarations += &format!(
            "zone \"{zone}\" {{ type primary; file \"{file}\"; allow-transfer {{ {readers}; }}; update-policy {{ grant {key} zonesub A TXT; }}; }};\n"
        );
    }
    dns.reconfigure("controls { };", &format!("controls {{ }};\n{declarations}"));
    for (zone, ..) in ZONES {
        until(zone, SOON, || has_soa(dns.address(), zone).then_some(()));
    }
}

/// The names that fail at each address.
type Failing = Arc<Mutex<BTreeMap<&'static str, &'static str>>>;

/// `bolt.test` is a brochure without a health check.
fn serve_sites(runtime: &Runtime, port: u16, failing: &Failing) {
    for address in WEB.into_iter().chain(API) {
        let failing = failing.clone();
        let reply = Behaviour::ByPath(Arc::new(move |head: &str| {
            let is_for = |name: &str| head.to_lowercase().contains(&format!("host: {name}\r\n"));
            let path = if is_for("bolt.test") { "/" } else { "/health" };
            let status = if failing
                .lock()
                .unwrap()
                .get(address)
                .is_some_and(|name| is_for(name))
            {
                "503 Service Unavailable"
            } else if head.starts_with(&format!("GET {path} ")) && !is_for("ftp.shop.test") {
                "200 OK"
            } else {
                "404 Not Found"
            };
            response(status, "text/plain", "")
        }));
        let listener = runtime
            .block_on(TcpListener::bind((address, port)))
            .unwrap();
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(answer(stream, reply.clone()));
            }
        });
    }
}

#[test]
#[ignore = "tier: changed"]
fn thirteen_names_take_three_commands_and_fail_over_one_by_one() {
    let Some(dns) = DnsServer::bind(ZONE, &[]) else {
        return;
    };
    let zones = tempfile::tempdir().unwrap();
    serve_zones(&dns, zones.path());
    let (runtime, port, failing) = (Runtime::new().unwrap(), free_port(), Failing::default());
    serve_sites(&runtime, port, &failing);
    let main = rfc2136(dns.address(), dns.address());
    let second = main
        .replace("provider.main", "provider.second")
        .replace(KEY_NAME, KEY_512)
        .replace("sha256", "sha512");
    let cluster = Cluster::single(Place::local(main + &second));

    let directory = cluster.dir().join("services");
    let file = directory.join("names.toml");
    let run = |line: String| -> Answer { cluster.ctl(&line.split(' ').collect::<Vec<_>>()) };
    let init = |words: &str| {
        run(format!(
            "service init {words} --into {} --nameserver {}",
            directory.display(),
            dns.address()
        ))
    };
    let apply = |option: &str| run(format!("service apply {} {option}", directory.display()));
    let pair = |servers: &str, [_, standby]: [&str; 2]| {
        format!(
            "--servers {servers} --standby {standby} --primary-name eu --standby-name us --probe http://shop.test:{port}/health"
        )
    };

    let first = init(&format!(
        "shop.test blog.test acme.test bolt.test portal.sub.test {}",
        pair("web", WEB)
    ));
    for words in [
        "sub.test cannot be listed",
        "mail.shop.test is a mail server",
        "ftp.shop.test has the same address",
        "both.shop.test has an address",
    ] {
        assert!(first.stderr.contains(words), "{}", first.stderr);
    }
    first.ok();
    let edited = fs::read_to_string(&file).unwrap().replace(
        "[zone.\"acme.test\"]\n",
        "[zone.\"acme.test\"] # a customer\npolicy.rise = 2\n",
    );
    fs::write(&file, &edited).unwrap();
    init(&format!("api.shop.test {}", pair("api", API))).ok();

    let text = fs::read_to_string(&file).unwrap();
    println!("{text}");
    let mut lines = text.lines();
    assert!(
        edited.lines().all(|old| lines.any(|new| new == old)),
        "a line has changed"
    );
    assert!(text.lines().count() <= 80);
    for address in WEB.into_iter().chain(API) {
        assert_eq!(text.matches(address).count(), 1, "{address}");
    }
    assert_eq!(text.matches("provider = \"second\"").count(), 3);
    let plan = apply("--dry-run").ok().to_string();
    assert!(!plan.contains("no service moves it yet"), "{plan}");
    apply("--yes").ok();
    let listed = run("service list".to_owned()).ok();
    let names = listed["services"].as_array().unwrap().iter();
    let names: Vec<_> = names
        .map(|service| service["name"].as_str().unwrap())
        .collect();
    let wanted = "acme acme-api acme-www blog blog-www bolt shop shop-admin shop-api shop-hooks shop-www sub-portal sub-www";
    assert_eq!(names.join(" "), wanted);

    // A name that somebody has deleted returns only on request, and other standbys never replace the declared ones.
    let without = text.replace("service.shop-admin = \"admin\"\n", "");
    fs::write(&file, &without).unwrap();
    assert!(init("shop.test").stderr.contains("lacks admin.shop.test"));
    init("shop.test --standby 127.0.38.9").refused(2);
    init("ftp.shop.test").refused(3);
    assert_eq!(fs::read_to_string(&file).unwrap(), without);
    init("admin.shop.test").ok();
    apply("--prune --dry-run --exit-code").ok();

    fs::write(&file, text.replacen("/health", "/helth", 1)).unwrap();
    let red = apply("--dry-run");
    assert!(
        red.exit == 3 && red.stderr.contains("NOT_PROTECTED") && red.stderr.contains("404"),
        "{red:?}"
    );

    until("the probes of shop-www have passed", SOON, || {
        (run("verdict get shop-www --exit-code".to_owned()).exit == 0).then_some(())
    });
    failing.lock().unwrap().insert(WEB[0], "www.shop.test");
    until("www.shop.test has moved", 3 * SOON, || {
        (dns.dig("www.shop.test", "A") == [WEB[1]]).then_some(())
    });
    assert_eq!(dns.dig("shop.test", "A"), [WEB[0]]);
}
