//! The consequences of a command, across its preview and its calls.

use std::collections::HashSet;

pub use quorate_previews::describe;
use quorate_proto::v1::{ComingMove, Consequences};

/// Adds those of a further service.
pub fn append(all: &mut Consequences, mut own: Consequences) {
    // Each answer names the holds of the whole cluster.
    own.remaining
        .retain(|hold| hold.service.is_some() || !all.remaining.contains(hold));
    all.ended.append(&mut own.ended);
    all.remaining.append(&mut own.remaining);
    all.moves.append(&mut own.moves);
}

/// Takes out what a plan has shown already. Waits have run on since then.
pub fn omit(consequences: &mut Consequences, shown: Option<&Consequences>) {
    let Some(shown) = shown else { return };
    let ended: HashSet<_> = shown.ended.iter().collect();
    consequences.ended.retain(|hold| !ended.contains(hold));

    let key = |coming: &ComingMove| (coming.service.clone(), coming.placement.clone());
    let moves: HashSet<_> = shown.moves.iter().map(key).collect();
    consequences
        .moves
        .retain(|coming| !moves.contains(&key(coming)));
}

/// Replaces what a preview has shown with what the change did. Returns the lines that the preview lacked.
pub fn update(shown: &mut Option<Consequences>, actual: Option<Consequences>) -> String {
    let mut news = actual.clone().unwrap_or_default();
    omit(&mut news, shown.as_ref());
    *shown = actual;
    describe(&news)
}
