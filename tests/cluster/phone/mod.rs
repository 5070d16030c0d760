//! People act on the status page of real nodes.

mod approval;
mod caddy;
mod deeds;
mod refusals;
mod visitor;

use std::fmt::Write as _;
use std::fs;

use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{Cluster, Node, Person, SOON, until};

/// The action of all steps. It fails while a file has the name of its step.
const ACTION: &str = r#"
cd "$(dirname "$0")" || exit 2
[ "$QUORATE_CALL" = check ] || [ ! -e "$QUORATE_STEP" ]
"#;

/// Stands for a database, whose promotion needs an approval.
struct Database(TempDir);

impl Database {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("action.sh"), ACTION).unwrap();
        Self(directory)
    }

    /// For the node files.
    fn settings(&self) -> String {
        let directory = self.0.path().display();
        format!("[action.script]\nprogram = '/bin/sh'\narguments = ['{directory}/action.sh']\n")
    }

    fn service(regions: &Regions) -> String {
        let mut file = regions.service(POLICY) + "waive = ['lease-wait']\n";
        for phase in ["prepare", "fence", "promote"] {
            let _ = writeln!(
                file,
                "[[step]]\nname = '{phase}'\naction = 'script'\nphase = '{phase}'"
            );
        }
        file + "[[gate]]\naction = 'script'\n"
    }

    fn break_step(&self, step: &str) {
        fs::write(self.0.path().join(step), "").unwrap();
    }

    fn repair_step(&self, step: &str) {
        fs::remove_file(self.0.path().join(step)).unwrap();
    }
}

/// It passes each errand on to the leader.
fn follower(cluster: &Cluster) -> &Node {
    let leader = cluster.leader();
    cluster.nodes.iter().find(|node| node.id != leader).unwrap()
}

/// A cluster takes the token of a link at each of its nodes.
fn sign_in_link(cluster: &Cluster, person: &Person) -> String {
    sign_in_links(cluster, person).remove(0)
}

fn sign_in_links(cluster: &Cluster, person: &Person) -> Vec<String> {
    let node = cluster.nodes[0].grpc.to_string();
    // A new cluster takes its version a moment after its first election.
    until("the person gets links", SOON, || {
        let answer = person.ctl(&node, &["page", "sign-in"]);
        serde_json::from_value(answer.json["links"].clone()).ok()
    })
}

/// What the audit log has about this person, the oldest first.
fn audit_of(cluster: &Cluster, name: &str) -> Vec<String> {
    let log = until("the audit log can be read", SOON, || {
        Some(cluster.ctl(&["history", "audit"])).filter(|answer| answer.exit == 0)
    });
    let line = |entry: &Value| {
        ["role", "action", "outcome"]
            .map(|key| entry[key].as_str().unwrap())
            .join(" ")
    };
    let entries = log.json["entries"].as_array().unwrap().iter().rev();
    entries
        .filter(|entry| entry["by"] == name)
        .map(line)
        .collect()
}
