//! Why a command failed: exit code, reason, every violation, and what to do about it.

use std::fmt::Write as _;
use std::io::{self, Write};

use clap::ValueEnum;
use serde::Serialize;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use super::output::{Output, printable};
use quorate_base::settings::diagnostic::Problems;
use quorate_base::tls::pki::PkiError;
use quorate_proto::errors::Violation;
use quorate_proto::errors::{self, LEADER, LEADER_ADDRESS, RULE};
use quorate_rules::{Rule, printable_json, printable_lines};

/// A change that a leader has logged without a quorum is made as soon as one answers, which may be much later.
pub(super) const UNKNOWN_OUTCOME_HINT: &str = "it may still take effect, even when missing nodes return: once a quorum answers, read the state before you try again";

/// The exit codes. `quoratectl help options` and the manual show these comments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Exit {
    /// Done.
    Done = 0,
    /// An unexpected failure.
    Unexpected = 1,
    /// Wrong usage: options, context file, unreadable files.
    Usage = 2,
    /// Refused, nothing was changed; after a drill or a check: something would stop a switch.
    Refused = 3,
    /// Not found.
    NotFound = 4,
    /// No node, leader or quorum is reachable: nothing was changed.
    Unreachable = 5,
    /// The outcome is unknown: read the state before you try again.
    OutcomeUnknown = 6,
    /// No permission, or a certificate was not accepted.
    Forbidden = 7,
    /// Invalid input, or evidence that does not verify.
    Invalid = 8,
    /// `--exit-code` of `status` and `verdict get`: users get errors, or the database no writes.
    Down = 10,
    /// The same commands: undecided, no active region yet, or DNS might point elsewhere.
    Undecided = 11,
    /// `rollout start --wait`: traffic returned to the old region.
    TakenBack = 12,
    /// `… apply --dry-run --exit-code`: something would change.
    Differs = 13,
    /// A drain is in force, but traffic has not left; or only some of several services are done.
    TrafficStays = 14,
    /// `switch … --wait`: an approval, a rule or a failed step holds the switch.
    Held = 15,
}

impl Exit {
    /// Each code with its meaning.
    pub fn all() -> impl Iterator<Item = (u8, String)> {
        Self::value_variants().iter().filter_map(|exit| {
            let meaning = exit.to_possible_value()?.get_help()?.to_string();
            Some((*exit as u8, meaning))
        })
    }

    fn from_code(code: Code) -> Self {
        match code {
            Code::Ok => Self::Done,
            Code::FailedPrecondition
            | Code::Aborted
            | Code::AlreadyExists
            | Code::ResourceExhausted => Self::Refused,
            Code::NotFound => Self::NotFound,
            Code::Unavailable => Self::Unreachable,
            Code::DeadlineExceeded | Code::Cancelled => Self::OutcomeUnknown,
            Code::PermissionDenied | Code::Unauthenticated => Self::Forbidden,
            Code::InvalidArgument | Code::OutOfRange => Self::Invalid,
            Code::Unknown | Code::Unimplemented | Code::Internal | Code::DataLoss => {
                Self::Unexpected
            }
        }
    }
}

/// Why a command failed.
#[derive(Debug)]
pub struct Failure {
    pub exit: Exit,
    /// What went wrong, in one line.
    pub message: String,
    pub more: Box<More>,
}

/// Details of a failure.
#[derive(Debug, Default)]
pub struct More {
    /// For programs: `RULE`, `NO_LEADER` …
    pub reason: Option<String>,
    /// Everything that is wrong with the input.
    pub violations: Vec<Violation>,
    /// The nodes that were tried, and why each did not answer.
    pub attempts: Vec<Attempt>,
    /// For programs: the leader that a node named. It may be dead, so the text leaves it out.
    pub leader: Option<String>,
    /// What to do.
    pub hint: Option<String>,
}

/// One node that did not answer.
#[derive(Debug, Clone, Serialize)]
pub struct Attempt {
    /// Its address as configured.
    pub node: String,
    /// Why it did not answer.
    pub error: String,
}

/// Options, or files that cannot be read or written.
pub fn usage(message: impl Into<String>) -> Failure {
    Failure::new(Exit::Usage, message)
}

impl Failure {
    pub fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self {
            exit,
            message: message.into(),
            more: Box::default(),
        }
    }

    /// Adds what to do about it.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.more.hint = Some(hint.into());
        self
    }

    /// Adds the reason for programs, as a node would name it.
    #[must_use]
    pub fn reason(mut self, reason: &str) -> Self {
        self.more.reason = Some(reason.to_owned());
        self
    }

    /// The mistakes in a file, each with its place.
    pub fn of_problems(exit: Exit, problems: &Problems) -> Self {
        let count = problems.count();
        let noun = if count == 1 { "mistake" } else { "mistakes" };
        let mut failure = Self::new(exit, format!("{} has {count} {noun}", problems.file()));
        failure.more.violations = problems
            .iter()
            .map(|problem| Violation {
                field: problem.place(),
                description: problem.description(),
            })
            .collect();
        failure
    }

    /// What a node answered.
    pub fn from_status(status: &Status) -> Self {
        let info = status.get_details_error_info();
        let metadata = |key: &str| {
            info.as_ref()
                .and_then(|info| info.metadata.get(key))
                .cloned()
        };
        let leader = match (metadata(LEADER), metadata(LEADER_ADDRESS)) {
            (Some(id), Some(address)) => Some(format!("node {id} at {address}")),
            (Some(id), None) => Some(format!("node {id}")),
            _ => None,
        };
        let rule = metadata(RULE).unwrap_or_default();
        let message = if status.message().is_empty() {
            status.code().description()
        } else {
            status.message()
        };
        let more = More {
            reason: info.as_ref().map(|info| info.reason.clone()),
            violations: errors::violations(status),
            attempts: vec![],
            leader,
            hint: advice(
                status.code(),
                info.as_ref().map_or("", |info| &info.reason),
                &rule,
            )
            .map(str::to_owned),
        };
        Self {
            exit: Exit::from_code(status.code()),
            message: message.into(),
            more: Box::new(more),
        }
    }

    /// Prints it to stderr, in the format that the answer would have had.
    pub fn print(&self, format: Output, err: &mut dyn Write) -> io::Result<()> {
        match format {
            Output::Table => write!(err, "{}", printable_lines(&self.text()))?,
            Output::Json => {
                let document = serde_json::json!({ "error": self.json() });
                writeln!(err, "{}", printable_json(&document.to_string()))?;
            }
        }
        err.flush()
    }

    pub fn json(&self) -> serde_json::Value {
        let violation =
            |v: &Violation| serde_json::json!({ "field": v.field, "description": v.description });
        serde_json::json!({
            "exit_code": self.exit as u8,
            "message": self.message,
            "reason": self.more.reason,
            "violations": self.more.violations.iter().map(violation).collect::<Vec<_>>(),
            "attempts": self.more.attempts,
            "leader": self.more.leader,
            "hint": self.more.hint,
        })
    }

    fn text(&self) -> String {
        let mut text = format!("error: {}", printable(&with_flag(&self.message)));
        if let Some(reason) = self
            .more
            .reason
            .as_deref()
            .filter(|reason| !reason.is_empty())
        {
            let _ = write!(text, " ({})", printable(reason));
        }
        text.push('\n');
        for Violation { field, description } in &self.more.violations {
            let line = format!("{field}: {description}");
            if line != self.message {
                let _ = writeln!(text, "  {}", printable(&line));
            }
        }
        for Attempt { node, error } in &self.more.attempts {
            let _ = writeln!(text, "  {node}: {}", printable(error));
        }
        if let Some(hint) = &self.more.hint {
            let _ = writeln!(text, "hint: {hint}");
        }
        text
    }
}

/// A node names the field of its request. People know the flag that fills it.
fn with_flag(message: &str) -> String {
    match message.strip_prefix("for_ms: ") {
        Some(why) => format!("--for: {why}"),
        None => message.to_owned(),
    }
}

/// What to do about a refusal. `rule` is the one that blocks a switch.
fn advice(code: Code, reason: &str, rule: &str) -> Option<&'static str> {
    Some(match (code, reason) {
        (_, "NOT_INITIALISED") => {
            "form the cluster once with `quoratectl member init ID=SITE@HOST:PORT`"
        }
        (_, "RULE") if rule == Rule::CandidateUp.as_str() => {
            "wait until it is up; `--override candidate-up` switches all the same, and freezes the service if the region is down"
        }
        (_, "RULE") if rule == Rule::Drift.as_str() => {
            "`--override drift` overwrites what the records hold"
        }
        (_, "RULE") => {
            "`quoratectl explain SERVICE` shows every rule; `switch start --override RULE` overrides one by name"
        }
        (_, "EPOCH_CHANGED") => "read `quoratectl explain SERVICE`, then decide again",
        (_, "SWITCH_OPEN" | "UNDER_WAY") => "follow it with `quoratectl switch list SERVICE`",
        (_, "NO_SERVICE") => "`quoratectl service list` names the services",
        (_, "NO_REGION") => "`quoratectl explain SERVICE` names its regions",
        (_, "NO_SERVER") => "`quoratectl server list` names the addresses",
        (_, "NO_SWITCH") => "`quoratectl switch list SERVICE` shows the switches that are kept",
        (_, "UNCONFIRMED") => {
            "the service changed meanwhile: run the command again to see what it would change now"
        }
        (_, "UNKNOWN_PROVIDER") => {
            "`quoratectl provider list` names the providers that the nodes have"
        }
        (_, "CANNOT_WRITE") => "choose another node; or correct that, or add --force",
        (_, "NO_MEMBER") => "`quoratectl member list` names the members",
        (Code::Unavailable, _) => {
            "try again in a few seconds; `--consistency stale` reads what one node knows"
        }
        (Code::DeadlineExceeded | Code::Cancelled, _) => UNKNOWN_OUTCOME_HINT,
        (Code::PermissionDenied, _) => {
            "another role needs another certificate (`quoratectl pki issue DIR --person NAME --role ROLE`)"
        }
        (Code::Unauthenticated, _) => {
            "ask an admin for an access file with a new certificate, and run `quoratectl login FILE`"
        }
        (Code::Unimplemented, _) => "the node runs another version than this quoratectl",
        _ => return None,
    })
}

impl From<PkiError> for Failure {
    fn from(error: PkiError) -> Self {
        let exit = match error {
            PkiError::Exists(_) => Exit::Refused,
            PkiError::Io { .. } | PkiError::Ca { .. } => Exit::Usage,
            PkiError::OtherCluster { .. } | PkiError::Request(_) => Exit::Invalid,
        };
        Self::new(exit, error.to_string())
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        // The reader of our stdout (`| head`) has seen enough.
        let exit = if error.kind() == io::ErrorKind::BrokenPipe {
            Exit::Done
        } else {
            Exit::Unexpected
        };
        Self::new(exit, format!("cannot write the answer: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::errors::status;

    #[test]
    fn each_code_has_its_exit() {
        for (code, exit) in [
            (Code::FailedPrecondition, 3),
            (Code::Aborted, 3),
            (Code::NotFound, 4),
            (Code::Unavailable, 5),
            (Code::DeadlineExceeded, 6),
            (Code::PermissionDenied, 7),
            (Code::Unauthenticated, 7),
            (Code::InvalidArgument, 8),
            (Code::Internal, 1),
        ] {
            assert_eq!(
                Failure::from_status(&Status::new(code, "x")).exit as u8,
                exit,
                "{code:?}"
            );
        }
    }

    #[test]
    fn programs_learn_the_leader_and_the_terminal_is_safe() {
        let status = status(
            Code::Unavailable,
            "NO_LEADER_HERE",
            "node 1 cut \u{1b}[31moff",
            [
                (LEADER, "2".into()),
                (LEADER_ADDRESS, "192.0.2.2:7700".into()),
            ],
        );
        let failure = Failure::from_status(&status);
        assert_eq!(failure.json()["leader"], "node 2 at 192.0.2.2:7700");
        let text = failure.text();
        assert!(
            text.contains("hint: try again") && !text.contains('\u{1b}'),
            "{text}"
        );
    }

    #[test]
    fn a_violation_is_not_printed_twice() {
        let one = |field: &str, description: &str| Violation {
            field: field.into(),
            description: description.into(),
        };
        let mut failure = Failure::new(Exit::Invalid, "to: `x y` is no region");
        failure.more.violations = vec![one("to", "`x y` is no region"), one("reason", "too long")];
        assert_eq!(
            failure.text(),
            "error: to: `x y` is no region\n  reason: too long\n"
        );
    }
}
