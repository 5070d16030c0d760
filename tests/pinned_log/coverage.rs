//! What a history reaches, read from its bytes alone, and what a log must reach.

use std::collections::BTreeSet;

use ciborium::Value;

use crate::fixture::{History, Input};

/// Variants and fields have the names that they are stored under: `R` is `Reports`, and `G` is `ReplicationSamples`.
const REQUIRED: &[(&str, &str)] = &[
    ("input", "Blank Restore"),
    ("voters", "1 3 5"),
    ("command", "Audited"),
    (
        "accepted",
        "Tick R ApplyService RemoveService Authorise Written Observed Stalled Drift Freeze Unfreeze \
         MembershipChangeStarted MembershipChangeEnded G Revoke Reinstate NoticeBegins NoticeEnds Rollout \
         NoticesDelivered Delivery BeginLeaseWait ProviderTestStarted ProviderTestEnded Drain Undrain FreezeFor \
         Notices Step Intervene Gate Watchdog LeaseShortened",
    ),
    // `Revise` comes from `ApplyService`, so only the state shows it.
    (
        "accepted Authorise",
        "Adopt Failover Failback Manual Abort Rollout TakeBack Practice Withdraw Outside Restore Degraded \
         Leave Join Addresses Drain",
    ),
    ("accepted Authorise Leave", "Down Degraded Drained"),
    ("accepted Authorise Practice", "false true"),
    ("accepted Rollout", "Start Pause Resume Complete Guard"),
    ("accepted Step", "Proceed Started Ended"),
    ("accepted Intervene", "Approve Retry Skip"),
    // `apply` never returns `TooLong` or `RolloutUnderWay`.
    (
        "Refused",
        "NoService NoRegion Epoch AlreadyActive NotOpen SwitchOpen ActiveRegionRemoved Restored Adopted \
         TooManyEndpoints NothingToAbort NothingToGoBackTo RecordConflict Unconfirmed UnderWay ImpossibleTime \
         IsMember TooManyRevocations ObserveOnly NoRollout WouldFailBack WayBackDown WayBackRemoved \
         StepsWithoutRecords RolloutRunning UnknownRegion ActiveActive RestoreUnconfirmed NotDue WayBackDrained",
    ),
    (
        "Refused Steps",
        "NoSteps NotFailed NotCurrent Pending Promoted HasSteps Unconfirmed",
    ),
    (
        "Refused Rule",
        "active-down candidate-up frozen steady drift failback window gate:dynamodb-replica gate:dynamodb-lag \
         active-degraded candidate-clean drained min-active gate:action",
    ),
    (
        "state",
        "Revise beside dropped share simulated without_records anchor excursion pending replaced writer_lease \
         longer_leases approval shut_out replaces fence_ahead first_relapses held_by moves Outage People \
         PartlyUp LastResort HeldLongEnough LeaseEnded SparedBy NoWatchdog SkippedInOutage LossAfterFence \
         LossUntilFence",
    ),
    ("flapping", "1 2 3"),
];

pub fn required() -> BTreeSet<String> {
    REQUIRED
        .iter()
        .flat_map(|(kind, words)| words.split(' ').map(move |word| format!("{kind} {word}")))
        .collect()
}

pub fn reached_by(history: &History) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    for entry in &history.entries {
        match &entry.input {
            Input::Command(command) => {
                let response = entry.response.as_ref().unwrap().to_value();
                facts.extend(facts_of_command(&command.to_value(), &response));
            }
            Input::Blank => facts.extend(["input Blank".into()]),
            Input::Voters(voters) => facts.extend([format!("voters {}", voters.len())]),
            Input::Restore { .. } => facts.extend(["input Restore".into()]),
        }
        if let Some(snapshot) = &entry.snapshot {
            let state = snapshot.to_value();
            let mut words = BTreeSet::new();
            collect_words(&state, &mut words);
            facts.extend(words.iter().map(|word| format!("state {word}")));
        }
    }
    facts
}

fn facts_of_command(command: &Value, response: &Value) -> Vec<String> {
    let action = field(command, "a").unwrap();
    let mut facts = vec![format!("command {}", variants(action)[0])];
    let action = field(action, "Audited")
        .and_then(|audited| field(audited, "action"))
        .unwrap_or(action);
    let asked = variants(action);
    let answered = variants(response);

    facts.push(format!(
        "{} gets {}",
        asked.join(" "),
        answered[..answered.len().min(3)].join(" ")
    ));
    let path = match answered[0] {
        "Refused" | "Unchanged" => answered,
        _ => [vec!["accepted"], asked].concat(),
    };
    facts.extend((2..=path.len()).map(|length| path[..length].join(" ")));

    let switches = ["Refused", "Rule", "detail", "values", "switches"]
        .into_iter()
        .try_fold(response, field);
    if let Some(Value::Integer(switches)) = switches {
        facts.push(format!("flapping {}", i128::from(*switches)));
    }
    facts
}

/// A variant and those inside it, such as `Authorise Leave Down`.
fn variants(value: &Value) -> Vec<&str> {
    const SELECTORS: [&str; 12] = [
        "kind",
        "values",
        "cause",
        "why",
        "is_return",
        "change",
        "report",
        "intervention",
        "rule",
        "detail",
        "text",
        "age",
    ];
    match value {
        Value::Text(name) if is_variant(name) => vec![name],
        Value::Bool(true) => vec!["true"],
        Value::Bool(false) => vec!["false"],
        Value::Map(fields) => {
            let mut path = vec![];
            for (key, inner) in fields {
                match key.as_text() {
                    Some("rule") => path.extend(inner.as_text()),
                    Some(name) if is_variant(name) => {
                        path.extend([vec![name], variants(inner)].concat())
                    }
                    Some(name) if SELECTORS.contains(&name) => path.extend(variants(inner)),
                    _ => {}
                }
            }
            path
        }
        _ => vec![],
    }
}

/// The variants, and the names of the fields that are not empty.
fn collect_words<'v>(value: &'v Value, words: &mut BTreeSet<&'v str>) {
    match value {
        Value::Text(name) if is_variant(name) => words.extend([name.as_str()]),
        Value::Array(items) => items.iter().for_each(|item| collect_words(item, words)),
        Value::Map(fields) => {
            for (key, inner) in fields {
                let is_empty = matches!(inner, Value::Null | Value::Bool(false))
                    || inner.as_array().is_some_and(Vec::is_empty);
                if !is_empty {
                    words.extend(key.as_text().filter(|name| is_identifier(name)));
                    collect_words(inner, words);
                }
            }
        }
        _ => {}
    }
}

fn is_identifier(text: &str) -> bool {
    text.bytes()
        .all(|byte| byte.is_ascii_alphabetic() || byte == b'_')
}

fn is_variant(text: &str) -> bool {
    text.starts_with(char::is_uppercase) && is_identifier(text)
}

fn field<'v>(value: &'v Value, name: &str) -> Option<&'v Value> {
    let (_, found) = value
        .as_map()?
        .iter()
        .find(|(key, _)| key.as_text() == Some(name))?;
    Some(found)
}
