//! The steps of one switch, and how far they have come. They are sealed with its evidence.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::preflight::Preflight;
use crate::decision::sentence::Sentence;
use crate::model::action::ActionAnswer;
use crate::model::names::{Epoch, LogTime, RegionName, StepName};
use crate::model::stamp::Stamp;
use crate::model::step::{Step, StepPhase};
use crate::sabotage::Sabotage;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Procedure {
    /// That of the switch that began it. A later one that keeps the primary, such as a new TTL, finishes it.
    pub epoch: Epoch,
    /// The word of that switch's cause.
    pub cause: String,
    /// The region that must stop writing. After an interrupted promotion, that is not where traffic is.
    pub from: RegionName,
    pub to: RegionName,
    /// Otherwise `from` is down or degraded.
    pub is_planned: bool,
    /// Copies of those in the service file, which may change meanwhile.
    pub steps: Vec<StepRun>,
    pub approval: Option<Approval>,
    pub released: Option<Stamp>,
    pub took_effect: Option<Stamp>,
    /// When every nameserver answered the new region.
    pub answered: Option<Stamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preflight: Option<Preflight>,
    /// The new primary has not proved yet that it takes writes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_commit: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approval {
    pub by: String,
    pub at: Stamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRun {
    pub step: Step,
    pub status: StepStatus,
    /// How often it was started: again by each new leader, and after each retry.
    pub attempts: u32,
    /// The start of the first attempt.
    pub started: Option<Stamp>,
    pub ended: Option<Stamp>,
    /// What the action said last, or why it did not run.
    pub detail: Option<Sentence>,
    /// As in [`ActionAnswer`].
    pub lag: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepStatus {
    Waiting,
    Running,
    Done,
    Failed,
    Skipped,
}

/// What the leader logs about the steps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepReport {
    /// What the switch waited for has happened.
    Proceed,
    /// The action may be run from now on.
    Started(StepName),
    Ended {
        step: StepName,
        attempt: u32,
        answer: ActionAnswer,
    },
    /// What the checks before the fence have answered. From version 1 on.
    Checked(Vec<(StepName, ActionAnswer)>),
}

impl Procedure {
    /// The first step that is not behind the switch.
    pub fn current(&self) -> Option<&StepRun> {
        self.steps.iter().find(|run| !run.is_over(self.is_planned))
    }

    pub(crate) fn current_mut(&mut self) -> Option<&mut StepRun> {
        self.steps
            .iter_mut()
            .find(|run| !run.is_over(self.is_planned))
    }

    /// The latest of the decision, the ends of its steps and its approval.
    pub(crate) fn last_progress(&self, authorised: LogTime) -> LogTime {
        let ends = self.steps.iter().filter_map(|run| run.ended);
        ends.chain(self.approval.as_ref().map(|approval| approval.at))
            .fold(authorised, |last, event| last.max(event.at))
    }

    pub fn is_finished(&self) -> bool {
        self.current().is_none() && !self.awaits_commit
    }

    pub fn moves_writer(&self) -> bool {
        self.steps.iter().any(|run| run.step.phase.moves_writer())
    }

    pub(crate) fn steps_in(&self, phase: StepPhase) -> impl Iterator<Item = &StepRun> {
        self.steps.iter().filter(move |run| run.step.phase == phase)
    }

    /// A planned switch needs every step, also those that an outage has excused.
    pub(crate) fn become_planned(&mut self) {
        self.is_planned = true;
        for run in &mut self.steps {
            if run.detail == Some(Sentence::SkippedInOutage) {
                *run = StepRun::new(&run.step);
            }
        }
    }

    pub(crate) fn has_done(&self, name: &StepName) -> bool {
        self.steps
            .iter()
            .any(|run| run.step.name == *name && run.status == StepStatus::Done)
    }
}

impl StepRun {
    pub(crate) fn new(step: &Step) -> Self {
        Self {
            step: step.clone(),
            status: StepStatus::Waiting,
            attempts: 0,
            started: None,
            ended: None,
            detail: None,
            lag: None,
        }
    }

    /// From its first start to its end.
    pub fn took(&self) -> Option<Duration> {
        Some(self.ended?.since(self.started?))
    }

    pub(crate) fn is_over(&self, is_planned: bool) -> bool {
        match self.status {
            StepStatus::Waiting | StepStatus::Running => false,
            StepStatus::Done | StepStatus::Skipped => true,
            StepStatus::Failed => {
                self.step.may_fail(is_planned) || Sabotage::IgnoreFailedSteps.active()
            }
        }
    }

    pub(crate) fn start(&mut self, stamp: Stamp) {
        self.status = StepStatus::Running;
        self.attempts = self.attempts.saturating_add(1);
        self.started.get_or_insert(stamp);
    }

    pub(crate) fn end(&mut self, stamp: Stamp, status: StepStatus, detail: Sentence) {
        self.status = status;
        self.ended = Some(stamp);
        self.detail = Some(detail);
    }
}
