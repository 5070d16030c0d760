//! The workers, and the watchdogs of Quorate 0.2.0. Like `lease run`, they renew a lease, and wait for a change while they have none.

use std::rc::Rc;

use quorate::proto::v1 as pb;
use quorate::proto::v1::lease_service_client::LeaseServiceClient;
use quorate::rules::LeaseKind;
use tokio::task::spawn_local;

use super::seen::{Lease, News};
use super::watchdogs::Caller;
use super::{Clients, pause, within};
use crate::simulation::clock::now;
use crate::simulation::node::address;
use crate::simulation::script::{App, Region};
use crate::simulation::world::actions::name_of;
use crate::simulation::world::writers::WriterLease;

const RENEWAL_INTERVAL: u64 = 1_000;
const STANDBY_INTERVAL: u64 = 5_000;

impl Clients {
    pub(super) fn start_workers(self: &Rc<Self>) {
        for deployment in self.world.lock().deployments.values() {
            let file = &deployment.file;
            for region in file.servers.regions() {
                if file.has("jobs") {
                    spawn_local(self.clone().hold_lease(file.app, region, false));
                }
                if file.has("fence") {
                    let caller = Caller {
                        clients: self.clone(),
                        app: file.app,
                        region,
                    };
                    spawn_local(caller.run(file.servers.regions().collect()));
                } else if file.has_database() {
                    spawn_local(self.clone().hold_lease(file.app, region, true));
                }
            }
        }
    }

    async fn hold_lease(self: Rc<Self>, app: App, region: Region, is_for_writes: bool) {
        let request = pb::GetLeaseRequest {
            service: app.to_string(),
            region: region.to_string(),
            watchdog: is_for_writes,
            ..Default::default()
        };
        // It stays with a node for as long as that one answers, also with a leader that is cut off.
        let mut node = self.any_node();
        loop {
            if is_for_writes && !self.world.lock().hears_watchdog(app, region) {
                pause(RENEWAL_INTERVAL / 10).await;
                continue;
            }
            let mut client = LeaseServiceClient::new(self.channel(node));
            let asked = now();
            let Ok(answer) = within(1_500, client.get_lease(request.clone()))
                .await
                .map(tonic::Response::into_inner)
            else {
                pause(RENEWAL_INTERVAL / 2).await;
                node = self.favourite.get();
                continue;
            };

            if is_for_writes {
                let mut world = self.world.lock();
                let writer = world.actions.writer(app, region);
                if let Some(epoch) = answer.epoch {
                    writer.lease = Some(WriterLease {
                        at: asked,
                        epoch,
                        has_vouchers: false,
                    });
                }
                if answer.leader_address.is_none() {
                    writer.reported_at = asked;
                }
            }
            let ends = answer.epoch.map(|_| asked + answer.length_ms);
            self.take_lease(Lease {
                app,
                region,
                is_for_writes,
                asked,
                answered: now(),
                ends,
            });
            node = self.leader_in(&answer).unwrap_or(node);
            if ends.is_some() {
                pause((answer.length_ms / 5).clamp(RENEWAL_INTERVAL, 2 * RENEWAL_INTERVAL)).await;
            } else {
                let change = pb::WaitForLeaseChangeRequest {
                    lease: Some(request.clone()),
                    known: Some(answer),
                };
                let interval = if is_for_writes {
                    2 * RENEWAL_INTERVAL
                } else {
                    STANDBY_INTERVAL
                };
                let _ = within(interval, client.wait_for_lease_change(change)).await;
            }
        }
    }

    /// The node that a follower's answer sends a watchdog to.
    pub(super) fn leader_in(&self, answer: &pb::GetLeaseResponse) -> Option<u64> {
        let leader = answer.leader_address.as_ref()?;
        let world = self.world.lock();
        world
            .nodes
            .keys()
            .copied()
            .find(|id| address(*id) == *leader)
    }

    fn take_lease(&self, lease: Lease) {
        if let Some(ends) = lease.ends.filter(|_| lease.is_for_writes)
            && let Some(databases) = self.world.lock().actions.databases_at(now(), lease.app)
        {
            databases.give_lease(LeaseKind::Writer, &name_of(lease.region), ends);
        }
        self.seen.borrow_mut().news.push(News::Lease(lease));
    }
}
