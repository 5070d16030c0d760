//! Where traffic belongs (invariants 23 and 24).
//!
//! ```text
//! verdicts, drains, falls ─▶ targets ─▶ WANTED PLACEMENT ─▶ difference to the present one ─▶ causes
//! ```
//! A *target* is a region or one of its servers. [`Placer::wanted_placement`](crate::Placer::wanted_placement) chooses among them by
//! how they are now. The present placement only keeps traffic from moving without need, and no cause edits it in a way of its own.
//!
//! A proposal names the region that moves, and the rules of its cause guard that. It names no servers: each node chooses them when
//! it applies the decision, and again when steps let it take effect. So they are never outdated, but another choice needs a version.
//!
//! | file | contents |
//! |---|---|
//! | `target`, `facts` | what is known of a target; how that is read from health and drains |
//! | `drains` | when the drain of a server is one of its region |
//! | `choice` | which targets serve: two functions without any state |
//! | `wanted`, `difference` | the wanted placement, that of each decision, and the causes that lead there |
//! | `overload` | flapping servers, and targets that die in turn |
//! | `v0` | how cluster version 0 chooses and places. It serves nothing else, and must not change |

pub(crate) mod choice;
pub(crate) mod difference;
pub(crate) mod drains;
pub(crate) mod facts;
pub(crate) mod overload;
pub(crate) mod target;
pub(crate) mod v0;
pub(crate) mod wanted;
