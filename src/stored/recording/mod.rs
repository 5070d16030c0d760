//! Each node records the log entries that it applies, so that policies can be tried on the past.
//!
//! ```text
//! apply ─▶ Recorder ─(bounded queue)─▶ thread ─▶ history/segment-00000042 … ─▶ gRPC ─▶ export and replay
//!          never waits, drops instead    no fsync, rotated, bounded
//! ```
//! Consensus does not depend on it: nothing is decided from a recording, and nothing waits for it. A power cut may take its last
//! seconds, a damaged record is skipped and reported, and a full disk stops the recording but never the node. Each segment begins
//! with the whole state, so that a replay can begin at any of them.
//!
//! Absent on purpose: single observations. Sites report runs of equal outcomes, and those are recorded.

mod format;
mod record;
mod recorder;
pub mod segments;
mod trim;

pub use format::{Damage, Decoder, Item, Items, encode};
pub use record::{Record, SegmentHeader};
pub use recorder::{Recorder, Retention};
pub use trim::Trimmer;
