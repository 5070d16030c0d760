//! What the users of one service get, what ends their errors, and whether that needs a person.
//!
//! It comes from the findings. Alerts, `status` and the page all word it, so they cannot disagree.

use std::time::Duration;

use quorate_rules::{
    LagBound, Priority, Progress, RecordDelivery, RegionName, Rule, ServiceName, ServiceState,
    StepHold, Switch, Verdict, millis,
};

use crate::findings::condition::{Condition, Severity};
use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::state::ClusterState;
use crate::status::service::{FailoverStatus, failover_status};

/// The worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Users {
    Errors,
    NoWrites,
    SomeErrors,
    /// Only resolvers' caches still lead to something dead.
    Cached,
    Unknown,
    Served,
}

impl Users {
    pub fn suffer(self) -> bool {
        self <= Self::Cached
    }
}

/// What happens next, the most pressing first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Course {
    Approval {
        to: RegionName,
        loss: Option<LagBound>,
    },
    AllDown,
    HeldByStep(StepHold),
    Restored,
    Frozen {
        by: String,
    },
    Observed,
    Overload,
    Blocked(Rule),
    /// With the provider that fails or is late.
    Stuck(Option<String>),
    Drift,
    /// With the drained region that, or whose server, was stopped before caches had followed.
    StoppedEarly(String),
    Unexplained,

    // The others need no person.
    Steps(RegionName),
    /// A rule holds the switch for a known time.
    Waiting(RegionName),
    Deciding,
    /// With the provider that has not published the switch yet.
    Publishing(String),
    Deploy,
    /// With the region whose addresses they keep longest.
    Caches(RegionName),
    Settled,
}

impl Course {
    /// Its place in the order, and its word in the log.
    fn row(&self) -> (u8, &'static str) {
        match self {
            Self::Approval { .. } => (0, "approval"),
            Self::AllDown => (1, "all-down"),
            Self::HeldByStep(_) => (2, "step"),
            Self::Restored => (3, "restored"),
            Self::Frozen { .. } => (4, "frozen"),
            Self::Observed => (5, "observed"),
            Self::Overload => (6, "overload"),
            Self::Blocked(_) => (7, "blocked"),
            Self::Stuck(_) => (8, "stuck"),
            Self::Drift => (9, "drift"),
            Self::StoppedEarly(_) => (10, "stopped-early"),
            Self::Unexplained => (11, "unexplained"),
            Self::Steps(_) => (12, "steps"),
            Self::Waiting(_) => (13, "waiting"),
            Self::Deciding => (14, "deciding"),
            Self::Publishing(_) => (15, "publishing"),
            Self::Deploy => (16, "deploy"),
            Self::Caches(_) => (17, "caches"),
            Self::Settled => (18, "settled"),
        }
    }

    pub fn rank(&self) -> u8 {
        self.row().0
    }

    pub fn word(&self) -> &'static str {
        self.row().1
    }

    pub fn needs_person(&self) -> bool {
        self.rank() <= Self::Unexplained.rank()
    }
}

/// When the last user is served again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Recovery {
    /// In ms since 1970.
    pub wall: u64,
    /// It may take longer, because nobody knows when the provider publishes.
    pub is_earliest: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Prospect {
    pub(crate) service: ServiceName,
    pub(crate) users: Users,
    pub(crate) course: Course,
    pub(crate) recovery: Option<Recovery>,
    pub(crate) priority: Priority,
}

impl Prospect {
    /// Whether users get errors until a person acts, or a switch waits for one.
    pub fn needs_person(&self) -> bool {
        self.course.needs_person()
    }
}

/// What findings ask of a person while no user suffers.
pub(crate) fn priority_of(findings: &[Finding]) -> Priority {
    let own = findings
        .iter()
        .filter(|finding| !finding.is_planned && finding.explained_by.is_none())
        .filter(|finding| finding.condition != Condition::Switching);
    match own.map(Finding::severity).min() {
        Some(Severity::Urgent) => Priority::Act,
        Some(Severity::Warning) => Priority::Later,
        _ => Priority::Info,
    }
}

impl ClusterState {
    /// `findings` are those of the service, the worst first.
    pub fn prospect(&self, service: &ServiceState, findings: &[Finding]) -> Prospect {
        let users = self.users(service, findings);
        let (course, recovery) = match self.wait_for_person(service) {
            Some(course) => (course, None),
            None if users == Users::Cached => self.course_of_caches(service, findings),
            None if users.suffer() => self.course_of_harm(service, findings),
            None => (Course::Settled, None),
        };
        let priority = match course {
            _ if course.needs_person() => Priority::Act,
            Course::Settled => priority_of(findings),
            Course::Deploy => Priority::Info,
            _ => Priority::Watch,
        };
        Prospect {
            service: service.config().name.clone(),
            users,
            course,
            recovery,
            priority,
        }
    }

    /// The same for a caller that lacks the findings. `None` if the service was removed.
    pub(crate) fn prospect_of(&self, name: &ServiceName) -> Option<Prospect> {
        let service = self.services().get(name)?;
        Some(self.prospect(service, &self.findings(service)))
    }

    fn users(&self, service: &ServiceState, findings: &[Finding]) -> Users {
        let is_shared = || service.config().is_active_active() || service.share().is_some();
        let harm = findings.iter().find(|finding| finding.harm().is_some());
        match harm.map(|finding| finding.condition) {
            Some(Condition::NoWrites) => Users::NoWrites,
            Some(Condition::DeadServer | Condition::Degraded) => Users::SomeErrors,
            Some(_) if is_shared() && !are_all_down(service) => Users::SomeErrors,
            Some(_) => Users::Errors,
            None if has(findings, FindingKind::CACHED) => Users::Cached,
            None if self.are_answers_tested(service) => Users::Served,
            None => Users::Unknown,
        }
    }

    /// Whether the sites agree on all that DNS answers.
    fn are_answers_tested(&self, service: &ServiceState) -> bool {
        let regions = self.answered_regions(service);
        let has_verdict = |region: &&RegionName| {
            service.verdict(region) != Verdict::Undecided || service.is_partly_up(region)
        };
        !regions.is_empty() && !service.has_foreign_values() && regions.iter().all(has_verdict)
    }

    /// The hold of a switch with steps, unless a newer switch will end it.
    fn wait_for_person(&self, service: &ServiceState) -> Option<Course> {
        let hold = self.sequencer(service).step_hold()?;
        match &hold {
            StepHold::Approval { to, .. } => Some(Course::Approval {
                to: to.clone(),
                loss: self.stakes(service, service.pending()?).lost_writes,
            }),
            _ => (!hold.has_successor()).then_some(Course::HeldByStep(hold)),
        }
    }

    /// While a nameserver answers something that fails.
    fn course_of_harm(
        &self,
        service: &ServiceState,
        findings: &[Finding],
    ) -> (Course, Option<Recovery>) {
        let has = |kind| has(findings, kind);
        let harms = || findings.iter().filter(|finding| finding.harm().is_some());
        let failover = failover_status(self, service);
        let course = if service.deploying_since().is_some() && harms().all(|it| it.is_planned) {
            Course::Deploy
        } else if are_all_down(service) {
            Course::AllDown
        } else if harms().all(|it| it.kind == FindingKind::STOPPED_EARLY)
            && let Some(stopped) = harms().next()
        {
            Course::StoppedEarly(stopped.subject.clone())
        } else if service.config().observe_only {
            Course::Observed
        } else if service.is_unconfirmed() {
            Course::Restored
        } else if has(FindingKind::OVERLOAD) {
            Course::Overload
        } else if let Some(rule) = failover.blocked_by() {
            return self.course_of_block(service, rule);
        } else if has(FindingKind::STUCK) || has(FindingKind::WRONG_ANSWER) {
            course_of_stuck(service)
        } else if let Some(pending) = service.pending() {
            Course::Steps(pending.to.clone())
        } else if let Some((open, record)) = service.open().zip(slowest_record(service)) {
            let recovery = self.end_of_publication(service, open, record);
            return (Course::Publishing(provider_of(record)), Some(recovery));
        } else if has(FindingKind::DRIFT) {
            Course::Drift
        } else if failover != FailoverStatus::NotNeeded || self.planner(service).due_for().is_some()
        {
            Course::Deciding
        } else {
            Course::Unexplained
        };
        (course, None)
    }

    fn course_of_block(&self, service: &ServiceState, rule: Rule) -> (Course, Option<Recovery>) {
        if let Some(freeze) = service.frozen().or(self.freeze())
            && rule == Rule::Frozen
        {
            let by = freeze.by.clone();
            return (Course::Frozen { by }, None);
        }
        match self.planned_switch(&service.config().name) {
            Some((to, wait)) if wait <= SHORT_WAIT => {
                let recovery = Recovery {
                    wall: self.after_ttl(service, self.moment().wall.saturating_add(millis(wait))),
                    is_earliest: true,
                };
                (Course::Waiting(to.primary), Some(recovery))
            }
            _ => (Course::Blocked(rule), None),
        }
    }

    fn end_of_publication(
        &self,
        service: &ServiceState,
        open: &Switch,
        record: &RecordDelivery,
    ) -> Recovery {
        let now = self.moment().wall;
        let sent = open
            .written
            .or(open.took_effect())
            .map_or(now, |it| it.wall);
        let usual = record.publication_time().unwrap_or_default();
        let published = sent.saturating_add(millis(usual));
        Recovery {
            wall: self.after_ttl(service, published.max(now)),
            is_earliest: published <= now,
        }
    }

    fn after_ttl(&self, service: &ServiceState, wall: u64) -> u64 {
        wall.saturating_add(u64::from(self.resolver_seconds(service)) * 1_000)
    }

    /// Waiting for the caches helps only if DNS now leads to a region of the file.
    fn course_of_caches(
        &self,
        service: &ServiceState,
        findings: &[Finding],
    ) -> (Course, Option<Recovery>) {
        if has(findings, FindingKind::STUCK) {
            return (course_of_stuck(service), None);
        }
        if service.delivery().is_elsewhere() {
            return (Course::Drift, None);
        }
        let regions = service.config().regions.iter().map(|region| &region.name);
        let times =
            regions.filter_map(|region| Some((self.errors_from_caches(service, region)?, region)));
        let Some((left, region)) = times.max() else {
            return (Course::Settled, None);
        };
        let recovery = Recovery {
            wall: self.moment().wall.saturating_add(millis(left)),
            is_earliest: false,
        };
        (Course::Caches(region.clone()), Some(recovery))
    }
}

/// Nobody who is woken now could be quicker than such a wait.
const SHORT_WAIT: Duration = Duration::from_mins(2);

fn has(findings: &[Finding], kind: FindingKind) -> bool {
    findings.iter().any(|finding| finding.kind == kind)
}

fn course_of_stuck(service: &ServiceState) -> Course {
    if is_held_by_foreign_values(service) {
        Course::Drift
    } else {
        Course::Stuck(slowest_record(service).map(provider_of))
    }
}

/// Then the provider is not at fault. A record that the switch has skipped holds nothing.
pub(crate) fn is_held_by_foreign_values(service: &ServiceState) -> bool {
    slowest_record(service).is_some_and(|record| record.foreign_change().is_some())
}

fn are_all_down(service: &ServiceState) -> bool {
    let mut regions = service.config().regions.iter().map(|region| &region.name);
    regions.all(|region| !service.is_live(region) && !service.is_partly_up(region))
}

/// The record that users wait for longest.
fn slowest_record(service: &ServiceState) -> Option<&RecordDelivery> {
    let records = service.delivery().records().iter();
    records
        .filter(|record| record.progress() != Progress::Answered || record.error().is_some())
        .max_by_key(|record| (record.error().is_some(), record.publication_time()))
}

fn provider_of(record: &RecordDelivery) -> String {
    record.record().provider.to_string()
}
