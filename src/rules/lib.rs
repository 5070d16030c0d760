//! The rules: what decides where traffic and writes go. Pure and deterministic, without I/O, clocks, randomness, async or hash order.
//!
//! ```text
//! reports ─▶ opinions ─▶ verdicts ─▶ placement ─▶ checks ─▶ DECISION ─▶ DELIVERY, for each record
//!                                       ▲                                  │
//!                                       └───────── where traffic is ───────┘
//! ```
//! Start with `state`. [`State::apply`] is the only way in: it takes a committed command with the leader's stamps and changes the
//! state. [`State::due`] says what a leader should propose, and `apply` checks that proposal again.
//!
//! The folders are layers: each uses only those before it in this table.
//!
//! | folder | contents |
//! |---|---|
//! | `model` | what an operator configures |
//! | `reports` | what nodes and the leader measure |
//! | `decision` | a switch, with its cause, its evidence and its steps |
//! | `delivery` | what is known of each record |
//! | `writer` | leases, and the watchdogs of a database |
//! | `log` | commands, and the answers to them |
//! | `service` | the state of one service: [`ServiceState`] |
//! | `health` | what the sites observe together: [`Electorate`], [`ServiceHealth`], [`Outages`] |
//! | `placement` | where traffic belongs: [`Placer`] |
//! | `checks` | whether a switch is allowed: [`Gates`], [`Checks`] |
//! | `plan` | what is due: [`Moves`], [`Sequencer`], [`Rollouts`], [`Planner`], [`Handover`] |
//! | `state` | all of it, and the commands that change it: [`State`] |
//!
//! `tests` has their scenarios, and `fixtures` the cluster in memory that plays them.
//!
//! Findings, notices, incidents and explanations are in the crate `telling`, which this one cannot see. So no decision depends on them.
//!
//! Clippy denies clocks, because log time comes with the command, and `HashMap`, because hash order differs between nodes.
#![deny(clippy::disallowed_methods, clippy::disallowed_types)]

mod checks;
mod decision;
mod delivery;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
mod health;
mod log;
mod model;
mod placement;
mod plan;
mod reports;
mod sabotage;
mod service;
mod state;
#[cfg(test)]
mod tests;
mod writer;

pub use self::checks::switch::Checks;
pub use self::checks::tables::Gates;
pub use self::decision::cause::{
    Author, Capabilities, Cause, Departure, Destination, Recall, Subject,
};
pub use self::decision::evidence::{
    Evidence, LagBound, NameserverLine, RegionEvidence, RunEvidence, SelfCheckEvidence, Vote,
};
pub use self::decision::intervention::{Intervention, StepRefusal};
pub use self::decision::kept::KeptEvidence;
pub use self::decision::placement::{Placement, Share};
pub use self::decision::preflight::{PREFLIGHT, Preflight};
pub use self::decision::procedure::{Approval, Procedure, StepReport, StepRun, StepStatus};
pub use self::decision::rollout::{
    Excursion, GuardResult, Rollout, RolloutChange, RolloutPlan, RolloutStatus, Steps, StepsError,
};
pub use self::decision::rules::{Rule, RuleResult, UnknownRule};
pub use self::decision::sentence::Sentence;
pub use self::decision::switch::{Inherited, Intent, Switch, SwitchStatus};
pub use self::decision::target::{DrainTarget, TargetName};
pub use self::delivery::high_ttl::HighTtl;
pub use self::delivery::record::{OutsideChange, Progress, RecordDelivery, RecordReport};
pub use self::delivery::records::{Delivery, FENCE_ABSENCE};
pub use self::delivery::resets::Corrections;
pub use self::health::counting::ServiceHealth;
pub use self::health::degradation::Degradation;
pub use self::health::electorate::{Electorate, is_more};
pub use self::health::outages::book::{Outages, ServiceOutages};
pub use self::health::outages::clock::{Clock, Horizon, Moment};
pub use self::health::outages::deaths::ProbeTimes;
pub use self::health::outages::ledger::{Ledger, Life};
pub use self::health::outages::spans::{ENDLESS, Spans};
pub use self::health::outages::witnesses::{Streak, Tested, Witnesses};
pub use self::health::votes::{ProbeRun, SiteVote};
pub use self::log::audit::{
    AUDIT_LIMIT, Actor, Audit, AuditAction, AuditEntry, AuditOutcome, MembershipChange,
};
pub use self::log::brief::{Brief, Priority};
pub use self::log::command::{Action, Command, Position, Response};
pub use self::log::deploy::{Deploy, DeployId, DeployStage};
pub use self::log::holds::{Deadline, Drain, DrainClaim, Freeze};
pub use self::log::notice::{GroupKind, NoticeChange, Occasion, Topic};
pub use self::log::refusal::Refusal;
pub use self::log::revocation::{Holder, REVOCATIONS_LIMIT, Revocation};
pub use self::log::sign_in::{LINK_LIFETIME, SIGN_IN_LIFETIME, SignIn, SignInChange, SignIns};
pub use self::model::action::{ActionAnswer, ActionCall, RuleOutcome};
pub use self::model::bounds::{Bounds, Number};
pub use self::model::effect::{AnswerChange, Effect};
pub use self::model::guard::{Guard, GuardSource, Limit};
pub use self::model::names::{
    AccessName, ActionName, ClusterId, EndpointId, Epoch, GuardName, Incarnation, LogTime,
    NameError, NodeId, ProviderName, RegionName, ServiceName, Site, StepName, WatchdogName, millis,
};
pub use self::model::printable::{is_unprintable, printable, printable_json, printable_lines};
pub use self::model::record::{
    Alias, DomainName, FENCE_LABEL, FencingToken, FencingTokenError, Member, Part, Record,
    RecordError, RecordType, RecordValue, RrSet,
};
pub use self::model::safeguard::Safeguard;
pub use self::model::seal::{Hash, Sealed, array_sum, digest, hash, seal, seal_json, sums};
pub use self::model::service::{
    Access, Check, DatabaseCheck, DnsCheck, DriftPolicy, DynamodbCheck, Failback, Family,
    GateUnknown, GrpcCheck, HttpCheck, LEASE, LONGEST_TIME, PUBLICATION_LIMIT, Policy, Practice,
    Probe, Quorum, RecordConflict, Region, Scalar, Service, Table, Target, TcpCheck, Tls,
};
pub use self::model::setup_check::SetupCheck;
pub use self::model::shared::Shared;
pub use self::model::shared_map::SharedMap;
pub use self::model::stamp::Stamp;
pub use self::model::step::{Gate, InOutage, Promotion, Step, StepPhase, Work};
pub use self::model::text::{
    abbreviate, changed_lines, clip, clock_difference, earliest, excerpt, file_duration,
    human_duration, innermost, is_host_and_port, join, name_all, name_some,
};
pub use self::model::tolerance::{Recent, Tolerance, WINDOWS};
pub use self::model::version::{ClusterVersion, RulesVersion, UnknownVersion, Version};
pub use self::model::watched_dns::{ValuesByType, WatchedDns};
pub use self::model::window::{NOTATIONS, Window, WindowError, instant, leave_time, open_at};
pub use self::placement::facts::Placer;
pub use self::plan::due::Planner;
pub use self::plan::handover::{Handover, WriteAccess};
pub use self::plan::moves::Moves;
pub use self::plan::outside::LeftToPerson;
pub use self::plan::rollout::{ReturnObstacle, RolloutWait, Rollouts};
pub use self::plan::steps::commits::NoWrites;
pub use self::plan::steps::moves::{Advance, DeadEnd, Detour, NextMove, StepHold, StepWait};
pub use self::plan::steps::next::Sequencer;
pub use self::plan::steps::stalled::{Obstacle, Stalled};
pub use self::reports::dns::{DnsReply, DnsRound};
pub use self::reports::gate::GateSample;
pub use self::reports::heartbeat_trail::ArrivedHeartbeat;
pub use self::reports::node::{
    ActionChecks, Catalogue, DEPENDENCIES_LIMIT, DETAIL_LIMIT, DeployWatch, DnsOpinion,
    ENDPOINTS_LIMIT, Endpoint, LinkFault, NAMED_SERVICES_LIMIT, Observation, Outcome, REASON_LIMIT,
    REPORT_LIMIT, RecordChecks, Report, Run, SELF_CHECK_LIMIT, SelfCheck, StoreMark, TABLES_LIMIT,
    TROUBLES_LIMIT, ZONES_LIMIT, clean,
};
pub use self::reports::opinion::{LoggedRun, NodeObservations, Opinion, Thresholds};
pub use self::reports::replication::{
    FASTEST_HEARTBEAT, Lag, LoggedSample, Replica, ReplicationSample, SAMPLE_TTL, SlowHeartbeat,
};
pub use self::reports::setup::{LeaderRound, SetupFinding, SetupOutcome, SetupReport};
pub use self::reports::timing::{ReportedStreak, StreakEnd, Timing};
pub use self::reports::verdict::{CurrentVerdict, Decided, Tally, Verdict};
pub use self::reports::warning::{WarningKind, Warnings};
pub use self::sabotage::Sabotage;
#[cfg(feature = "testing")]
pub use self::sabotage::UnknownSabotage;
pub use self::service::grants::{Grant, LeaseKind, NoLease};
pub use self::service::map::Services;
pub use self::service::parts::ended::EndedSwitches;
pub use self::service::parts::history::HISTORY;
pub use self::service::parts::steady::{FLAPPING, RecentSwitches, failback_wait};
pub use self::service::parts::stored::Form;
pub use self::service::records::Phase;
pub use self::service::state::ServiceState;
pub use self::service::watchdogs::clearance::WriterObstacle;
pub use self::state::State;
pub use self::state::machine::{Machine, MachineType};
pub use self::state::outages::{Listener, Milestone};
pub use self::state::stored::StoredState;
pub use self::state::version::{MemberProgram, VersionProgress};
pub use self::writer::commands::{WatchdogCommand, WatchdogRefusal};
pub use self::writer::lease::JobLease;
pub use self::writer::messages::{
    Briefing, RosterRevision, Stoppage, TestCommit, Voucher, WatchdogCertificate, WatchdogId,
    WatchdogReport, WatchdogRole,
};
pub use self::writer::promises::{NoPromise, PromiseRequest};
pub use self::writer::roster::{COMMIT_TTL, FencePause, Roster, RosterMember};
pub use self::writer::server::{ServerAnswer, ServerOrder};
pub use self::writer::watchdog::{Opening, Watchdog, WatchdogMemory};
