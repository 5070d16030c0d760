//! JSON keys of earlier releases. They are added beside today's keys just before an answer is printed.
//!
//! A command that has a new name gets them only under its old name. There it also gets the old words, such as `begun`. A command
//! that kept its name has today's words, because one key cannot hold both.

use serde_json::Value;

/// One addition to each object at a path. A path is a list of keys with `/` between them, and `*` means each item of a list.
#[derive(Debug, Clone, Copy)]
enum Addition {
    /// The outdated key gets the value of the current one.
    Key {
        at: &'static str,
        outdated: &'static str,
        current: &'static str,
    },
    /// The key has an outdated word in the place of the current one.
    Word {
        at: &'static str,
        key: &'static str,
        outdated: &'static str,
        current: &'static str,
    },
    /// A list of what cannot happen any more.
    EmptyList {
        at: &'static str,
        outdated: &'static str,
    },
    /// `dry_run` says whether the command line has `--dry-run`.
    DryRun,
}

const fn key(at: &'static str, outdated: &'static str, current: &'static str) -> Addition {
    Addition::Key {
        at,
        outdated,
        current,
    }
}

/// The command whose JSON `/v1/verdicts` serves too.
const VERDICT_LIST: &str = "verdict list";

/// The additions for each command as it is typed, in the order in which they are made.
const ADDITIONS: &[(&str, &[Addition])] = &[
    (VERDICT_LIST, &[key("verdicts/*", "trouble", "stalled")]),
    ("verdict get", &[key("verdict", "trouble", "stalled")]),
    ("verdict watch", &[key("verdict", "trouble", "stalled")]),
    (
        "explain",
        &[
            key("", "held_by", "blocked_by"),
            key("rules/*", "figure", "detail"),
            key("verdict", "trouble", "stalled"),
        ],
    ),
    (
        "evidence get",
        &[
            key("evidence/rules/*", "figure", "detail"),
            key("evidence", "sight", "self_checks"),
            key("evidence/sight/*/controls/*", "fails", "failure"),
            key("evidence/lost_writes", "text", "detail"),
        ],
    ),
    (
        "drill",
        &[
            key("findings/*", "figure", "detail"),
            Addition::Word {
                at: "findings/*",
                key: "subject",
                outdated: "rights",
                current: "permissions",
            },
        ],
    ),
    (
        "provider check",
        &[key("providers/*/findings/*", "figure", "detail")],
    ),
    (
        "provider list",
        &[key("providers/*", "least_ttl", "min_ttl")],
    ),
    (
        "audit list",
        &[
            key("entries/*", "act", "action"),
            Addition::Word {
                at: "entries/*",
                key: "outcome",
                outdated: "begun",
                current: "started",
            },
        ],
    ),
    ("service apply", &[Addition::DryRun]),
    (
        "replay",
        &[
            Addition::EmptyList {
                at: "recorded",
                outdated: "frozen",
            },
            key("", "happened", "actual"),
            key("", "tried", "candidate"),
            Addition::EmptyList {
                at: "tried",
                outdated: "frozen",
            },
            key("", "faithful", "reproduces_recording"),
            key("recording", "holes", "gaps"),
            key("policy/*", "tried", "candidate"),
            key("timeline/*", "happened", "actual"),
            key("timeline/*", "tried", "candidate"),
        ],
    ),
    (
        "dynamodb lag",
        &[
            key("replications/*", "through", "source_region"),
            key("replications/*", "lag_text", "lag_detail"),
            key("replications/*", "limit_ms", "max_lag_ms"),
            key("replications/*", "read_ms_ago", "sample_age_ms"),
            key("replications/*/replica", "figure", "detail"),
            key("replications/*/lag", "figure", "detail"),
        ],
    ),
    (
        "dynamodb replicas",
        &[
            key("", "asked", "asked_region"),
            key("replicas/*", "aws_says", "aws_message"),
            key("replicas/*", "itself", "own_status"),
            key("replicas/*", "itself_not_because", "own_error"),
            key("replicas/*", "means", "meaning"),
        ],
    ),
    ("dynamodb replicate", &[key("", "means", "meaning")]),
];

/// The outdated keys that the answers of one command line get.
#[derive(Debug, Clone, Copy, Default)]
pub struct OutdatedKeys {
    additions: &'static [Addition],
    is_dry_run: bool,
}

impl OutdatedKeys {
    /// The keys for a command as it is typed, such as `evidence get`.
    pub(super) fn of_command(command: &str, is_dry_run: bool) -> Self {
        let found = ADDITIONS.iter().find(|(name, _)| *name == command);
        Self {
            additions: found.map_or(&[], |(_, additions)| additions),
            is_dry_run,
        }
    }

    /// The keys for `/v1/verdicts`.
    pub fn of_verdicts() -> Self {
        Self::of_command(VERDICT_LIST, false)
    }

    pub fn is_empty(&self) -> bool {
        self.additions.is_empty()
    }

    /// Adds the keys to an answer.
    pub fn add_to(&self, answer: &mut Value) {
        for addition in self.additions {
            match *addition {
                Addition::Key {
                    at,
                    outdated,
                    current,
                } => visit(answer, at, &|object| {
                    if let Some(value) = object.get(current).cloned() {
                        object[outdated] = value;
                    }
                }),
                Addition::Word {
                    at,
                    key,
                    outdated,
                    current,
                } => visit(answer, at, &|object| {
                    if object.get(key).is_some_and(|word| word == current) {
                        object[key] = outdated.into();
                    }
                }),
                Addition::EmptyList { at, outdated } => {
                    visit(answer, at, &|object| {
                        object[outdated] = Value::Array(Vec::new())
                    });
                }
                Addition::DryRun => visit(answer, "", &|object| {
                    object["dry_run"] = self.is_dry_run.into()
                }),
            }
        }
    }
}

/// Calls `change` with each object at the path. A `null` on the way stays as it is.
fn visit(value: &mut Value, path: &str, change: &dyn Fn(&mut Value)) {
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    match (first, value) {
        ("", object @ Value::Object(_)) => change(object),
        ("*", Value::Array(items)) => items.iter_mut().for_each(|item| visit(item, rest, change)),
        (key, Value::Object(fields)) => {
            if let Some(field) = fields.get_mut(key) {
                visit(field, rest, change);
            }
        }
        _ => {}
    }
}
