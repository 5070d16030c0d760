//! Who has a certificate, and what its user hears before and after its end.

use std::fs;
use std::path::Path;

use quorate::runtime::unix_time;
use serde_json::Value;
use time::{Duration, OffsetDateTime};

use crate::cli::fake::WALL;
use crate::cli::{Said, World, run};

pub(super) fn text(path: &Path) -> String {
    path.display().to_string()
}

/// Runs `pki VERB DIR …` without a context.
pub(super) async fn pki(verb: &str, dir: &Path, options: &str) -> Said {
    let dir = text(dir);
    let words = ["pki", verb, &dir]
        .into_iter()
        .chain(options.split_whitespace());
    run(&words.collect::<Vec<_>>()).await
}

/// Writes `ROLE-NAME.crt` and its key into `out`, valid between two distances from now. No ledger knows it.
fn issue_unrecorded(world: &World, stem: &str, (begins, ends): (Duration, Duration), out: &Path) {
    let read = |name| fs::read_to_string(world.pki.file(name)).unwrap();
    let ca_key = rcgen::KeyPair::from_pem(&read("ca.key")).unwrap();
    let issuer = rcgen::Issuer::from_ca_cert_pem(&read("ca.crt"), ca_key).unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.not_before = OffsetDateTime::now_utc() + begins;
    params.not_after = OffsetDateTime::now_utc() + ends;
    params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ClientAuth];
    let identity = format!("quorate://test/{}", stem.replacen('-', "/", 1));
    params.subject_alt_names = vec![rcgen::SanType::URI(identity.try_into().unwrap())];
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = params.signed_by(&key, &issuer).unwrap();
    fs::write(out.join(format!("{stem}.crt")), certificate.pem()).unwrap();
    fs::write(out.join(format!("{stem}.key")), key.serialize_pem()).unwrap();
}

/// Runs a command with only the files in `home`.
async fn run_from(home: &Path, world: &World, stem: &str, line: &str) -> Said {
    if !home.join("ca.crt").exists() {
        fs::copy(world.pki.file("ca.crt"), home.join("ca.crt")).unwrap();
    }
    let [ca, cert, key] = [
        "ca.crt".to_owned(),
        format!("{stem}.crt"),
        format!("{stem}.key"),
    ]
    .map(|name| text(&home.join(name)));
    let node = world.server.address.to_string();
    let options = ["--node", &node, "--ca", &ca, "--cert", &cert, "--key", &key];
    run(&options
        .into_iter()
        .chain(line.split(' '))
        .collect::<Vec<_>>())
    .await
}

/// `ROLE STATE` of each of a person's rows.
fn rows_of(list: &Value, person: &str) -> Vec<String> {
    let rows = list["certificates"].as_array().unwrap().iter();
    rows.filter(|row| row["person"] == person)
        .map(|row| {
            format!(
                "{} {}",
                row["role"].as_str().unwrap_or("-"),
                row["state"].as_str().unwrap()
            )
        })
        .collect()
}

const LAST_YEAR: Duration = Duration::days(-340);

#[tokio::test(flavor = "multi_thread")]
async fn the_list_has_everybody_wherever_their_files_went() {
    let (world, away) = (World::new().await, tempfile::tempdir().unwrap());
    let dir = world.pki.file("");
    let out = format!(
        "--person deploy --role pipeline --for 1h --out {}",
        text(away.path())
    );
    pki("issue", &dir, &out).await.ends(0);
    pki("issue", &dir, "--node-id 9").await.ends(0);
    for (stem, ends) in [
        ("viewer-gone", -1),
        ("viewer-soon", 20),
        ("operator-bob", 200),
    ] {
        issue_unrecorded(&world, stem, (LAST_YEAR, Duration::days(ends)), &dir);
    }
    for name in ["BOB", "typo"] {
        world
            .run(&["pki", "revoke", "--person", name])
            .await
            .ends(0);
    }
    // The audit log counts from the day of the CA.
    let today = unix_time().saturating_sub(std::time::Duration::from_millis(WALL));
    world.fake.pass(today + std::time::Duration::from_mins(1));
    issue_unrecorded(
        &world,
        "operator-old",
        (LAST_YEAR, Duration::days(200)),
        away.path(),
    );
    run_from(away.path(), &world, "operator-old", "freeze app --reason x")
        .await
        .ends(0);

    let list = world
        .run(&["pki", "list", "-o", "json"])
        .await
        .ends(0)
        .json();
    for (person, row) in [
        ("deploy", "pipeline valid"),
        ("gone", "viewer expired"),
        ("soon", "viewer ends-soon"),
        ("bob", "operator revoked"),
        ("typo", "- revoked"),
        ("old", "operator unknown"),
    ] {
        assert_eq!(rows_of(&list, person), [row], "{list}");
    }
    let table = world.run(&["pki", "list"]).await.ends(0).out;
    let has_line = |name: &str, words: &str| {
        table
            .lines()
            .any(|line| line.starts_with(name) && line.contains(words))
    };
    assert!(
        has_line("bob ", "revoked by ada at ")
            && has_line("node 9 ", "no member")
            && has_line("node 1 ", "valid"),
        "{table}"
    );

    let alone = pki("list", &dir, "-o json").await.ends(0);
    alone.complains("only the revocations that were made or seen on this computer");
    assert_eq!(alone.json()["cluster_answered"], false);
    assert_eq!(rows_of(&alone.json(), "bob"), ["operator revoked"]);
    pki("list", away.path(), "")
        .await
        .ends(2)
        .complains("is not the directory of the CA");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_ca_gives_a_pipeline_a_file_with_its_old_end() {
    let [ca, away] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let dir = ca.path();
    pki("init", dir, "--cluster test").await.ends(0);
    for (name, validity) in [("deploy", "--days 90"), ("once", "--for 1h")] {
        let options = format!(
            "--person {name} --role pipeline {validity} --out {}",
            text(away.path())
        );
        pki("issue", dir, &options).await.ends(0);
    }
    let list = async || pki("list", dir, "-o json").await.ends(0).json();
    let end = |list: &Value| {
        humantime::parse_rfc3339(list["certificates"][0]["expires"].as_str().unwrap()).unwrap()
    };
    let before = list().await;

    for step in ["added", "used", "completed"] {
        assert_eq!(
            pki("renew", dir, "--replace-ca -o json")
                .await
                .ends(0)
                .json()["ca"],
            step
        );
    }
    let after = list().await;
    assert_eq!(rows_of(&after, "deploy"), ["pipeline valid"]);
    assert_eq!(rows_of(&after, "once"), ["pipeline old-ca"]);
    assert_eq!(
        after["certificates"][0]["access"],
        text(&dir.join("pipeline-deploy.access"))
    );
    let shift = end(&after)
        .duration_since(end(&before))
        .unwrap_or_else(|earlier| earlier.duration());
    assert!(shift.as_secs() < 60, "{before} {after}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_last_30_days_of_a_lasting_certificate_cause_a_warning() {
    let (world, home) = (World::new().await, tempfile::tempdir().unwrap());
    for (validity, warns) in [
        ((LAST_YEAR, Duration::days(31)), false),
        ((LAST_YEAR, Duration::days(29)), true),
        ((LAST_YEAR, Duration::hours(1)), true),
        ((Duration::hours(-1), Duration::hours(1)), false),
    ] {
        issue_unrecorded(&world, "viewer-bob", validity, home.path());
        for line in ["verdict list -o json", "member list -o json"] {
            let said = run_from(home.path(), &world, "viewer-bob", line)
                .await
                .ends(0);
            assert!(said.json().is_object());
            assert_eq!(
                said.err.contains("your certificate (bob, viewer) ends at"),
                warns,
                "{validity:?}: {said:?}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_its_end_each_user_hears_their_own_next_step() {
    let (world, home) = (World::new().await, tempfile::tempdir().unwrap());
    let (dir, expired) = (world.pki.file(""), (LAST_YEAR, Duration::days(-1)));
    let hint = async |home: &Path, stem: &str| {
        issue_unrecorded(&world, stem, expired, home);
        let said = run_from(home, &world, stem, "verdict list").await.ends(7);
        said.complains(") expired at ");
        said.err
    };

    let said = hint(home.path(), "admin-bob").await;
    assert!(
        said.contains("--person bob --role admin`. Then run `quoratectl login FILE`")
            && !said.contains("cluster apply"),
        "{said}"
    );
    let said = hint(home.path(), "pipeline-deploy").await;
    assert!(said.contains("into the pipeline's secret"), "{said}");

    // The holder of the CA can type the command as it stands.
    let said = hint(&dir, "admin-eve").await;
    let command = said
        .split("run `quoratectl ")
        .nth(1)
        .unwrap()
        .split('`')
        .next()
        .unwrap();
    run(&command.split(' ').collect::<Vec<_>>()).await.ends(0);
    world
        .run_as("admin-eve", &["verdict", "list"])
        .await
        .ends(0);

    fs::write(dir.join("hosts.json"), "{}").unwrap();
    let said = hint(&dir, "admin-eve").await;
    assert!(
        said.contains("run `quoratectl cluster apply`, which renews"),
        "{said}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_is_issued_again_only_when_it_is_due_and_of_this_ca() {
    let [ca, other, away] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    for dir in [&ca, &other] {
        pki("init", dir.path(), "--cluster prod").await.ends(0);
    }
    let bob = "--person bob --role viewer";
    pki("issue", ca.path(), &format!("{bob} --days 20"))
        .await
        .ends(0);
    pki("issue", ca.path(), bob).await.ends(0);
    pki("issue", ca.path(), bob)
        .await
        .ends(3)
        .complains("send its owner");

    let outside = format!("{bob} --days 20 --out {}", text(away.path()));
    pki("issue", other.path(), &outside).await.ends(0);
    pki("issue", ca.path(), &outside).await.ends(3);
}
