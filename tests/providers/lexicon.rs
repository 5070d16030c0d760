//! `deploy/providers/lexicon` against Debian's `PowerDNS`. `lexicon_quirks.py` has what differs at other providers.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use quorate::providers::custom::exec::{Exec, ExecConfig};
use quorate::providers::{FenceReading, Grade, ProviderError};
use quorate::rules::{Record, RecordType};
use tempfile::TempDir;

use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{Cluster, EAST, PROVIDER, Place, RECORD, WEST};
use crate::common::fault_proxy::{Fault, FaultProxy};
use crate::common::powerdns_server::{API_KEY, PowerDnsServer};
use crate::common::python;
use crate::providers::changes::{
    ADDRESSES, EU, FENCE, US, ZONE, change, epoch_of, nothing, record, rrset, switch, unquoted, www,
};
use crate::providers::contract::{Handle, Operation, Subject, Trouble, Truth, truth_of};
use crate::providers::over_http::{OverHttp, Refusals, refusal};

const PACKAGE: &str = "dns-lexicon==3.25.2";
const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/providers/lexicon");
const WWW: &str = "www.example.test";

struct Stage {
    server: PowerDnsServer,
    http: OverHttp,
    dir: TempDir,
    /// The steps of a write that come before the one that fails. They are no repetitions of it.
    earlier_steps: AtomicUsize,
}

impl Stage {
    /// The zone has `www` in the EU. `settings` are further lines of the program's file.
    async fn start(settings: &str) -> Option<Self> {
        let python = python::environment(&[PACKAGE])?.join("python");
        let server = PowerDnsServer::start(ZONE, &[(WWW, "A", 60, EU)])?;
        let refused = |status| refusal(status, "text/plain", &format!("not with {API_KEY}"));
        let http = OverHttp {
            proxy: FaultProxy::start(server.api_address()).await,
            read: ("GET", "/zones/"),
            write: ("PATCH", "/zones/"),
            refusals: Refusals {
                too_many: refused(429),
                expired: refused(401),
                forbidden: refused(403),
            },
        };

        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o700)).unwrap();
        let put = |name: &str, mode: u32, text: String| {
            let path = dir.path().join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            path
        };
        let api = http.proxy.address;
        let file = put(
            "lexicon.toml",
            0o600,
            format!(
                "provider = 'powerdns'\n{settings}\n[options]\nauth_token = '{API_KEY}'\npdns_server = 'http://{api}'\n"
            ),
        );
        let (python, file) = (python.display(), file.display());
        put(
            "program",
            0o755,
            format!("#!/bin/sh\nexec '{python}' -I '{PROGRAM}' '{file}'\n"),
        );
        Some(Self {
            server,
            http,
            dir,
            earlier_steps: AtomicUsize::new(0),
        })
    }

    fn program(&self) -> PathBuf {
        self.dir.path().join("program")
    }

    fn with(&self, timeout: Duration) -> Handle {
        let config = ExecConfig {
            program: self.program(),
            arguments: vec![],
            grade: Grade::C,
            timeout,
            supports_weights: false,
            is_atomic: false,
            is_testable: true,
            min_ttl: 0,
            max_runs: None,
        };
        Arc::new(Exec::new(&config).unwrap())
    }

    /// Lets this many steps of the next write succeed.
    fn pass_steps(&self, steps: usize) {
        for _ in 0..steps {
            self.http.proxy.fail_next(self.http.write, Fault::Pass);
        }
    }
}

pub async fn subject() -> Option<Box<dyn Subject>> {
    Some(Box::new(Stage::start("").await?))
}

#[async_trait]
impl Subject for Stage {
    fn name(&self) -> &'static str {
        "lexicon"
    }

    fn provider(&self) -> Handle {
        self.with(Duration::from_secs(60))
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

    fn writes_atomically(&self) -> bool {
        false
    }

    fn has_later_step(&self) -> Result<(), &'static str> {
        Ok(())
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
        match (of, trouble) {
            (_, Trouble::PutOff) => {
                self.pass_steps(1);
                self.earlier_steps.store(1, Ordering::Relaxed);
            }
            // The program judges a step by reading it back, so that answer is spoilt too.
            (Operation::Write, Trouble::Garbage | Trouble::Flood) => {
                self.http.proxy.fail_next(self.http.read, Fault::Pass);
                self.http.fail_next(Operation::Read, trouble);
            }
            _ => {}
        }
        self.http.fail_next(of, trouble);
        Ok(if matches!(trouble, Trouble::Hang { .. }) {
            self.with(Duration::from_secs(8))
        } else {
            self.provider()
        })
    }

    async fn disarm(&self) -> usize {
        self.earlier_steps.store(0, Ordering::Relaxed);
        self.http.proxy.disarm()
    }

    async fn sent(&self) -> usize {
        let earlier_steps = self.earlier_steps.load(Ordering::Relaxed);
        self.http.sent().saturating_sub(earlier_steps)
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn it_passes_every_case() {
    super::run_contract(subject().await).await;
}

#[test]
#[ignore = "tier: changed"]
fn it_copes_with_the_quirks_of_other_providers() {
    run_python_tests("lexicon_quirks.py");
}

#[test]
#[ignore = "tier: changed"]
fn it_keeps_the_ttl_at_gandi_and_spares_the_calls_of_desec() {
    run_python_tests("lexicon_hosted.py");
}

fn run_python_tests(file: &str) {
    let Some(bin) = python::environment(&[PACKAGE]) else {
        return;
    };
    let tests = format!("{}/tests/providers/{file}", env!("CARGO_MANIFEST_DIR"));
    let output = Command::new(bin.join("python"))
        .args(["-I", &tests])
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn the_guide_and_the_program_name_the_tested_release() {
    assert!(include_str!("../../deploy/guide/lexicon.md").contains(PACKAGE));
    assert!(fs::read_to_string(PROGRAM).unwrap().contains(PACKAGE));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_write_that_is_cut_at_any_step_is_completed() {
    let wanted = &ADDRESSES[1..];
    for (settings, steps) in [("", 3), ("update_in_place = false", 5)] {
        let Some(stage) = Stage::start(settings).await else {
            return;
        };
        let (provider, proxy) = (stage.provider(), &stage.http.proxy);
        for done in 0..steps {
            let zone =
                format!("{WWW}. 60 IN A {EU}\n{FENCE}. 60 IN TXT \"v=1 cluster=prod epoch=9\"\n");
            stage.server.load_zone(ZONE, &zone);
            stage.pass_steps(done);
            proxy.fail_next(stage.http.write, Fault::Drop { applied: true });
            let cut = switch(&*provider, &www(), wanted, 10).await;
            assert!(
                matches!(cut, Err(ProviderError::Indeterminate(_))),
                "{cut:?}"
            );
            let left = stage.truth().await;
            assert!(
                !left.values.is_empty() && !left.fence.is_empty(),
                "{left:?}"
            );
            assert_eq!(left == truth_of(wanted, 10), done + 1 == steps, "{left:?}");

            switch(&*provider, &www(), wanted, 10).await.unwrap();
            assert_eq!(stage.truth().await, truth_of(wanted, 10));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn wildcards_the_apex_and_each_type() {
    let Some(stage) = Stage::start("").await else {
        return;
    };
    let zone = format!(
        "{ZONE}. 60 IN A {EU}\n*.{ZONE}. 60 IN CNAME {ZONE}.\n\
         *.shop.{ZONE}. 60 IN A {EU}\n*.shop.{ZONE}. 60 IN TXT \"v=spf1 -all\"\n"
    );
    stage.server.load_zone(ZONE, &zone);
    let provider = stage.provider();
    for (host, rtype, first, value) in [
        ("", RecordType::A, Some(EU), US),
        ("new.", RecordType::Aaaa, None, "2001:db8::20"),
        ("cdn.", RecordType::Cname, None, "us.example.net."),
        ("far.below.shop.", RecordType::A, None, US),
        ("*.shop.", RecordType::A, Some(EU), US),
        ("shop.", RecordType::A, None, EU),
        ("*.app.", RecordType::A, None, US),
        ("*.", RecordType::Cname, Some(ZONE), "us.example.net."),
    ] {
        let name = format!("{host}{ZONE}");
        let record = record(&name, rtype);
        let found = provider.read(&record).await.unwrap();
        assert_eq!(
            found.rrset,
            first.map(|it| rrset(rtype, 60, &[it])),
            "{name}"
        );
        assert_eq!(found.fence, FenceReading::Absent, "{name}");

        let change = change(&record, found, &[value], 1);
        provider.write(&change).await.unwrap();
        assert_eq!(
            stage.http.sent(),
            2,
            "{name} changes in one step, after its fence"
        );
        let answer = stage
            .server
            .dig(&name.replace('*', "any"), &rtype.to_string());
        assert_eq!(answer, [value], "{name}");
        let found = provider.read(&record).await.unwrap();
        assert_eq!((epoch_of(&found), found.rrset), (1, Some(change.rrset)));
    }
}

/// One server has both zones, so it follows the CNAME by itself.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_delegated_subzone_switches_without_a_change_of_its_parent() {
    let Some(stage) = Stage::start("").await else {
        return;
    };
    let (server, subzone) = (&stage.server, format!("ha.{ZONE}"));
    server.load_zone(&subzone, &format!("app.{subzone}. 60 IN A {EU}\n"));
    let parent = format!(
        "{subzone}. 3600 IN NS ns1.example.net.\napp.{ZONE}. 3600 IN CNAME app.{subzone}.\n"
    );
    server.load_zone(ZONE, &parent);
    let serial = server.dig(ZONE, "SOA");

    let record = Record {
        zone: subzone.parse().unwrap(),
        ..record(&format!("app.{subzone}"), RecordType::A)
    };
    switch(&*stage.provider(), &record, &[US], 1).await.unwrap();
    assert_eq!(server.dig(RECORD, "A"), [US, "app.ha.example.test."]);
    assert_eq!(server.dig(ZONE, "SOA"), serial);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_node_tests_the_provider_and_completes_a_cut_failover() {
    let Some(stage) = Stage::start("update_in_place = false").await else {
        return;
    };
    let server = &stage.server;
    let cluster = Cluster::single(Place::local(format!(
        "[provider.{PROVIDER}]\ntype = 'exec'\nprogram = '{}'\nnameservers = ['{}']\n\
         atomic = false\ntestable = true\nmax_runs = 4\nmin_ttl = '5m'\ntimeout = '1m'\n",
        stage.program().display(),
        server.address()
    )));
    let report = cluster
        .ctl(&["provider", "test", PROVIDER, "--zone", ZONE, "--yes"])
        .ok();
    assert_eq!(report["observed_grade"], "C", "{report:#}");
    assert_eq!(
        server.sql("SELECT name FROM records WHERE name LIKE '%quorate-test%';"),
        ""
    );

    let regions = Regions::start().await;
    cluster.apply(&regions.service(POLICY));
    cluster.serves("west", 1);
    assert_eq!(server.dig(RECORD, "A"), [WEST]);

    // The cut leaves the addresses of both regions.
    stage.pass_steps(3);
    stage
        .http
        .fail_next(Operation::Write, Trouble::AnswerLost { applied: false });
    regions.west.set(Health::Closed);
    cluster.serves("east", 2);
    assert_eq!(stage.http.proxy.disarm(), 0);
    assert_eq!(server.dig(RECORD, "A"), [EAST]);
    let ttl = server.sql(&format!("SELECT ttl FROM records WHERE name = '{RECORD}';"));
    assert_eq!(ttl.trim(), "300");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_ttl_that_the_provider_raises_is_reported_and_stalls_no_failover() {
    let Some(stage) = Stage::start("").await else {
        return;
    };
    let server = &stage.server;
    server.sql(
        "CREATE TRIGGER raise_ttl AFTER INSERT ON records WHEN NEW.type = 'A' \
         BEGIN UPDATE records SET ttl = 10800 WHERE id = NEW.id; END;",
    );
    let cluster = Cluster::single(Place::local(format!(
        "[provider.{PROVIDER}]\ntype = 'exec'\nprogram = '{}'\nnameservers = ['{}']\n\
         atomic = false\ntestable = true\ntimeout = '1m'\n",
        stage.program().display(),
        server.address()
    )));
    let regions = Regions::start().await;
    cluster.apply(&regions.service(POLICY));
    cluster.serves("west", 1);

    for command in [
        &["status"][..],
        &["provider", "check"],
        &["switch", "drill", "app"],
        &["provider", "test", PROVIDER, "--zone", ZONE, "--yes"],
    ] {
        let said = cluster.ctl(command).json.to_string();
        assert!(said.contains("but the provider has 10800 s"), "{said}");
    }

    regions.west.set(Health::Closed);
    cluster.serves("east", 2);
}
