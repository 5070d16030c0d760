//! Grey failure, as one node sees it at one endpoint.
//!
//! A check is *bad* if it fails or is slow. A *lapse* is a slow check, or a run of failures of any length. So an outage is one lapse, and a
//! broken server behind a load balancer makes many. Bad checks are counted in a *window*, and lapses in [`WINDOWS`] of them:
//!
//! ```text
//!  ..x......x.│.x..x.....x│...xx.x....│.x..x..x...│.x.xx..x.x.   now
//!  └───────────────────── 15 lapses ──────────────┴── 5 bad ──┘
//! ```
//! The long span tells two regions apart. If both lose a tenth of their probes, one window of each differs by chance several times a day.

use serde::{Deserialize, Serialize};

/// In how many windows lapses are counted.
pub const WINDOWS: u32 = 5;

/// `fall = "5 of 20"`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tolerance {
    pub fall: u32,
    /// The checks of a window.
    pub among: u32,
}

/// What a node has counted in its last checks of an endpoint.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recent {
    /// In the last window.
    #[serde(rename = "b")]
    pub bad: u8,
    /// In the last [`WINDOWS`] windows, counted up to `fall`.
    #[serde(rename = "l")]
    pub lapses: u8,
    /// How many whole windows the node has seen, up to [`WINDOWS`]. It is 0 unless the policy has a tolerance.
    #[serde(rename = "w")]
    pub windows: u8,
}

impl Recent {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Tolerance {
    /// What *degraded* means where the policy has no tolerance.
    pub const USUAL: Self = Self { fall: 5, among: 20 };

    /// Whether traffic should leave. A single run of failures is an outage, and has its own rules.
    pub fn is_exceeded(self, recent: Recent) -> bool {
        u32::from(recent.bad) >= self.fall && recent.lapses > 1
    }

    /// Whether people should look.
    pub(crate) fn is_degraded(self, recent: Recent) -> bool {
        recent.bad > 0 && u32::from(recent.lapses) >= self.fall
    }

    /// Whether it lapses so often that `fall` failures in a row could be chance. A node that has just started has seen little.
    pub(crate) fn is_unreliable(self, recent: Recent) -> bool {
        let lapses = u32::from(recent.lapses);
        lapses > 1 && lapses * WINDOWS >= self.fall * u32::from(recent.windows)
    }

    /// Whether the bad checks may lie so that the window has no `rise` passes in a row.
    pub fn may_lack_passes(self, recent: Recent, rise: u32) -> bool {
        let bad = u32::from(recent.bad);
        let most_passes = rise.saturating_sub(1).saturating_mul(bad + 1);
        recent.lapses > 1 && self.among.saturating_sub(bad) <= most_passes
    }

    /// Whether traffic may come from a region that still answers.
    pub(crate) fn is_clean(self, recent: Recent) -> bool {
        let windows = u32::from(recent.windows);
        windows > 0
            && u32::from(recent.bad) <= self.harmless()
            && u32::from(recent.lapses) * WINDOWS <= self.harmless() * windows
    }

    /// How many lapses a clean endpoint may have: fewer than half of `fall`.
    pub(crate) fn harmless(self) -> u32 {
        self.fall.saturating_sub(1) / 2
    }

    /// The checks in which lapses are counted.
    pub fn span(self) -> u32 {
        self.among.saturating_mul(WINDOWS)
    }
}
