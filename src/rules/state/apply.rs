//! How the state changes: one committed command after the other.
//!
//! `apply` depends on the state and the entry alone, so equal logs give equal states (invariant 8).

use std::collections::{BTreeMap, BTreeSet};

use crate::decision::sentence::Sentence;
use crate::decision::target::DrainTarget;
use crate::delivery::record::OutsideChange;
use crate::log::command::{Action, Command, Position, Response};
use crate::log::refusal::Refusal;
use crate::log::revocation::{Holder, REVOCATIONS_LIMIT, Revocation};
use crate::model::names::{NodeId, ServiceName, Site};
use crate::model::stamp::Stamp;
use crate::reports::node::Report;
use crate::service::state::ServiceState;
use crate::state::State;
use crate::state::outages::Listener;

impl State {
    /// Applies one committed command.
    pub fn apply(&mut self, position: Position, command: &Command) -> Response {
        self.apply_and_report(position, command, &mut |_, _| {})
    }

    /// The same for the telling, which follows each count of the outages.
    pub fn apply_and_report(
        &mut self,
        position: Position,
        command: &Command,
        listener: Listener<'_>,
    ) -> Response {
        self.shortcuts
            .index_files(self.services.values().map(ServiceState::config));
        let concerned = self.services_to_count(&command.action);
        // Verdicts also change when observations expire, and they ignore drained servers.
        let before = (self.freshness(), self.holds.server_drains.len());
        self.enter_term(position);
        self.log_time = self.log_time.max(command.at);
        self.keep_wall(command.wall);
        // Reports come every second. The many entries of an outage need not look at every service.
        let is_regular = matches!(command.action, Action::Reports(_) | Action::Tick);
        if is_regular {
            self.pass_deadlines();
        } else if self.version.number.expires_before_acting() && self.freshness() != before.0 {
            // An entry that has waited long must not act on the verdicts of before.
            self.refresh_verdicts();
        }
        let stamp = Stamp {
            at: self.log_time,
            wall: command.wall,
            term: position.term,
            index: position.index,
        };
        let response = self.apply_action(stamp, &command.action);
        match concerned {
            Some(names) if (self.freshness(), self.holds.server_drains.len()) == before => {
                for name in &names {
                    self.refresh_verdicts_of(name..=name);
                }
            }
            _ => self.refresh_verdicts(),
        }
        if is_regular {
            self.follow_deploys();
        }
        self.follow_outages(stamp, &command.action, listener);
        self.services.compact();
        response
    }

    /// The services whose observations or file an action may change; `None` for all. Most entries concern none.
    fn services_to_count(&self, action: &Action) -> Option<BTreeSet<ServiceName>> {
        match action {
            Action::Reports(reports) if reports.iter().any(Report::names_all_runs) => None,
            Action::Reports(reports) => {
                let named = reports.iter().flat_map(Report::named_endpoints);
                let known = named.filter_map(|id| self.health.endpoints.get(&id));
                Some(known.map(|endpoint| endpoint.service.clone()).collect())
            }
            Action::ApplyService { service, .. } => Some([service.name.clone()].into()),
            Action::TakeDefaultFall { service, .. } => Some([service.clone()].into()),
            Action::Audited { action, .. } => self.services_to_count(action),
            _ => Some(BTreeSet::new()),
        }
    }

    /// Notes that an entry is applied. The first of a term voids the opinions of earlier terms.
    pub fn enter_term(&mut self, position: Position) {
        let is_new_term = position.term > self.position.term;
        self.position = position;
        if !is_new_term {
            return;
        }
        self.refresh_verdicts();

        // The last leader may have died with writes under way.
        if self.version.number.remembers_unanswered_writes() {
            let now = self.log_time;
            self.update_each(ServiceState::has_pending_writes, |service| {
                service.remember_pending_writes(now)
            });
        }
    }

    /// Replaces the electorate.
    pub fn set_voters(&mut self, position: Position, voters: BTreeMap<NodeId, Site>) {
        self.enter_term(position);
        self.health
            .observations
            .retain(|node, _| voters.contains_key(node));
        let sites = self.health.sites();
        self.health.voters = voters;
        self.health.change_sites(&sites);
        self.shortcuts.is_validation_closed = false;
        self.refresh_verdicts();
    }

    fn apply_action(&mut self, stamp: Stamp, action: &Action) -> Response {
        let result = match action {
            Action::Tick => Ok(Response::Done),
            Action::Reports(reports) => Ok(self.apply_reports(stamp, reports)),
            Action::ApplyService {
                service,
                source,
                by,
                confirmed,
            } => self.apply_service(stamp, service, source, by, confirmed),
            Action::RemoveService { service } => self.remove_service(stamp, service),
            Action::Authorise(intent) => self.authorise(stamp, intent).map(Response::Authorised),
            Action::Delivery {
                service,
                epoch,
                reports,
            } => self
                .service_mut(service)
                .and_then(|state| state.take_reports(stamp, *epoch, reports)),
            Action::BeginLeaseWait { service, epoch } => {
                self.update(service, |state| state.begin_lease_wait(*epoch, stamp.at))
            }
            Action::Written {
                service,
                epoch,
                receipts,
            } => self
                .service_mut(service)
                .and_then(|state| state.write_all(stamp, *epoch, receipts)),
            Action::Observed {
                service,
                epoch,
                answers,
            } => self
                .service_mut(service)
                .and_then(|state| state.observe_all(stamp, *epoch, answers)),
            // A reading may be under way while a new file drops the records.
            Action::Stalled { service, .. } | Action::Drift { service, .. }
                if self.is_without_records(service) =>
            {
                Ok(Response::Unchanged)
            }
            Action::Stalled { service, text } => self.update(service, |state| {
                state
                    .delivery
                    .set_error(text.as_deref().map(Sentence::from));
            }),
            Action::Drift {
                service,
                text,
                is_foreign,
                targets,
                is_elsewhere,
            } => self.update(service, |state| {
                let change = text.clone().map(|what| OutsideChange {
                    what,
                    region: None,
                    is_foreign: *is_foreign,
                    targets: targets.clone(),
                    is_elsewhere: *is_elsewhere,
                    is_out_of_reach: false,
                    unpublished: vec![],
                });
                state.delivery.set_change(change);
            }),
            Action::Freeze {
                service: Some(service),
                freeze,
            } => self.freeze_service(service, freeze.clone()),
            Action::Freeze {
                service: None,
                freeze,
            } => {
                self.holds.freeze = Some(freeze.clone());
                Ok(Response::Done)
            }
            Action::Unfreeze {
                service: Some(service),
            } => self.unfreeze_service(service),
            Action::Unfreeze { service: None } => {
                self.update_each(ServiceState::is_unconfirmed, |service| {
                    service.holds.confirm();
                    service.adopt_again();
                });
                Ok(Response::done_if(self.holds.freeze.take().is_some()))
            }
            Action::FreezeFor {
                service,
                freeze,
                lasts,
            } => self.freeze_for(stamp, service.as_ref(), freeze, *lasts),
            Action::FreezeOwn {
                service,
                freeze,
                lasts,
            } => self.freeze_own(stamp, service, freeze, *lasts),
            Action::UnfreezeOwn { service, by } => self.unfreeze_own(service, by),
            Action::BeginDeploy {
                services,
                id,
                freeze,
                lasts,
            } => self.begin_deploy(stamp, services, Some(*id), freeze, *lasts),
            Action::FinishDeploy { services, id, by } => {
                Ok(self.finish_deploy(stamp, services, *id, by))
            }
            Action::DrainOwn {
                target,
                by,
                reason,
                lasts,
            } => self.drain_own(stamp, target, by, reason, *lasts),
            Action::UndrainOwn { target, by } => self.undrain_own(stamp, target, by),
            Action::Drain {
                region,
                by,
                reason,
                lasts,
            } => self.drain(
                stamp,
                &DrainTarget::Region(region.clone()),
                by,
                reason,
                *lasts,
            ),
            Action::Step {
                service,
                epoch,
                report,
            } => self.take_step_report(stamp, service, *epoch, report),
            Action::Intervene {
                service,
                epoch,
                intervention,
                by,
                reason,
            } => self.intervene(stamp, service, *epoch, intervention, by, reason),
            Action::Gate { service, sample } => {
                let version = self.version.number;
                self.update(service, |state| {
                    state.take_gate_sample(stamp, sample, version)
                })
            }
            Action::Watchdog { service, region } => {
                let version = self.version.number;
                self.update(service, |state| {
                    state.note_watchdog(region, stamp.at);
                    if version.watches_writers() {
                        state.presume_commit(region, stamp.at);
                    }
                    if version.knows_own_fences() {
                        state.note_stoppage(region, None, stamp.at);
                    }
                })
            }
            Action::WatchdogReport {
                service,
                report,
                certificate,
            } => {
                let version = self.version.number;
                self.update(service, |state| {
                    state.take_watchdog_report(stamp, report, certificate, version)
                })
            }
            Action::WatchdogCommand { service, command } => self
                .service_mut(service)
                .and_then(|state| Ok(state.apply_watchdog_command(stamp, command)?)),
            Action::LeaseShortened { service, revision } => self.update(service, |state| {
                state.date_longer_leases(*revision, stamp.at)
            }),
            Action::DrainServer {
                address,
                by,
                reason,
                lasts,
            } => self.drain(stamp, &DrainTarget::Server(*address), by, reason, *lasts),
            Action::UndrainServer { address } => {
                self.undrain(stamp, &DrainTarget::Server(*address))
            }
            Action::Undrain { region } => self.undrain(stamp, &DrainTarget::Region(region.clone())),
            Action::Audited { by, action } => {
                let audited = action.to_audit(|service| Some(self.services.get(service)?.source()));
                let response = self.apply_action(stamp, action);
                if let Some(action) = audited {
                    self.audit.record(stamp, by, action, response.to_audit());
                }
                Ok(response)
            }
            Action::ProviderTestStarted(record) if self.audit.is_testing(&record.name) => {
                Ok(Response::Unchanged)
            }
            Action::MembershipChangeStarted(_) | Action::ProviderTestStarted(_) => {
                Ok(Response::Started(stamp.index))
            }
            Action::MembershipChangeEnded { started, outcome }
            | Action::ProviderTestEnded { started, outcome } => Ok(Response::done_if(
                self.audit.record_end(stamp, *started, outcome.clone()),
            )),
            Action::ReplicationSamples(samples) => {
                self.record_replication_samples(stamp, samples);
                Ok(Response::Done)
            }
            Action::Revoke { holder, by, .. } => self.revoke(stamp, holder, by),
            Action::Reinstate { holder } => {
                let before = self.revocations.len();
                self.revocations
                    .retain(|revocation| revocation.holder != *holder);
                Ok(Response::done_if(self.revocations.len() < before))
            }
            Action::RaiseVersion(version) => Ok(Response::done_if(self.raise_version(version))),
            Action::Rollout { service, change } => self.change_rollout(service, change),
            Action::WriteUnanswered {
                service,
                record,
                values,
            } => self.update(service, |state| {
                state.remember_write(record, values, stamp.at)
            }),
            Action::WriteArrived {
                service,
                record,
                values,
            } => self.update(service, |state| state.forget_write(record, values)),
            Action::TakeDefaultFall {
                service,
                revision,
                among,
            } => self.take_default_fall(stamp, service, *revision, *among),
            Action::ReleaseFences {
                service: Some(service),
            } => self.update(service, |state| state.delivery.release_fences(stamp.at)),
            Action::ReleaseFences { service: None } => {
                let has_records = |service: &ServiceState| service.config().has_records();
                self.update_each(has_records, |service| {
                    service.delivery.release_fences(stamp.at)
                });
                Ok(Response::Done)
            }
            Action::SignIn(change) => {
                Ok(Response::done_if(self.sign_ins.apply(change, stamp.wall)))
            }
            // Only the telling acts on these.
            Action::NoticeBegins { .. }
            | Action::NoticeEnds { .. }
            | Action::Notices(_)
            | Action::NoticesDelivered { .. }
            | Action::Forwarded { .. }
            | Action::TtlFound { .. } => Ok(Response::Unchanged),
        };
        result.unwrap_or_else(Response::Refused)
    }

    fn is_without_records(&self, name: &ServiceName) -> bool {
        let service = self.services.get(name);
        service.is_some_and(|service| !service.config().has_records())
    }

    fn update(
        &mut self,
        name: &ServiceName,
        change: impl FnOnce(&mut ServiceState),
    ) -> Result<Response, Refusal> {
        change(self.service_mut(name)?);
        Ok(Response::Done)
    }

    /// The revocations that refuse this holder's certificates: one for each spelling.
    pub fn revocations_of(&self, holder: &Holder) -> impl Iterator<Item = &Revocation> {
        self.revocations
            .iter()
            .filter(|revocation| revocation.holder.is_same_as(holder))
    }

    /// Whether the log has revoked this holder in exactly this spelling. Access depends on [`Self::revocations_of`].
    pub fn is_revoked(&self, holder: &Holder) -> bool {
        self.revocations
            .iter()
            .any(|revocation| revocation.holder == *holder)
    }

    fn revoke(&mut self, stamp: Stamp, holder: &Holder, by: &str) -> Result<Response, Refusal> {
        match holder {
            _ if self.is_revoked(holder) => return Ok(Response::Unchanged),
            // A revoked voter would still count towards the size of the quorum, but could not vote.
            Holder::Node(id) if self.health.voters.contains_key(id) => {
                return Err(Refusal::IsMember(*id));
            }
            _ if self.revocations.len() >= REVOCATIONS_LIMIT => {
                return Err(Refusal::TooManyRevocations);
            }
            _ => {}
        }
        // A reinstatement must not bring back the sign-in of a stolen phone.
        if let Holder::Person(name) = holder {
            self.sign_ins.end_all(name);
        }
        self.revocations.push(Revocation {
            holder: holder.clone(),
            by: by.to_owned(),
            wall: stamp.wall,
        });
        Ok(Response::Done)
    }
}
