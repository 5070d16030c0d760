//! Since format 2, the store of a release has work that is half done. Today's programs see it, and finish it.
//!
//! `capture_stored/format_2_stories.py` says how each situation came about.

use quorate::core::{Action, ActionAnswer, Response, RuleOutcome, StepReport};
use serde_json::{Value, json};

use super::stored::{ask, offline, open, serve, text, unpack};
use super::{RELEASES, has_format_1};
use crate::cli::World;

/// The endings of the names of services: the snapshot has the early ones, and the log after it the late ones.
const ERAS: [&str; 2] = ["early", "late"];

/// Today's servers with the store of each such release.
async fn worlds() -> Vec<World> {
    let mut worlds = vec![];
    for release in RELEASES
        .into_iter()
        .filter(|release| !has_format_1(release))
    {
        worlds.push(serve(&open(unpack(release, "").path()).await).await);
    }
    assert!(!worlds.is_empty());
    worlds
}

async fn verdict(world: &World, service: &str) -> Value {
    ask(world, &["verdict", "get", service]).await["verdict"].take()
}

async fn newest_switch(world: &World, service: &str) -> Value {
    ask(world, &["switch", "list", service]).await["switches"][0].take()
}

#[track_caller]
fn find<'a>(list: &'a Value, key: &str, wanted: &str) -> &'a Value {
    let found = list
        .as_array()
        .unwrap()
        .iter()
        .find(|item| item[key] == wanted);
    found.unwrap_or_else(|| panic!("no {key} is {wanted} in {list}"))
}

/// Plays the leader for the steps of one switch.
struct Steps<'a> {
    world: &'a World,
    service: String,
}

impl Steps<'_> {
    async fn report(&self, report: StepReport) -> Response {
        let epoch = newest_switch(self.world, &self.service).await["epoch"].take();
        self.world.fake.apply(Action::Step {
            service: self.service.parse().unwrap(),
            epoch: serde_json::from_value(epoch).unwrap(),
            report,
        })
    }

    /// A new leader also starts a step again that was under way.
    async fn run(&self, step: &str) {
        let started = StepReport::Started(step.parse().unwrap());
        assert_eq!(self.report(started).await, Response::Done, "{step}");

        let switch = newest_switch(self.world, &self.service).await;
        let attempts = find(&switch["steps"], "name", step)["attempts"].clone();
        let ended = StepReport::Ended {
            step: step.parse().unwrap(),
            attempt: serde_json::from_value(attempts).unwrap(),
            answer: ActionAnswer {
                outcome: RuleOutcome::Pass,
                detail: String::new(),
                lag: None,
            },
        };
        assert_eq!(self.report(ended).await, Response::Done, "{step}");
    }

    async fn finish_from_promotion(&self) {
        self.run("promote").await;
        self.world.fake.settle(&self.service);
        self.run("purge").await;
        assert_eq!(
            newest_switch(self.world, &self.service).await["status"],
            "observed"
        );
        assert_eq!(
            verdict(self.world, &self.service).await["active_region"],
            "east"
        );
    }
}

#[tokio::test]
async fn a_store_has_several_active_regions_a_dropped_address_a_drain_and_incidents() {
    for world in worlds().await {
        let regions = ask(&world, &["region", "list"]).await;
        for era in ERAS {
            let everywhere = format!("everywhere-{era}");
            assert_eq!(
                verdict(&world, &everywhere).await["active_regions"],
                json!(["west", "east"])
            );

            let servers = verdict(&world, &format!("servers-{era}")).await;
            assert_eq!(servers["active_region"], "west");
            assert_eq!(
                servers["regions"][0]["dropped_addresses"],
                json!(["192.0.2.11"])
            );

            let drain = &find(&regions["regions"], "region", &format!("south-{era}"))["drain"];
            assert_eq!(drain["reason"], "new routers");
            assert_eq!(drain["ends_in_ms"].is_u64(), era == "late");

            let open = ask(&world, &["history", "incidents", "--service", &everywhere]).await;
            assert!(find(&open["incidents"], "region", "north")["ended_at"].is_null());
        }
        let ended = ask(&world, &["history", "incidents", "--service", "app"]).await;
        assert!(find(&ended["incidents"], "region", "west")["ended_at"].is_string());
    }
}

#[tokio::test]
async fn a_waiting_approval_and_a_step_under_way_are_finished_with_valid_evidence() {
    for world in &worlds().await {
        for era in ERAS {
            let asking = Steps {
                world,
                service: format!("asking-{era}"),
            };
            assert_eq!(
                verdict(world, &asking.service).await["step_progress"]["held_by"],
                "approval"
            );
            ask(world, &["switch", "approve", &asking.service]).await;
            asking.run("fence").await;
            asking.finish_from_promotion().await;
        }
        for era in ERAS {
            let promoting = Steps {
                world,
                service: format!("promoting-{era}"),
            };
            let progress = &verdict(world, &promoting.service).await["step_progress"];
            assert_eq!(progress["is_fenced"], true);
            assert_eq!(
                find(&progress["switch"]["steps"], "name", "promote")["status"],
                "running"
            );
            promoting.finish_from_promotion().await;
        }

        let dir = tempfile::tempdir().unwrap();
        let evidence = dir.path().join("evidence.json");
        ask(world, &["history", "evidence", "--out", text(&evidence)]).await;
        offline(&["history", "verify", text(&evidence)]).await;
    }
}
