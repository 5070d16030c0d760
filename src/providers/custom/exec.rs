//! Runs a program of yours on the node. It gets the question of `protocol.rs` on standard input, and
//! prints the answer on standard output.
//!
//! | exit code | meaning (names of `sysexits.h`) |
//! |---|---|
//! | 0 | done |
//! | 65 `EX_DATAERR` | a write: the record is not as expected, nothing was changed |
//! | 69 `EX_UNAVAILABLE` | a write with `atomic = false`: some steps are done, and the next must wait as with 75 |
//! | 75 `EX_TEMPFAIL` | nothing was changed, it may work later; `{"retry_after": 30}` on standard output says when, in seconds |
//! | 77 `EX_NOPERM`, 78 `EX_CONFIG` | nothing was changed, somebody must do something |
//! | any other, a signal, a timeout | the write may or may not have been applied; Quorate reads the record next |
//!
//! The program runs without a shell and with nothing of the node's environment but a fixed `PATH` and `LANG`. It has a
//! process group of its own, which is killed when the time is over or the caller gives up. Errors show what it prints
//! on standard error, so it must not print secrets there.
//!
//! Its path must be absolute, and only root or the node's own user may be able to change the file and its directory.
//! Anybody else who could change it would have the node's rights.
//!
//! The grade is C. Configure `grade = "B"` if the program compares `expected` and writes in one transaction.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;
use tokio::sync::Semaphore;

use super::protocol;
use crate::budget::{Budget, CheckPrice};
use crate::http::{CallError, CallKind};
use crate::scratch::require_unchanged;
use crate::{
    ConditionalWrite, Finding, Grade, HeldWrite, Provider, ProviderError, Reading, Receipt, Result,
    Scratch,
};
use quorate_base::process::{check_program, run};
use quorate_rules::{Record, RecordValue, RrSet, ServiceName, excerpt};

/// The program and how to run it.
#[derive(Debug, Clone)]
pub struct ExecConfig {
    pub program: PathBuf,
    /// Its arguments, the same for every call.
    pub arguments: Vec<String>,
    /// B or C, as its author says.
    pub grade: Grade,
    /// How long each run may take.
    pub timeout: Duration,
    /// Whether it can write parts of the traffic.
    pub supports_weights: bool,
    /// Whether a write changes values and fence in one step.
    pub is_atomic: bool,
    /// Whether it knows the questions of `quoratectl provider test`.
    pub is_testable: bool,
    /// The lowest TTL that it can write, in seconds.
    pub min_ttl: u32,
    /// How many runs there may be at once. They share the node's memory limit.
    pub max_runs: Option<usize>,
}

/// A provider that is a program.
#[derive(Debug)]
pub struct Exec {
    budget: Budget,
    config: ExecConfig,
    /// One permit for each run, shared by all services.
    turns: Arc<Semaphore>,
    /// The service that its questions name.
    service: Option<ServiceName>,
}

impl Exec {
    /// Checks the program without running it.
    pub fn new(config: &ExecConfig) -> Result<Self, String> {
        if config.grade == Grade::A {
            return Err("a program has grade B or C".to_owned());
        }
        if config.grade == Grade::B && !config.is_atomic {
            return Err("a program with `atomic = false` has grade C".to_owned());
        }
        check_program(&config.program)?;
        Ok(Self {
            config: config.clone(),
            turns: Arc::new(Semaphore::new(
                config.max_runs.unwrap_or(Semaphore::MAX_PERMITS),
            )),
            service: None,
            budget: Budget::default(),
        })
    }

    /// Pays its calls from this budget.
    #[must_use]
    pub fn with_budget(mut self, budget: Budget) -> Self {
        self.budget = budget;
        self
    }

    /// Runs the program and returns its standard output if it succeeded.
    async fn ask(&self, question: &Value, kind: CallKind) -> Result<Vec<u8>> {
        let ExecConfig {
            program,
            arguments,
            timeout,
            ..
        } = &self.config;
        self.budget.spend().await?;
        let _turn = self.turns.acquire().await.expect("it is never closed");
        let ended = run(program, arguments, *timeout, &question.to_string())
            .await
            .map_err(|error| match error {
                CallError::NotSent(message) => ProviderError::permanent(
                    message,
                    "check that `program` is executable and owned by root",
                ),
                CallError::Unanswered(message) => ProviderError::no_answer(message, kind),
                CallError::Postponed(postponed) => postponed.into(),
            })?;
        let message = ended.describe(program);
        match (ended.code, kind) {
            (Some(0), _) => Ok(ended.stdout),
            (Some(65), CallKind::Write) => Err(ProviderError::Stale(message)),
            (Some(69), CallKind::Write) if !self.config.is_atomic => {
                Err(ProviderError::Unfinished {
                    message,
                    retry_after: self.pause(&ended.stdout),
                })
            }
            (Some(75), _) => Err(ProviderError::Transient {
                message,
                retry_after: self.pause(&ended.stdout),
            }),
            (Some(77 | 78), _) => Err(ProviderError::permanent(
                message,
                "the program reports a missing permission or setting: its message says which",
            )),
            (_, kind) => Err(ProviderError::no_answer(message, kind)),
        }
    }

    /// Pauses all calls for as long as the program asked, and returns that time.
    fn pause(&self, stdout: &[u8]) -> Option<Duration> {
        let retry_after = protocol::retry_after(stdout);
        self.budget.pause(retry_after.unwrap_or_default());
        retry_after
    }

    fn check(&self, change: &ConditionalWrite) -> Result<()> {
        change.check_values(|value| {
            self.config.supports_weights || !matches!(value, RecordValue::Part(_))
        })
    }

    /// Asks a question that changes the record.
    async fn send(&self, question: Value) -> Result<Receipt> {
        let stdout = self.ask(&question, CallKind::Write).await?;
        protocol::receipt(&stdout).map_err(|error| {
            ProviderError::Indeterminate(excerpt(&format!(
                "{} gave {error}",
                self.config.program.display()
            )))
        })
    }
}

#[async_trait]
impl Provider for Exec {
    fn kind(&self) -> &'static str {
        super::EXEC.name
    }

    fn budget(&self) -> Option<&Budget> {
        Some(&self.budget)
    }

    fn check_price(&self, _: &Record) -> CheckPrice {
        CheckPrice::ONLY_A_READ
    }

    fn grade(&self) -> Grade {
        self.config.grade
    }

    /// A program that is killed may have passed its request on. Two minutes for that are an assumption.
    fn longest_request(&self) -> Duration {
        self.config.timeout + Duration::from_mins(2)
    }

    fn for_service(&self, service: &ServiceName) -> Option<Arc<dyn Provider>> {
        Some(Arc::new(Self {
            config: self.config.clone(),
            turns: Arc::clone(&self.turns),
            service: Some(service.clone()),
            budget: self.budget.clone(),
        }))
    }

    fn normalize(&self, wanted: &RrSet) -> RrSet {
        RrSet {
            ttl: wanted.ttl.max(self.config.min_ttl),
            values: wanted.values.clone(),
        }
    }

    fn writes_atomically(&self, _: &Record) -> bool {
        self.config.is_atomic
    }

    /// A program that writes values and fence in steps keeps them apart, so it does not lose them together.
    fn forgets(&self) -> bool {
        self.config.is_atomic
    }

    fn supports_weights(&self, _: &Record) -> bool {
        self.config.supports_weights
    }

    fn fence_place(&self, record: &Record) -> String {
        protocol::fence_place("the program", record)
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        let stdout = self
            .ask(
                &protocol::read(self.service.as_ref(), record),
                CallKind::Read,
            )
            .await?;
        // An answer without a TTL stands for the one that a write asks for.
        let raised = Record {
            ttl: record.ttl.max(self.config.min_ttl),
            ..record.clone()
        };
        protocol::reading(&raised, &stdout).map_err(|error| {
            ProviderError::transient(excerpt(&format!(
                "{} gave {error}",
                self.config.program.display()
            )))
        })
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        self.check(change)?;
        self.send(protocol::write(self.service.as_ref(), change))
            .await
    }

    fn scratch(self: Arc<Self>) -> Option<Arc<dyn Scratch>> {
        if self.config.is_testable {
            Some(self)
        } else {
            None
        }
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        protocol::findings("the program", record, self.read(record).await)
    }
}

#[async_trait]
impl Scratch for Exec {
    async fn hold_write<'a>(&'a self, change: &'a ConditionalWrite) -> Result<HeldWrite<'a>> {
        self.check(change)?;
        let now = self.read(&change.record).await?;
        require_unchanged(&change.record, &change.expected, &now)?;
        let question = protocol::held_write(self.service.as_ref(), change);
        Ok(Box::pin(self.send(question)))
    }

    async fn remove(&self, record: &Record, expected: &Reading) -> Result<()> {
        let question = protocol::remove(self.service.as_ref(), record, expected);
        self.send(question).await.map(drop)
    }
}
