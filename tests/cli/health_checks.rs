//! `service health-checks`, and the files that it takes.

use std::fs;

use crate::cli::{Said, run};

const FILE: &str = "name = 'app'\nmode = 'answer'\n\
    [[region]]\nname = 'us'\nprobe = { http = 'https://203.0.113.10/health', host = 'app.example.com', body = 'UP' }\n\
    [[region]]\nname = 'eu'\nprobe = { tcp = '198.51.100.20:443' }\n";
const OPTIONS: &str = "--for route53 --zone example.com --name app.example.com --value us=203.0.113.10 --value eu=198.51.100.20 \
    --ask n1.example.net:7702,n2.example.net:7702,192.0.2.3:7702";

const DNS: &str = "[dns]\nzone = 'example.com'\nnames = ['app.example.com']\nvalues.us = ['203.0.113.10']\nvalues.eu = ['198.51.100.20']\n";

async fn service(command: &str, file: &str, options: &str) -> Said {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("app.toml");
    fs::write(&path, file).unwrap();
    let mut words = vec!["service", command, path.to_str().unwrap()];
    words.extend(options.split_whitespace());
    run(&words).await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_mode_allows_a_service_without_records() {
    service("check", FILE, "").await.ends(0);
    for (file, complaint) in [
        (FILE.replace("mode = 'answer'", ""), "at least one record"),
        (FILE.replace("'answer'", "'answers'"), "is not a mode"),
        (
            format!("{FILE}[[record]]\nname = 'app'"),
            "writes no record",
        ),
        (
            format!("{FILE}values = {{ A = ['192.0.2.1'] }}"),
            "no record gets these values",
        ),
        (
            format!("{FILE}[policy]\ndrift = 'correct'"),
            "reads no record",
        ),
    ] {
        service("check", &file, "")
            .await
            .ends(8)
            .complains(complaint);
    }
}

/// `terraform validate` and `terraform fmt -check` accept the fixture. Run both when you change it.
#[tokio::test(flavor = "multi_thread")]
async fn terraform_for_route53() {
    let printed = service("health-checks", &format!("{FILE}{DNS}"), OPTIONS)
        .await
        .ends(0);
    assert_eq!(
        printed.out.matches("create_before_destroy = true").count(),
        12
    );
    crate::config::assert_golden("tests/fixtures/services/health-checks.tf", &printed.out);
    printed.complains("only TLS 1.3");

    let with_json = FILE.replace("body = 'UP'", "json = { '/status' = 'UP' }");
    let weaker = service("health-checks", &with_json, OPTIONS).await.ends(0);
    weaker.complains("checks less of us than its probes do");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_set_up_that_cannot_work_is_refused() {
    for (right, wrong, complaint) in [
        (",192.0.2.3:7702", "", "at least 3 nodes"),
        ("n2.", "n1.", "twice"),
        ("192.0.2.3", "10.0.0.3", "cannot reach 10.0.0.3"),
        ("192.0.2.3", "100.127.0.3", "cannot reach 100.127.0.3"),
        ("--zone example.com", "", "--zone is missing"),
        ("--value eu=198.51.100.20", "", "eu has no value"),
        ("eu=", "europe=", "the regions are us, eu"),
        ("eu=198.51.100.20", "eu=198.51.100", "IPv4 address"),
        ("eu=198.51.100.20", "eu=2001:db8::1", "different types"),
        (
            "--name app.example.com",
            "--name app",
            "outside of the zone",
        ),
        (
            "route53",
            "route53 --check eu=https://app.example.com/",
            "the name that fails over",
        ),
        (
            "route53",
            "powerdns --value us=alias:Z1:lb.example.net",
            "only value",
        ),
    ] {
        let said = service("health-checks", FILE, &OPTIONS.replace(right, wrong)).await;
        said.ends(2).complains(complaint);
    }
    let with_records = include_str!("../fixtures/services/design.toml");
    let said = service("health-checks", with_records, OPTIONS).await;
    said.ends(8).complains("has records");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_printed_table_replaces_the_options_and_ends_the_warning() {
    let options = OPTIONS.replace("route53", "powerdns");
    let unwatched = service("health-checks", FILE, &options).await.ends(0);
    let (notes, records) = unwatched.out.split_once("\n\n").unwrap();
    let table = notes[notes.find("[dns]").unwrap()..].replace("; ", "");

    let ask = &OPTIONS[OPTIONS.find("--ask").unwrap()..];
    let watched = service(
        "health-checks",
        &format!("{FILE}{table}"),
        &format!("--for powerdns {ask}"),
    )
    .await
    .ends(0);
    assert_eq!(watched.out, records);
    assert_eq!(watched.err, "");
    unwatched.complains("do not watch these names");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dns_table_that_cannot_be_watched_is_refused() {
    for (right, wrong, complaint) in [
        ("mode = 'answer'", "", "only for mode"),
        ("['app.example.com']", "['app']", "outside of the zone"),
        ("['app.example.com']", "[]", "1 to 16 names"),
        ("values.eu", "values.europe", "no region `europe`"),
        ("['198.51.100.20']", "[]", "eu needs 1 to 32 values"),
        ("['198.51.100.20']", "['203.0.113.10']", "the same values"),
        ("['198.51.100.20']", "['eu.example.net']", "different types"),
        ("[dns]", "[dns]\nnameservers = ['ns1']", "not the address"),
        ("[dns]", "[dns]\nmax_delay = '1s'", "not between"),
    ] {
        let file = format!("{FILE}{DNS}").replace(right, wrong);
        service("check", &file, "")
            .await
            .ends(8)
            .complains(complaint);
    }
}
