//! Real nginx and HAProxy forward their visitors, while an OVH that never publishes keeps the old address in DNS.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::runtime::Handle;

use crate::common::cluster::{Cluster, Node, Place, RECORD, SOON, ZONE, ovh, until};
use crate::common::fake_ovh::{FakeOvh, Habits};
use crate::common::forwarding::deploy::deploy_both;
use crate::common::forwarding::{
    Certificates, Design, Front, VISITOR, WebRegion, are_programs_there, served,
};
use crate::common::ports::free_port;

const ADDRESSES: [Ipv4Addr; 3] = [
    Ipv4Addr::new(127, 70, 0, 1),
    Ipv4Addr::new(127, 70, 0, 2),
    Ipv4Addr::new(127, 70, 0, 3),
];
const EU: usize = 0;
const US: usize = 1;

struct Stage {
    regions: [WebRegion; 2],
    cluster: Cluster,
    certificates: Certificates,
    port: u16,
    _ovh: FakeOvh,
}

fn wait<T>(work: impl Future<Output = T>) -> T {
    Handle::current().block_on(work)
}

/// Runs the test with each web server.
fn with_each_front(test: fn(Front)) {
    if !are_programs_there() {
        return;
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _inside = runtime.enter();
    for front in [Front::Nginx, Front::Haproxy] {
        println!("with {front:?}");
        test(front);
    }
}

fn service(port: u16, addresses: [Ipv4Addr; 2], path: &str, policy: &str) -> String {
    let region = |name, address| {
        format!(
            "[[region]]\nname = '{name}'\nvalues = {{ A = ['{address}'] }}\n\
             probe = {{ http = 'https://{address}:{port}{path}', host = '{RECORD}', ca = 'web', interval = '2s', timeout = '1900ms' }}\n"
        )
    };
    format!(
        "name = 'app'\n[[record]]\nprovider = 'main'\nzone = '{ZONE}'\nname = 'app'\ntype = 'A'\nttl = 60\n{}{}\
         [policy]\nfall = 3\nrise = 1\nsteady = '1s'\nmax_publication = '30m'\n{policy}",
        region("eu", addresses[EU]),
        region("us", addresses[US])
    )
}

impl Stage {
    fn start(front: Front) -> Self {
        Self::start_with(front, "/health", |_| {})
    }

    fn start_with(front: Front, probed: &str, adjust: impl Fn(&mut Design)) -> Self {
        let (certificates, fake) = (Certificates::new(&[RECORD]), wait(FakeOvh::start(ZONE)));
        fake.seed(ZONE, "app", "A", &ADDRESSES[EU].to_string(), 60);
        let place = Place {
            has_https: true,
            controls: format!(
                "[probes.ca.web]\nfile = '{}'\n",
                certificates.root().display()
            ),
            ..Place::local(ovh(&fake))
        };
        let cluster = Cluster::start(vec![place; 3]);
        let (port, plain_port) = (free_port(), free_port());
        let text = service(port, [ADDRESSES[EU], ADDRESSES[US]], probed, "");
        let file = cluster.file("app.toml", &text);
        let regions = [("eu", EU), ("us", US)].map(|(name, place)| {
            let mut design = Design {
                name,
                front,
                address: (ADDRESSES[place], port).into(),
                plain_port,
                lines: String::new(),
                hop_ca: None,
            };
            adjust(&mut design);
            WebRegion::start(design, &certificates, &cluster, &file)
        });
        cluster.apply(&text);
        fake.set_habits(Habits {
            publication: Duration::from_hours(1),
            ..Habits::default()
        });
        Self {
            regions,
            cluster,
            certificates,
            port,
            _ovh: fake,
        }
    }

    fn request(&self, method: &str, region: usize, path: &str) -> reqwest::RequestBuilder {
        let visitor = self
            .certificates
            .visitor(RECORD, self.regions[region].design.address);
        visitor.request(
            method.parse().unwrap(),
            format!("https://{RECORD}:{}{path}", self.port),
        )
    }

    /// The region that serves a visitor who arrives at this one.
    fn server_at(&self, region: usize) -> Result<String, String> {
        let answer = wait(served(self.request("GET", region, "/")))?;
        Ok(answer["region"].as_str().unwrap().to_owned())
    }

    #[track_caller]
    fn await_server(&self, region: usize, server: &str) {
        // Each worker of nginx learns it by itself.
        let is_served = |_| self.server_at(region).as_deref() == Ok(server);
        until(&format!("{server} serves"), SOON * 2, || {
            (0..8).all(is_served).then_some(())
        });
    }

    fn switch(&self, to: &str) {
        let start = || {
            self.cluster
                .ctl(&["switch", "start", "app", "--to", to, "--reason", "a test"])
        };
        until("the switch begins", SOON, || {
            (start().exit == 0).then_some(())
        });
    }

    #[track_caller]
    fn await_finding(&self, text: &str, is_wanted: bool) {
        let findings = || Some(self.cluster.app()?["findings"].to_string());
        let what = format!("the status has `{text}`: {is_wanted}");
        until(&what, SOON * 2, || {
            (findings()?.contains(text) == is_wanted).then_some(())
        });
    }

    fn drill(&self) -> Value {
        self.cluster.ctl(&["switch", "drill", "app"]).json
    }
}

/// Takes an upgrade of the connection, and then repeats what it gets.
fn echo_server() -> SocketAddr {
    let listener = wait(TcpListener::bind((Ipv4Addr::LOCALHOST, free_port()))).unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = vec![];
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            // RFC 6455, section 1.3, has this pair of key and answer.
            let answer = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\
                          Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n";
            stream.write_all(answer.as_bytes()).await.unwrap();
            let (mut from, mut to) = stream.split();
            let _ = tokio::io::copy(&mut from, &mut to).await;
        }
    });
    address
}

fn check_that_all_arrives(stage: &Stage, front: Front) {
    let (uri, cookie) = (
        "/a%2Fb//c?x=%20y&z",
        format!("session={}", "s".repeat(5_000)),
    );
    let request = stage
        .request("POST", EU, uri)
        .header("cookie", &cookie)
        .body(vec![7; 5_000_000]);
    let request = request
        .header("x-forwarded-for", "10.9.9.9")
        .header("x-forwarded-host", "evil.test");
    let answer = wait(request.header("x-forwarded-proto", "http").send()).unwrap();
    assert_eq!(answer.headers()["set-cookie"], "visited=us");
    assert!(answer.headers().contains_key("quorate-forwarded"));
    let got: Value = wait(answer.json()).unwrap();
    let header = |name: &str| got["headers"][name].as_str().unwrap_or_default();
    assert_eq!(
        (&got["uri"], &got["body_bytes"]),
        (&uri.into(), &5_000_000.into())
    );
    assert!(header("host").starts_with(RECORD), "{got}");
    assert_eq!(
        [
            header("cookie"),
            header("x-forwarded-proto"),
            header("x-forwarded-host")
        ],
        [&cookie, "https", ""]
    );

    let forged = stage
        .request("GET", US, "/")
        .header("quorate-here", "forwarded")
        .header("x-forwarded-for", "10.9.9.9");
    let forged = wait(served(forged)).unwrap();
    if front == Front::Haproxy {
        assert_eq!(
            [&got, &forged].map(|seen| &seen["headers"]["x-client"]),
            [&Value::from(VISITOR.to_string()); 2]
        );
    } else {
        assert_eq!(got["sender"], ADDRESSES[EU].to_string());
        assert_eq!(header("x-forwarded-for"), format!("10.9.9.9, {VISITOR}"));
        let peers = fs::read_to_string(stage.regions[US].path("quorate/state/peers")).unwrap();
        assert!(peers.contains(&ADDRESSES[EU].to_string()), "{peers}");
    }

    let signal = stage.regions[US].path("go-on");
    let mut stream = wait(
        stage
            .request("GET", EU, &format!("/stream?until={}", signal.display()))
            .send(),
    )
    .unwrap();
    assert_eq!(wait(stream.chunk()).unwrap().unwrap(), "first from us\n");
    fs::write(signal, "").unwrap();
    assert_eq!(wait(stream.text()).unwrap(), "second\n");

    let upgrade = stage
        .request("GET", EU, "/socket")
        .header("connection", "upgrade")
        .header("upgrade", "websocket");
    let upgrade = upgrade
        .header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==")
        .header("sec-websocket-version", "13");
    let mut socket = wait(wait(upgrade.send()).unwrap().upgrade()).unwrap();
    wait(socket.write_u8(42)).unwrap();
    assert_eq!(wait(socket.read_u8()).unwrap(), 42);
}

#[test]
#[ignore = "tier: changed"]
fn a_visitor_with_the_old_address_notices_nothing() {
    with_each_front(|front| {
        let echo = echo_server();
        let mut stage = Stage::start_with(front, "/health", |design| {
            if design.name == "us" {
                design.lines = format!(
                    "location /socket {{ proxy_pass http://{echo}; proxy_http_version 1.1; \
                     proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade; }}"
                );
            }
        });
        stage.await_server(US, "eu");
        let tester = wait(served(
            stage.request("GET", US, "/").header("quorate-here", "1"),
        ));
        assert_eq!(tester.unwrap()["region"], "us");

        let drill = stage.drill();
        assert!(
            drill
                .to_string()
                .contains("eu has forwarded a request to us"),
            "{drill}"
        );
        let file: PathBuf = stage.cluster.dir().join("app.toml");
        let applied = stage
            .cluster
            .ctl(&["service", "apply", "--dry-run", file.to_str().unwrap()])
            .ok()
            .to_string();
        for wait in [
            "its web server forwards users after",
            "if eu is wholly gone, users wait",
        ] {
            assert!(applied.contains(wait), "{applied}");
        }

        stage.regions[EU].stop_application();
        stage.await_server(EU, "us");
        check_that_all_arrives(&stage, front);
        let health = wait(served(stage.request("GET", EU, "/health")));
        assert_eq!(health.unwrap_err(), "502 Bad Gateway");

        stage.await_finding("visitors of eu are forwarded", true);
        stage.await_finding("users are sent to a dead region", false);
        stage.regions[EU].stop_web_server();
        stage.await_finding("users are sent to a dead region", true);
    });
}

#[test]
#[ignore = "tier: changed"]
fn a_web_server_serves_its_visitors_whenever_forwarding_would_fail_them() {
    with_each_front(|front| {
        let mut stage = Stage::start(front);
        for (to, from) in [("us", EU), ("eu", US), ("us", EU)] {
            stage.switch(to);
            // While the two disagree, a visitor makes one hop at most.
            assert!(stage.server_at(EU).is_ok() && stage.server_at(US).is_ok());
            stage.await_server(from, to);
        }

        // A request that the new region has carried out is not served again.
        let log = stage.regions[US].path("orders");
        let order = tokio::spawn(served(stage.request(
            "POST",
            EU,
            &format!("/order?log={}", log.display()),
        )));
        until("us has the order", SOON, || log.exists().then_some(()));
        stage.regions[US].stop_web_server();
        assert!(wait(order).unwrap().unwrap_err().starts_with("502"));
        assert_eq!(fs::read_to_string(log).unwrap(), "us\n");

        // No verdict knows of that death yet.
        let upload = wait(served(
            stage.request("POST", EU, "/").body(vec![7; 1_000_000]),
        ))
        .unwrap();
        assert_eq!(
            (&upload["region"], &upload["body_bytes"]),
            (&"eu".into(), &1_000_000.into())
        );
        assert_eq!(
            wait(stage.request("GET", EU, "/private/file").send())
                .unwrap()
                .status(),
            404
        );
        stage.regions[US].start_web_server();
    });
}

#[test]
#[ignore = "tier: changed"]
fn only_a_node_with_a_quorum_is_followed() {
    with_each_front(|front| {
        let mut stage = Stage::start(front);
        stage.switch("us");
        stage.await_server(EU, "us");

        let behind = stage.cluster.leader() % 3 + 1;
        stage.cluster.node(behind).kill();
        stage.switch("eu");
        stage.await_server(US, "eu");

        // It returns with the old decision, and finds no other node.
        stage.cluster.nodes.iter_mut().for_each(Node::kill);
        stage.cluster.node(behind).start();
        until("us serves its own visitors", SOON, || {
            assert_eq!(stage.server_at(EU).unwrap(), "eu");
            (stage.server_at(US).unwrap() == "us").then_some(())
        });
        assert_eq!(stage.server_at(EU).unwrap(), "eu");
    });
}

#[test]
#[ignore = "tier: changed"]
fn a_hop_without_a_valid_certificate_is_never_taken_and_the_drill_says_so() {
    with_each_front(|front| {
        let other = Certificates::new(&[RECORD]);
        let stage = Stage::start_with(front, "/health", |design| {
            design.hop_ca = Some(other.root())
        });
        let trouble = format!(
            "gets no connection to {} with a valid certificate",
            ADDRESSES[US]
        );
        until("the drill names it", SOON, || {
            stage.drill().to_string().contains(&trouble).then_some(())
        });
        assert_eq!(stage.server_at(US).unwrap(), "us");
        let file = stage.cluster.dir().join("app.toml");
        let applied = stage
            .cluster
            .ctl(&["service", "apply", "--dry-run", file.to_str().unwrap()]);
        assert!(
            applied
                .ok()
                .to_string()
                .contains("forwarding does not work")
        );
    });
}

#[test]
#[ignore = "tier: changed"]
fn a_probe_of_the_front_page_stays_and_a_changed_file_needs_no_edit() {
    with_each_front(|front| {
        let mut stage = Stage::start_with(front, "/", |_| {});
        stage.await_server(US, "eu");
        stage.regions[US].stop_application();
        stage.await_finding("region us is down", true);
        assert_eq!(stage.server_at(US).unwrap(), "eu");

        let file = stage.cluster.dir().join("app.toml");
        let design = Design {
            address: (ADDRESSES[2], stage.port).into(),
            ..stage.regions[US].design.clone()
        };
        stage.regions[US] = WebRegion::start(design, &stage.certificates, &stage.cluster, &file);
        let apply = |policy| {
            let text = service(stage.port, [ADDRESSES[EU], ADDRESSES[2]], "/", policy);
            let file = stage.cluster.file("app.toml", &text);
            stage
                .cluster
                .ctl(&["service", "apply", "--yes", file.to_str().unwrap()])
                .ok();
        };
        apply("");
        stage.switch("us");
        stage.await_server(EU, "us");

        apply("active = 'all'");
        stage.await_server(EU, "eu");
        assert_eq!(stage.server_at(US).unwrap(), "us");
    });
}

#[test]
#[ignore = "tier: changed"]
fn both_regions_are_deployed_without_a_failed_request() {
    with_each_front(|front| {
        let mut stage = Stage::start(front);
        let deployed = deploy_both(
            &stage.cluster,
            &mut stage.regions,
            &stage.certificates,
            RECORD,
        );
        assert_eq!(deployed.failures, [""; 0]);
        assert!(deployed.requests > 100, "{}", deployed.requests);
    });
}
