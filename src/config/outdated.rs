//! Reads the keys that earlier releases had in a node file.

use std::time::Duration;

use quorate_base::settings::earlier;
use quorate_base::settings::{Table, Value};

/// The `round_trip` of a node. `choose` gets the one that the outdated keys of `[timing]` ask for, which is zero without them.
pub(super) fn round_trip(
    table: &Table<'_, '_>,
    choose: impl FnOnce(Duration) -> Duration,
) -> Duration {
    let heartbeat = table.get_outdated(earlier::HEARTBEAT);
    let election = table.get_outdated(earlier::ELECTION);
    let asked_for = earlier::round_trip(
        heartbeat.as_ref().and_then(Value::duration),
        election.as_ref().and_then(shorter_of_two),
    );
    let round_trip = choose(asked_for);
    for (key, value) in [
        (earlier::HEARTBEAT, heartbeat),
        (earlier::ELECTION, election),
    ] {
        if let Some(value) = value {
            value.warn_outdated(earlier::timing_warning(key, round_trip));
        }
    }
    round_trip
}

fn shorter_of_two(value: &Value<'_, '_>) -> Option<Duration> {
    let items = value.items("a list of two durations");
    let [first, second] = items.as_slice() else {
        if value.raw().is_array() {
            value.refuse("this is not a list of two durations", None);
        }
        return None;
    };
    first
        .duration()
        .zip(second.duration())
        .map(|(first, second)| first.min(second))
}
