//! Where credentials for AWS come from, and what happens when they are slow, missing or replaced.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::{Arc, Mutex};

use serde_json::json;
use sha1::{Digest, Sha1};
use tempfile::TempDir;

use crate::cluster::stage::{Health, Watch};
use crate::common::cluster::{EAST, Place, SOON, WEST, until, write_secret};
use crate::common::fake_http::{Call, FakeHttp, Reply};
use crate::common::ministack::KEY;
use crate::dynamodb::gates::Stage;
use crate::dynamodb::{PARIS, SESSIONS, VIRGINIA, World};

/// A home directory with this `~/.aws/config`.
fn home(config: &str) -> TempDir {
    let home = tempfile::tempdir().unwrap();
    fs::create_dir(home.path().join(".aws")).unwrap();
    fs::write(home.path().join(".aws/config"), config).unwrap();
    home
}

/// `quoratectl dynamodb replicas` with the profile `team`. Every service of AWS besides the table is `others`.
fn replicas(world: &World, home: &Path, others: &FakeHttp) -> Output {
    let mut command = Command::new(crate::common::programs::quoratectl());
    command.args([
        "dynamodb",
        "replicas",
        SESSIONS,
        "--region",
        PARIS,
        "--profile",
        "team",
    ]);
    command
        .args(["--endpoint-url", &world.paris.url()])
        .env_clear()
        .env("HOME", home);
    command
        .env("AWS_ENDPOINT_URL", format!("http://{}", others.address))
        .env("AWS_EC2_METADATA_DISABLED", "true");
    command.output().expect("quoratectl to run")
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// The region in the scope of a request's signature.
fn signed_for(call: &Call) -> String {
    call.header("authorization")
        .split('/')
        .nth(2)
        .unwrap_or_default()
        .to_owned()
}

/// The answers follow `AssumeRole` in the API reference of STS.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_role_is_assumed_in_the_configured_region_and_in_another_when_that_is_down() {
    let Some(world) = World::alone().await else {
        return;
    };
    let home = home(&format!(
        "[profile team]\nrole_arn = arn:aws:iam::123456789012:role/quorate\nsource_profile = base\nregion = {PARIS}\n\
         [profile base]\naws_access_key_id = base\naws_secret_access_key = base\n"
    ));
    let role = format!(
        "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>{KEY}</AccessKeyId><SecretAccessKey>{KEY}</SecretAccessKey>\
         <SessionToken>t</SessionToken><Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>"
    );
    let denied = "<ErrorResponse><Error><Code>AccessDenied</Code><Message>not you</Message></Error></ErrorResponse>";
    for (in_paris, body, asked, exit) in [
        (200, &*role, &[PARIS][..], 0),
        (503, "", &[PARIS, VIRGINIA], 0),
        (403, denied, &[PARIS], 7),
    ] {
        let regions = Arc::new(Mutex::new(vec![]));
        let (seen, role, body) = (regions.clone(), role.clone(), body.to_owned());
        let sts = FakeHttp::start(move |call| {
            seen.lock().unwrap().push(signed_for(call));
            let (status, body) = if signed_for(call) == PARIS {
                (in_paris, &body)
            } else {
                (200, &role)
            };
            Reply {
                status,
                headers: vec![],
                body: body.clone(),
            }
        })
        .await;
        let output = replicas(&world, home.path(), &sts);
        assert_eq!(
            output.status.code(),
            Some(exit),
            "STS in Paris answers {in_paris}: {}",
            stderr(&output)
        );
        assert_eq!(
            *regions.lock().unwrap(),
            asked,
            "STS in Paris answers {in_paris}"
        );
    }
}

/// The cache is that of `aws sso login`, and the answer follows `GetRoleCredentials` of the access portal.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_profile_of_sso_works_after_the_login() {
    let Some(world) = World::alone().await else {
        return;
    };
    let home = home(
        "[profile team]\nsso_session = work\nsso_account_id = 123456789012\nsso_role_name = admin\n\
         [sso-session work]\nsso_start_url = https://sso.example.test/start\nsso_region = eu-west-1\n",
    );
    let portal = FakeHttp::start(|call| {
        assert_eq!((&*call.path, call.header("x-amz-sso_bearer_token")), ("/federation/credentials", "bearer"));
        let role = json!({ "accessKeyId": KEY, "secretAccessKey": KEY, "sessionToken": "t", "expiration": 4_070_908_800_000_u64 });
        Reply::json(200, &json!({ "roleCredentials": role }))
    })
    .await;
    let before = replicas(&world, home.path(), &portal);
    assert!(
        !before.status.success() && stderr(&before).contains("aws sso login"),
        "{}",
        stderr(&before)
    );

    let cache = home.path().join(".aws/sso/cache");
    fs::create_dir_all(&cache).unwrap();
    let token = json!({ "accessToken": "bearer", "expiresAt": "2099-01-01T00:00:00Z", "region": "eu-west-1" });
    fs::write(
        cache.join(format!("{}.json", hex::encode(Sha1::digest("work")))),
        token.to_string(),
    )
    .unwrap();
    let after = replicas(&world, home.path(), &portal);
    assert!(after.status.success(), "{}", stderr(&after));

    fs::write(
        home.path().join(".aws/config"),
        "[profile team]\nlogin_session = arn:aws:iam::123456789012:user/ada\n",
    )
    .unwrap();
    let login = stderr(&replicas(&world, home.path(), &portal));
    assert!(
        login.contains("export-credentials") && !login.contains("cargo"),
        "{login}"
    );
}

/// The program's credentials last for 12 s, so the nodes need it again and again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_slow_credential_process_and_an_endpoint_in_the_environment_move_no_traffic() {
    let Some(world) = World::replicated().await else {
        return;
    };
    let home = tempfile::tempdir().unwrap();
    let (program, calls) = (home.path().join("credentials"), home.path().join("calls"));
    let script = format!(
        "#!/bin/sh\nsleep 3\necho >> {}\necho '{{\"Version\": 1, \"AccessKeyId\": \"{KEY}\", \"SecretAccessKey\": \"{KEY}\", \
         \"Expiration\": \"'$(date -u -d '12 seconds' +%FT%TZ)'\"}}'\n",
        calls.display()
    );
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    let config = home.path().join("config");
    fs::write(
        &config,
        format!(
            "[profile slow]\ncredential_process = {}\n",
            program.display()
        ),
    )
    .unwrap();
    let elsewhere = FakeHttp::start(|_| Reply::json(500, &json!({}))).await;
    let environment = vec![
        ("AWS_CONFIG_FILE", config.display().to_string()),
        ("AWS_ENDPOINT_URL", format!("http://{}", elsewhere.address)),
        (
            "AWS_ENDPOINT_URL_DYNAMODB",
            format!("http://{}", elsewhere.address),
        ),
    ];
    let section = world.section_with("profile = 'slow'");
    let place = |_, provider: &str| Place {
        environment: environment.clone(),
        ..Place::local(format!("{provider}{section}"))
    };
    let Some(stage) = Stage::with(world, "", place, Stage::with_table_probes).await else {
        return;
    };

    until(
        "the nodes have renewed their credentials three times",
        SOON * 4,
        || {
            let app = stage.cluster.app()?;
            for region in app["regions"].as_array()? {
                assert_ne!(region["verdict"], "down", "{app}");
            }
            (fs::read_to_string(&calls).ok()?.lines().count() >= 12).then_some(())
        },
    );
    stage.until_lag("the lag is measured", |lag| lag["lag_ms"].is_u64());
    stage.cluster.check_switches(&["adopt"]);
    assert_eq!(
        elsewhere.take_log(),
        Vec::<String>::new(),
        "the node file's endpoints win"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_leader_without_credentials_hands_over_and_new_keys_are_reloaded() {
    let Some(world) = World::replicated().await else {
        return;
    };
    let keys = tempfile::tempdir().unwrap();
    let key = keys.path().join("key");
    write_secret(&key, "old");
    let from_file = world.section_with(&format!(
        "access_key_id_file = '{}'\nsecret_access_key_env = 'E2E_AWS'",
        key.display()
    ));
    let without = world.section_with("profile = 'missing'");
    // The first node forms the cluster, and so it leads.
    let place = |id, provider: &str| {
        Place::local(format!(
            "{provider}{}",
            if id == 1 { &without } else { &from_file }
        ))
    };
    let Some(stage) = Stage::with(world, "max_replication_lag = '5s'\n", place, |file| file).await
    else {
        return;
    };
    let watch = Watch::begin(stage.server.address());
    let is_measured = |lag: &serde_json::Value| lag["lag"]["outcome"] == "pass";
    stage.until_lag("a node with credentials leads and measures", is_measured);
    assert_ne!(stage.cluster.leader(), 1);
    until("the node says what it lacks", SOON, || {
        let members = stage.cluster.ctl(&["member", "list"]).json;
        let error = members["members"][0]["write_errors"][0].as_str()?;
        error
            .starts_with("table sessions in eu-west-3: DescribeTable: no credentials for AWS")
            .then_some(())
    });

    write_secret(&key, "new");
    for node in &stage.cluster.nodes {
        node.reload();
        until("the node has read its secrets", SOON, || {
            node.log()
                .contains("use the secrets that were read again")
                .then_some(())
        });
    }
    for proxy in [&stage.world.paris, &stage.world.virginia] {
        proxy.delete_key("old");
    }
    until("heartbeats are written with the new key", SOON, || {
        stage.world.paris.keys().contains("new").then_some(())
    });
    stage.regions.west.set(Health::Closed);
    watch.until(EAST, SOON);
    assert_eq!(watch.end(), [WEST, EAST]);
}
