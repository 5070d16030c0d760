//! The contract for all providers. They run against a real server, or against a fake that an independent client passes,
//! too. The result is a table in the log of the test.
//!
//! A new provider adds a file with a [`contract::Subject`], and a line to `contracts!`. Tests of its own
//! features are in the same file. `tests/run.sh providers` runs all of them.

mod book;
mod budget;
mod careless;
mod cases;
mod changes;
mod check_cost;
mod contract;
mod no_proof;
mod odd_answers;
mod over_http;
mod scratch;
mod table;

mod accelerator;
mod cloudflare;
mod cloudflare_pools;
mod clouds;
mod exec;
mod iplb;
mod lexicon;
mod ovh;
mod ovh_zone;
mod powerdns;
mod rfc2136;
mod route53;
mod route53_checks;
mod route53_protections;
mod webhook;

use cases::CASES;
use contract::{Outcome, Subject};

/// Each provider has a test of its own, so that its name selects it.
macro_rules! contracts {
    ($($(#[$attribute:meta])* $test:ident: $subject:expr,)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        $(#[$attribute])*
        async fn $test() {
            run_contract($subject).await;
        }
    )*};
}

// One provider of each grade always runs.
contracts! {
    rfc2136_at_bind_passes_every_case: rfc2136::bind().await,
    cloudflare_passes_every_case: cloudflare::subject().await,
    ovh_passes_every_case: ovh::subject().await,
    #[ignore = "tier: changed"]
    accelerator_passes_every_case: accelerator::subject().await,
    #[ignore = "tier: changed"]
    cloudflare_pools_passes_every_case: cloudflare_pools::subject().await,
    #[ignore = "tier: changed"]
    iplb_passes_every_case: iplb::subject().await,
    #[ignore = "tier: changed"]
    powerdns_passes_every_case: powerdns::subject().await,
    #[ignore = "tier: changed"]
    route53_passes_every_case: route53::subject().await,
    #[ignore = "tier: changed"]
    webhook_passes_every_case: webhook::subject().await,
    #[ignore = "tier: changed"]
    exec_passes_every_case: exec::subject(),
    #[ignore = "tier: changed"]
    rfc2136_at_knot_passes_every_case: rfc2136::knot().await,
    #[ignore = "tier: changed"]
    rfc2136_at_pdns_passes_every_case: rfc2136::powerdns().await,
}

/// Tests a provider, if its server is installed.
async fn run_contract(subject: Option<Box<dyn Subject>>) {
    if let Some(subject) = subject {
        table::conclude(&[contract::run(subject.as_ref(), CASES).await]);
    }
}

/// A provider that ignores the expected reading must fail. It passes only the stale writes whose epoch
/// is too old: the order of epochs refuses those, not the condition.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_contract_finds_a_provider_that_checks_nothing() {
    let Some(subject) = rfc2136::bind().await else {
        return;
    };
    let cases: Vec<_> = CASES
        .iter()
        .copied()
        .filter(|(_, case)| !case.is_trouble())
        .collect();
    let column = contract::run(&careless::Unconditional(subject), &cases).await;
    let outcomes = cases.iter().map(|(title, _)| *title).zip(&column.outcomes);
    let failed: Vec<_> = outcomes
        .filter(|(_, outcome)| matches!(outcome, Outcome::Failed(_)))
        .map(|(title, _)| title)
        .collect();
    for wanted in [
        "stale: the old reading",
        "stale: only the fence moved",
        "stale: only the values moved",
        "duplicate",
    ] {
        assert!(
            failed.contains(&wanted),
            "{wanted} passes without a condition; these fail: {failed:?}"
        );
    }
    println!(
        "TABLE: a provider without a condition fails {} cases: {}",
        failed.len(),
        failed.join("; ")
    );
}
