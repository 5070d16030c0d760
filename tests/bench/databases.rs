//! What a fence costs a database, and for how long a switch pauses its writes.
//!
//! `BENCH_DATABASES=commits` or `pauses` measures only that.

mod commits;
mod pauses;

use crate::table::Table;

pub fn measure(table: &mut Table, rounds: u32) {
    let only = std::env::var("BENCH_DATABASES").unwrap_or_default();
    if only != "pauses" {
        commits::measure(table, rounds);
    }
    if only != "commits" {
        // A round is long, and timers decide its figures.
        pauses::measure(table, rounds.div_ceil(2));
    }
}
