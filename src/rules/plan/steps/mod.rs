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
//! [`Sequencer::next_move`](crate::Sequencer::next_move) is the one function that says what comes next. The leader runs what it names, `apply`
//! refuses anything else, and the status words it. The log has the start and the end of each step, so any leader can continue.
//!
//! | file | contents |
//! |---|---|
//! | `moves`, `next` | what can come next, and what does |
//! | `before_fence` | the last look before a planned fence |
//! | `commits` | why the new primary takes no writes |
//! | `stalled` | what keeps a switch from its end |

pub(crate) mod before_fence;
pub(crate) mod commits;
pub(crate) mod moves;
pub(crate) mod next;
pub(crate) mod stalled;
