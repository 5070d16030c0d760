//! `powerdns` against Debian's `PowerDNS`.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use quorate::providers::inspect::subject;
use quorate::providers::powerdns::{PowerDns, PowerDnsConfig};
use quorate::providers::{Grade, Provider, ProviderError, Reading};
use quorate::rules::{Record, RecordType, RuleOutcome};
use quorate::secret::Secret;

use crate::common::fault_proxy::FaultProxy;
use crate::common::powerdns_server::{API_KEY, PowerDnsServer};
use crate::providers::changes::{
    ADDRESSES, EU, FENCE, US, ZONE, change, nothing, record, rrset, switch, unquoted, www,
};
use crate::providers::contract::{Handle, Operation, Subject, Trouble, Truth};
use crate::providers::odd_answers;
use crate::providers::over_http::{OverHttp, Refusals, refusal};

const WWW: &str = "www.example.test";

struct AtPowerDns {
    server: PowerDnsServer,
    http: OverHttp,
}

/// The server, with `www` in the EU and an alias.
pub fn server() -> Option<PowerDnsServer> {
    PowerDnsServer::start(
        ZONE,
        &[
            (WWW, "A", 60, EU),
            ("cdn.example.test", "CNAME", 60, "eu.example.net"),
        ],
    )
}

pub async fn subject() -> Option<Box<dyn Subject>> {
    Some(Box::new(start().await?))
}

async fn start() -> Option<AtPowerDns> {
    let server = server()?;
    let refused = |status, text: &str| refusal(status, "text/plain", text);
    let http = OverHttp {
        proxy: FaultProxy::start(server.api_address()).await,
        read: ("GET", "/zones/"),
        write: ("PATCH", "/zones/"),
        refusals: Refusals {
            too_many: refused(429, "Too Many Requests"),
            expired: refused(401, "Unauthorized"),
            forbidden: refused(403, "Forbidden"),
        },
    };
    Some(AtPowerDns { server, http })
}

fn config(api: SocketAddr) -> PowerDnsConfig {
    PowerDnsConfig {
        base_url: format!("http://{api}").parse().unwrap(),
        server: PowerDnsConfig::SERVER.to_owned(),
        api_key: Secret::new(API_KEY),
        timeout: Duration::from_secs(30),
    }
}

impl AtPowerDns {
    fn with(&self, timeout: Duration) -> Handle {
        Arc::new(
            PowerDns::new(&PowerDnsConfig {
                timeout,
                ..config(self.http.proxy.address)
            })
            .unwrap(),
        )
    }
}

#[async_trait]
impl Subject for AtPowerDns {
    fn name(&self) -> &'static str {
        "powerdns"
    }

    fn provider(&self) -> Handle {
        self.with(Duration::from_secs(30))
    }

    fn record(&self) -> Record {
        www()
    }

    fn values(&self) -> [&'static str; 3] {
        ADDRESSES
    }

    fn absent(&self) -> Result<Record, &'static str> {
        Ok(nothing())
    }

    async fn truth(&self) -> Truth {
        tokio::task::block_in_place(|| Truth {
            values: self.server.dig(WWW, "A"),
            fence: unquoted(&self.server.dig(FENCE, "TXT")),
        })
    }

    async fn put_fence(&self, text: Option<&str>) {
        tokio::task::block_in_place(|| self.server.put_text(FENCE, text));
    }

    async fn arm(&self, of: Operation, trouble: Trouble) -> Result<Handle, &'static str> {
        self.http.fail_next(of, trouble);
        Ok(if matches!(trouble, Trouble::Hang { .. }) {
            self.with(Duration::from_secs(3))
        } else {
            self.provider()
        })
    }

    async fn disarm(&self) -> usize {
        self.http.proxy.disarm()
    }

    async fn sent(&self) -> usize {
        self.http.sent()
    }

    fn take_calls(&self) -> Vec<String> {
        self.http.proxy.take_log()
    }

    async fn caught(&self) {
        self.http.proxy.caught().await;
    }

    async fn release(&self) {
        self.http.proxy.release();
    }

    fn secrets(&self) -> Vec<String> {
        vec![API_KEY.to_owned()]
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "tier: changed"]
async fn aliases_new_records_disabled_values_and_refusals() {
    let Some(server) = server() else { return };
    let powerdns = PowerDns::new(&config(server.api_address())).unwrap();
    assert_eq!(powerdns.grade(), Grade::C);
    let cdn = record("cdn.example.test", RecordType::Cname);
    switch(&powerdns, &cdn, &["us.example.net"], 1)
        .await
        .unwrap();
    assert_eq!(server.dig("cdn.example.test", "CNAME"), ["us.example.net."]);
    let fresh = record("fresh.example.test", RecordType::Aaaa);
    let receipt = switch(&powerdns, &fresh, &["2001:db8::20", "2001:db8::21"], 1)
        .await
        .unwrap();
    assert!(receipt.0.contains("serial 20"), "{receipt:?}");
    assert_eq!(
        server.dig("fresh.example.test", "AAAA"),
        ["2001:db8::20", "2001:db8::21"]
    );

    // Disabled values are never answered.
    server.sql(&format!(
        "INSERT INTO records (domain_id, name, type, ttl, content, prio, disabled, auth) VALUES (1, '{WWW}', 'A', 60, '192.0.2.99', 0, 1, 1);"
    ));
    assert_eq!(
        powerdns.read(&www()).await.unwrap().rrset,
        Some(rrset(RecordType::A, 60, &[EU]))
    );
    switch(&powerdns, &www(), &[US], 1).await.unwrap();
    assert_eq!(server.dig(WWW, "A"), [US]);

    // A name with a CNAME cannot have an address: the server refuses the whole PATCH, with the fence.
    let blocked = record("cdn.example.test", RecordType::A);
    let fence = powerdns.read(&blocked).await.unwrap().fence;
    let error = powerdns
        .write(&change(&blocked, Reading { rrset: None, fence }, &[EU], 2))
        .await
        .unwrap_err();
    assert!(
        matches!(&error, ProviderError::Permanent { message, .. } if message.contains("422")),
        "{error:?}"
    );
    assert_eq!(
        server.dig("_quorate.cdn.example.test", "TXT"),
        ["\"v=1 cluster=prod epoch=1\""]
    );

    let away = Record {
        zone: "example.invalid".parse().unwrap(),
        name: "www.example.invalid".parse().unwrap(),
        ..www()
    };
    let error = powerdns.read(&away).await.unwrap_err().to_string();
    assert!(
        error.contains("404") && error.contains("has the zone"),
        "{error}"
    );

    let outcomes = |findings: &[quorate::providers::Finding]| {
        findings
            .iter()
            .map(|finding| (finding.subject.to_string(), finding.outcome))
            .collect::<Vec<_>>()
    };
    let all = powerdns.check_permissions(&www()).await;
    let wanted = [
        (subject::CREDENTIALS, RuleOutcome::Pass),
        (subject::ZONE, RuleOutcome::Pass),
        (subject::PERMISSIONS, RuleOutcome::Unknown),
        ("serial", RuleOutcome::Pass),
    ];
    assert_eq!(
        outcomes(&all),
        wanted.map(|(subject, outcome)| (subject.to_owned(), outcome))
    );
    // Without SOA-EDIT-API, secondaries do not notice a switch. That is no fault of the key, but it is reported.
    server.sql("DELETE FROM domainmetadata WHERE kind = 'SOA-EDIT-API';");
    let findings = powerdns.check_permissions(&www()).await;
    let serial = findings
        .iter()
        .find(|finding| finding.subject == "serial")
        .expect("the serial");
    assert!(
        serial.outcome == RuleOutcome::Unknown && serial.hint.contains("SOA-EDIT-API DEFAULT"),
        "{findings:?}"
    );
    server.sql("UPDATE domains SET type = 'SLAVE';");
    let secondary = outcomes(&powerdns.check_permissions(&www()).await);
    assert_eq!(secondary[1], (subject::ZONE.to_owned(), RuleOutcome::Fail));
    let gone = powerdns.check_permissions(&away).await;
    assert_eq!(
        outcomes(&gone),
        [(subject::ZONE.to_owned(), RuleOutcome::Fail)]
    );
    let wrong = PowerDns::new(&PowerDnsConfig {
        api_key: Secret::new("wrong-key"),
        ..config(server.api_address())
    })
    .unwrap();
    let findings = wrong.check_permissions(&www()).await;
    assert_eq!(
        outcomes(&findings),
        [(subject::CREDENTIALS.to_owned(), RuleOutcome::Fail)]
    );
    assert!(!format!("{findings:?}{wrong:?}").contains("wrong-key"));
    assert!(wrong.policy(&[www()])[0].text.contains("rfc2136"));
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn no_odd_answer_passes_the_check() {
    let Some(at) = start().await else { return };
    let proofs = [(at.http.read, "zone")];
    let answers = [
        odd_answers::answer(200, r#"{"rrsets":[]}"#, "kind"),
        odd_answers::answer(200, r#"{"rrsets":[],"kind":"Slave"}"#, "Slave"),
        odd_answers::answer(422, r#"{"error":"Backend error"}"#, "Backend error"),
    ];
    odd_answers::assert_none_passes(&at, &at.http.proxy, &proofs, &answers).await;
}
