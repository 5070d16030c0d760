//! Restarts a cluster from a backup or from a surviving node's state, after most of its nodes were lost.

use crate::decision::sentence::Sentence;
use crate::log::audit::{Actor, AuditAction, AuditOutcome};
use crate::log::holds::Freeze;
use crate::model::names::{Epoch, Incarnation};
use crate::model::service::LEASE;
use crate::model::shared::Shared;
use crate::model::stamp::Stamp;
use crate::service::state::ServiceState;
use crate::state::State;

impl State {
    /// The incarnation of a cluster that is restored now. `wall` is in ms since 1970; the number rises even if the clock is wrong.
    pub fn next_incarnation(&self, wall: u64) -> Incarnation {
        Incarnation(wall / 1_000).max(Incarnation(self.incarnation.0 + 1))
    }

    /// Whether the freeze of a restore is still on.
    pub fn is_restore_unconfirmed(&self) -> bool {
        let reason = self.holds.freeze.as_ref().map(|freeze| &freeze.reason);
        matches!(
            reason,
            Some(Sentence::Restored | Sentence::RestoredFrozen { .. })
        ) || self.services.values().any(ServiceState::is_unconfirmed)
    }

    /// Begins a new incarnation with a state that may be old. The caller replaces the voters.
    ///
    /// Records may have changed since, and the lost nodes may be alive. So the leader only observes the records until a person has
    /// looked. Then it continues above the highest epoch that it finds, as it does with the records of a new service.
    pub fn restore(
        &mut self,
        incarnation: Incarnation,
        stamp: Stamp,
        by: &Actor,
        action: AuditAction,
    ) {
        self.incarnation = incarnation;
        // The backup lacks the sign-ins that have ended since.
        self.sign_ins = Shared::default();

        for service in self.services.values_mut() {
            service
                .decisions
                .advance_to(service.newest_epoch().max(Epoch(incarnation.start())));
            service.supersede(stamp);
            service.holds.await_confirmation();
            service.adopt_again();
            service.leases.forget_holders();
            service.roster.restore(stamp, service.epoch());
            if self.version.number.knows_own_fences() {
                service.roster.forget_commits();
            }
            // The lost nodes need that long to notice the restore, whatever the policy says.
            service.note_given_leases(LEASE.max(service.longest_lease(stamp.at)));
        }
        let reason = match self.holds.freeze.take() {
            None => Sentence::Restored,
            Some(Freeze { by, reason, .. }) => Sentence::RestoredFrozen {
                by,
                reason: Box::new(reason),
            },
        };
        self.holds.freeze = Some(Freeze {
            by: by.name.clone(),
            reason,
            until: None,
        });
        self.audit.record(stamp, by, action, AuditOutcome::Done);
    }
}
