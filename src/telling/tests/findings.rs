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
fn each_kind_is_in_the_manual_and_has_a_known_topic() {
    let manual = include_str!("../../../deploy/guide/findings.md");
    for kind in FindingKind::all() {
        assert!(manual.contains(&format!("`{}`", kind.word())), "{kind:?}");
        assert!(
            kind.topic()
                .is_none_or(|topic| NoticeTopic::named(topic.word) == Some(topic)),
            "{kind:?}"
        );
        assert_eq!(FindingKind::named(kind.word()), Some(kind));
    }
}
