//! Directories with shared files, as each command reads them.

use std::fs;

use crate::cli::{Said, World};

const SERVERS: &str = r#"[servers.web]
probe.http = "https://{address}/health"
region = [{ name = "eu", values.A = ["203.0.113.10"] }, { name = "us", values.A = ["198.51.100.20"] }]
"#;
const DEFAULTS: &str = "[defaults]\nprovider = \"main\"\nservers = \"web\"\npolicy.rise = 4\n";
const OURS: &str = "[zone.\"shop.example\"]\nservice.shop = \"@\"\nservice.shop-www = \"www\"\n";
const THEIRS: &str = "[zone.\"acme.example\"]\nservice.acme = \"@\"\n";
const APP: &str = include_str!("../fixtures/services/design.toml");

struct Team(World);

impl Team {
    /// The ordinary file has a name that a shared one could have.
    async fn new() -> Self {
        let team = Self(World::new().await);
        fs::create_dir(team.0.pki.file("services")).unwrap();
        for (file, text) in [
            ("servers", SERVERS),
            ("all", DEFAULTS),
            ("ours", OURS),
            ("theirs", THEIRS),
            ("defaults", APP),
        ] {
            team.write(file, text);
        }
        team
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.pki.file(&format!("services/{file}.toml")), text).unwrap();
    }

    /// `DIR` stands for the directory.
    async fn run(&self, line: &str) -> Said {
        let line = line.replace("DIR", self.0.pki.file("services").to_str().unwrap());
        self.0
            .run_as("pipeline-ada", &line.split(' ').collect::<Vec<_>>())
            .await
    }

    async fn summary(&self, line: &str) -> String {
        let said = self.run(line).await.ends(0);
        said.out.lines().last().unwrap().to_owned()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_is_applied_shown_and_pruned() {
    let team = Team::new().await;
    assert_eq!(
        team.run("service check DIR")
            .await
            .ends(0)
            .out
            .lines()
            .count(),
        4
    );
    assert_eq!(
        team.summary("service apply DIR --prune").await,
        "in all: 3 created, 1 unchanged"
    );
    team.run("service apply DIR --prune --dry-run --exit-code")
        .await
        .ends(0);

    // What the cluster shows is a whole file with the same meaning.
    let shown = team.run("service show shop-www").await.ends(0).out;
    assert!(
        shown.contains("host = \"www.shop.example\"") && shown.contains("rise = 4"),
        "{shown}"
    );
    fs::write(team.0.pki.file("shown.toml"), shown).unwrap();
    assert_eq!(
        team.summary("service apply DIR/../shown.toml").await,
        "shop-www: unchanged"
    );

    team.write("ours", &OURS.replace("service.shop-www", "# "));
    assert_eq!(
        team.summary("service apply DIR --prune --yes").await,
        "in all: 3 unchanged, 1 removed"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn one_file_stands_for_each_service_that_it_has_a_part_in() {
    let team = Team::new().await;
    assert_eq!(
        team.summary("service apply DIR/theirs.toml").await,
        "acme: created"
    );
    assert!(team.run("service show acme").await.out.contains("rise = 4"));
    assert_eq!(
        team.summary("service apply DIR/ours.toml DIR/./theirs.toml")
            .await,
        "in all: 2 created, 1 unchanged"
    );

    team.write("servers", &SERVERS.replace("100.20", "100.21"));
    assert_eq!(
        team.summary("service apply DIR/servers.toml --yes").await,
        "in all: 3 changed"
    );
    assert!(!team.run("service show shop").await.out.contains("100.20"));
    team.run("service apply DIR/servers.toml --prune")
        .await
        .ends(2)
        .complains("needs a directory");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_in_any_shared_file_changes_nothing_and_has_its_line() {
    for (file, text, place) in [
        ("all", DEFAULTS.replace("= 4", "= "), "all.toml:4:"),
        ("all", DEFAULTS.replace("= 4", "= 0"), "all.toml:4:"),
        (
            "theirs",
            format!("{THEIRS}service.shop = \"shop\""),
            "theirs.toml:3:",
        ),
        (
            "theirs",
            format!("{THEIRS}service.twin = \"@\""),
            "theirs.toml:3:",
        ),
    ] {
        let team = Team::new().await;
        team.write(file, &text);
        let checked = team.run("service check DIR").await.ends(8);
        assert_eq!(checked.err.matches(place).count(), 1, "{}", checked.err);
        for line in [
            "service apply DIR --prune --yes",
            "service apply DIR/theirs.toml DIR/ours.toml",
        ] {
            team.run(line).await.ends(8);
        }
        assert_eq!(
            team.run("service list").await.out.matches("shop").count(),
            0
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_warning_comes_once_with_the_line_of_its_value() {
    let team = Team::new().await;
    team.write("all", &format!("{DEFAULTS}ttl = 600\n"));
    let checked = team.run("service check DIR").await.ends(0).err;
    assert_eq!(
        checked.matches("all.toml:5:7: warning").count(),
        1,
        "{checked}"
    );
    let previewed = team
        .run("service apply DIR/theirs.toml --dry-run")
        .await
        .ends(0)
        .out;
    assert!(
        previewed.contains("line 5, column 7 (defaults.ttl) of "),
        "{previewed}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn health_checks_are_printed_for_one_of_the_names() {
    let team = Team::new().await;
    team.write("all", &format!("{DEFAULTS}mode = \"answer\"\n"));
    let line = "service health-checks DIR/ours.toml --for powerdns --ask 192.0.2.1:7702,192.0.2.2:7702,192.0.2.3:7702";
    team.run(line).await.ends(2).complains("--service");
    let printed = team
        .run(&format!("{line} --service shop-www"))
        .await
        .ends(0)
        .out;
    assert!(printed.contains("www.shop.example"), "{printed}");
}
