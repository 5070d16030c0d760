//! Previews, applies and removes service files.
//!
//! | file | contents |
//! |---|---|
//! | `preview`, `apply`, `remove` | the operations |
//! | `file`, `plan` | a parsed file, and what the state says about it |
//! | `findings` | what a person must know first. `traffic`, `records`, `probes`, `leases` and `without_records` each have a part |
//! | `protection` | whether the file would leave its service not protected |
//! | `left_behind` | what stays in DNS when a record or a service is removed |
//! | `confirmation`, `revision` | whether the caller has seen that |

mod apply;
mod change;
mod confirmation;
mod file;
mod findings;
mod leases;
mod left_behind;
mod plan;
mod preview;
mod probes;
mod protection;
mod records;
mod remove;
mod revision;
mod setup;
mod traffic;
mod without_records;

pub use apply::{AppliedFile, AppliedFiles, ConfirmedFile};
pub use change::{ServiceChange, Subject};
pub use file::File;
pub use plan::ApplyResult;
pub use preview::{FilePreview, FilePreviews};
pub use remove::{RemovalPreview, RemoveService};
