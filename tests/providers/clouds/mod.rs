//! `google`, `azure` and `hetzner` at their fakes. What all three must do is written once, for an [`Account`].

mod azure;
mod google;
mod hetzner;

mod budget;
mod live;
mod names;
mod odd_answers;
mod proofs;
mod subject;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate::providers::budget::Budget;
use quorate::providers::{Provider, Settings};
use quorate::rules::{Record, RuleOutcome};

use super::contract::Handle;
use super::over_http::Call;
use crate::common::clouds::Cloud;
use crate::common::fake_http::Reply;

const WWW: &str = "www.example.test";
/// The variable that holds an account's secret.
const SECRET: &str = "CLOUD_SECRET";

/// A fake, and how Quorate reaches it.
trait Account: Cloud + Sized + 'static {
    type Config: Settings + Clone;
    const TYPE: &str;
    const GRADE: &str;
    const READ: Call;
    const WRITE: Call;
    /// The call with which a write goes on.
    const LATER_STEP: Option<Call> = None;
    /// The package of npm that has the specification, if the official client has none.
    const SPECIFICATION: Option<&str> = None;

    async fn open(zone: &str) -> Self;
    /// The keys of its table in `node.toml`, for an API at this address.
    fn keys(&self, api: SocketAddr) -> String;
    fn secret(&self) -> String;
    fn timeout(config: &mut Self::Config) -> &mut Duration;
    /// Too many calls, an expired credential, and a missing permission.
    fn refusals() -> [Reply; 3];
    /// Those of `TYPE_client.py`.
    fn client_arguments(&self) -> Vec<String>;
    /// Allows just what a policy names.
    fn follow(&self, policy: &str);

    fn config(&self) -> Self::Config {
        Self::parse(&self.keys(self.http().address), &self.secret()).unwrap()
    }

    fn provider(&self) -> Handle {
        build(&self.config())
    }

    /// Reads the keys as a node does. The error is what a person would see.
    fn parse(keys: &str, secret: &str) -> Result<Self::Config, String> {
        let file = format!(
            "[node]\ncluster = 'prod'\nid = 1\nsite = 'paris'\ndata = '/data'\nlisten = '127.0.0.1:7700'\nadvertise = '127.0.0.1:7700'\n\
             [tls]\nca = '/ca'\ncertificate = '/crt'\nkey = '/key'\n[provider.main]\ntype = '{}'\n{keys}",
            Self::TYPE
        );
        let environment = |name: &str| (name == SECRET).then(|| secret.to_owned());
        let (node, _) =
            quorate::config::parse(&file, &environment).map_err(|problems| problems.to_string())?;
        let mut config: Self::Config = node.providers["main"].settings().cloned().unwrap();
        *Self::timeout(&mut config) = Duration::from_mins(1);
        Ok(config)
    }
}

fn build(config: &impl Settings) -> Arc<dyn Provider> {
    config.build(Budget::default()).unwrap()
}

fn script(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "tests/providers/clouds", name]
        .iter()
        .collect()
}

/// The findings of a check that do not pass, as one text.
async fn complaints(provider: &dyn Provider, record: &Record) -> String {
    let findings = provider.check_permissions(record).await;
    let bad = findings.iter().filter(|it| it.outcome != RuleOutcome::Pass);
    bad.map(|it| {
        format!(
            "{:?} {}: {}; {}",
            it.outcome, it.subject, it.detail, it.hint
        )
    })
    .collect::<Vec<_>>()
    .join("\n")
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    assert!(
        parts.iter().all(|part| text.contains(part)),
        "{parts:?} in: {text}"
    );
}

macro_rules! tests_of_every_cloud {
    ($fake:ty) => {
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "tier: changed"]
        async fn passes_the_contract_with_requests_that_follow_the_specification() {
            super::proofs::contract::<$fake>().await;
        }

        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "tier: changed"]
        async fn the_official_client_passes_against_the_fake() {
            super::proofs::official_client::<$fake>().await;
        }

        #[tokio::test]
        async fn the_printed_policy_is_enough_and_a_check_changes_nothing() {
            super::proofs::permissions::<$fake>().await;
        }

        #[tokio::test]
        async fn a_missing_zone_is_no_missing_record() {
            super::names::missing_zone::<$fake>().await;
        }

        #[tokio::test(start_paused = true)]
        #[ignore = "tier: changed"]
        async fn an_hour_of_reads_delays_no_failover() {
            super::budget::an_hour::<$fake>().await;
        }

        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "tier: changed"]
        async fn live_nodes_test_the_account_and_fail_over() {
            super::live::failover::<$fake>().await;
        }
    };
}
use tests_of_every_cloud;
