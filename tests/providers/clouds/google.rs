//! What only Google has: its credentials, managed zones, shared changes and routing policies.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use quorate::providers::ProviderError;
use quorate::providers::google::GoogleConfig;
use quorate::rules::{Record, RecordType};
use serde_json::json;

use super::{Account, SECRET, WWW, assert_has, build, complaints};
use crate::common::clouds::Cloud;
use crate::common::clouds::google::{self as fake, FakeGoogle, PROJECT};
use crate::common::cluster::{Cluster, Place, write_secret};
use crate::common::fake_http::{Fault, Reply};
use crate::providers::changes::{EU, US, ZONE, change, record, switch, www};
use crate::providers::over_http::Call;

impl Account for FakeGoogle {
    type Config = GoogleConfig;
    const TYPE: &str = "google";
    const GRADE: &str = "A";
    const READ: Call = ("GET", "/rrsets");
    const WRITE: Call = ("POST", "/changes");

    async fn open(zone: &str) -> Self {
        Self::start(zone).await
    }

    fn keys(&self, api: SocketAddr) -> String {
        format!(
            "base_url = 'http://{api}/dns/v1'\nproject = '{PROJECT}'\ncredentials_env = '{SECRET}'\n"
        )
    }

    fn secret(&self) -> String {
        self.service_account_file()
    }

    fn timeout(config: &mut GoogleConfig) -> &mut Duration {
        &mut config.timeout
    }

    fn refusals() -> [Reply; 3] {
        [fake::too_many(), fake::expired(), fake::forbidden()]
    }

    fn client_arguments(&self) -> Vec<String> {
        [&self.url(), ZONE, &self.secret(), &self.user_file()]
            .map(str::to_owned)
            .into()
    }

    fn follow(&self, policy: &str) {
        let (_, rest) = policy.split_once("--permissions=").unwrap();
        self.grant(&rest.lines().next().unwrap().split(',').collect::<Vec<_>>());
        assert_has(
            policy,
            &[
                "/rrsets/www.example.test./A",
                "/rrsets/_quorate.www.example.test./TXT",
            ],
        );
    }
}

super::tests_of_every_cloud!(FakeGoogle);

fn with_file(fake: &FakeGoogle, file: &str) -> Result<GoogleConfig, String> {
    FakeGoogle::parse(&fake.keys(fake.http().address), file)
}

#[tokio::test]
async fn a_token_is_kept_and_no_refusal_outlasts_its_cause() {
    let fake = FakeGoogle::start(ZONE).await;
    let provider = build(&with_file(&fake, &fake.user_file()).unwrap());
    let denied = Reply::json(400, &json!({ "error": "invalid_grant" }));
    fake.http()
        .fail_next("POST", "/token", Fault::Refuse(denied));
    let error = provider.read(&www()).await.unwrap_err();
    assert_has(
        &format!("{error:?}"),
        &["Permanent", "answered 400", "invalid_grant"],
    );

    switch(&*provider, &www(), &[EU], 1).await.unwrap();
    assert_eq!(fake.tokens_issued(), 1);
    fake.revoke_tokens();
    provider.read(&www()).await.unwrap_err();
    switch(&*provider, &www(), &[US], 2).await.unwrap();
    assert_eq!(fake.tokens_issued(), 2);
}

#[tokio::test]
async fn a_token_server_that_hangs_is_asked_again() {
    let fake = FakeGoogle::start(ZONE).await;
    let config = with_file(&fake, &fake.user_file()).unwrap();
    let provider = build(&GoogleConfig {
        timeout: Duration::from_secs(5),
        ..config
    });
    fake.http()
        .fail_next("POST", "/token", Fault::Hang { applied: false });
    assert_has(
        &provider.read(&www()).await.unwrap_err().to_string(),
        &["no token in time"],
    );
    provider.read(&www()).await.unwrap();
}

#[tokio::test]
async fn a_federated_identity_needs_no_key() {
    let fake = FakeGoogle::start(ZONE).await;
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, fake::SUBJECT_TOKEN).unwrap();
    let file = json!({
        "type": "external_account",
        "audience": fake::AUDIENCE,
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": format!("http://{}/v1/token", fake.http().address),
        "credential_source": { "file": token.path() },
    });
    let provider = build(&with_file(&fake, &file.to_string()).unwrap());
    switch(&*provider, &www(), &[EU], 1).await.unwrap();
    assert_eq!(fake.tokens_issued(), 1);
}

#[tokio::test]
async fn a_damaged_key_file_is_refused_and_not_quoted() {
    let fake = FakeGoogle::start(ZONE).await;
    let file = fake.secret();
    for (damaged, cause) in [
        (file[..file.len() - 9].to_owned(), "not JSON"),
        (file.replace("\\n", "\\\\n"), "is damaged"),
        (file.replace("client_email", "email"), "lack `client_email`"),
        (json!(file).to_string(), "the `type`"),
    ] {
        let error = with_file(&fake, &damaged).unwrap_err();
        assert!(error.contains(cause) && !error.contains("MII"), "{error}");
    }
}

/// The chain reads the environment of the process, so each link needs a start of the node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_standard_chain_takes_the_variable_then_gclouds_login_then_the_machine() {
    let fake = FakeGoogle::start(ZONE).await;
    fake.put(WWW, "A", 60, &[EU]);
    let home = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::single(Place {
        environment: vec![
            ("GCE_METADATA_HOST", fake.http().address.to_string()),
            ("HOME", home.path().display().to_string()),
        ],
        ..Place::local(format!(
            "[provider.main]\ntype = 'google'\nproject = '{PROJECT}'\nbase_url = '{}'\nnameservers = ['{}']\n",
            fake.url(),
            fake.http().address
        ))
    });
    let mut token_calls = |environment: &[(&str, &str)]| {
        cluster.node(1).kill();
        cluster.node(1).start_with(environment);
        cluster.leader();
        cluster
            .ctl(&[
                "provider", "check", "main", "--zone", ZONE, "--record", "www:A",
            ])
            .ok();
        let mut calls = fake.http().take_log();
        assert!(
            calls.iter().any(|call| call.ends_with("/changes")),
            "{calls:?}"
        );
        calls.retain(|call| call.ends_with("/token"));
        calls
    };
    assert_eq!(
        token_calls(&[]),
        ["GET /computeMetadata/v1/instance/service-accounts/default/token"]
    );

    let gcloud = home.path().join(".config/gcloud");
    std::fs::create_dir_all(&gcloud).unwrap();
    write_secret(
        &gcloud.join("application_default_credentials.json"),
        &fake.user_file(),
    );
    assert_eq!(token_calls(&[]), ["POST /token"]);

    // A key signs its own tokens.
    let key = home.path().join("key.json");
    write_secret(&key, &fake.secret());
    assert_eq!(
        token_calls(&[("GOOGLE_APPLICATION_CREDENTIALS", key.to_str().unwrap())]),
        [""; 0]
    );
}

#[tokio::test]
async fn among_zones_of_one_name_it_never_guesses() {
    let fake = FakeGoogle::start(ZONE).await;
    fake.add_zone("inner", "example.test.", "private");
    switch(&*fake.provider(), &www(), &[EU], 1).await.unwrap();
    assert_eq!(fake.get(WWW, "A").unwrap().1, [EU]);

    fake.add_zone("twin", "example.test.", "public");
    assert_has(
        &complaints(&*fake.provider(), &www()).await,
        &["Fail zone", "twin", "managed_zones"],
    );
    let keys = format!(
        "{}managed_zones = {{ '{ZONE}' = '{}' }}",
        fake.keys(fake.http().address),
        fake::MANAGED_ZONE
    );
    let named = build(&FakeGoogle::parse(&keys, &fake.secret()).unwrap());
    let policy = &named.policy(&[www()])[0].text;
    assert!(!policy.contains("managedZones.list"));
    fake.follow(policy);
    switch(&*named, &www(), &[US], 2).await.unwrap();
}

#[tokio::test]
async fn one_stale_record_does_not_hold_back_the_others_of_its_change() {
    let fake = FakeGoogle::start(ZONE).await;
    let provider = fake.provider();
    let scratch = provider.clone().scratch().unwrap();
    let mut writes = vec![];
    for record in (0..5).map(|i| record(&format!("app-{i}.{ZONE}"), RecordType::A)) {
        fake.put(record.name.as_str(), "A", 60, &[EU]);
        writes.push(change(
            &record,
            provider.read(&record).await.unwrap(),
            &[US],
            1,
        ));
    }
    let held = join_all(writes.iter().map(|write| scratch.hold_write(write))).await;
    fake.put("app-1.example.test", "A", 300, &[EU]);
    let results = join_all(held.into_iter().map(Result::unwrap)).await;
    assert!(
        matches!(
            results[..],
            [Ok(_), Err(ProviderError::Stale(_)), Ok(_), Ok(_), Ok(_)]
        ),
        "{results:?}"
    );
    assert_eq!(fake.get("app-1.example.test", "A").unwrap().1, [EU]);
}

#[tokio::test]
async fn a_routing_policy_is_never_replaced() {
    let fake = FakeGoogle::start(ZONE).await;
    let policy = json!({ "wrr": { "items": [{ "weight": 1, "rrdatas": [EU] }] } });
    fake.put_raw(
        json!({ "name": format!("{WWW}."), "type": "A", "ttl": 60, "routingPolicy": policy }),
    );
    assert_has(
        &complaints(&*fake.provider(), &www()).await,
        &["Fail record", "routing policy"],
    );
}

#[tokio::test]
async fn a_record_that_slips_between_two_pages_is_not_taken_for_absent() {
    let fake = FakeGoogle::start(ZONE).await;
    fake.put(WWW, "A", 60, &[EU]);
    for page in [
        json!({ "rrsets": [], "nextPageToken": "2" }),
        json!({ "rrsets": [] }),
    ] {
        fake.http()
            .fail_next("GET", "/rrsets", Fault::Refuse(Reply::json(200, &page)));
    }
    assert!(fake.provider().read(&www()).await.unwrap().rrset.is_some());
}

/// Google might skip a pair that modifies nothing, and with it the condition or the permission.
#[tokio::test]
async fn a_check_adds_no_set_that_it_deletes() {
    let fake = FakeGoogle::start(ZONE).await;
    let provider = fake.provider();
    for epoch in 1..=2 {
        assert_eq!(complaints(&*provider, &www()).await, "");
        let change = fake.take_exchanges().pop().unwrap().0.json();
        let [deletions, additions] =
            ["deletions", "additions"].map(|list| change[list].as_array().unwrap());
        assert!(
            additions.len() == 2 && !additions.iter().any(|set| deletions.contains(set)),
            "{change}"
        );
        switch(&*provider, &www(), &[EU], epoch).await.unwrap();
    }
}

#[tokio::test]
async fn the_policy_keeps_to_the_limits_of_iam_and_says_when_it_allows_more() {
    let provider = FakeGoogle::start(ZONE).await.provider();
    for (count, zones, allows_neighbour, allows_other_zone) in [
        (100, 1, false, false),
        (101, 1, true, false),
        (1_000, 30, true, false),
        (1_000, 500, true, true),
    ] {
        let numbered = |i: usize| {
            let zone = format!("zone-{}.test", i % zones);
            let name = if i == 0 {
                zone.clone()
            } else {
                format!("app-{i}.{zone}")
            };
            Record {
                zone: zone.parse().unwrap(),
                ..record(&name, RecordType::A)
            }
        };
        let records: Vec<_> = (0..count).map(numbered).collect();
        let policy = &provider.policy(&records)[0].text;
        assert!(
            policy.matches("add-iam-policy-binding").count() <= 20,
            "{count}"
        );
        assert!(policy.lines().all(|line| line.matches("||").count() <= 12));

        let endings: Vec<_> = policy
            .split("endsWith(\"")
            .skip(1)
            .filter_map(|rest| rest.split('"').next())
            .collect();
        let allows = |name: &str, rtype| {
            endings
                .iter()
                .any(|ending| format!("/rrsets/{name}./{rtype}").ends_with(ending))
        };
        assert!(
            records
                .iter()
                .all(|record| allows(record.name.as_str(), "A")
                    && allows(record.fence_name().as_str(), "TXT"))
        );
        assert_eq!(allows("mail.zone-0.test", "A"), allows_neighbour);
        assert_eq!(policy.contains("This allows all"), allows_neighbour);
        assert_eq!(allows("my-zone-0.test", "A"), allows_other_zone);
        assert!(!allows("zone-0.test", "MX"));
    }
}
