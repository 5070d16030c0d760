//! A node's own trouble is never "down", and a dead region that causes the same errors is.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::process::Command;

use hickory_proto::op::{Message, ResponseCode};
use tokio::net::{TcpListener, UdpSocket};
use tokio::sync::watch;

use super::{service, west_says};
use crate::cluster::stage::Regions;
use crate::common::cluster::{Cluster, Place, ZONE, rfc2136};
use crate::common::dns_server::{DnsServer, update_zone};
use crate::common::netns::Net;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mood {
    Honest,
    Silent,
    /// For the names that begin with this.
    Answers(&'static str, ResponseCode),
}

/// A resolver on port 53 that asks BIND, as far as its mood allows.
async fn resolve(socket: UdpSocket, bind: SocketAddr, mood: watch::Receiver<Mood>) {
    let upstream = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let mut buffer = [0; 1500];
    while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
        let query = Message::from_vec(&buffer[..length]).unwrap();
        let mood = *mood.borrow();
        let answer = match mood {
            Mood::Silent => continue,
            Mood::Answers(prefix, code)
                if query.queries[0].name().to_string().starts_with(prefix) =>
            {
                let mut answer =
                    Message::error_msg(query.metadata.id, query.metadata.op_code, code);
                answer.add_queries(query.queries);
                answer.to_vec().unwrap()
            }
            _ => {
                upstream.send_to(&buffer[..length], bind).await.unwrap();
                let length = upstream.recv(&mut buffer).await.unwrap();
                buffer[..length].to_vec()
            }
        };
        socket.send_to(&answer, client).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_resolver_that_fails_moves_nothing_and_a_name_that_fails_does() {
    let [low, high, ..] = std::process::id().to_le_bytes();
    let address = Ipv4Addr::new(127, 53, high, low);
    let Ok(socket) = UdpSocket::bind((address, 53)).await else {
        return crate::common::skip("a resolver on port 53 needs root");
    };
    let Some(dns) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let add = |name, data| format!("update add {name}.{ZONE} 1 {data}\n");
    let records = [
        add("west", "A 127.0.0.1"),
        add("west", "AAAA fd72::1"),
        add("control", "A 127.0.0.1"),
    ];
    update_zone(dns.address(), ZONE, records.concat().trim_end());
    let (mood, watched) = watch::channel(Mood::Honest);
    tokio::spawn(resolve(socket, dns.address(), watched));

    let regions = Regions::start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &file,
        format!("nameserver {address}\nsearch .\noptions timeout:1 attempts:1\n"),
    )
    .unwrap();
    let mut place = Place::local(rfc2136(dns.address(), dns.address()));
    place.resolv_conf = Some(file.path().to_owned());
    place.controls = format!(
        "[[control]]\ntcp = 'control.{ZONE}:{}'\n",
        regions.east.address().port()
    );
    let mut cluster = Cluster::single(place);
    let by_name = |more| {
        format!(
            "http = 'http://west.{ZONE}:{}/health'\n{more}",
            regions.west.address().port()
        )
    };
    let east = format!("http = 'http://{}/health'", regions.east.address());
    let file = service(&by_name("family = 'ipv4'"), &east, "");
    cluster.apply(&file);

    mood.send_replace(Mood::Silent);
    assert_eq!(
        west_says(&cluster, "so it probes the last addresses")["verdict"],
        "up"
    );
    // After a restart it has no last addresses.
    mood.send_replace(Mood::Answers("", ResponseCode::ServFail));
    cluster.node(1).terminate();
    cluster.node(1).start();
    assert_eq!(
        west_says(&cluster, "cannot probe it: this node's resolver fails")["verdict"],
        "undecided"
    );
    cluster.check_switches(&["adopt"]);

    for code in [ResponseCode::ServFail, ResponseCode::NXDomain] {
        mood.send_replace(Mood::Honest);
        west_says(&cluster, r#""verdict":"up""#);
        mood.send_replace(Mood::Answers("west.", code));
        assert!(
            west_says(&cluster, r#""verdict":"down""#)
                .to_string()
                .contains("the name does not resolve")
        );
        cluster.serves("east", 2);
    }

    // The node may not reach the name's IPv6 address, so the probe asks only the other one.
    mood.send_replace(Mood::Honest);
    cluster.apply(&service(&by_name(""), &east, ""));
    west_says(&cluster, "the name's AAAA addresses are not tested");
}

fn run(command: &str) {
    let words: Vec<_> = command.split_whitespace().collect();
    let output = Command::new(words[0]).args(&words[1..]).output().unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_lost_route_moves_nothing_and_an_unreachable_region_does() {
    let Some(net) = Net::build(1) else { return };
    let Some(dns) = DnsServer::bind_on(net.gateway(), ZONE, &["app"]) else {
        return;
    };
    let [_, high, low, _] = net.gateway().octets();
    let ip = |host| Ipv6Addr::new(0xfd71, high.into(), low.into(), 0, 0, 0, 0, host);
    let space = net.space(1);
    run(&format!(
        "ip addr add {}/64 dev {} nodad",
        ip(1),
        net.bridge()
    ));
    let own_address = |verb: &str, flag: &str| {
        run(&format!(
            "ip -n {space} addr {verb} {}/64 dev eth0 {flag}",
            ip(2)
        ))
    };
    own_address("add", "nodad");

    let regions = Regions::on(net.gateway()).await;
    let listener = TcpListener::bind((ip(1), 0)).await.unwrap();
    let west = format!("tcp = '{}'", listener.local_addr().unwrap());
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    let cluster = Cluster::single(Place {
        ip: net.site(1),
        netns: Some(space.clone()),
        ..Place::local(rfc2136(dns.address(), dns.address()))
    });
    cluster.apply(&service(
        &west,
        &format!("tcp = '{}'", regions.east.address()),
        "",
    ));

    own_address("del", "");
    assert_eq!(
        west_says(&cluster, "this node has no route to fd71:")["verdict"],
        "undecided"
    );
    cluster.check_switches(&["adopt"]);

    // The same error, as a router in front of the region causes it.
    own_address("add", "nodad");
    west_says(&cluster, r#""verdict":"up""#);
    let nft = |rule: &str| run(&format!("ip netns exec {space} nft add {rule}"));
    nft("table ip6 router");
    nft("chain ip6 router out { type filter hook output priority 0 ; }");
    nft(&format!(
        "rule ip6 router out ip6 daddr {} meta l4proto tcp reject with icmpv6 type no-route",
        ip(1)
    ));
    cluster.serves("east", 2);
}
