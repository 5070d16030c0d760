//! The prospects of some services in three sentences: what users get, until when, and whether the reader must act.

use std::time::Duration;

use quorate_rules::{LagBound, Priority, RegionName, Rule, ServiceName, StepHold};

use crate::findings::finding::Finding;
use crate::status::prospect::{Course, Prospect, Recovery, Users, priority_of};
use crate::wording::spoken::{Subject, sentence, spoken_duration};
use crate::wording::steps::word_hold;

const NOTHING_NOW: &str = "Nothing to do now.";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Situation {
    pub users: String,
    /// What their errors depend on, and for how long.
    pub outlook: Option<String>,
    pub next_step: String,
    pub priority: Priority,
}

impl Situation {
    /// `now` is the wall time in ms since 1970. `others` are findings beside those of the services.
    pub fn new(prospects: &[Prospect], others: &[Finding], now: u64) -> Self {
        let priorities = prospects.iter().map(|prospect| prospect.priority);
        let priority = priorities.fold(priority_of(others), Ord::min);
        let (outlook, demand) = match most_pressing(prospects) {
            Some(pressing) => {
                let (outlook, demand) = word_course(&pressing.course);
                let whose = whose(pressing, prospects);
                (outlook.map(|outlook| whose + &outlook), demand)
            }
            None => (None, None),
        };
        let time = recovery(prospects).map(|recovery| word_recovery(recovery, now));
        let next_step = match demand {
            Some(demand) => format!("Act now: {demand}."),
            None => word_priority(priority).to_owned(),
        };
        Self {
            users: word_users(prospects),
            outlook: outlook.map(|outlook| sentence(&(outlook + &time.unwrap_or_default()))),
            next_step,
            priority,
        }
    }

    /// Until a person confirms a restore, nothing fails over.
    #[must_use]
    pub fn after_restore(self) -> Self {
        let (outlook, demand) = word_course(&Course::Restored);
        Self {
            outlook: outlook.as_deref().map(sentence),
            next_step: format!("Act now: {}.", demand.unwrap_or_default()),
            priority: Priority::Act,
            ..self
        }
    }

    /// For a node that knows no verdicts. Its own probes of the `failing` services fail.
    pub fn without_quorum(failing: &[&ServiceName], demand: &str) -> Self {
        let users = if failing.is_empty() {
            "This node cannot tell what users get.".to_owned()
        } else {
            let subject = Subject::of(failing.iter().copied());
            format!("Users of {subject} may get errors: this node's probes fail.")
        };
        Self {
            users,
            outlook: None,
            next_step: format!("Act now: {demand}."),
            priority: Priority::Act,
        }
    }

    pub(crate) fn lines(self) -> Vec<String> {
        let lines = [Some(self.users), self.outlook, Some(self.next_step)];
        lines.into_iter().flatten().collect()
    }
}

pub(crate) fn most_pressing(prospects: &[Prospect]) -> Option<&Prospect> {
    prospects
        .iter()
        .min_by_key(|prospect| (prospect.course.rank(), prospect.users))
}

/// The services that have this kind of course.
pub(crate) fn subject_of_course(course: &Course, prospects: &[Prospect]) -> Subject {
    let alike = prospects
        .iter()
        .filter(|prospect| prospect.course.rank() == course.rank());
    Subject::of(alike.map(|prospect| &prospect.service))
}

/// The next step, where nothing more exact is known.
pub(crate) fn word_priority(priority: Priority) -> &'static str {
    match priority {
        Priority::Act => "Act now: look at the cause.",
        Priority::Watch => NOTHING_NOW,
        Priority::Later => "Not urgent: mend it when you can.",
        Priority::Info | Priority::Good => "Nothing to do.",
    }
}

/// `for shop: `, if a person is needed for some services, and the others have another course.
fn whose(pressing: &Prospect, prospects: &[Prospect]) -> String {
    let subject = subject_of_course(&pressing.course, prospects);
    if pressing.needs_person() && subject.count < unsettled(prospects).count() {
        format!("for {subject}: ")
    } else {
        String::new()
    }
}

fn unsettled(prospects: &[Prospect]) -> impl Iterator<Item = &Prospect> {
    prospects
        .iter()
        .filter(|prospect| prospect.course != Course::Settled)
}

/// Where some users wait for a person, the services that need none are counted apart.
fn word_users(prospects: &[Prospect]) -> String {
    let waits = |prospect: &Prospect| prospect.users.suffer() && prospect.needs_person();
    let is_person_needed = prospects.iter().any(waits);
    let (recovering, others): (Vec<_>, Vec<_>) = prospects
        .iter()
        .partition(|prospect| is_person_needed && prospect.users.suffer() && !waits(prospect));
    let words = word_worst_users(&others);
    match recovering.len() {
        0 => words,
        1 => format!("{words} 1 other service recovers without you."),
        count => format!("{words} {count} other services recover without you."),
    }
}

fn word_worst_users(prospects: &[&Prospect]) -> String {
    let subject = |is_meant: fn(Users) -> bool| {
        let meant = prospects.iter().filter(|prospect| is_meant(prospect.users));
        Subject::of(meant.map(|prospect| &prospect.service))
    };
    let suffering = subject(Users::suffer);
    let words = match prospects.iter().map(|prospect| prospect.users).min() {
        None => return "No service has users.".to_owned(),
        Some(Users::Served) => return format!("Users of {} are served.", subject(|_| true)),
        Some(Users::Errors) => format!("Users of {suffering} get errors."),
        Some(Users::NoWrites) => format!("Users of {suffering} cannot save anything."),
        Some(Users::SomeErrors) => format!("Some users of {suffering} get errors."),
        Some(Users::Cached) => format!("Some users of {suffering} still get errors."),
        Some(Users::Unknown) => {
            let unknown = subject(|users| users == Users::Unknown);
            format!("Quorate cannot tell what users of {unknown} get.")
        }
    };
    match subject(|users| users == Users::Served).count {
        0 => words,
        1 => format!("{words} 1 other service works."),
        served => format!("{words} {served} other services work."),
    }
}

/// What holds the recovery, and what a person must do.
fn word_course(course: &Course) -> (Option<String>, Option<&'static str>) {
    let (outlook, demand) = match course {
        Course::Approval { to, loss } => (
            word_loss(to, loss.as_ref()),
            Some("approve or abort the switch"),
        ),
        Course::AllDown => (
            "no region is up, so no switch can help".to_owned(),
            Some("repair one of the regions"),
        ),
        Course::HeldByStep(StepHold::Failed { step, .. }) => (
            format!("the step `{step}` of the switch has failed"),
            Some("retry or skip that step"),
        ),
        Course::HeldByStep(hold) => (
            word_hold(hold).to_owned(),
            Some("the switch cannot go on without you"),
        ),
        Course::Restored => (
            "nothing switches until you confirm the restore".to_owned(),
            Some("check the services, and unfreeze"),
        ),
        Course::Frozen { by } => (
            format!("a freeze by {by} stops the failover"),
            Some("unfreeze, or switch by hand"),
        ),
        Course::Observed => (
            "Quorate only observes, and changes no DNS".to_owned(),
            Some("move the traffic yourself"),
        ),
        Course::Overload => (
            "servers die in turn as they get the traffic".to_owned(),
            Some("add capacity, or reduce the load"),
        ),
        Course::Blocked(rule) => (
            word_block(*rule),
            Some("repair what is down, or switch by hand"),
        ),
        Course::Stuck(provider) => (
            match provider {
                Some(provider) => {
                    format!("the change of DNS is stuck at the provider `{provider}`")
                }
                None => "DNS does not give the right answer".to_owned(),
            },
            Some("check the provider, or change the records there"),
        ),
        Course::Drift => (
            "somebody has changed a DNS record".to_owned(),
            Some("check that record"),
        ),
        Course::StoppedEarly(region) => (
            format!("caches keep an address that was stopped too soon in {region}"),
            Some("start what you have stopped"),
        ),
        Course::Unexplained => (
            "Quorate cannot end that by itself".to_owned(),
            Some("look at the cause"),
        ),
        Course::Steps(to) => (format!("the steps of the switch to {to} are running"), None),
        Course::Waiting(to) => (format!("they wait until {to} may take over"), None),
        Course::Deciding => ("Quorate is about to move them".to_owned(), None),
        Course::Publishing(provider) => {
            (format!("they wait for the DNS provider `{provider}`"), None)
        }
        Course::Deploy => ("a deploy is running".to_owned(), None),
        Course::Caches(region) => (
            format!("DNS is changed, but caches keep the old address in {region}"),
            None,
        ),
        Course::Settled => return (None, None),
    };
    (Some(outlook), demand)
}

/// What a promotion of the region costs.
pub fn word_loss(to: &RegionName, loss: Option<&LagBound>) -> String {
    let cost = match loss.and_then(|loss| Some((loss.bound?, loss.is_estimate()))) {
        None => "may lose writes, and nobody knows how many".to_owned(),
        Some((Duration::ZERO, _)) => "loses no writes".to_owned(),
        Some((bound, true)) => format!("loses about {} of writes", spoken_duration(bound)),
        Some((bound, false)) => format!("loses up to {} of writes", spoken_duration(bound)),
    };
    format!("promoting region {to} {cost}")
}

fn word_block(rule: Rule) -> String {
    match rule {
        Rule::CandidateUp | Rule::CandidateClean | Rule::Steady => {
            "no other region is fit to take over".to_owned()
        }
        Rule::Window => "a maintenance window stops the failover".to_owned(),
        _ if rule.is_gate() => "a check of the standby's data stops the failover".to_owned(),
        _ => format!("the rule `{rule}` stops the failover"),
    }
}

/// When the last of them is served. `None` unless that is known for all who suffer.
fn recovery(prospects: &[Prospect]) -> Option<Recovery> {
    let ends: Option<Vec<_>> = unsettled(prospects)
        .map(|prospect| prospect.recovery)
        .collect();
    ends?.into_iter().reduce(|one, other| Recovery {
        wall: one.wall.max(other.wall),
        is_earliest: one.is_earliest || other.is_earliest,
    })
}

/// `: about 3 min more, until 03:43 UTC`. A node does not know the reader's time zone.
fn word_recovery(recovery: Recovery, now: u64) -> String {
    let seconds = recovery.wall.saturating_sub(now).div_ceil(1_000);
    let step = if seconds > 90 { 60 } else { 5 };
    let left = spoken_duration(Duration::from_secs(seconds.max(1).next_multiple_of(step)));
    let minute = recovery.wall.saturating_add(30_000) / 60_000 % (24 * 60);
    if recovery.is_earliest {
        format!(": at least {left} more")
    } else {
        format!(
            ": about {left} more, until {:02}:{:02} UTC",
            minute / 60,
            minute % 60
        )
    }
}
