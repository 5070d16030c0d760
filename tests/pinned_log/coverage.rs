//! What a history reaches, read from its bytes alone, and what a log must reach.

use std::collections::BTreeSet;

use ciborium::Value;

use crate::cbor::Bytes;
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

/// What version 1 has added. A log of that version must also reach all of [`REQUIRED`] under its own rules.
const ADDED_BY_V1: &[(&str, &str)] = &[
    (
        "accepted",
        "WatchdogReport Upkeep DrainServer UndrainServer TtlFound",
    ),
    ("accepted Authorise", "DrainServer Spread Short"),
    ("accepted Authorise Leave", "Short"),
    ("accepted Step", "Checked"),
    ("accepted Upkeep", "Pause Resume Forget"),
    ("RaiseVersion gets", "Unchanged"),
    ("Refused", "UnknownServer WayBackLacksServers"),
    (
        "Refused Upkeep",
        "NoLeaseWait Pending NobodyToPause Unconfirmed NotListed Running",
    ),
    ("Refused Rule drift", "SkipsSteps"),
    ("Refused Rule candidate-clean", "FewServers"),
    // The keys of service files.
    (
        "carries",
        "service.dns policy.spreads_overload check.Database",
    ),
    // `t.f` are the streaks of a report, `f.x` is the end of one, `i.h` is an inherited heartbeat, and `h.g` is its gap.
    (
        "carries",
        "Manual.is_outage reports.HighTtl Notices.Swept topic.Planned topic.Finding topic.NoWrites topic.Watchdog \
         topic.WatchdogCertificate topic.ServerDrain topic.Overload t.f f.x i.h h.g",
    ),
    // Placement.
    (
        "state",
        "rules_version server_drains drained_servers absent is_stopgap falls is_under_load All ServerDrained MissesServer \
         InSpiteOf ServerNotDrained ServerLastResort ServerDegraded Flapping DrainedInWindow",
    ),
    // Watchdogs.
    (
        "state",
        "roster pause last_commit fault preflight Passed awaits_commit",
    ),
    ("state preflight", "Passed Failed Skipped"),
    // Incidents, heartbeats and TTLs.
    (
        "state",
        "caches found witnesses horizon ledgers spells standstills waves tolls casualties is_worked_around Server \
         trail timeline high_ttl",
    ),
    // Notices, and what DNS answers.
    (
        "state",
        "keyed_above repeats restored inherited swept Right Unattributed Incomplete Wrong",
    ),
    ("snapshot", "packed"),
];

/// How a log must get from version 0 to version 1.
const REQUIRED_OF_RAISES: &[(&str, &str)] = &[
    ("raises", "new audited"),
    (
        "raise meets",
        "open pending rollout excursion frozen unconfirmed drained watchdogs gate_readings replication_samples \
         freeze revocations notices",
    ),
    ("raise meets placement", "beside dropped share"),
    (
        "raise meets open",
        "Failover Manual Rollout Drain Addresses",
    ),
    ("raise meets writer", "Untouched Fenced Promoted"),
];

/// A fact counts only for the rules that applied its entry.
pub fn in_version(version: u32, fact: &str) -> String {
    format!("version {version}: {fact}")
}

/// What the log of a release with this cluster version must reach.
pub fn required(version: u32) -> BTreeSet<String> {
    let mut tables = vec![(version, REQUIRED)];
    if version >= 1 {
        tables.extend([(version, ADDED_BY_V1), (0, REQUIRED_OF_RAISES)]);
    }
    let mut facts = BTreeSet::new();
    for (version, table) in tables {
        for (kind, words) in table {
            let to_fact = |word| in_version(version, &format!("{kind} {word}"));
            facts.extend(words.split(' ').map(to_fact));
        }
    }
    facts
}

pub fn reached_by(history: &History) -> BTreeSet<String> {
    let mut reached = BTreeSet::new();
    let mut version = 0;
    let mut state_before = None;
    for entry in &history.entries {
        let mut facts = vec![];
        let mut raised = None;
        match &entry.input {
            Input::Command(command) => {
                let command = command.to_value();
                let action = field(&command, "a").unwrap();
                let response = entry.response.as_ref().unwrap().to_value();
                facts = facts_of_command(action, &response);
                raised = raised_version(action, &response);
                if raised.is_some() {
                    facts.extend(facts_of_raise(action, state_before.as_ref()));
                }
            }
            Input::Blank => facts.push("input Blank".into()),
            Input::Voters(voters) => facts.push(format!("voters {}", voters.len())),
            Input::Restore { .. } => facts.push("input Restore".into()),
        }
        state_before = entry.snapshot.as_ref().map(Bytes::to_value);
        facts.extend(state_before.iter().flat_map(facts_of_state));
        facts.extend(entry.packed.iter().map(|_| "snapshot packed".into()));

        reached.extend(facts.iter().map(|fact| in_version(version, fact)));
        version = raised.unwrap_or(version);
    }
    reached
}

fn facts_of_state(state: &Value) -> Vec<String> {
    let mut words = BTreeSet::new();
    visit_words("", state, &mut |parent, word| {
        words.insert(("", word));
        // Steps have a `Failed` and a `Skipped` too.
        if parent == "preflight" {
            words.insert(("preflight ", word));
        }
    });
    let to_fact = |(parent, word)| format!("state {parent}{word}");
    words.into_iter().map(to_fact).collect()
}

fn raised_version(action: &Value, response: &Value) -> Option<u32> {
    let number = descend(without_audit(action), &["RaiseVersion", "number"])?;
    (response.as_text() == Some("Done")).then(|| number.deserialized().unwrap())
}

/// The work that is under way when the version is raised. Only a snapshot of the entry before can show it.
fn facts_of_raise(action: &Value, state: Option<&Value>) -> Vec<String> {
    let mut facts = vec!["raises the version".to_owned()];
    facts.extend(field(action, "Audited").map(|_| "raises audited".into()));
    let Some(state) = state else {
        return facts;
    };
    let services = field(state, "services").and_then(Value::as_map).unwrap();
    if services.is_empty() {
        facts.push("raises new".into());
    }

    let mut met: Vec<_> = filled_fields(state)
        .map(|(name, _)| name.to_owned())
        .collect();
    for (_, service) in services {
        met.extend(filled_fields(service).map(|(name, _)| name.to_owned()));
        let placement = field(service, "placement")
            .into_iter()
            .flat_map(filled_fields);
        met.extend(placement.map(|(name, _)| format!("placement {name}")));
        for (kind, path) in [
            ("open", ["open", "cause"].as_slice()),
            ("pending", &["pending", "switch", "cause"]),
            ("writer", &["pending", "writer"]),
        ] {
            met.extend(
                descend(service, path).map(|found| format!("{kind} {}", variants(found)[0])),
            );
        }
    }
    facts.extend(met.iter().map(|what| format!("raise meets {what}")));
    facts
}

fn without_audit(action: &Value) -> &Value {
    descend(action, &["Audited", "action"]).unwrap_or(action)
}

fn facts_of_command(action: &Value, response: &Value) -> Vec<String> {
    let mut facts = vec![format!("command {}", variants(action)[0])];
    let action = without_audit(action);
    let asked = variants(action);
    let answered = variants(response);

    facts.push(format!(
        "{} gets {}",
        asked.join(" "),
        answered[..answered.len().min(3)].join(" ")
    ));
    if answered[0] != "Refused" {
        visit_words("", action, &mut |parent, word| {
            facts.push(format!("carries {parent}.{word}"));
        });
    }
    let path = match answered[0] {
        "Refused" | "Unchanged" => answered,
        _ => [vec!["accepted"], asked].concat(),
    };
    facts.extend((2..=path.len()).map(|length| path[..length].join(" ")));

    let switches = descend(
        response,
        &["Refused", "Rule", "detail", "values", "switches"],
    );
    if let Some(Value::Integer(switches)) = switches {
        facts.push(format!("flapping {}", i128::from(*switches)));
    }
    facts
}

/// A variant and those inside it, such as `Authorise Leave Down`.
fn variants(value: &Value) -> Vec<&str> {
    const SELECTORS: [&str; 13] = [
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
        "upkeep",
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

/// Visits the variants and the names of the fields that are not empty, each with the name above it.
fn visit_words<'v>(parent: &'v str, value: &'v Value, visit: &mut impl FnMut(&'v str, &'v str)) {
    match value {
        Value::Text(name) if is_variant(name) => visit(parent, name),
        Value::Array(items) => items
            .iter()
            .for_each(|item| visit_words(parent, item, visit)),
        Value::Map(fields) => {
            for (key, inner) in fields.iter().filter(|(_, inner)| !is_empty(inner)) {
                let name = key.as_text().filter(|name| is_identifier(name));
                if let Some(name) = name {
                    visit(parent, name);
                }
                visit_words(name.unwrap_or(parent), inner, visit);
            }
        }
        _ => {}
    }
}

fn is_empty(value: &Value) -> bool {
    matches!(value, Value::Null | Value::Bool(false)) || value.as_array().is_some_and(Vec::is_empty)
}

fn filled_fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let fields = value.as_map().into_iter().flatten();
    fields
        .filter(|(_, inner)| !is_empty(inner))
        .filter_map(|(key, inner)| Some((key.as_text()?, inner)))
}

fn descend<'v>(value: &'v Value, path: &[&str]) -> Option<&'v Value> {
    path.iter().copied().try_fold(value, field)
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
