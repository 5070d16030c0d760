//! Tests without a real server.

use super::*;
use quorate_rules::RecordType;

fn record(name: &str, rtype: RecordType) -> Record {
    Record {
        provider: "main".parse().unwrap(),
        zone: "example.com".parse().unwrap(),
        name: name.parse().unwrap(),
        rtype,
        ttl: 60,
    }
}

#[test]
fn the_policy_names_each_owner_once_and_no_more_types_than_are_changed() {
    let records = [
        record("app.example.com", RecordType::A),
        record("app.example.com", RecordType::Aaaa),
        record("example.com", RecordType::A),
    ];
    let grants = policy(&"quorate-key".parse().unwrap(), &records);
    assert_eq!(
        grants[0].text,
        "update-policy {\n    grant quorate-key name app.example.com. A AAAA;\n    grant quorate-key name _quorate.app.example.com. TXT;\n    \
         grant quorate-key name example.com. A;\n    grant quorate-key name _quorate.example.com. TXT;\n};\n"
    );
    assert!(
        grants[1].text.contains("update-type: [A, AAAA, TXT]\n"),
        "{}",
        grants[1].text
    );
    assert!(grants[1].text.contains(
        "update-owner-name: [app.example.com., _quorate.app.example.com., example.com., _quorate.example.com.]"
    ));
}

#[test]
fn a_permission_check_has_a_prerequisite_and_deletes_single_values_only() {
    for rtype in [WireType::A, WireType::AAAA, WireType::CNAME, WireType::TXT] {
        let record = record("app.example.com", RecordType::A);
        let message = impossible(&record, &[(record.name.clone(), rtype)]).unwrap();
        let [condition] = message.answers.as_slice() else {
            panic!("one condition: {message:?}")
        };
        assert_eq!(
            (condition.dns_class, condition.ttl),
            (DNSClass::IN, 0),
            "an RRset with this very value must exist"
        );
        let [delete] = message.authorities.as_slice() else {
            panic!("one deletion: {message:?}")
        };
        assert_eq!(
            (delete.dns_class, delete.ttl, delete.record_type()),
            (DNSClass::NONE, 0, rtype)
        );
    }
}

#[test]
fn clocks_may_differ_as_far_as_tsig_allows() {
    use quorate_rules::RuleOutcome::{Fail, Pass};
    for (seconds_ahead, outcome, hint) in [
        (0, Pass, false),
        (-12, Pass, false),
        (151, Pass, true),
        (-300, Pass, true),
        (301, Fail, true),
        (i64::MIN, Fail, true),
    ] {
        let found = clock_finding(seconds_ahead);
        assert_eq!(
            (found.outcome, !found.hint.is_empty()),
            (outcome, hint),
            "{found:?}"
        );
    }
}

/// The findings at a server that knows the key, and gives these codes to the update of the record and to the control.
/// It signs only its first `signed` answers.
#[cfg(feature = "testing")]
async fn findings_at_server(codes: [ResponseCode; 2], mut signed: usize) -> Vec<Finding> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use crate::rfc2136::Rfc2136Config;
    use quorate_base::secret::Secret;

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = Rfc2136Config {
        server: listener.local_addr().unwrap().into(),
        key_name: "quorate-key".parse().unwrap(),
        algorithm: quorate_base::dns::tsig::Algorithm::HmacSha256,
        secret: Secret::new("MDEyMzQ1Njc4OWFiY2RlZg=="),
        timeout: Rfc2136Config::TIMEOUT,
    };
    let provider = Rfc2136::new(&config).unwrap();
    let key = provider.key.clone();
    let serving = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        while let Ok(length) = stream.read_u16().await {
            let mut bytes = vec![0; usize::from(length)];
            stream.read_exact(&mut bytes).await.unwrap();
            let mut message = Message::from_vec(&bytes).unwrap();
            let mac = message.signature.as_ref().unwrap().data.mac.clone();
            message.metadata.message_type = hickory_proto::op::MessageType::Response;
            message.metadata.authoritative = true;
            if message.metadata.op_code == OpCode::Query {
                let apex = message.queries[0].name().clone();
                let soa = rdata::SOA::new(apex.clone(), apex.clone(), 7, 1, 1, 1, 1);
                message.add_answers([WireRecord::from_rdata(apex, 60, RData::SOA(soa))]);
            } else {
                let is_control = message.authorities[0]
                    .name
                    .to_string()
                    .starts_with("quorate-");
                message.metadata.response_code = codes[usize::from(is_control)];
            }
            let answer = if signed > 0 {
                signed -= 1;
                key.sign_answer(&mut message, &mac)
            } else {
                message.signature = None;
                message.to_vec().unwrap()
            };
            stream
                .write_u16(answer.len().try_into().unwrap())
                .await
                .unwrap();
            stream.write_all(&answer).await.unwrap();
        }
    });
    let findings = provider
        .permission_findings(&record("app.example.com", RecordType::A))
        .await;
    serving.abort();
    findings
}

#[cfg(feature = "testing")]
#[tokio::test]
async fn only_a_signed_nxrrset_beside_a_refused_control_passes() {
    use ResponseCode::{FormErr, NXDomain, NXRRSet, NoError, NotImp, Refused, ServFail, YXRRSet};
    use quorate_rules::RuleOutcome::{Fail, Pass, Unknown};
    const ALL: usize = usize::MAX;

    for (codes, signed, outcome, words) in [
        ([NXRRSet, Refused], ALL, Pass, "may change"),
        ([NXRRSet, Refused], 0, Unknown, "not signed"),
        ([NXRRSet, Refused], 1, Unknown, "without a signature"),
        ([NXRRSet, NXRRSet], ALL, Unknown, "only a write"),
        ([NXRRSet, ServFail], ALL, Unknown, "ServFail"),
        ([NXRRSet, FormErr], ALL, Fail, "FormErr"),
        ([NXRRSet, NoError], ALL, Fail, "prerequisite does not hold"),
        ([NoError, NoError], ALL, Fail, "prerequisite does not hold"),
        ([NXDomain, Refused], ALL, Unknown, "NXDOMAIN"),
        ([YXRRSet, Refused], ALL, Unknown, "YXRRSet"),
        ([ServFail, Refused], ALL, Unknown, "ServFail"),
        ([NotImp, Refused], ALL, Fail, "NotImp"),
        ([Refused, Refused], ALL, Fail, "REFUSED"),
    ] {
        let findings = findings_at_server(codes, signed).await;
        let last = findings.last().unwrap();
        let is_granted =
            |found: &Finding| found.subject == subject::PERMISSIONS && found.outcome == Pass;
        assert!(
            last.outcome == outcome && last.detail.contains(words),
            "{codes:?}: {findings:#?}"
        );
        assert_eq!(
            findings.iter().any(is_granted),
            outcome == Pass,
            "{codes:?}"
        );
    }
}
