//! Steps: the work between a decision and its delivery, and after it (invariants 20 to 22).
//!
//! ```text
//!   authorised ─▶ prepare ─▶ released ─▶ fence ─▶ promote ─▶ takes effect ─▶ traffic ─▶ DNS answers ─▶ after ─▶ observed
//!   ├─────────────────────── pending ─────────────────────┤├────────────────────────── open ───────────────────────┤
//!   ├── old region's lease ─┤├───────── no lease ─────────┤├───────────────── new region's lease ──────────────────▶
//!   ├─── may be withdrawn ──┤
//!   ├────────────── may be aborted ────────────┤
//! ```
//! A switch is *released* when it has the approval that the policy asks for, its rules still pass, and so do the checks before a fence.
//!
//! [`State::next_move`](crate::State::next_move) is the one function that says what comes next. The leader runs what it names, `apply`
//! refuses anything else, and the status words it. The log has the start and the end of each step, so any leader can continue.
//!
//! | file | contents |
//! |---|---|
//! | `procedure`, `pending` | the steps of one switch; a decision that is not in effect yet |
//! | `plan`, `succession` | which steps a decision gets, and which decisions may replace a pending one |
//! | `next`, `advance` | what comes next, and how the state takes it |
//! | `intervention` | what a person can do: approve, retry, skip |
//! | `loss` | which writes a switch may lose |
//! | `checks` | whether the steps would work, before an outage |
//! | `before_fence`, `preflight` | the last look before a planned fence, and its result |

mod advance;
mod before_fence;
pub(crate) mod checks;
pub(crate) mod intervention;
mod loss;
pub(crate) mod next;
pub(crate) mod pending;
mod plan;
pub(crate) mod preflight;
pub(crate) mod procedure;
mod succession;
