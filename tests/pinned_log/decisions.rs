//! Applies a pinned history to the rules alone. No change of the telling can make this fail.

use quorate_rules::{Action, Command, Position, Stamp, State};

use crate::cbor::Bytes;
use crate::fixture::{Entry, History, Input};

pub fn by_the_rules(history: &History) -> Result<(), String> {
    let mut state = State::default();
    for entry in &history.entries {
        follow(&mut state, entry)
            .map_err(|why| format!("history `{}`, entry {}: {why}", history.name, entry.index))?;
    }
    Ok(())
}

fn follow(state: &mut State, entry: &Entry) -> Result<(), String> {
    let Entry { term, index, .. } = *entry;
    let position = Position { term, index };
    match &entry.input {
        Input::Command(command) => {
            let command: Command = command.decode()?;
            let response = Bytes::encode(&state.apply(position, &command));
            if !is_for_the_telling(&command.action) && entry.response != Some(response) {
                return Err("the response differs".into());
            }
        }
        Input::Blank => state.enter_term(position),
        Input::Voters(voters) => state.set_voters(position, Bytes::encode(voters).decode()?),
        Input::Restore {
            wall,
            actor,
            audited,
        } => {
            let stamp = Stamp {
                at: state.log_time(),
                wall: *wall,
                term,
                index,
            };
            state.restore(
                state.next_incarnation(*wall),
                stamp,
                &actor.decode()?,
                audited.decode()?,
            );
        }
    }

    let Some(snapshot) = &entry.snapshot else {
        return Ok(());
    };
    let [pinned, living] = [snapshot.decode()?, state.clone()]
        .map(|state| Bytes::encode(&without_removed_regions(state)));
    if pinned == living {
        Ok(())
    } else {
        Err(format!(
            "the rules differ at {}",
            pinned.difference(&living)
        ))
    }
}

fn is_for_the_telling(action: &Action) -> bool {
    matches!(
        action.inner(),
        Action::NoticeBegins { .. }
            | Action::NoticeEnds { .. }
            | Action::Notices(_)
            | Action::NoticesDelivered { .. }
            | Action::TtlFound { .. }
    )
}

/// The released versions keep their ledgers as long as their incidents.
fn without_removed_regions(mut state: State) -> State {
    for (service, outages) in &state.outages().services.clone() {
        for region in outages.ledgers.keys() {
            state.forget_removed_region(service, region);
        }
    }
    state
}
