//! What an action is asked. Programs get it as JSON and as variables, HTTP calls as their body and as placeholders.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use quorate_rules::{ActionCall, ClusterId, millis};

/// Each field with an example, with which templates are tried when they are read.
pub(super) const EXAMPLE: [(&str, &str); 12] = [
    ("call", "run"),
    ("cluster", "prod"),
    ("service", "app"),
    ("phase", "promote"),
    ("step", "database"),
    ("from", "west"),
    ("to", "east"),
    ("epoch", "7"),
    ("cause", "failover"),
    ("planned", "false"),
    ("timeout_ms", "5000"),
    ("key", "prod/app/7/database"),
];

/// One attempt of a call.
#[derive(Clone, Copy)]
pub(super) struct Question<'a> {
    pub cluster: &'a ClusterId,
    pub call: &'a ActionCall,
    pub time_left: Duration,
}

impl Question<'_> {
    /// `verb` becomes the field `call`.
    pub fn to_json(self, verb: &str) -> Value {
        let Self {
            cluster,
            call,
            time_left,
        } = self;
        json!({
            "call": verb,
            "cluster": cluster,
            "service": call.service,
            "phase": call.phase,
            "step": call.step,
            "from": call.from,
            "to": call.to,
            "epoch": call.epoch,
            "cause": call.cause,
            "planned": call.is_planned,
            // Many tools take 0 for no limit.
            "timeout_ms": millis(time_left).max(1),
            "key": format!("{cluster}/{}/{}/{}", call.service, call.epoch, call.step),
        })
    }

    /// Each field as a text.
    pub fn to_texts(self, verb: &str) -> BTreeMap<String, String> {
        let json = self.to_json(verb);
        let fields = json.as_object().into_iter().flatten();
        fields
            .map(|(name, value)| (name.clone(), unquoted(value)))
            .collect()
    }
}

/// A text as it is, and any other value as JSON.
pub(super) fn unquoted(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
