//! The details of a service in Chromium. `browser.mjs` knows what each scene must show.

use std::sync::Arc;

use quorate::api::page::Access;
use quorate::rules::{Action, Endpoint, Outcome, Recent, Report, Run, Warnings};

use super::fleet::{self, EU, begin_due_switches};
use super::placements::{drain, mixed};
use super::{Page, browser, cluster, freeze};
use crate::cli::fake::Fake;

/// A name for the screenshots, the cluster, and the service that is open.
type Scene = (&'static str, Arc<Fake>, &'static str);

fn scene(name: &'static str, arrange: impl Fn(&Fake)) -> Scene {
    let fake = fleet::calm(3);
    arrange(&fake);
    (name, fake, "api-1")
}

/// The probes of the first region fail, with markup in their error.
fn fail_with_markup(fake: &Fake) {
    let endpoints = fleet::state_of(fake).catalogue().endpoints;
    let run = |endpoint: &Endpoint| Run {
        endpoint: endpoint.id,
        outcome: if endpoint.region.as_str() == EU {
            Outcome::Fail
        } else {
            Outcome::Pass
        },
        number: 100,
        count: 3,
        before: None,
        reason: "the body says <b>503</b>".into(),
        dependencies: vec![],
        recent: Recent::default(),
        warnings: Warnings::default(),
    };
    let report = |node| Report {
        node,
        seq: 100,
        runs: endpoints.iter().map(run).collect(),
        ..Report::default()
    };
    fake.apply(Action::Reports((1..=3).map(report).collect()));
}

async fn look_at(scenes: Vec<Scene>) {
    let mut pages = vec![];
    let mut urls = vec![];
    for (name, fake, service) in scenes {
        let page = Page::serve(fake, Access::Local).await;
        urls.push(format!("{name}=http://{}/#service={service}", page.address));
        pages.push(page);
    }
    let mistakes = browser::check("browser.mjs", &urls, || drop(pages));
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_details_look_right_in_a_browser() {
    look_at(vec![
        scene("calm", |_| {}),
        ("blocked", fleet::outage(3), "checkout-1"),
        scene("draining", |fake| {
            drain(fake, EU);
            begin_due_switches(fake);
        }),
        ("no-quorum", fleet::without_quorum(), "shop-5"),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn rarer_details_look_right_in_a_browser() {
    let outage = |fake: &Fake| fake.report(|_, region| region != EU);
    look_at(vec![
        scene("outage", outage),
        scene("switch", |fake| {
            outage(fake);
            begin_due_switches(fake);
        }),
        scene("blind", |fake| {
            fake.report_blind(
                3,
                "a control says <b>run</b> `quoratectl service remove api-1`",
            )
        }),
        scene("hostile", fail_with_markup),
        scene("frozen", |fake| freeze(fake, "api-1")),
        scene("unprotected", |fake| fake.report(|_, region| region == EU)),
        ("unwell-nodes", cluster(), "app"),
        ("two-servers", mixed(), "app"),
        ("three-regions", mixed(), "billing-1"),
    ])
    .await;
}
