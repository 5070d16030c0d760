//! The known faults of the product. Random worlds count them, and go on.
//!
//! Each has a script with its reason in `scripts/known_faults.txt`. When that script passes, remove the fault here, and move the
//! script to the file of its subject.

use super::case::Case;
use super::court::Violation;
use super::scene::Scene;
use crate::simulation::script::{Command, Fault};

pub struct KnownFault {
    pub name: &'static str,
    checks: &'static [&'static str],
    /// What must be true at the moment of the violation.
    signature: fn(&Scene<'_>, Option<&Case<'_>>) -> bool,
}

pub const KNOWN_FAULTS: &[KnownFault] = &[
    KnownFault {
        name: "replaced-probes-lose-their-past",
        checks: &["incidents/complete"],
        signature: |scene, case| {
            scene.world.faults.any_since(0, Fault::cuts_links)
                && case.is_some_and(|case| {
                    case.possible_files()
                        .any(|file| file.servers != case.file.servers)
                })
        },
    },
    KnownFault {
        name: "a-restore-loses-a-ttl",
        checks: &["previews/ttl"],
        signature: |_, case| case.is_some_and(has_lost_ttl),
    },
];

/// Whether a record had a higher TTL that is not in the backup, and was gone before the restore.
fn has_lost_ttl(case: &Case<'_>) -> bool {
    let mut calls = case.seen.calls.iter();
    let Some(backup) = calls.find(|call| call.command == Command::Backup) else {
        return false;
    };
    let mut changes = case
        .records()
        .flat_map(|(_, record)| record.versions.windows(2));
    changes.any(|pair| {
        pair[0].rrset.ttl > pair[1].rrset.ttl
            && backup.sent_at <= pair[0].at
            && Some(pair[1].at) <= case.world.restored_at
    })
}

pub(super) fn recognise(violations: &mut [Violation], scene: &Scene<'_>, case: Option<&Case<'_>>) {
    for violation in violations {
        let known = KNOWN_FAULTS.iter().find(|fault| {
            fault.checks.contains(&violation.check.as_str()) && (fault.signature)(scene, case)
        });
        violation.known = known.map(|fault| fault.name.to_owned());
    }
}
