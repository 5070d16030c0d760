//! What people do around an outage or maintenance, at cluster version 1. The test plays the leader.

mod availability;
mod consequences;
mod home;
mod operations;
mod pipelines;
mod servers;

use std::fs;

use quorate::rules::{Action, ClusterVersion};

use super::fake::Pki;
use super::{Said, World};
use crate::page::fleet;

const EU_1: &str = "203.0.113.10";
const EU_2: &str = "203.0.113.11";

/// A service with two servers in `eu`, and one in `us`.
fn file(name: &str, policy: &str) -> String {
    format!(
        "name = '{name}'
[[record]]
provider = 'main'
zone = 'example.com'
name = '{name}'
type = 'A'
ttl = 60
[[region]]
name = 'eu'
values = {{ A = ['{EU_1}', '{EU_2}'] }}
min_up = 1
probe = [{{ tcp = '{EU_1}:443' }}, {{ tcp = '{EU_2}:443' }}]
[[region]]
name = 'us'
values = {{ A = ['198.51.100.20'] }}
probe = {{ tcp = '198.51.100.20:443' }}
[policy]
{policy}
"
    )
}

impl World {
    async fn of(files: impl IntoIterator<Item = String>) -> Self {
        let fake = fleet::of(files);
        fake.apply(Action::RaiseVersion(ClusterVersion::proposed()));
        fake.report(|_, _| true);
        let pki = Pki::new("production");
        let server = pki.serve(fake.clone()).await;
        Self { fake, pki, server }
    }

    async fn ctl(&self, line: &str) -> Said {
        self.run(&line.split(' ').collect::<Vec<_>>()).await
    }

    /// Applies a directory with this one file.
    async fn apply_file(&self, text: &str, options: &[&str]) -> Said {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("service.toml"), text).unwrap();
        let command = ["service", "apply", directory.path().to_str().unwrap()];
        self.run(&[&command, options].concat()).await
    }
}

impl Said {
    #[track_caller]
    fn shows(&self, what: &str) {
        assert!(
            self.out.contains(what),
            "`{what}` is not in:\n{}{}",
            self.out,
            self.err
        );
    }
}
