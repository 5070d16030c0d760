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

/// Counts the occasions of one check. For a deadline, an occasion is one thing that is wrong, from its beginning to its end.
/// It is excused if no deadline was running at its end.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub judged: u64,
    pub excused: BTreeMap<String, u64>,
    /// Only a deadline has these: the looks at which something was wrong, and those among them with an excuse.
    pub looks: u64,
    pub excused_looks: u64,
}

impl Tally {
    fn count(&mut self, excuse: Option<Excuse>) {
        match excuse {
            None => self.judged += 1,
            Some(excuse) => *self.excused.entry(excuse.to_owned()).or_default() += 1,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Duty {
    check: &'static str,
    /// Since when its time runs, and the longest limit that it has had since then.
    clock: Option<(u64, u64)>,
    excuse: Option<Excuse>,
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
        self.tally(check).count(holds.err());
        if holds == Ok(false) {
            self.convict(check, &otherwise());
        }
    }

    fn tally(&mut self, check: &str) -> &mut Tally {
        self.tallies.entry(check.to_owned()).or_default()
    }

    fn convict(&mut self, check: &str, what: &str) {
        let service = self.app.map(|app| format!("{app}: ")).unwrap_or_default();
        self.violations.push(Violation {
            check: check.to_owned(),
            at: now(),
            what: service + what,
            known: None,
        });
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
        let duty = self.duty(check, subject, limit.err());
        let Ok(limit) = limit else {
            duty.clock = None;
            return;
        };
        let (since, longest) = duty.clock.get_or_insert((now(), limit));
        *longest = limit.max(*longest);
        let lasted = now() - *since;
        if lasted > *longest {
            // A duty is reported once.
            *longest = u64::MAX;
            self.convict(check, &format!("for {lasted} ms, {}", what()));
        }
    }

    /// Something is wrong that may last, and Quorate does all that it owes for it.
    pub fn note_kept(&mut self, check: &'static str, subject: impl Hash) {
        self.duty(check, subject, None).clock = None;
    }

    fn duty(
        &mut self,
        check: &'static str,
        subject: impl Hash,
        excuse: Option<Excuse>,
    ) -> &mut Duty {
        let tally = self.tally(check);
        tally.looks += 1;
        tally.excused_looks += u64::from(excuse.is_some());

        let mut key = DefaultHasher::new();
        (check, self.app.map(|app| app.0), subject).hash(&mut key);
        let duty = self.duties.entry(key.finish()).or_insert(Duty {
            check,
            clock: None,
            excuse,
            last_seen: 0,
        });
        duty.excuse = excuse;
        duty.last_seen = now();
        duty
    }

    pub(super) fn end_look(&mut self) {
        self.end_duties(|duty| duty.last_seen != now());
        self.app = None;
    }

    /// Counts what is still wrong at the end of a run.
    pub fn adjourn(mut self) -> Self {
        self.end_duties(|_| true);
        self
    }

    fn end_duties(&mut self, is_over: impl Fn(&Duty) -> bool) {
        let ended: Vec<_> = self
            .duties
            .extract_if(.., |_, duty| is_over(duty))
            .collect();
        for (_, duty) in ended {
            self.tally(duty.check).count(duty.excuse);
        }
    }
}
