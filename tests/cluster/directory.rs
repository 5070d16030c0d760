//! `service apply` and `service remove` beside other people's changes, and with records that change their service.

use std::fs;

use crate::cli::apply::{answer, until_the_question};
use crate::cluster::stage::{POLICY, Regions, ask};
use crate::common::cluster::{Cluster, EAST, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::DnsServer;
use crate::common::programs;

/// One node, and a directory of service files.
struct Stage {
    cluster: Cluster,
    regions: Regions,
    directory: String,
    server: DnsServer,
}

impl Stage {
    async fn start() -> Option<Self> {
        let server = DnsServer::bind(ZONE, &["app", "shop", "blog", "www"])?;
        let cluster = Cluster::single(Place::local(rfc2136(server.address(), server.address())));
        let directory = cluster.dir().join("services").display().to_string();
        fs::create_dir(&directory).unwrap();
        Some(Self {
            cluster,
            regions: Regions::start().await,
            directory,
            server,
        })
    }

    /// A service with a record of its name.
    fn file(&self, name: &str) -> String {
        self.regions
            .service(POLICY)
            .replace("'app'", &format!("'{name}'"))
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(format!("{}/{name}.toml", self.directory), text).unwrap();
    }

    fn apply_directory(&self) {
        self.cluster
            .ctl(&["service", "apply", "--yes", &self.directory])
            .ok();
    }

    fn applied(&self, name: &str) -> String {
        let shown = self.cluster.ctl(&["service", "show", name]).ok();
        shown["toml"].as_str().unwrap().to_owned()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_change_that_is_made_during_the_question_stays() {
    let Some(stage) = Stage::start().await else {
        return;
    };
    let Stage {
        cluster, directory, ..
    } = &stage;
    for name in ["app", "blog", "shop"] {
        stage.write(name, &stage.file(name));
    }
    stage.apply_directory();
    // The new address needs a confirmation.
    stage.write(
        "app",
        &stage.file("app").replace("192.0.2.10", "192.0.2.11"),
    );
    stage.write("shop", &stage.file("shop").replace("fall = 2", "fall = 4"));
    fs::remove_file(format!("{directory}/blog.toml")).unwrap();

    let node = cluster.nodes[0].grpc.to_string();
    let connection = cluster.admin.connection(&node).join(" ");
    for (rise, (command, name)) in (3..).zip([
        (format!("apply {directory}"), "shop"),
        (format!("apply {directory}/app.toml"), "app"),
        (format!("apply {directory} --prune"), "blog"),
        ("remove blog".to_owned(), "blog"),
    ]) {
        let line = format!("{} {connection} service {command}", programs::quoratectl());
        let asking = until_the_question(&line).await;
        let other = stage
            .file(name)
            .replace("rise = 2", &format!("rise = {rise}"));
        let file = cluster.file("other.toml", &other);
        cluster
            .ctl(&["service", "apply", "--yes", file.to_str().unwrap()])
            .ok();

        let said = answer(asking, "y").await.ends(3);
        assert!(said.out.contains("since the preview"), "{}", said.out);
        assert_eq!(stage.applied(name), other, "{command}");
        assert!(!stage.applied("app").contains("192.0.2.11"), "{command}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn one_apply_moves_a_record_between_two_services() {
    let Some(stage) = Stage::start().await else {
        return;
    };
    let cluster = &stage.cluster;
    let www = format!(
        "[[record]]\nprovider = 'main'\nzone = '{ZONE}'\nname = 'www'\ntype = 'A'\nttl = 30\n"
    );
    let [app, shop] = ["app", "shop"].map(|name| stage.file(name));
    let serves = |service: &str| {
        until("the service has adopted its records", SOON, || {
            let verdict = cluster.ctl(&["verdict", "get", service]).json;
            let is_up = verdict["verdict"]["regions"][1]["verdict"] == "up";
            (verdict["verdict"]["phase"] == "serving" && is_up).then_some(())
        });
    };
    stage.write("app", &app);
    stage.write("shop", &format!("{shop}{www}"));
    stage.apply_directory();
    serves("app");
    serves("shop");

    // The file that gets the record comes first.
    stage.write("app", &format!("{app}{www}"));
    stage.write("shop", &shop);
    stage.apply_directory();
    serves("app");
    cluster
        .ctl(&["switch", "start", "app", "--to", "east", "--wait=20s"])
        .ok();
    let answer = |name: &str| ask(stage.server.address(), &format!("{name}.{ZONE}")).unwrap();
    assert_eq!([answer("www"), answer("shop")], [[EAST], [WEST]]);

    // Neither file of an exchange can be first.
    stage.write("app", &shop.replacen("'shop'", "'app'", 1));
    stage.write("shop", &app.replacen("'app'", "'shop'", 1));
    let refusal = cluster
        .ctl(&["service", "apply", "--yes", &stage.directory])
        .refused(3);
    assert!(
        refusal.to_string().contains("each other's records"),
        "{refusal}"
    );
    assert_eq!(stage.applied("shop"), shop);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn large_files_stop_at_their_limit_and_are_pruned_together() {
    let Some(stage) = Stage::start().await else {
        return;
    };
    let file = |name: &str, lines: usize| {
        let comment = format!("# {}\n", "x".repeat(997));
        format!(
            "mode = 'observe'\n{}{}",
            stage.file(name),
            comment.repeat(lines)
        )
    };
    (0..150).for_each(|i| stage.write(&format!("s{i:03}"), &file(&format!("s{i:03}"), 240)));
    let apply = |more: &[&str]| {
        let words = [
            "--timeout",
            "2m",
            "service",
            "apply",
            "--yes",
            &stage.directory,
        ];
        stage.cluster.ctl(&[&words[..], more].concat())
    };
    let refusal = apply(&[]);
    assert!(
        refusal.exit != 0 && refusal.stderr.contains("32 MiB"),
        "{}",
        refusal.stderr
    );
    let count = || {
        stage.cluster.ctl(&["service", "list"]).ok()["services"]
            .as_array()
            .unwrap()
            .len()
    };
    assert_eq!(count(), 0);
    let remove = |i: usize| fs::remove_file(format!("{}/s{i:03}.toml", stage.directory)).unwrap();
    let fitting = (32 << 20) / file("s000", 240).len();
    (fitting..150).for_each(remove);
    apply(&[]).ok();
    assert_eq!(count(), fitting);

    // The node itself refuses a single file.
    stage.write("s149", &file("s149", 240));
    assert!(apply(&[]).stderr.contains("may have 32 MiB"));
    remove(149);
    assert_eq!(stage.applied("s007"), file("s007", 240));

    (1..fitting).for_each(remove);
    let changed = file("s000", 240).replace("fall = 2", "fall = 3");
    stage.write("s000", &changed);
    apply(&["--prune"]).ok();
    assert_eq!((count(), stage.applied("s000")), (1, changed));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn provider_check_reaches_the_last_of_many_records() {
    let Some(stage) = Stage::start().await else {
        return;
    };
    for name in (0..70).map(|i| format!("s{i:02}")) {
        stage.write(&name, &format!("mode = 'observe'\n{}", stage.file(&name)));
    }
    stage.apply_directory();

    let report = stage.cluster.ctl(&["provider", "check"]).json;
    let findings = report["providers"][0]["findings"].as_array().unwrap();
    let of_last = |finding: &&serde_json::Value| {
        finding["subject"] == "record" && finding["record"].to_string().contains("s69.")
    };
    let outcomes = findings
        .iter()
        .filter(of_last)
        .map(|found| &found["outcome"]);
    assert_eq!(outcomes.collect::<Vec<_>>(), ["pass"], "{report}");
}
