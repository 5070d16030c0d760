//! The check `write`: where only an edit shows the right to write, the leader edits a scratch record in each zone (invariant 2).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use super::{Leader, Log};
use quorate_providers::Finding;
use quorate_rules::{
    DomainName, ProviderName, Record, ServiceName, ServiceState, SetupCheck, SetupFinding,
    SetupOutcome,
};
use quorate_telling::ClusterState;

/// How often the leader looks which zones are due. A new leader first waits this long, because a failover may need it.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after edits that the provider has accepted.
const CHECK_INTERVAL: Duration = Duration::from_hours(1);
/// The pause after any other result, so that a mend shows within a minute.
const RETRY_DELAY: Duration = Duration::from_secs(40);
/// How long the edits in one zone may take.
const ZONE_TIMEOUT: Duration = Duration::from_secs(15);
/// How many calls they need.
const CALLS: u32 = 5;

/// The services that have a record in a zone whose edits were refused.
pub type RefusedServices = BTreeMap<ServiceName, SetupFinding>;

type ZoneKey = (ProviderName, DomainName);

#[derive(Default)]
pub(super) struct ScratchEdits {
    /// Locked during the edits, because two attempts in one zone would delete each other's record.
    attempts: tokio::sync::Mutex<BTreeMap<ZoneKey, Attempt>>,
    /// `None` before the end of the first round.
    refused: Mutex<Option<RefusedServices>>,
}

struct Attempt {
    next_at: Instant,
    /// How often the credentials had been read again.
    reloads: u64,
    refusal: Option<Finding>,
}

/// A zone in which Quorate writes, at a provider that hides its rights.
struct Zone {
    record: Record,
    /// Those that Quorate writes, and that have not waived the check.
    services: Vec<ServiceName>,
}

impl<L: Log> Leader<L> {
    /// Never returns.
    pub(super) async fn edit_scratch_records(&self) {
        loop {
            sleep(LOOK_INTERVAL).await;
            let zones = self.zones_with_hidden_rights();
            for (key, zone) in &zones {
                self.edit_in_zone(key, zone, false).await;
            }
            let refused = self.refused_in(&zones).await;
            *self.refused_mut() = Some(refused);
        }
    }

    /// What the last edits have shown. `None` until this leader has been through all zones.
    pub fn refused_services(&self) -> Option<RefusedServices> {
        self.refused_mut().clone()
    }

    /// Makes the edits in the service's zones at once, for a drill.
    pub async fn check_write_now(&self, name: &ServiceName) -> Option<SetupFinding> {
        let zones = self.zones_with_hidden_rights();
        for (key, zone) in &zones {
            if zone.services.contains(name) {
                self.edit_in_zone(key, zone, true).await;
            }
        }
        let refused = self.refused_in(&zones).await;
        let finding = refused.get(name).cloned();
        if let Some(known) = &mut *self.refused_mut() {
            *known = refused;
        }
        finding
    }

    fn refused_mut(&self) -> MutexGuard<'_, Option<RefusedServices>> {
        let refused = self.scratch_edits.refused.lock();
        refused.unwrap_or_else(PoisonError::into_inner)
    }

    fn zones_with_hidden_rights(&self) -> BTreeMap<ZoneKey, Zone> {
        let providers = &self.context.providers;
        let hides_rights = |name: &&ProviderName| {
            providers
                .get(name)
                .is_some_and(|provider| provider.hides_rights())
        };
        let hiding: Vec<_> = providers.names().filter(hides_rights).collect();
        let mut zones = BTreeMap::new();
        if hiding.is_empty() {
            return zones;
        }

        let services = self.services();
        for (name, service) in services.iter().filter(|(_, service)| is_checked(service)) {
            for record in &service.config().records {
                if record.rtype.is_in_dns() && hiding.contains(&&record.provider) {
                    let zone = zones.entry(key_of(record)).or_insert_with(|| Zone {
                        record: record.clone(),
                        services: vec![],
                    });
                    zone.services.push(name.clone());
                }
            }
        }
        zones
    }

    async fn edit_in_zone(&self, key: &ZoneKey, zone: &Zone, is_requested: bool) {
        let Some(provider) = self.context.providers.get(&key.0) else {
            return;
        };
        let mut attempts = self.scratch_edits.attempts.lock().await;
        let is_due = attempts.get(key).is_none_or(|last| {
            last.next_at <= Instant::now() || last.reloads != provider.reloads()
        });
        let has_calls = provider.budget().is_none_or(|calls| calls.can_spare(CALLS));
        if !(is_due || is_requested) || !has_calls || !self.may_edit(key) {
            return;
        }

        // The state is read again after the confirmation, which may have applied a switch or another mode.
        let edits = self.under_lease(async {
            if !self.may_edit(key) {
                return None;
            }
            let cluster = &self.context.cluster;
            Some(provider.edit_scratch_record(&zone.record, cluster).await)
        });
        let answer = timeout(ZONE_TIMEOUT, edits).await;

        let earlier = attempts.remove(key).and_then(|last| last.refusal);
        let (refusal, pause) = match answer {
            Ok(Ok(Some(Ok(None)))) => (None, CHECK_INTERVAL),
            Ok(Ok(Some(Ok(Some(refusal))))) => {
                if earlier.is_none() {
                    warn!(provider = %key.0, "{}", refusal.detail);
                }
                (Some(refusal), RETRY_DELAY)
            }
            // The nodes' checks of the records report a provider that does not answer.
            other => {
                debug!(zone = %key.1, "the edits of a scratch record have no result: {other:?}");
                (earlier, RETRY_DELAY)
            }
        };
        let attempt = Attempt {
            next_at: Instant::now() + pause,
            reloads: provider.reloads(),
            refusal,
        };
        attempts.insert(key.clone(), attempt);
    }

    /// A switch in the zone would publish the scratch record.
    fn may_edit(&self, key: &ZoneKey) -> bool {
        let is_in_zone = |record: &Record| record.provider == key.0 && record.zone == key.1;
        let services = self.services();
        let mut of_zone = services
            .values()
            .filter(|service| service.config().records.iter().any(is_in_zone));
        let is_switching =
            |service: &ServiceState| service.open().is_some() || service.pending().is_some();
        of_zone.clone().any(is_checked) && !of_zone.any(is_switching)
    }

    async fn refused_in(&self, zones: &BTreeMap<ZoneKey, Zone>) -> RefusedServices {
        let mut attempts = self.scratch_edits.attempts.lock().await;
        attempts.retain(|key, _| zones.contains_key(key));

        // Until this leader has tried a zone, what an earlier one has found there still holds.
        let logged = self.log.with_state(ClusterState::leader_findings);
        let mut refused = logged.map(|(_, refused)| refused).unwrap_or_default();
        let untried = zones.iter().filter(|(key, _)| !attempts.contains_key(*key));
        let untried: BTreeSet<_> = untried.flat_map(|(_, zone)| &zone.services).collect();
        refused.retain(|name, _| untried.contains(name));

        for (key, attempt) in attempts.iter() {
            let Some(refusal) = &attempt.refusal else {
                continue;
            };
            let finding = SetupFinding {
                check: SetupCheck::Write,
                region: None,
                outcome: SetupOutcome::Failed,
                detail: refusal.detail.clone(),
                hint: refusal.hint.clone(),
            };
            for name in &zones[key].services {
                refused.insert(name.clone(), finding.clone());
            }
        }
        refused
    }
}

fn key_of(record: &Record) -> ZoneKey {
    (record.provider.clone(), record.zone.clone())
}

fn is_checked(service: &ServiceState) -> bool {
    let waived = &service.config().policy.waived_checks;
    let is_written = service.primary().is_some() && !service.is_only_observed();
    is_written && !waived.contains(&SetupCheck::Write)
}
