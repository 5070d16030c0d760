//! Checks where this node can write. A leader that cannot hands over to a node that can.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Node;
use crate::api::grpc::run_audited;
use crate::core::{
    Actor, Epoch, MembershipChange, NodeId, Record, ServiceName, ServiceState, State, ZONES_LIMIT, clean,
};

/// How often a zone is checked.
const CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// How often it is checked while the node cannot write there.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The pause between two checks, because providers limit the rate of requests.
const CHECK_PAUSE: Duration = Duration::from_secs(1);

/// The last check of a zone.
struct ZoneCheck {
    error: Option<String>,
    /// The epoch at which the service of the record was stalled then.
    stalled: Option<Epoch>,
    /// When the next check is due, unless a service stalls before.
    next: Instant,
}

/// A zone to check, with one of its records.
struct ZoneToCheck {
    zone: String,
    service: ServiceName,
    record: Record,
    stalled: Option<Epoch>,
}

impl Node {
    /// Checks one zone after the other, again and again. A leader that fails a check hands over if another node passes it.
    pub(super) async fn check_zones(self: Arc<Self>) {
        let mut checks = BTreeMap::<String, ZoneCheck>::new();
        loop {
            self.prober.tracker().set_zones(errors(&checks));
            sleep(CHECK_PAUSE).await;
            let next = self.raft.with_state(|state| next_check(state, &mut checks));
            let Some(ZoneToCheck { zone, service, record, stalled }) = next else { continue };
            let result = match stalled {
                // A read shows whether the route, the credentials and the clock are right.
                None => match self.inspect_context.read(Some(&service), &record).await {
                    Ok(_) => Ok(()),
                    Err(why) => Err(format!("{record}: {why}")),
                },
                Some(_) => self.check_write(self.raft.id(), &record).await,
            };
            let error = result.err().map(|error| clean(&error));
            let had_failed = checks.get(&zone).is_some_and(|last| last.error.is_some());
            match &error {
                Some(error) if !had_failed => warn!("this node cannot write {error}"),
                None if had_failed => info!("this node can write {record} again"),
                _ => {}
            }
            // A single failure may be a lost packet, unless the leader noticed it too.
            let is_certain = had_failed || stalled.is_some();
            let next = Instant::now() + if error.is_some() { RECHECK_INTERVAL } else { CHECK_INTERVAL };
            checks.insert(zone.clone(), ZoneCheck { error: error.clone(), stalled, next });
            if let Some(error) = error.filter(|_| is_certain && self.raft.leadership().borrow().is_leader) {
                let (id, own) = (self.raft.id(), errors(&checks));
                if let Some(to) = self.raft.with_state(|state| state.handover_target(id, &own, &zone)) {
                    self.hand_over(to, &record, &error).await;
                }
            }
        }
    }

    async fn hand_over(self: &Arc<Self>, to: NodeId, record: &Record, error: &str) {
        // The other node's last check may be a minute old. The provider may have failed for all nodes since then.
        if let Err(why) = self.check_write(to, record).await {
            info!("no handover: node {to} cannot write {why}");
            return;
        }
        let reason = format!("node {} cannot write {error}", self.raft.id());
        warn!("this node hands leadership over to node {to}: {reason}");
        let change = MembershipChange::Transfer { to, reason };
        if let Err(status) = run_audited(self.clone(), Actor::cluster(), change).await {
            warn!("the handover to node {to} failed: {}", status.message());
        }
    }
}

/// The next zone to check, if one is due. New zones come first, and those where a service stalled.
///
/// A zone is checked with a record of the latest open switch, or else of an adopted service. So the broken record of a forgotten
/// service does not decide the result for the whole zone.
fn next_check(state: &State, checks: &mut BTreeMap<String, ZoneCheck>) -> Option<ZoneToCheck> {
    let rank =
        |service: &ServiceState| (service.open.as_ref().map(|open| open.authorised.index), service.active.is_some());
    let mut zones = BTreeMap::new();
    for service in state.services.values().filter(|service| !service.is_only_observed()) {
        for record in &service.service.records {
            let chosen = zones.entry(record.zone_place()).or_insert((service, record));
            if rank(service) > rank(chosen.0) {
                *chosen = (service, record);
            }
        }
    }
    checks.retain(|zone, _| zones.contains_key(zone));
    let stalled = |service: &ServiceState| service.stalled.as_ref().map(|_| service.epoch);
    let due = |(zone, (service, _)): &(String, (&ServiceState, &Record))| {
        checks.get(zone).filter(|last| last.stalled == stalled(service)).map(|last| last.next)
    };
    let next = zones.into_iter().take(ZONES_LIMIT).min_by_key(due)?;
    if due(&next) > Some(Instant::now()) {
        return None;
    }
    let (zone, (service, record)) = next;
    Some(ZoneToCheck { zone, service: service.service.name.clone(), record: record.clone(), stalled: stalled(service) })
}

fn errors(checks: &BTreeMap<String, ZoneCheck>) -> BTreeMap<String, Option<String>> {
    checks.iter().map(|(zone, check)| (zone.clone(), check.error.clone())).collect()
}
