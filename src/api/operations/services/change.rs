//! One line of a preview.

use std::collections::BTreeMap;

use quorate_rules::{Record, RrSet, Site};

/// What a line of a preview is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// An action that a node lacks.
    Action,
    /// What DNS answers.
    Answer,
    /// A record that no switch changes any more.
    Dropped,
    Failback,
    Fence,
    Heartbeat,
    /// A region or a server that gets traffic too.
    Join,
    Lease,
    /// Whether Quorate writes at all.
    Mode,
    Node,
    Probe,
    /// A record that cannot be read or taken over.
    Record,
    /// What visitors would meet after a failover.
    Setup,
    Switch,
    /// An address that no probe reaches.
    Value,
    Wildcard,
}

impl Subject {
    pub fn word(self) -> &'static str {
        match self {
            Self::Action => "action",
            Self::Answer => "answer",
            Self::Dropped => "dropped",
            Self::Failback => "failback",
            Self::Fence => "fence",
            Self::Heartbeat => "heartbeat",
            Self::Join => "join",
            Self::Lease => "lease",
            Self::Mode => "mode",
            Self::Node => "node",
            Self::Probe => "probe",
            Self::Record => "record",
            Self::Setup => "setup",
            Self::Switch => "switch",
            Self::Value => "value",
            Self::Wildcard => "wildcard",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceChange {
    pub subject: Subject,
    pub record: Option<Record>,
    /// What the record answers now, and afterwards.
    pub old: Option<String>,
    pub new: Option<String>,
    pub detail: String,
    pub hint: Option<String>,
    pub needs_confirmation: bool,
    /// No node could read the record.
    pub is_unread: bool,
    /// A new probe fails at a server that is down already.
    pub is_known_outage: bool,
}

pub(super) fn change(
    subject: Subject,
    record: Option<&Record>,
    detail: String,
    hint: &str,
    needs_confirmation: bool,
) -> ServiceChange {
    ServiceChange {
        subject,
        record: record.cloned(),
        old: None,
        new: None,
        detail,
        hint: (!hint.is_empty()).then(|| hint.to_owned()),
        needs_confirmation,
        is_unread: false,
        is_known_outage: false,
    }
}

/// What a record answers now and later. Traffic moves if it exists and gets other values.
pub(super) fn answer(record: &Record, old: Option<&RrSet>, new: &RrSet) -> ServiceChange {
    let moves = old.is_some_and(|old| old.values != new.values);
    let detail = match old {
        Some(old) if moves => format!("traffic moves: {record}: {old} -> {new}"),
        Some(old) if old != new => format!("{record}: {old} -> {new}"),
        Some(old) => format!("{record} stays at {old}"),
        None => format!("{record} is created: {new}"),
    };
    let (old, new) = (old.map(ToString::to_string), Some(new.to_string()));
    ServiceChange {
        old,
        new,
        ..change(Subject::Answer, Some(record), detail, "", moves)
    }
}

/// `status 503, expected 200 (oslo, paris); timeout (rome)`. Empty without failures.
pub(super) fn by_reason<'a>(failures: impl Iterator<Item = (&'a Site, &'a String)>) -> String {
    let mut sites: BTreeMap<&String, Vec<&str>> = BTreeMap::new();
    for (site, why) in failures {
        sites.entry(why).or_default().push(site.as_str());
    }
    let reasons = sites
        .into_iter()
        .map(|(why, sites)| format!("{why} ({})", sites.join(", ")));
    reasons.collect::<Vec<_>>().join("; ")
}
