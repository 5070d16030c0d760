//! What another policy would have done: a recording, run again through the same `rules`.
//!
//! ```text
//! recording ─▶ RecordedHistory: every command applied as it was ─▶ the actual switches, and how long writes took
//!     │
//!     └──────▶ PolicyRun of the recorded policy ──┐ inputs come from the recording, automatic switches from `State::due`
//!              PolicyRun of the candidate policy ─┴▶ simulated switches
//!                             │
//!              GroundTruth: which regions failed ─▶ judge: false switches, missed outages, detection times
//! ```
//! Inputs are reports, terms, electorates, services (with the policy replaced), drift, adoptions, and freezes, drains and switches by
//! people. Automatic switches and the moves of a drain follow from the state, so the recorded ones are left out.
//! A simulated switch is authorised when it becomes due. It is written and observed after the time that the matching recorded
//! switch took. Without one, the median of the recorded switches counts, and without any, the time given.
//!
//! # How exact a replay is
//! * Nodes report every count of a run up to the greater of the recorded `fall` and `rise`. With thresholds up to that one the
//!   replay is exact: the recorded policy makes the recorded switches at the same entries.
//! * Above it, nodes reported only how a run ended. `run_interpolator` fills in the counts, one an interval and never more than
//!   the run reached. Such an opinion may come late by an interval and a report.
//! * Probes cannot be repeated: a candidate with another interval, timeout, check or region is refused.
//! * In a recording of an earlier release, the actual switches are those that it made. Both policies run by today's rules.
//! * No action runs. A switch that the cluster made too has its recorded steps and approval. Any other is pending for as long as the
//!   service's recorded ones were (the median), and its steps succeed. Gates are known only from the region that really wrote.
//! * Operators' switches stay in, even if they reacted to a switch that the candidate policy does not make.

mod candidate_policies;
mod ground_truth;
mod judge;
mod policy_run;
mod recorded_history;
mod report;
mod run_interpolator;
mod steps;
mod svg;
mod watch_list;

use std::{io, path::PathBuf, time::Duration};

use quorate_rules::{Stamp, State};
use quorate_stored::recording::Damage;
use quorate_stored::upgrade::NewerFormat;

pub use candidate_policies::{CandidateError, CandidatePolicies};
pub use judge::Outage;
pub use report::{
    OutageLine, PolicyLine, PolicyOutcome, Recording, Report, SwitchLine, TotalOutageLine,
};
pub use svg::svg;

use self::{ground_truth::GroundTruth, policy_run::PolicyRun, recorded_history::RecordedHistory};

/// How long a switch takes from authorised to observed if nothing was recorded and nothing given.
const WRITE: Duration = Duration::from_secs(1);

/// Where the recording is.
#[derive(Debug)]
pub enum Source {
    /// A file of `history export`, or a segment.
    File(PathBuf),
    /// The same in memory.
    Bytes(Vec<u8>),
}

/// What to replay, and how to judge it.
#[derive(Debug, Default)]
pub struct Options {
    /// The policies to try.
    pub candidates: CandidatePolicies,
    /// Replay only from this wall time (ms since 1970).
    pub since: Option<u64>,
    /// Replay only up to this wall time (ms since 1970).
    pub until: Option<u64>,
    /// How long a switch takes from authorised to observed; as recorded when `None`.
    pub write_time: Option<Duration>,
    /// A switch is also false if its outage ends within this time after it.
    pub false_within: Option<Duration>,
    /// The real outages, if the operator knows better than the sites.
    pub outages: Option<Vec<Outage>>,
}

/// Why nothing was replayed.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("cannot read the recording: {0}")]
    Io(#[from] io::Error),
    #[error("cannot read the recording: {0}")]
    Newer(#[from] NewerFormat),
    /// A replay begins with a state, and there is none.
    #[error("the recording has no state to begin with{}", .0.as_ref().map(|d| format!("; it is damaged: {d}")).unwrap_or_default())]
    Empty(Option<Damage>),
    #[error("this file is not a recording, or is badly damaged: it has no record in the {} MiB from byte {}", .0.length >> 20, .0.offset)]
    NoRecords(Damage),
    #[error(transparent)]
    Candidate(#[from] CandidateError),
}

/// Replays a recording; equal input gives an equal report.
pub fn run(source: &Source, options: &Options) -> Result<Report, ReplayError> {
    let mut history = RecordedHistory::default();
    steps::read(source, options, &mut |step| history.take(step))?;
    if !history.has_begun() {
        return Err(ReplayError::Empty(history.damage.into_iter().next()));
    }
    let candidates = options.candidates.for_services(history.services())?;
    let pace = history.pace(options.write_time);
    let mut recorded = PolicyRun::new(None, pace);
    // Without another policy, a second run would only repeat the first.
    let mut candidate = (!candidates.is_empty()).then(|| PolicyRun::new(Some(&candidates), pace));
    let mut truth = GroundTruth::default();
    steps::read(source, options, &mut |step| {
        recorded.take(&step, &history);
        truth.take(&step, recorded.state());
        recorded.decide(&history, &truth, None);
        if let Some(candidate) = &mut candidate {
            candidate.take(&step, &history);
            candidate.decide(&history, &truth, Some(&recorded));
        }
    })?;
    truth.end(history.last());
    Ok(report::make(
        &history,
        &truth,
        &recorded,
        candidate.as_ref().unwrap_or(&recorded),
        &candidates,
        options,
    ))
}

/// The place of the last entry in `state`.
fn stamp(state: &State, wall: u64) -> Stamp {
    Stamp {
        at: state.log_time(),
        wall,
        term: state.position().term,
        index: state.position().index,
    }
}
