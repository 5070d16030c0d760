//! The known faults of the product. Random worlds count them, and go on.
//!
//! Each has a script with its reason in `scripts/known_faults.txt`. When that script passes, remove the fault here, and move the
//! script to the file of its subject.

use super::case::Case;
use super::court::Violation;
use super::scene::Scene;

pub struct KnownFault {
    pub name: &'static str,
    checks: &'static [&'static str],
    /// What must be true at the moment of the violation.
    signature: fn(&Scene<'_>, Option<&Case<'_>>) -> bool,
}

pub const KNOWN_FAULTS: &[KnownFault] = &[];

pub(super) fn recognise(violations: &mut [Violation], scene: &Scene<'_>, case: Option<&Case<'_>>) {
    for violation in violations {
        let known = KNOWN_FAULTS.iter().find(|fault| {
            fault.checks.contains(&violation.check.as_str()) && (fault.signature)(scene, case)
        });
        violation.known = known.map(|fault| fault.name.to_owned());
    }
}
