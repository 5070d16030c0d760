//! What only Hetzner has: actions, comments, default TTLs, protection, and calls that come back one by one.

use std::net::SocketAddr;
use std::time::Duration;

use quorate::providers::hetzner::HetznerConfig;
use quorate::rules::{Record, RecordType};
use serde_json::json;
use tokio::time::sleep;

use super::budget::leading;
use super::{Account, SECRET, WWW, assert_has, build, complaints};
use crate::common::clouds::Cloud;
use crate::common::clouds::hetzner::{
    self as fake, DEFAULT_TTL, FakeHetzner, READ_ONLY_TOKEN, TOKEN,
};
use crate::common::fake_http::{Fault, Reply};
use crate::providers::changes::{EU, US, ZONE, epoch_of, nothing, record, rrset, switch, www};
use crate::providers::over_http::Call;

impl Account for FakeHetzner {
    type Config = HetznerConfig;
    const TYPE: &str = "hetzner";
    const GRADE: &str = "C";
    const READ: Call = ("GET", "/rrsets");
    const WRITE: Call = ("POST", "/set_records");
    const LATER_STEP: Option<Call> = Some(("GET", "/actions"));
    /// Hetzner publishes its file in no package. This one has a copy.
    const SPECIFICATION: Option<&str> = Some("@mguttmann/hetzner-cloud-mcp@0.1.1");

    async fn open(zone: &str) -> Self {
        Self::start(zone).await
    }

    fn keys(&self, api: SocketAddr) -> String {
        format!("base_url = 'http://{api}/v1'\ntoken_env = '{SECRET}'\n")
    }

    fn secret(&self) -> String {
        TOKEN.to_owned()
    }

    fn timeout(config: &mut HetznerConfig) -> &mut Duration {
        &mut config.timeout
    }

    fn refusals() -> [Reply; 3] {
        [fake::too_many(), fake::expired(), fake::forbidden()]
    }

    fn client_arguments(&self) -> Vec<String> {
        [&self.url(), ZONE, TOKEN, READ_ONLY_TOKEN]
            .map(str::to_owned)
            .into()
    }

    fn follow(&self, policy: &str) {
        assert_has(policy, &["Read & Write", ZONE]);
    }
}

super::tests_of_every_cloud!(FakeHetzner);

#[tokio::test]
async fn a_record_from_the_console_keeps_its_comment() {
    let fake = FakeHetzner::start(ZONE).await;
    let provider = fake.provider();
    fake.put_raw(json!({ "name": "www", "type": "CNAME", "ttl": null, "records": [{ "value": "eu", "comment": "the [new] shop" }] }));
    let alias = Record {
        ttl: 5,
        ..record(WWW, RecordType::Cname)
    };
    assert_eq!(
        provider.read(&alias).await.unwrap().rrset,
        Some(rrset(RecordType::Cname, DEFAULT_TTL, &["eu.example.test"]))
    );
    switch(&*provider, &alias, &["eu.example.test"], 1)
        .await
        .unwrap();
    switch(&*provider, &alias, &["us.example.net"], 2)
        .await
        .unwrap();
    let set = fake.rrset(WWW, "CNAME");
    assert_eq!(set["ttl"], 60);
    assert_eq!(
        set["records"],
        json!([{ "value": "us.example.net.", "comment": "the [new] shop [quorate v=1 cluster=prod epoch=2]" }])
    );
}

#[tokio::test]
async fn a_write_succeeds_only_when_all_its_actions_have() {
    let fake = FakeHetzner::start(ZONE).await;
    let provider = fake.provider();
    fake.put(WWW, "A", 300, &[EU]);
    fake.fail_next_action();
    let failed = switch(&*provider, &www(), &[US], 1).await;
    assert_has(&format!("{failed:?}"), &["Unfinished", "has failed"]);

    fake.http()
        .fail_next("POST", "change_ttl", Fault::Refuse(fake::too_many()));
    let cut = switch(&*provider, &www(), &[US], 1).await;
    assert_has(&format!("{cut:?}"), &["Unfinished", "set the values"]);
    assert_eq!(fake.get(WWW, "A"), Some((300, vec![US.to_owned()])));

    fake.set_action_time(Duration::from_millis(400));
    switch(&*provider, &www(), &[US], 1).await.unwrap();
    assert_eq!(fake.get(WWW, "A"), Some((60, vec![US.to_owned()])));

    fake.put(WWW, "A", 60, &[US, EU]);
    assert_eq!(
        epoch_of(&provider.read(&www()).await.unwrap()),
        1,
        "a person's value hides no fence"
    );
}

#[tokio::test]
async fn a_check_names_each_obstacle() {
    let fake = FakeHetzner::start(ZONE).await;
    fake.put(WWW, "A", 60, &[EU]);
    for (token, words) in [
        (READ_ONLY_TOKEN, ["Fail permissions", "Read & Write"]),
        ("old", ["Fail credentials", "old DNS Console"]),
    ] {
        let config = FakeHetzner::parse(&fake.keys(fake.http().address), token).unwrap();
        assert_has(&complaints(&*build(&config), &www()).await, &words);
    }
    let labelled = FakeHetzner::parse(
        &fake.keys(fake.http().address),
        &format!("HCLOUD_TOKEN={TOKEN}"),
    )
    .unwrap_err();
    assert!(labelled.contains("letters and digits") && !labelled.contains(TOKEN));
    let provider = fake.provider();
    fake.protect(WWW, "A");
    assert_has(
        &complaints(&*provider, &www()).await,
        &["Fail record", "protected"],
    );
    assert_eq!(complaints(&*provider, &nothing()).await, "");
    fake.make_secondary();
    assert_has(
        &complaints(&*provider, &www()).await,
        &["Fail zone", "secondary"],
    );
}

#[tokio::test(start_paused = true)]
async fn a_failover_does_not_wait_for_the_hour_that_another_program_has_used() {
    let (fake, log) = leading::<FakeHetzner>(3).await;
    sleep(Duration::from_mins(1)).await;
    fake.use_calls(3_600);
    let took = log.fail_over(3).await;
    assert!(took < Duration::from_mins(1), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn slow_actions_and_the_watch_for_late_writes_take_few_calls() {
    let (fake, log) = leading::<FakeHetzner>(50).await;
    fake.set_action_time(Duration::from_secs(17));
    let took = log.fail_over(50).await;
    sleep(Duration::from_mins(3)).await;
    let calls = fake.take_exchanges().len();
    assert!(
        (17..45).contains(&took.as_secs()) && calls < 200,
        "{took:?}, {calls} calls"
    );
}

#[tokio::test]
async fn a_region_with_more_than_fifty_values_fails_the_check() {
    let provider = FakeHetzner::start(ZONE).await.provider();
    let addresses: Vec<_> = (0..51).map(|i| format!("192.0.2.{i}")).collect();
    let addresses: Vec<_> = addresses.iter().map(String::as_str).collect();
    for (count, failures) in [(50, 0), (51, 1)] {
        let standby = [(
            "us".parse().unwrap(),
            rrset(RecordType::A, 60, &addresses[..count]),
        )];
        assert_eq!(
            provider.check_region_values(&www(), &standby).await.len(),
            failures
        );
    }
}
