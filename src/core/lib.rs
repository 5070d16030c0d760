//! The failover protocol: pure and deterministic, without I/O, clocks, randomness, async or hash order.
//!
//! ```text
//! reports ─▶ opinions ─▶ verdicts ─▶ rules ─▶ DECISION ─▶ DELIVERY, for each record
//!                                      ▲                      │
//!                                      └── where traffic is ──┘
//!                        verdicts + decision + delivery ─▶ STATUS ─▶ FINDINGS
//! ```
//! Start with `state`. [`State::apply`] is the only way in: it takes a committed command with the leader's stamps and changes the
//! state. [`State::due`] says what a leader should propose, and `apply` checks that proposal again.
//!
//! | folder | contents |
//! |---|---|
//! | `model` | what an operator configures |
//! | `health` | what the nodes observe, and the verdicts that follow |
//! | `placement` | where traffic belongs: which regions, and which of their servers |
//! | `decision` | each move towards that: why, and whether it is allowed |
//! | `steps` | what runs before and after traffic moves, such as the promotion of a database |
//! | `writer` | the watchdogs of a database: promises, pauses, and whether it takes writes |
//! | `delivery` | what is known of each record |
//! | `rollout` | rollouts and practice |
//! | `incident` | outages, and for how long they affected users |
//! | `status` | what the cluster reports to people and programs |
//! | `findings` | what is wrong, why, and what to do |
//! | `state` | the replicated state, and the commands that change it |
//!
//! What is absent on purpose: clocks (log time comes with the command) and `HashMap` (hash order differs between nodes). Clippy denies
//! both. It is a crate of its own, so it cannot use the rest of Quorate, and `cargo test -p quorate-core` needs none of it.
#![deny(clippy::disallowed_methods, clippy::disallowed_types)]

mod decision;
mod delivery;
mod findings;
#[cfg(any(test, feature = "fixtures"))]
#[path = "tests/fixtures.rs"]
pub mod fixtures;
mod health;
mod incident;
mod model;
mod placement;
mod rollout;
mod sabotage;
mod state;
mod status;
mod steps;
#[cfg(test)]
mod tests;
mod writer;

pub use self::decision::cause::Cause;
pub use self::decision::cause::{Author, Departure, Destination, Powers, Recall, Subject};
pub use self::decision::evidence::{
    Evidence, LagBound, NameserverLine, RegionEvidence, RunEvidence, SelfCheckEvidence, Vote,
};
pub use self::decision::grants::{Grant, LeaseKind, NoLease};
pub use self::decision::kept::KeptEvidence;
pub use self::decision::lease::JobLease;
pub use self::decision::outside::LeftToPerson;
pub use self::decision::placement::Placement;
pub use self::decision::placement::Share;
pub use self::decision::rules::{Rule, RuleForecast, RuleOutcome, RuleResult, UnknownRule};
pub use self::decision::seal::{Hash, Sealed, array_sum, digest, hash, seal, seal_json, sums};
pub use self::decision::sentence::Sentence;
pub use self::decision::steady::{FLAPPING, RecentSwitches, failback_wait};
pub use self::decision::switch::{Inherited, Intent, Switch, SwitchStatus};
pub use self::delivery::high_ttl::HighTtl;
pub use self::delivery::record::{OutsideChange, Progress, RecordDelivery, RecordReport};
pub use self::delivery::records::Delivery;
pub use self::findings::condition::{Condition, Severity};
pub use self::findings::finding::Finding;
pub use self::findings::kind::FindingKind;
pub use self::health::degradation::Degradation;
pub use self::health::dns_answers::{DnsReply, DnsRound};
pub use self::health::gate::GateSample;
pub use self::health::heartbeat_trail::ArrivedHeartbeat;
pub use self::health::lapses::{Recent, Tolerance, WINDOWS};
pub use self::health::opinion::{LoggedRun, NodeObservations, Opinion, Thresholds};
pub use self::health::replication::{
    FASTEST_HEARTBEAT, Lag, LoggedSample, Replica, ReplicationSample, SAMPLE_TTL, SlowHeartbeat,
};
pub use self::health::report::{
    ActionChecks, Catalogue, DEPENDENCIES_LIMIT, DETAIL_LIMIT, DnsOpinion, ENDPOINTS_LIMIT,
    Endpoint, NAMED_SERVICES_LIMIT, Observation, Outcome, REASON_LIMIT, REPORT_LIMIT, RecordChecks,
    Report, Run, SELF_CHECK_LIMIT, SelfCheck, StoreMark, TABLES_LIMIT, TROUBLES_LIMIT, ZONES_LIMIT,
    clean,
};
pub use self::health::timing::{ReportedStreak, StreakEnd, Timing};
pub use self::health::verdict::{CurrentVerdict, Decided, Tally, Verdict};
pub use self::health::warning::{WarningKind, Warnings};
pub use self::incident::book::Incident;
pub use self::incident::clock::Moment;
pub use self::incident::impact::{Impact, Move, NameserverChange, Relapse};
pub use self::incident::periods::Availability;
pub use self::incident::waves::{DeadTarget, Wave};
pub use self::model::action::{ActionAnswer, ActionCall};
pub use self::model::bounds::{Bounds, Number};
pub use self::model::effect::{AnswerChange, Effect};
pub use self::model::guard::{Guard, GuardSource, Limit};
pub use self::model::names::{
    AccessName, ActionName, ClusterId, EndpointId, Epoch, GuardName, Incarnation, LogTime,
    NameError, NodeId, ProviderName, RegionName, ServiceName, Site, StepName, WatchdogName, millis,
};
pub use self::model::printable::{is_unprintable, printable, printable_json, printable_lines};
pub use self::model::record::{
    Alias, DomainName, FENCE_LABEL, Fence, FenceError, Member, Part, Record, RecordError,
    RecordType, RecordValue, RrSet,
};
pub use self::model::service::{
    Access, Check, DatabaseCheck, DnsCheck, DriftPolicy, DynamodbCheck, Failback, Family,
    GateUnknown, GrpcCheck, HttpCheck, LEASE, LONGEST_TIME, PUBLICATION_LIMIT, Policy, Practice,
    Probe, Quorum, RecordConflict, Region, Scalar, Service, Table, Target, TcpCheck, Tls,
};
pub use self::model::shared::Shared;
pub use self::model::shared_map::SharedMap;
pub use self::model::stamp::Stamp;
pub use self::model::step::{Gate, InOutage, Promotion, Step, StepPhase, Work};
pub use self::model::text::{
    abbreviate, changed_lines, clip, clock_difference, earliest, excerpt, file_duration,
    human_duration, innermost, is_host_and_port, join,
};
pub use self::model::version::{ClusterVersion, RulesVersion, UnknownVersion, Version};
pub use self::model::watched_dns::{ValuesByType, WatchedDns};
pub use self::model::window::{NOTATIONS, Window, WindowError, instant, leave_time, open_at};
pub use self::rollout::plan::{
    GuardResult, Rollout, RolloutChange, RolloutPlan, RolloutStatus, Steps, StepsError,
};
pub use self::rollout::steps::RolloutWait;
pub use self::sabotage::Sabotage;
#[cfg(feature = "testing")]
pub use self::sabotage::UnknownSabotage;
pub use self::state::audit::{
    AUDIT_LIMIT, Actor, Audit, AuditAction, AuditEntry, AuditOutcome, MembershipChange,
};
pub use self::state::command::{Action, Command, Freeze, Position, Response};
pub use self::state::drain::{Deadline, Drain};
pub use self::state::refusal::Refusal;
pub use self::state::revocation::{Holder, REVOCATIONS_LIMIT, Revocation};
pub use self::state::version::{MemberProgram, VersionProgress};
pub use self::state::{EndedSwitches, HISTORY, ServiceState, Services, State};
pub use self::status::drain::{DrainHold, DrainProgress};
pub use self::status::explain::Explanation;
pub use self::status::group::{GroupKind, Occasion};
pub use self::status::notice::{
    Audience, CHANNELS_LIMIT, Notice, NoticeChange, Notices, Route, Summary,
};
pub use self::status::outlook::{ComingMove, Homecoming};
pub use self::status::readiness::{Defect, Hindrance, Readiness};
pub use self::status::service::{FailoverStatus, Obstacle, Phase, ServiceStatus, Stalled};
pub use self::status::stakes::Stakes;
pub use self::status::survivors::{Gap, Risk};
pub use self::status::topic::Topic;
pub use self::steps::checks::StepDefect;
pub use self::steps::intervention::{Intervention, StepRefusal};
pub use self::steps::next::{Advance, NextMove, StepHold, StepWait};
pub use self::steps::preflight::{PREFLIGHT, Preflight};
pub use self::steps::procedure::{Approval, Procedure, StepReport, StepRun, StepStatus};
pub use self::writer::alarms::NoWrites;
pub use self::writer::clearance::WriterObstacle;
pub use self::writer::messages::{
    Briefing, RosterRevision, TestCommit, Voucher, WatchdogCertificate, WatchdogId, WatchdogReport,
    WatchdogRole,
};
pub use self::writer::promises::{NoPromise, PromiseRequest};
pub use self::writer::roster::{FencePause, Roster, RosterMember};
pub use self::writer::upkeep::{Upkeep, UpkeepRefusal};
pub use self::writer::watchdog::{Opening, ServerAnswer, ServerOrder, Watchdog, WatchdogMemory};
