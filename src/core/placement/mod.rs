//! Where traffic belongs (invariants 23 and 24).
//!
//! ```text
//! verdicts, drains, falls ─▶ targets ─▶ WANTED PLACEMENT ─▶ difference to the present one ─▶ causes
//! ```
//! A *target* is a region or one of its servers. [`State::wanted_placement`](crate::State::wanted_placement) chooses among them by
//! how they are now. The present placement only keeps traffic from moving without need, and no cause edits it in a way of its own.
//!
//! A proposal names the region that moves, and the rules of its cause guard that. It names no servers: each node chooses them when
//! it applies the decision, and again when steps let it take effect. So they are never outdated, but another choice needs a version.
//!
//! | file | contents |
//! |---|---|
//! | `target`, `facts` | what is known of a target; how that is read from the state |
//! | `drains` | when the drain of a server is one of its region |
//! | `choice` | which targets serve: two functions without any state |
//! | `wanted` | the wanted placement, and that of each decision |
//! | `primary`, `difference` | which region should be the primary; the causes that lead to the wanted placement |
//! | `falls`, `overload` | which targets have died with traffic; flapping servers, and targets that die in turn |
//! | `v0` | how cluster version 0 chooses and places. It serves nothing else, and must not change |

mod choice;
mod difference;
mod drains;
mod facts;
pub(crate) mod falls;
mod overload;
mod primary;
pub(crate) mod target;
mod v0;
mod wanted;
