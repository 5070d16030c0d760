//! The checks of a set-up. `scenes.py` has real BIND, nginx and TLS, with a delegation from the root down.

use std::process::Command;

use super::{is_protected, says};
use crate::common::cluster::{Cluster, Place, ZONE, ovh, write_secret};
use crate::common::fake_cloudflare::{self, FakeCloudflare};
use crate::common::fake_ovh::{CLIENT_ID, CLIENT_SECRET, FakeOvh};
use crate::common::seat::Seat;
use crate::common::servers::{Behaviour, Server, http};

fn play(scene: &str) {
    let script = "PATH=$PATH:/usr/sbin:/sbin; hash python3 ip named nsupdate nginx openssl faketime \
        && unshare --net --mount --uts --pid --fork true";
    let check = Command::new("bash").args(["-c", script]).output().unwrap();
    if !check.status.success() {
        let why = String::from_utf8_lossy(&check.stderr);
        return crate::common::skip(&format!("a network of its own needs root and tools: {why}"));
    }
    let _seat = Seat::take();
    let played = Command::new("python3")
        .args(["-B", "tests/cluster/readiness/setup/scenes.py", scene])
        .arg(crate::common::programs::directory())
        .env("PYTHONPATH", "tests/released")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    print!("{}", String::from_utf8_lossy(&played.stdout));
    let errors = String::from_utf8_lossy(&played.stderr);
    assert!(played.status.success(), "{errors}");
}

#[test]
#[ignore = "tier: changed"]
fn each_fault_of_a_setup_is_named_until_it_is_mended() {
    play("faults");
}

#[test]
#[ignore = "tier: changed"]
fn sound_setups_stay_protected() {
    play("sound");
}

#[test]
#[ignore = "tier: changed"]
fn what_could_never_work_is_refused() {
    play("refusals");
}

#[test]
#[ignore = "tier: changed"]
fn service_init_writes_a_right_file_or_says_why_not() {
    play("init");
}

#[test]
#[ignore = "tier: release"]
fn the_checks_add_less_than_a_tenth_to_a_calm_node() {
    play("cost");
}

/// One node with this provider, and the service `app`.
async fn serve_app(provider: String) -> (Cluster, [Server; 2]) {
    let servers = [http(Behaviour::Close).await, http(Behaviour::Close).await];
    let region = |i: usize| {
        format!(
            "[[region]]\nname = 'r{i}'\nvalues.A = ['192.0.2.{}']\nprobe = {{ tcp = '{}', interval = '500ms' }}\n",
            i + 1,
            servers[i].address
        )
    };
    let cluster = Cluster::single(Place::local(provider));
    cluster.apply(&format!(
        "name = 'app'\nrecord = {{ provider = 'main', zone = '{ZONE}', name = 'app', type = 'A', ttl = 60 }}\n\
         policy.ask_nameservers = false\n{}{}",
        region(0),
        region(1)
    ));
    (cluster, servers)
}

fn in_days(days: u64) -> String {
    let time = std::time::SystemTime::now() + std::time::Duration::from_hours(24 * days);
    humantime::format_rfc3339_seconds(time).to_string()
}

/// The drill shows a new end at once, and the status follows it.
fn ends_soon_until_it_is_extended(cluster: &Cluster, set_end: impl Fn(String)) {
    let tomorrow = in_days(1);
    set_end(tomorrow.clone());
    is_protected(cluster, "app");
    let words = format!("the credentials of `main` end on {}", &tomorrow[..10]);
    let drill = || cluster.ctl(&["switch", "drill", "app"]).json.to_string();
    assert!(drill().contains(&words), "{}", drill());
    says(cluster, "app", "at_risk", &words);

    set_end(in_days(15));
    assert!(!drill().contains("end on"), "{}", drill());
    says(cluster, "app", "at_risk", "no failover if node 1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_cloudflare_token_that_ends_tomorrow_is_a_risk() {
    let fake = FakeCloudflare::start(ZONE).await;
    let token = tempfile::NamedTempFile::new().unwrap();
    write_secret(token.path(), fake_cloudflare::TOKEN);
    let provider = format!(
        "[provider.main]\ntype = 'cloudflare'\nbase_url = '{}'\ntoken_file = '{}'\n",
        fake.url(),
        token.path().display()
    );
    let (cluster, _servers) = serve_app(provider).await;
    ends_soon_until_it_is_extended(&cluster, |end| fake.set_token_end(end));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn an_ovh_key_that_ends_tomorrow_is_a_risk() {
    let fake = FakeOvh::start(ZONE).await;
    let (cluster, _servers) = serve_app(ovh(&fake)).await;
    ends_soon_until_it_is_extended(&cluster, |end| fake.set_key_end(end));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn an_ovh_service_account_that_lacks_a_right_protects_nothing() {
    let fake = FakeOvh::start(ZONE).await;
    let secrets = tempfile::tempdir().unwrap();
    let file = |name: &str, secret: &str| {
        let path = secrets.path().join(name);
        write_secret(&path, secret);
        format!("{name}_file = '{}'\n", path.display())
    };
    let provider = format!(
        "[provider.main]\ntype = 'ovh'\nbase_url = '{}'\ntoken_url = '{}'\n{}{}",
        fake.url(),
        fake.token_url(),
        file("client_id", CLIENT_ID),
        file("client_secret", CLIENT_SECRET)
    );
    let (cluster, _servers) = serve_app(provider).await;
    is_protected(&cluster, "app");
    let (staged, publications) = (fake.staged(ZONE), fake.publications().len());

    fake.refuse_account(&["POST", "PUT", "DELETE"]);
    assert_eq!(cluster.ctl(&["provider", "check"]).exit, 3);
    says(
        &cluster,
        "app",
        "not_protected",
        "the service account may not edit",
    );
    fake.refuse_account(&[]);
    cluster.ctl(&["provider", "check"]).ok();
    cluster.ctl(&["switch", "drill", "app"]);
    is_protected(&cluster, "app");

    // Only a real record shows these. The second attempt to delete finds the record of the first.
    for (method, verb) in [(&["POST"], "create"), (&["DELETE"], "delete")] {
        let words = format!("may not {verb} records in {ZONE}");
        fake.refuse_account(method);
        for _ in 0..2 {
            let drill = cluster.ctl(&["switch", "drill", "app"]);
            assert_eq!(drill.exit, 3);
            assert!(drill.json.to_string().contains(&words), "{}", drill.json);
        }
        says(&cluster, "app", "not_protected", &words);
        let leftovers = fake.staged(ZONE).len() - staged.len();
        assert_eq!(leftovers, usize::from(verb == "delete"));

        fake.refuse_account(&[]);
        cluster.ctl(&["switch", "drill", "app"]).ok();
        is_protected(&cluster, "app");
    }
    assert_eq!(
        (fake.staged(ZONE), fake.publications().len()),
        (staged, publications)
    );
}
