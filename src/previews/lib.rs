//! The holds that a change ends and the moves that follow it, in words. `quoratectl` and the status page show the same ones.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use quorate_proto::v1::{ComingMove, Consequences, Hold};
use quorate_rules::{human_duration, name_some, printable};

/// How many services that need no attention are named in a line.
pub const NAMED_SERVICES: usize = 8;

/// One line for all services that had the same hold, and one for all that move alike.
pub fn describe(consequences: &Consequences) -> String {
    let mut lines = describe_holds(&consequences.ended, |hold| match &hold.replaced_by {
        Some(new) => format!("this replaces {} with {new}", hold.detail),
        None => format!("this ends {}", hold.detail),
    });
    lines.extend(describe_holds(&consequences.remaining, |hold| {
        format!("still held by {}", hold.detail)
    }));

    let mut groups: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for coming in &consequences.moves {
        let seconds = coming.due_in_ms.div_ceil(1_000);
        let holds_it =
            |hold: &Hold| hold.kind == "rule" && hold.service.as_ref() == Some(&coming.service);
        let when = if seconds == 0 && consequences.remaining.iter().any(holds_it) {
            "once that no longer holds it".to_owned()
        } else {
            describe_wait(coming, seconds)
        };
        groups
            .entry((
                seconds,
                when,
                &coming.placement,
                &coming.cause,
                &coming.added_addresses,
            ))
            .or_default()
            .push(&coming.service);
    }
    for ((_, when, placement, cause, added), services) in groups {
        let servers = if added.is_empty() {
            String::new()
        } else {
            format!(", which adds {}", added.join(", "))
        };
        lines.push(format!(
            "{}: traffic then goes to {placement} {when} ({cause}){servers}",
            services.join(", ")
        ));
    }
    lines
        .iter()
        .flat_map(|line| ["  ".to_owned(), printable(line), "\n".to_owned()])
        .collect()
}

/// Each sentence once, in the order of its first hold.
fn describe_holds(holds: &[Hold], word: impl Fn(&Hold) -> String) -> Vec<String> {
    let mut sentences = vec![];
    let mut owners: HashMap<String, Vec<&str>> = HashMap::new();
    for hold in holds {
        let sentence = word(hold);
        if !owners.contains_key(&sentence) {
            sentences.push(sentence.clone());
        }
        owners.entry(sentence).or_default().push(owner(hold));
    }
    let line = |sentence| {
        format!(
            "{}: {sentence}",
            name_some(&owners[sentence], NAMED_SERVICES)
        )
    };
    sentences.iter().map(line).collect()
}

fn describe_wait(coming: &ComingMove, seconds: u64) -> String {
    let time = human_duration(Duration::from_secs(seconds));
    let steps = if coming.needs_approval {
        "its steps, which wait for your approval"
    } else {
        "its steps"
    };
    match (seconds, coming.has_steps) {
        (0, false) => "at once".to_owned(),
        (0, true) => format!("after {steps}"),
        (_, false) => format!("in {time}"),
        (_, true) => format!("after {time} and {steps}"),
    }
}

fn owner(hold: &Hold) -> &str {
    hold.service.as_deref().unwrap_or("the cluster")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_that_a_rule_holds_does_not_come_at_once() {
        let coming = |service: &str| ComingMove {
            service: service.to_owned(),
            placement: "us".to_owned(),
            cause: "failover".to_owned(),
            ..ComingMove::default()
        };
        let text = describe(&Consequences {
            remaining: vec![Hold {
                kind: "rule".to_owned(),
                service: Some("app".to_owned()),
                ..Hold::default()
            }],
            moves: vec![coming("app"), coming("shop")],
            ..Consequences::default()
        });
        assert!(text.contains("app: traffic then goes to us once that no longer holds it"));
        assert!(text.contains("shop: traffic then goes to us at once"));
    }
}
