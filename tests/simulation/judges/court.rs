//! Collects what the judges find, and counts how often they judge and how often they excuse.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::{Deserialize, Serialize};

use crate::simulation::clock::now;
use crate::simulation::script::App;
use crate::simulation::trace::script_time;

/// Why the manual does not hold Quorate to a promise at this moment, or why a user could not tell.
pub type Excuse = &'static str;

pub fn unless(is_excused: bool, excuse: Excuse) -> Result<(), Excuse> {
    if is_excused { Err(excuse) } else { Ok(()) }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The invariant or subject, a slash, and the check's own name.
    pub check: String,
    pub at: u64,
    pub what: String,
    /// The known fault whose signature it has.
    pub known: Option<String>,
}

/// Counts the occasions of one check. For a check with a time limit, each look at an open duty is one.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub judged: u64,
    pub excused: BTreeMap<String, u64>,
}

#[derive(Debug, PartialEq, Eq)]
struct Duty {
    since: u64,
    /// The longest that it has had.
    limit: u64,
    last_seen: u64,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Court {
    pub violations: Vec<Violation>,
    pub tallies: BTreeMap<String, Tally>,
    /// The service that is being judged.
    #[serde(skip)]
    pub(super) app: Option<App>,
    #[serde(skip)]
    duties: BTreeMap<u64, Duty>,
}

impl Violation {
    /// What a script's `fails` calls it.
    pub fn name(&self) -> &str {
        self.known.as_ref().unwrap_or(&self.check)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} at {} s: {}",
            self.check,
            script_time(self.at),
            self.what
        )
    }
}

impl Court {
    /// The first violation that is no known fault.
    pub fn surprise(&self) -> Option<&Violation> {
        self.violations
            .iter()
            .find(|violation| violation.known.is_none())
    }

    pub fn require(
        &mut self,
        check: &'static str,
        holds: bool,
        otherwise: impl FnOnce() -> String,
    ) {
        self.judge(check, Ok(holds), otherwise);
    }

    pub fn judge(
        &mut self,
        check: &'static str,
        holds: Result<bool, Excuse>,
        otherwise: impl FnOnce() -> String,
    ) {
        let tally = self.tallies.entry(check.to_owned()).or_default();
        match holds {
            Ok(_) => tally.judged += 1,
            Err(excuse) => *tally.excused.entry(excuse.to_owned()).or_default() += 1,
        }
        if holds == Ok(false) {
            let what = self.app.map(|app| format!("{app}: ")).unwrap_or_default() + &otherwise();
            self.violations.push(Violation {
                check: check.to_owned(),
                at: now(),
                what,
                known: None,
            });
        }
    }

    /// Something is wrong that must end within the limit. A judge says so at each look for as long as it lasts.
    ///
    /// The time begins again after an excuse, and with another `subject`.
    pub fn owe(
        &mut self,
        check: &'static str,
        subject: impl Hash,
        limit: Result<u64, Excuse>,
        what: impl FnOnce() -> String,
    ) {
        let mut key = DefaultHasher::new();
        (check, self.app.map(|app| app.0), subject).hash(&mut key);
        let now = now();
        let mut lasted = 0;
        let is_in_time = limit.map(|limit| {
            let duty = self.duties.entry(key.finish()).or_insert(Duty {
                since: now,
                limit,
                last_seen: now,
            });
            duty.last_seen = now;
            duty.limit = duty.limit.max(limit);
            lasted = now - duty.since;
            // A duty is reported once.
            lasted <= duty.limit || std::mem::replace(&mut duty.limit, u64::MAX) == u64::MAX
        });
        self.judge(check, is_in_time, || format!("for {lasted} ms, {}", what()));
    }

    pub(super) fn end_look(&mut self) {
        let now = now();
        self.duties.retain(|_, duty| duty.last_seen == now);
        self.app = None;
    }
}
