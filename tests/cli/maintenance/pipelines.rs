//! The freezes and drains of pipelines, and of several services.

use quorate::api::cluster::StateReader;

use super::{EU_2, World, file};

#[tokio::test(flavor = "multi_thread")]
async fn two_jobs_with_one_certificate_share_a_drain() {
    let world = World::of([file("app", "")]).await;
    let ask = async |who: &str, line: &str| {
        let words: Vec<_> = line.split(' ').collect();
        world.run_as(who, &words).await
    };
    // Nobody plays the leader, so the server keeps its traffic.
    let server = format!("server VERB {EU_2}");
    for (target, exit) in [("region VERB us", 0), (&server, 14)] {
        let drain = target.replace("VERB", "drain") + " --reason deploy --for 15m --wait 0s";
        let undrain = target.replace("VERB", "undrain");
        ask("pipeline-ada", &drain).await.ends(exit);
        let longer = ask("pipeline-ada", &drain.replace("15m", "20m")).await;
        let longer = longer.ends(exit);
        assert!(!format!("{longer:?}").contains("replaces"), "{longer:?}");
        let first = ask("pipeline-ada", &undrain).await.ends(0);
        first.shows("stays drained");
        let second = ask("pipeline-ada", &undrain).await.ends(0);
        second.shows("is not drained any more");

        ask("admin-ada", &drain).await.ends(exit);
        let refused = ask("pipeline-ada", &undrain).await.ends(3);
        refused.complains("only an operator can change that");
        ask("admin-ada", &undrain).await.ends(0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_freeze_takes_several_services_or_none() {
    let world = World::of(["app", "blog", "shop"].map(|name| file(name, ""))).await;
    let ask = async |line: &str| world.ctl(line).await;
    let frozen = || {
        let mut names = vec![];
        world.fake.with_state(&mut |state, _| {
            let services = state.services().iter();
            let frozen = services.filter(|(_, service)| service.frozen().is_some());
            names = frozen.map(|(name, _)| name.to_string()).collect();
        });
        names.join(" ")
    };

    ask("freeze app shpo --reason storm").await.ends(4);
    ask("freeze app shpo --reason x --for 1m -- true")
        .await
        .ends(4);
    ask("freeze --region ue --reason storm").await.ends(4);
    ask("freeze app --region eu --reason storm").await.ends(2);
    ask("freeze --reason x --for 1m -- true").await.ends(2);
    assert_eq!(frozen(), "");

    let said = ask("freeze shop app --reason storm").await.ends(0);
    said.shows("app, shop: frozen");
    ask("unfreeze app shpo").await.ends(4);
    assert_eq!(frozen(), "app shop");
    ask("freeze --region eu --reason storm").await.ends(0);
    let said = ask("unfreeze app blog").await.ends(0);
    said.shows("app, blog: this ends the freeze by ada");
    assert_eq!(frozen(), "shop");
    ask("unfreeze --region us").await.ends(0);
    assert_eq!(frozen(), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_works_only_for_some_services_has_a_code_of_its_own() {
    let world = World::of(["app", "shop"].map(|name| file(name, ""))).await;
    world.ctl("freeze app --reason storm").await.ends(0);
    let as_pipeline = async |words: &[&str]| world.run_as("pipeline-ada", words).await;
    as_pipeline(&["freeze", "shop", "--reason", "deploy", "--for", "5m"])
        .await
        .ends(0);

    let partly = as_pipeline(&["unfreeze", "app", "shop"]).await.ends(14);
    partly.complains("it is done only for shop");
    as_pipeline(&["unfreeze", "app"]).await.ends(3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_ends_only_when_the_nodes_have_seen_the_restart() {
    let world = World::of([file("app", "")]).await;
    let drain = "region drain us --reason deploy --wait 0s";
    world.ctl(drain).await.ends(0);
    world.fake.report(|_, region| region == "eu");
    let early = world.ctl("region undrain us --wait 1s").await.ends(0);
    early.complains("us is still down for 1 service; `--wait 0s` ends the drain at once");
    early.complains("without a drain, that is an outage");

    world.ctl(drain).await.ends(0);
    world.fake.report(|_, _| true);
    assert_eq!(world.ctl("region undrain us").await.ends(0).err, "");
}
