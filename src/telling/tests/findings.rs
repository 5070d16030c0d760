//! Findings: their weight follows what users get, and their keys stay.

use super::incidents::world::{World, name};
use crate::*;

fn findings(world: &World) -> Vec<(String, Severity)> {
    let all = world.state.findings(&world.state.services()[&name(0)]);
    let shown = all.iter().filter(|it| it.explained_by.is_none());
    shown.map(|it| (it.key(), it.severity())).collect()
}

#[test]
fn a_dead_region_keeps_its_key_and_is_urgent_only_while_it_has_traffic() {
    let mut world = World::pair(1);
    assert_eq!(findings(&world), []);
    let down = |severity| ("region-down/app-0/west".to_owned(), severity);

    world.unwritable.insert(name(0));
    world.kill("west", 0..1);
    world.run(20);
    assert_eq!(findings(&world)[0], down(Severity::Urgent));

    world.unwritable.clear();
    world.run(10);
    assert_eq!(findings(&world)[0], down(Severity::Warning));
}

#[test]
fn each_kind_has_a_known_topic() {
    for kind in FindingKind::all() {
        assert!(
            kind.topic()
                .is_none_or(|topic| NoticeTopic::named(topic.word) == Some(topic)),
            "{kind:?}"
        );
        assert_eq!(FindingKind::named(kind.word()), Some(kind));
    }
}

#[test]
fn each_alert_says_what_it_means_for_users() {
    // Their own words do, or no user is concerned.
    let plain = [
        "high-ttl", "switch", "frozen", "deploy", "drain", "version", "channel",
    ];
    let alerts =
        FindingKind::all().filter(|it| it.topic().is_some() && !plain.contains(&it.word()));
    for kind in alerts {
        let finding = Finding::new(kind, None, "", "");
        let alert = finding.alert("why".to_owned(), std::slice::from_ref(&finding));
        assert!(
            alert.contains("users") && alert.ends_with("; why"),
            "{kind:?}"
        );
    }
}

#[test]
fn an_alert_about_a_record_begins_with_the_harm_that_users_suffer() {
    let mut world = World::pair(1);
    world.unwritable.insert(name(0));
    world.kill("west", 0..1);
    world.run(20);
    let news = world.state.news();
    let text = &news[&quorate_rules::Topic::Stuck(name(0))];
    let harm = "users are sent to a dead region";
    let beginning = format!("app-0: {harm}; a record cannot be read or written: REFUSED");
    assert!(text.starts_with(&beginning), "{text}");

    let end = world
        .state
        .resolved_text(&quorate_rules::Topic::Frozen(Some(name(0))));
    assert!(
        end.ends_with(&format!("allowed again; but {harm}")),
        "{end}"
    );
}
