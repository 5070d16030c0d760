//! Applies a pinned history, and describes the first entry whose result differs.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::cbor::{Bytes, show};
use crate::fixture::{Entry, History, Input};
use crate::machine::Machine;

pub fn from_start(history: &History) -> Result<(), String> {
    replay(Machine::default(), &history.entries, |_| true)
        .map_err(|why| format!("history `{}`, {why}", history.name))
}

pub fn from_snapshots(history: &History) -> Result<(), String> {
    for (i, entry) in history.entries.iter().enumerate() {
        let Some(snapshot) = &entry.snapshot else {
            continue;
        };
        let place = format!(
            "history `{}`: the snapshot of entry {}",
            history.name, entry.index
        );
        let load = || load(snapshot, entry.packed.as_ref()).map_err(|why| format!("{place} {why}"));

        // Hashing takes most of the time. So all hashes are compared only to find where a difference begins.
        let rest = &history.entries[i + 1..];
        if let Err(found) = replay(load()?, rest, |entry| entry.snapshot.is_some()) {
            let first = replay(load()?, rest, |_| true).err().unwrap_or(found);
            return Err(format!("{place} continues until {first}"));
        }
    }
    Ok(())
}

/// Continues from the packed form if there is one, as a node does.
fn load(snapshot: &Bytes, packed: Option<&Bytes>) -> Result<Machine, String> {
    let Some(packed) = packed else {
        return Machine::from_snapshot(snapshot);
    };
    let machine = Machine::from_packed(packed)?;
    let unpacked = machine.snapshot();
    if unpacked != *snapshot {
        return Err(format!(
            "unpacks to another state at {}",
            snapshot.difference(&unpacked)
        ));
    }
    Ok(machine)
}

fn replay(
    mut machine: Machine,
    entries: &[Entry],
    compares_hash: fn(&Entry) -> bool,
) -> Result<(), String> {
    for (i, entry) in entries.iter().enumerate() {
        let fail = |why: String| {
            format!(
                "entry {}: {why}\nthe entry, of term {}: {}",
                entry.index,
                entry.term,
                describe(&entry.input)
            )
        };
        let response = catch_unwind(AssertUnwindSafe(|| machine.apply(entry)))
            .unwrap_or_else(|_| Err("makes the code panic".into()))
            .map_err(|why| fail(format!("it {why}")))?;

        if let (Some(pinned), Some(living)) = (&entry.response, &response)
            && pinned != living
        {
            return Err(fail(format!(
                "the response differs at {}",
                pinned.difference(living)
            )));
        }
        if let Some(pinned) = &entry.state_hash
            && compares_hash(entry)
            && *pinned != machine.hash()
        {
            let hint = compare_next_snapshot(machine, &entries[i..]);
            return Err(fail(format!(
                "the state differs; {}",
                hint.as_deref().unwrap_or("no snapshot shows where")
            )));
        }
    }
    Ok(())
}

/// A hash does not say which field differs, but a later snapshot may. `machine` has applied the first of `entries`.
fn compare_next_snapshot(mut machine: Machine, entries: &[Entry]) -> Option<String> {
    let next = entries.iter().position(|entry| entry.snapshot.is_some())?;
    for entry in &entries[1..=next] {
        machine.apply(entry).ok()?;
    }
    let living = machine.snapshot();
    let pinned = entries[next]
        .snapshot
        .as_ref()
        .filter(|pinned| **pinned != living)?;
    Some(format!(
        "the snapshot of entry {} differs at {}",
        entries[next].index,
        pinned.difference(&living)
    ))
}

fn describe(input: &Input) -> String {
    match input {
        Input::Command(command) => show(&command.to_value()),
        Input::Blank => "a leader's first".into(),
        Input::Voters(voters) => format!("the voters become {voters:?}"),
        Input::Restore { .. } => "a restore".into(),
    }
}
