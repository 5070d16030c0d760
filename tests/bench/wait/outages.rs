//! The seconds of errors after eu fails. All cases and rounds fail at one moment, and each round has names of its own.
//!
//! The web servers close each connection. Otherwise an open page behind gdnsd would stay with a live web server for far longer.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::Value;

use super::resolver::{RESOLVER, gdnsd, unbound};
use super::{Dns, Stage};
use crate::common::forwarding::Front;
use crate::common::npm;
use crate::table::Table;

/// The first label of its names, the web server, whether that dies too, and who answers DNS.
const CASES: [(&str, Front, bool, &[Dns]); 4] = [
    ("nginx", Front::Nginx, false, &[Dns::Bind, Dns::Ovh]),
    ("haproxy", Front::Haproxy, false, &[Dns::Bind, Dns::Ovh]),
    ("plain", Front::Plain, false, &[Dns::Gdnsd]),
    (
        "gone",
        Front::Nginx,
        true,
        &[Dns::Bind, Dns::Ovh, Dns::Gdnsd],
    ),
];

struct Name {
    label: String,
    case: u8,
    dns: Dns,
    /// `None` for gdnsd.
    service: Option<(String, String)>,
}

impl Name {
    fn host(&self) -> String {
        format!("{}.{}", self.label, self.dns.zone())
    }

    fn program(&self) -> String {
        let front = match CASES[usize::from(self.case)] {
            (_, Front::Haproxy, ..) => " and HAProxy",
            (_, _, false, _) => " and nginx",
            _ => "",
        };
        match self.dns {
            Dns::Bind => format!("Quorate with BIND{front}"),
            Dns::Ovh => format!("Quorate with OVH{front}"),
            Dns::Gdnsd => "gdnsd".to_owned(),
        }
    }
}

fn seconds(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH)
        .expect("a clock")
        .as_secs_f64()
}

pub fn measure(table: &mut Table, rounds: u32) {
    let labels: Vec<_> = CASES
        .iter()
        .flat_map(|(prefix, ..)| (0..rounds).map(move |round| format!("{prefix}{round}")))
        .collect();
    let stage = Stage::start(&labels.iter().map(String::as_str).collect::<Vec<_>>());
    let dir = tempfile::tempdir().expect("a directory");
    let mut names = vec![];
    for (case, (prefix, .., nameservers)) in (0..).zip(CASES) {
        for (dns, round) in nameservers
            .iter()
            .flat_map(|dns| (0..rounds).map(move |round| (*dns, round)))
        {
            let label = format!("{prefix}{round}");
            let service = (dns != Dns::Gdnsd).then(|| stage.service(&label, dns, case));
            names.push(Name {
                label,
                case,
                dns,
                service,
            });
        }
    }
    let services: Vec<_> = names
        .iter()
        .filter_map(|name| name.service.clone())
        .collect();
    let mut regions = vec![];
    for (case, (_, front, ..)) in (0..).zip(CASES) {
        regions.push(stage.regions(case, front, "keepalive_timeout 0;", &services[0].1));
    }
    stage.apply(&services);

    let of_gdnsd = names.iter().filter(|name| name.dns == Dns::Gdnsd);
    let labels: Vec<_> = of_gdnsd
        .map(|name| (name.label.clone(), name.case))
        .collect();
    let (_gdnsd, gdnsd_address) = gdnsd(dir.path(), &labels);
    let zones = [
        (Dns::Bind, stage.bind.address()),
        (Dns::Ovh, stage.ovh.dns),
        (Dns::Gdnsd, gdnsd_address),
    ];
    let _unbound = unbound(dir.path(), &zones.map(|(dns, server)| (dns.zone(), server)));

    // Chromium takes its resolver from this file alone.
    let resolv_conf = dir.path().join("resolv.conf");
    std::fs::write(&resolv_conf, format!("nameserver {RESOLVER}\n")).expect("a file");
    let mut visitors = Command::new("unshare")
        .args([
            "--mount",
            "sh",
            "-c",
            r#"mount --bind "$0" /etc/resolv.conf && exec "$@""#,
        ])
        .arg(resolv_conf)
        .args([
            "timeout",
            "600",
            "node",
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/bench/wait/visitors.mjs"),
        ])
        .arg(npm::install(&["axe-core@4.14.1", "playwright-core@1.61.1"]).expect("Playwright"))
        .arg(RESOLVER.to_string())
        .args(names.iter().map(Name::host))
        .stdout(Stdio::piped())
        .spawn()
        .expect("node");
    let mut lines = BufReader::new(visitors.stdout.take().expect("a pipe"))
        .lines()
        .map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("ready"));

    let mut failed_at = vec![];
    for ([eu, _], (_, _, is_gone, _)) in regions.iter_mut().zip(CASES) {
        failed_at.push(seconds(SystemTime::now()));
        eu.stop_application();
        if is_gone {
            eu.stop_web_server();
        }
    }
    let results: Vec<Value> = serde_json::from_str(&lines.next().expect("results")).expect("JSON");
    assert!(visitors.wait().expect("an end").success());

    for (name, result) in names.iter().zip(results) {
        let case = usize::from(name.case);
        let what = if CASES[case].2 {
            "the whole region fails"
        } else {
            "the application fails"
        };
        for (key, who) in [("fresh", "a new visitor"), ("open", "an open page")] {
            let served_at = result[key].as_f64().expect("a time") / 1_000.0;
            table.add(
                &format!("{what}: seconds of errors for {who}"),
                &name.program(),
                served_at - failed_at[case],
            );
        }
        if let Some((service, _)) = &name.service {
            let listed = stage.cluster.ctl(&["switch", "list", service]).ok();
            let mut switches = listed["switches"].as_array().expect("switches").iter();
            let failover = switches
                .find(|switch| switch["cause"] == "failover")
                .expect("a failover");
            let decided =
                humantime::parse_rfc3339(failover["authorised_at"].as_str().expect("a time"))
                    .expect("a time");
            table.add(
                &format!("{what}: seconds until the decision"),
                &name.program(),
                seconds(decided) - failed_at[case],
            );
        }
    }
}
