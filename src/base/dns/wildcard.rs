//! Tells a wildcard's answer from a real record.
//!
//! An answer does not say where it comes from. But a wildcard that answers for a name also answers for all names below it, and
//! no wildcard above a name that exists answers for anything below it (RFC 4592 §3.3.1). So a second question decides.
//!
//! | the zone has | `app` | `_.*.app`, the control |
//! |---|---|---|
//! | `*` | the wildcard's answer | the same |
//! | `*` and `app` | its own | no such name |
//! | `*`, `app` and `*.app` | its own | no such name: `*.app` exists, and does not answer below itself (§2.2.1) |
//!
//! Unlike a zone transfer or the prerequisite of an update, the question needs no permission.

use hickory_proto::rr::Name;

use super::wire::LookupResult;

/// The name for the second question; `None` if `name` is so long that it has no room for two more labels.
pub fn control_name(name: &Name) -> Option<Name> {
    let below = name.prepend_label(b"*".as_slice()).ok()?;
    below.prepend_label(b"_".as_slice()).ok()
}

/// Whether a wildcard gave `answer`, given the answer for the control name.
pub fn is_from_wildcard(answer: &LookupResult, control: &LookupResult) -> bool {
    match (answer, control) {
        // Servers rotate the order of records.
        (LookupResult::Records { data, .. }, LookupResult::Records { data: others, .. }) => {
            data.len() == others.len() && data.iter().all(|record| others.contains(record))
        }
        (LookupResult::Alias(target), LookupResult::Alias(other)) => {
            target.eq_ignore_ascii_case(other)
        }
        _ => false,
    }
}
