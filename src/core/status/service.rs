//! The status of a service: one pure function of verdicts, decision and delivery.

use std::net::IpAddr;
use std::{fmt, time::Duration};

use crate::decision::cause::Subject;
use crate::decision::rules::Rule;
use crate::decision::sentence::Sentence;
use crate::delivery::record::RecordDelivery;
use crate::health::verdict::Verdict;
use crate::model::names::RegionName;
use crate::model::record::Record;
use crate::model::text::{clip, human_duration};
use crate::state::{ServiceState, State};
use crate::status::forecast::blocked_by;
use crate::status::readiness::Readiness;
use crate::steps::next::StepHold;
use crate::writer::alarms::NoWrites;

/// The longest note about a service's records, in characters. A service may have 64 records.
const NOTE_LIMIT: usize = 1_000;

/// How a service is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceStatus {
    pub phase: Phase,
    /// The primary of the decision in effect.
    pub active: Option<RegionName>,
    pub failover: FailoverStatus,
    /// Why automatic switches are stopped.
    pub frozen: Option<Sentence>,
    /// What others made of the records, and why Quorate leaves it so.
    pub drift: Option<String>,
    /// Why users may not get what was decided.
    pub stalled: Option<Stalled>,
    pub no_writes: Option<NoWrites>,
    /// Whether traffic would move if the active region died now.
    pub readiness: Readiness,
}

/// How far the decision in effect has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// There is no decision yet.
    Adopting,
    /// Some provider is not known to hold it, or a newer one waits for its steps.
    Authorised,
    /// Every provider holds it, and some nameserver is not known to answer it, or steps are left.
    Written,
    /// Every nameserver has answered it.
    Serving,
    /// Another system moves the records.
    Observing,
    /// The service has no records. The nodes answer the decision, and nobody knows whether DNS follows.
    Answering,
}

/// Whether traffic must leave the active region, and can.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailoverStatus {
    /// The last verdict on the active region was not "down".
    NotNeeded,
    /// It is down, and the leader is about to decide, or runs the steps of its decision.
    Due,
    /// It or one of its servers is down, and this rule keeps that in the records.
    Blocked(Rule),
    /// It was down, and too few sites agree now, as after an election.
    Unknown,
}

impl FailoverStatus {
    pub fn blocked_by(self) -> Option<Rule> {
        match self {
            Self::Blocked(rule) => Some(rule),
            Self::NotNeeded | Self::Due | Self::Unknown => None,
        }
    }
}

/// What keeps the records from the decision. Never empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stalled(Vec<Obstacle>);

/// One reason. Its words have no running time, so they change only when the reason does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// A record cannot be read or written.
    Error(String),
    /// The steps need a person.
    Steps(StepHold),
    /// A provider has neither accepted nor refused a record in time.
    SlowProvider { record: Record, limit: Duration },
    /// These nameservers have not answered a record's new values in time.
    LateNameservers {
        record: Record,
        limit: Duration,
        /// Each with what it answers instead.
        servers: Vec<(String, String)>,
    },
}

impl Stalled {
    /// Whether it has a reason beside the steps.
    pub fn is_about_records(&self) -> bool {
        self.0.iter().any(|it| !matches!(it, Obstacle::Steps(_)))
    }
}

impl fmt::Display for Stalled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let obstacles: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&clip(&obstacles.join("; "), NOTE_LIMIT))
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Error(why) => f.write_str(why),
            Self::Steps(hold) => hold.fmt(f),
            Self::SlowProvider { record, limit } => {
                let limit = human_duration(*limit);
                write!(
                    f,
                    "{record}: the provider has not accepted the new values within {limit}"
                )
            }
            Self::LateNameservers {
                record,
                limit,
                servers,
            } => {
                let limit = human_duration(*limit);
                write!(
                    f,
                    "{record}: not every nameserver answers the new values after {limit}"
                )?;
                for (server, answer) in servers {
                    write!(f, ", {server}: {answer}")?;
                }
                Ok(())
            }
        }
    }
}

impl ServiceState {
    pub fn phase(&self) -> Phase {
        match self.open() {
            _ if self.is_only_observed() => Phase::Observing,
            _ if self.pending().is_some() => Phase::Authorised,
            Some(open) if open.written.is_some() => Phase::Written,
            Some(_) => Phase::Authorised,
            None if self.placement().is_none() => Phase::Adopting,
            None if self.config().has_records() => Phase::Serving,
            None => Phase::Answering,
        }
    }

    /// The first server with traffic whose last verdict was "down".
    pub fn dead_server_with_traffic(&self) -> Option<(&RegionName, IpAddr)> {
        self.placement()?.regions().find_map(|region| {
            let mut servers = self.address_verdicts(region);
            let (address, _) = servers.find(|(address, it)| {
                it.down_since().is_some() && !self.dropped_in(region).contains(address)
            })?;
            Some((region, address))
        })
    }

    /// Whether somebody else has changed a record.
    pub fn has_drift(&self) -> bool {
        self.delivery.changes().next().is_some()
    }

    /// Whether a record has values of no region. Only a person may overwrite them.
    pub fn has_foreign_values(&self) -> bool {
        self.delivery.changes().any(|change| change.is_foreign)
    }

    /// What others made of the records.
    pub fn drift(&self) -> Option<String> {
        let changes: Vec<_> = self
            .delivery
            .changes()
            .map(|change| change.what.as_str())
            .collect();
        (!changes.is_empty()).then(|| clip(&changes.join("; "), NOTE_LIMIT))
    }

    /// Why records cannot be read or written. [`State::stalled`] also has those that are only late.
    pub fn error(&self) -> Option<String> {
        let errors = self.delivery.errors();
        (!errors.is_empty()).then(|| errors.join("; "))
    }
}

impl State {
    pub fn status(&self, service: &ServiceState) -> ServiceStatus {
        ServiceStatus {
            phase: service.phase(),
            active: service.primary().cloned(),
            failover: self.failover_status(service),
            frozen: self.why_frozen(service),
            drift: self.drift(service),
            stalled: self.stalled(service),
            no_writes: self.no_writes(service),
            readiness: self.readiness(service),
        }
    }

    pub fn failover_status(&self, service: &ServiceState) -> FailoverStatus {
        let Some(active) = service.dead_active_region() else {
            return self.status_of_servers(service);
        };
        if service.verdict(active) != Verdict::Down {
            return FailoverStatus::Unknown;
        }
        if service.pending().is_some() {
            return FailoverStatus::Due;
        }
        let intent = self.intent_to_explain(service, None);
        match intent.and_then(|intent| blocked_by(&self.forecast_rules(service, &intent))) {
            Some(rule) => FailoverStatus::Blocked(rule),
            None => FailoverStatus::Due,
        }
    }

    /// A dead server that is kept in the records is an alarm, as a dead region is (invariant 24).
    fn status_of_servers(&self, service: &ServiceState) -> FailoverStatus {
        let Some((region, address)) = service.dead_server_with_traffic() else {
            return FailoverStatus::NotNeeded;
        };
        let mut wanted = self.wanted_switches(service).into_iter();
        let change = wanted.find(|it| {
            it.cause.powers().subject == Subject::Servers && it.cause.region() == Some(region)
        });
        let is_undecided = service
            .address_verdict(region, address)
            .is_some_and(|it| it.verdict == Verdict::Undecided);
        match change.map(|intent| self.blocking_rule(&intent)) {
            Some(Some(result)) => FailoverStatus::Blocked(result.rule),
            Some(None) if service.pending().is_some() => FailoverStatus::Blocked(Rule::Addresses),
            None if is_undecided => FailoverStatus::Unknown,
            None if service.is_unconfirmed() => FailoverStatus::Blocked(Rule::Frozen),
            Some(None) | None => FailoverStatus::NotNeeded,
        }
    }

    /// What others made of the records, and why Quorate leaves it so.
    pub(crate) fn drift(&self, service: &ServiceState) -> Option<String> {
        let drift = service.drift()?;
        Some(match self.answer_outside_change(service) {
            Some(Err(why)) => format!("{drift}; {why}"),
            Some(Ok(_)) | None => drift,
        })
    }

    /// Why users may not get what was decided (invariant 17).
    pub fn stalled(&self, service: &ServiceState) -> Option<Stalled> {
        let errors = service.delivery.errors().into_iter().map(Obstacle::Error);
        let records = service.delivery.records().iter();
        let delays = records.filter_map(|record| self.delay(service, record));
        let hold = self.step_hold(service).map(Obstacle::Steps);
        let obstacles: Vec<_> = hold.into_iter().chain(errors).chain(delays).collect();
        (!obstacles.is_empty()).then_some(Stalled(obstacles))
    }

    fn delay(&self, service: &ServiceState, delivery: &RecordDelivery) -> Option<Obstacle> {
        // An error, or a change of what was written, says more, and has its own alarm.
        let is_explained =
            delivery.error().is_some() || delivery.is_held() && delivery.change().is_some();
        if is_explained || !service.is_late(delivery, self.log_time) {
            return None;
        }

        let record = delivery.record().clone();
        let limit = service.config().policy.publication_limit();
        if !delivery.is_held() {
            return Some(Obstacle::SlowProvider { record, limit });
        }
        let late = delivery.answers().iter().filter(|line| !line.agrees);
        let servers = late
            .map(|line| (line.server.clone(), line.answer.clone()))
            .collect();
        Some(Obstacle::LateNameservers {
            record,
            limit,
            servers,
        })
    }
}
