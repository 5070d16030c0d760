//! A deploy: the freeze that one job of a pipeline holds on a service.
//!
//! Each job has its own, so it cannot end or shorten that of another job or of a person. A service is frozen while any of them lasts.

use serde::{Deserialize, Serialize};

use crate::decision::target::TargetName;
use crate::log::holds::Freeze;
use crate::model::names::LogTime;

/// A random number that the job has chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DeployId(pub u64);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deploy {
    /// `None` if the job freezes and unfreezes in two commands.
    pub id: Option<DeployId>,
    pub freeze: Freeze,
    /// In the job's words, without the time at which the freeze ends.
    pub reason: String,
    /// When it began, or the first of the deploys that it overlaps.
    pub since: LogTime,
    /// The regions and servers that were up before it, and must be so afterwards.
    pub awaited: Vec<TargetName>,
    pub stage: DeployStage,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeployStage {
    Running,
    /// The script has ended with the entry of this index. The nodes have not seen the application up since.
    Starting {
        since: LogTime,
        index: u64,
    },
    /// It holds nothing any more, and is kept for the job to read.
    Over {
        at: LogTime,
        /// What did not come back.
        down: Vec<TargetName>,
        /// Whether some of that had traffic.
        has_failed: bool,
    },
}

impl Deploy {
    pub fn is_over(&self) -> bool {
        matches!(self.stage, DeployStage::Over { .. })
    }

    pub fn belongs_to(&self, by: &str, id: Option<DeployId>) -> bool {
        self.freeze.by == by && self.id == id
    }

    /// The index of the entry that ended its script, while it waits for the application.
    pub(crate) fn script_end(&self) -> Option<u64> {
        match self.stage {
            DeployStage::Starting { index, .. } => Some(index),
            DeployStage::Running | DeployStage::Over { .. } => None,
        }
    }
}
