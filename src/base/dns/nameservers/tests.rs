//! Nameservers with several addresses, of which a node reaches only some.

use hickory_proto::op::OpCode;
use hickory_proto::rr::{Record as WireRecord, rdata};
use tokio::net::{TcpListener, UdpSocket};

use super::*;
use quorate_rules::RecordType;

const NEW: [u8; 4] = [192, 0, 2, 1];
const OLD: [u8; 4] = [192, 0, 2, 2];

fn record() -> Record {
    Record {
        provider: "main".parse().unwrap(),
        zone: "example.test".parse().unwrap(),
        name: "www.example.test".parse().unwrap(),
        rtype: RecordType::A,
        ttl: 60,
    }
}

fn wanted() -> RrSet {
    RrSet {
        ttl: 60,
        values: [RecordValue::A(NEW.into())].into(),
    }
}

/// An address that loses the first `lost` datagrams, and then answers `data` for every name. Over TCP it never answers.
async fn serve(data: RData, lost: usize) -> SocketAddr {
    let (udp, tcp) = loop {
        let udp = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        if let Ok(tcp) = TcpListener::bind(udp.local_addr().unwrap()).await {
            break (udp, tcp);
        }
    };
    let address = udp.local_addr().unwrap();
    tokio::spawn(async move {
        let _tcp = tcp;
        let mut buffer = [0; 512];
        for count in 0.. {
            let (length, client) = udp.recv_from(&mut buffer).await.unwrap();
            if count < lost {
                continue;
            }
            let question = Message::from_vec(&buffer[..length]).unwrap();
            let name = question.queries[0].name().clone();
            let mut answer = Message::response(question.metadata.id, OpCode::Query);
            answer.metadata.authoritative = true;
            answer.queries = question.queries;
            answer.add_answer(WireRecord::from_rdata(name, 60, data.clone()));
            let bytes = answer.to_vec().unwrap();
            udp.send_to(&bytes, client).await.unwrap();
        }
    });
    address
}

async fn answering(value: [u8; 4], lost: usize) -> SocketAddr {
    serve(RData::A(rdata::A(value.into())), lost).await
}

async fn silent() -> SocketAddr {
    answering(NEW, usize::MAX).await
}

fn nameserver(addresses: &[SocketAddr]) -> Nameserver {
    Nameserver {
        name: "ns1.example.test:53".into(),
        addresses: addresses.to_vec(),
    }
}

/// Whether each answer agrees.
async fn agreement(addresses: &[SocketAddr]) -> Vec<bool> {
    let answers = nameserver(addresses).ask(&record(), Some(&wanted())).await;
    let agrees = |answer: &NameserverAnswer| answer.answer.agrees_with(&wanted());
    answers.iter().map(agrees).collect()
}

#[tokio::test]
async fn nobody_waits_for_the_silent_address_of_a_nameserver_that_has_answered() {
    let addresses = [silent().await, answering(NEW, 0).await];
    let began = Instant::now();
    assert_eq!(agreement(&addresses).await, [true]);
    assert!(began.elapsed() < ANSWER_TIMEOUT, "{:?}", began.elapsed());
}

#[tokio::test]
async fn an_address_that_lags_counts_even_if_it_loses_a_datagram() {
    let addresses = [answering(OLD, 1).await, answering(NEW, 0).await];
    assert_eq!(agreement(&addresses).await, [false, true]);
}

#[tokio::test]
async fn a_nameserver_that_is_silent_at_every_address_does_not_agree() {
    let addresses = [silent().await, silent().await];
    assert_eq!(agreement(&addresses).await, [false, false]);
}

#[tokio::test]
async fn a_silent_resolver_leaves_time_for_the_next() {
    let name = "ns1.example.test.".parse().unwrap();
    let second = serve(RData::NS(rdata::NS(name)), 0).await;
    let client = NameserverClient::new(BTreeMap::new(), vec![silent().await.into(), second.into()]);
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    let found = client.look_up_nameservers(&record().zone, deadline).await;
    assert_eq!(found, Ok(vec!["ns1.example.test".parse().unwrap()]));
}

/// Nothing is sent here, so the addresses are those for documentation.
#[test]
fn a_node_leaves_out_the_family_of_addresses_that_it_has_no_route_to() {
    let [v4, other_v4, v6, other_v6]: [SocketAddr; 4] = [
        "192.0.2.1:53",
        "192.0.2.2:53",
        "[2001:db8::1]:53",
        "[2001:db8::2]:53",
    ]
    .map(|text| text.parse().unwrap());
    let all = vec![vec![v4, v6], vec![other_v4], vec![other_v6]];
    let kept = |routes: &[SocketAddr]| {
        let mut servers: Vec<_> = all.iter().map(|addresses| nameserver(addresses)).collect();
        keep_usable_families(&mut servers, |address| routes.contains(&address));
        let addresses = servers.into_iter().map(|server| server.addresses);
        addresses.collect::<Vec<_>>()
    };
    assert_eq!(kept(&[v4, other_v4]), [[v4], [other_v4]]);
    assert_eq!(kept(&[v6, other_v6]), [[v6], [other_v6]]);
    // One missing route is an outage. It must not look like agreement, and neither must a node without a network.
    assert_eq!(kept(&[v4, v6]), all);
    assert_eq!(kept(&[]), all);
}

#[tokio::test]
async fn loopback_has_a_route() {
    assert!(wire::has_route(silent().await));
}

#[test]
fn resolv_conf_gives_the_first_three_resolvers() {
    let text = "# nameserver 192.0.2.9\nsearch example.net\nnameserver 192.0.2.1\n nameserver\t2001:db8::1 # x\n\
                    nameserver fe80::1%eth0\nnameserver 192.0.2.3\nnameserver 192.0.2.4\n";
    let shown: Vec<_> = parse_resolv_conf(text)
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(shown, ["192.0.2.1:53", "[2001:db8::1]:53", "192.0.2.3:53"]);
}

#[test]
fn only_an_authority_with_the_same_values_and_ttl_agrees() {
    let values: BTreeSet<_> = [RecordValue::A([192, 0, 2, 1].into())].into();
    let wanted = RrSet {
        ttl: 60,
        values: values.clone(),
    };
    let answer = |ttl, authoritative| Answer::Values {
        ttl,
        values: values.clone(),
        authoritative,
    };
    assert!(answer(60, true).agrees_with(&wanted));
    assert!(!answer(60, false).agrees_with(&wanted));
    assert!(!answer(59, true).agrees_with(&wanted));
    assert!(!Answer::NoData.agrees_with(&wanted));
    assert!(!Answer::Error("timeout".into()).agrees_with(&wanted));
}
