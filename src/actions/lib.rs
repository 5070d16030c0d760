//! Actions: the programs and HTTP calls of `[action.NAME]` in the node file. Steps, gates and guards name them.
//!
//! A service file chooses only the names in a question. What is run, where a request goes and which secrets it carries is the node's
//! own matter. Answers go into the replicated log, so they leave this module only through `redaction.rs`.

mod http;
mod program;
mod question;
mod redaction;
mod reply;
mod tls_check;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use self::http::{HttpAction, Progress};
use self::program::Program;
use self::question::Question;
use self::redaction::Redaction;
use self::reply::{Ending, Reply};
use quorate_base::process::{Purpose, with_purpose};
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, Value};
use quorate_rules::{ActionAnswer, ActionCall, ActionName, ClusterId, human_duration};

/// The pause after the first "not yet". It is short, because writes may be stopped meanwhile. Each further one is half as long again.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

/// A probe's program gives the database most of the timeout. On a starved node, it needs this much more to start and to answer.
const PROBE_OVERTIME: Duration = Duration::from_secs(10);

/// The actions of one node file.
#[derive(Debug, Default, Clone)]
pub struct Definitions(Arc<BTreeMap<ActionName, Definition>>);

#[derive(Debug)]
struct Definition {
    kind: Kind,
    redaction: Redaction,
}

#[derive(Debug)]
enum Kind {
    Program(Program),
    Http(Box<HttpAction>),
}

impl Definitions {
    /// Reads the table `action`, and loads the secrets.
    pub fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Self {
        let named = |(name, value): (String, Value<'_, '_>)| {
            if !value.raw().is_table() {
                value.conceal();
                value.refuse("this is not a table", Some("write [action.NAME]"));
                return None;
            }
            let definition = value.table(|table| Definition::read(table, environment));
            let name = name
                .parse::<ActionName>()
                .map_err(|error| value.refuse(error.to_string(), None));
            name.ok().zip(definition.flatten())
        };
        Self(Arc::new(
            table.entries().into_iter().filter_map(named).collect(),
        ))
    }

    pub fn contains(&self, name: &ActionName) -> bool {
        self.0.contains_key(name)
    }

    /// Makes the call, and repeats a run that says "not yet". Dropping it kills the program.
    ///
    /// It ends within the call's timeout. Only the program of a probe gets more time.
    pub async fn call(&self, cluster: &ClusterId, call: &ActionCall) -> ActionAnswer {
        match self.0.get(&call.action) {
            Some(definition) => {
                let reply = with_purpose(purpose_of(call), definition.call(cluster, call));
                reply.await.into_answer(&definition.redaction)
            }
            None => {
                let why = format!("the node file has no [action.{}]", call.action);
                Reply::new(Ending::Unknown, why).into_answer(&Redaction::default())
            }
        }
    }
}

fn purpose_of(call: &ActionCall) -> Purpose {
    if call.is_run {
        return Purpose::Switch;
    }
    let ActionCall {
        service,
        phase,
        action,
        to,
        ..
    } = call;
    Purpose::Check(format!("{service} {phase} {action} {to}"))
}

impl Definition {
    /// # Node file: `action.NAME`
    ///
    /// An [action](actions.md) has either `program` or `check`. Define it under the same name on every node.
    ///
    /// | key | value | default | meaning |
    /// |---|---|---|---|
    /// | `program` | path | | your [program](actions.md#programs) |
    /// | `arguments` | list of strings | none | the same for every call of the program |
    /// | `environment` | table of strings | none | environment variables, which can override `PATH` and `LANG` |
    /// | `secrets` | table of secrets | none | `NAME_file` or `NAME_env`. NAME is a variable for a program, or a header for requests |
    /// | `check` | [request](#actionnamecheck), or a list of them | | read-only [HTTP requests](actions.md#http). Each must pass |
    /// | `run` | request | required for a step | the request that does the work |
    /// | `done` | request | none | passes once the work is done |
    /// | `ca` | path | the system's CAs | PEM with the only CAs to trust |
    /// | `region` | [named tables](#actionnameregionname) | none | per-region settings for requests |
    fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Self> {
        table.need_one_of(
            &["program", "check"],
            "an action needs `program`, or `check` for HTTP",
            Some("write program = \"/path\", or check = { url = \"https://…\" }"),
        );
        let written =
            |keys: &[&str]| -> Vec<_> { keys.iter().filter_map(|key| table.get(key)).collect() };
        let of_program = written(&program::KEYS);
        let of_http = written(&http::KEYS);

        let mut redaction = Redaction::default();
        let (kind, misplaced, why) = if table.get("program").is_some() || of_http.is_empty() {
            let program = Program::read(table, environment, &mut redaction);
            (
                program.map(Kind::Program),
                of_http,
                "this key is for HTTP, and the action is a program",
            )
        } else {
            let http = HttpAction::read(table, environment, &mut redaction);
            (
                http.map(Box::new).map(Kind::Http),
                of_program,
                "this key needs `program`",
            )
        };
        for value in misplaced {
            value.conceal();
            value.refuse(why, None);
        }
        Some(Self {
            kind: kind?,
            redaction,
        })
    }

    async fn call(&self, cluster: &ClusterId, call: &ActionCall) -> Reply {
        let overtime = match self.kind {
            Kind::Program(_) if call.phase == "probe" => PROBE_OVERTIME,
            Kind::Program(_) | Kind::Http(_) => Duration::ZERO,
        };
        let deadline = Instant::now() + call.timeout + overtime;
        let mut waits_for = None;
        let attempts = async {
            let mut question = Question {
                cluster,
                call,
                time_left: call.timeout,
            };
            let mut progress = Progress::NotSent;
            let mut pause = FIRST_PAUSE;
            loop {
                let reply = match &self.kind {
                    Kind::Program(program) => program.ask(&question, overtime).await,
                    Kind::Http(http) => http.ask(&question, &mut progress).await,
                };
                if reply.ending != Ending::NotYet || !call.is_run {
                    return reply;
                }
                waits_for = Some(reply.text);

                sleep(pause).await;
                pause = LONGEST_PAUSE.min(pause * 3 / 2);
                question.time_left = deadline.saturating_duration_since(Instant::now());
            }
        };
        match timeout_at(deadline, attempts).await {
            // The attempt that the deadline cut short knows less than the one before it.
            Ok(reply) if reply.ending != Ending::Unknown || Instant::now() < deadline => reply,
            _ => {
                let limit = human_duration(call.timeout + overtime);
                let why = match waits_for {
                    Some(text) => format!("not done within {limit}: {text}"),
                    None => format!("no answer within {limit}"),
                };
                Reply::new(Ending::Unknown, why)
            }
        }
    }
}
