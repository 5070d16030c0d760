//! The short form of each notice: a title, and up to three lines on what users get, until when, and what the reader must do.
//!
//! The leader words it when it logs the notice, so a message that is sent late still says what was true then.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_rules::{
    Brief, GroupKind, NoticeChange, Occasion, Priority, ServiceName, Topic, abbreviate,
};

use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::findings::topic::TopicMeaning;
use crate::notices::group::{Group, Member};
use crate::state::ClusterState;
use crate::status::prospect::{Course, Prospect, Users, priority_of};
use crate::status::situation::{Situation, most_pressing, subject_of_course, word_priority};
use crate::wording::spoken::{Subject, sentence};

/// The longest title, in characters. A channel puts the cluster's name and a mark before it.
const TITLE_LIMIT: usize = 68;
/// The longest line, in characters. The page has the rest.
const LINE_LIMIT: usize = 140;

/// What the cluster's own trouble means for users.
const UNNOTICED: &str = "Users notice nothing of this.";

const NO_WRITER: &str = "No node can write at the provider";

impl ClusterState {
    /// Gives a brief to each change that people get as it is, and to each alarm. `own` is what the leader has found itself.
    pub fn add_briefs(&self, changes: &mut [NoticeChange], own: &[Finding]) {
        if !self.version().number.has_briefs() {
            return;
        }
        let of_cluster = self.notices.open().filter(|topic| is_about_node(topic));
        let briefs = of_cluster.filter_map(|topic| self.notices.first_brief(topic));
        let mut said_of_nodes: BTreeSet<_> = briefs.map(|it| it.title.clone()).collect();
        for change in changes {
            match change {
                NoticeChange::Begins {
                    topic,
                    group,
                    brief,
                    ..
                } if group.is_none() || is_alarm(topic) || self.notices.is_open_alone(topic) => {
                    let found = self.brief_of_beginning(&[topic], own);
                    *brief = found.map(|found| Box::new(finish(found, &[topic])));
                    if let Some(brief) = brief.as_mut().filter(|_| is_about_node(topic)) {
                        brief.is_repetition = !said_of_nodes.insert(brief.title.clone());
                    }
                }
                NoticeChange::Ends { topic, text, brief } if self.notices.is_open_alone(topic) => {
                    let mut end = finish(self.brief_of_end(&[topic], text), &[topic]);
                    end.is_repetition |= self.notices.first_brief(topic).is_some_and(|first| {
                        first.title == end.title || first.is_repetition && is_about_node(topic)
                    });
                    *brief = Some(Box::new(end));
                }
                _ => {}
            }
        }
    }

    /// That of a summary.
    pub(super) fn brief_of_group(&self, group: &Group, occasion: Occasion) -> Option<Brief> {
        if !self.version().number.has_briefs() {
            return None;
        }
        let topics = |is_meant: &dyn Fn(&Member) -> bool| -> Vec<&Topic> {
            let meant = group.members().filter(|member| is_meant(member));
            meant.map(|member| &member.topic).collect()
        };
        let (all, open) = (topics(&|_| true), topics(&|member| !member.is_over));
        let brief = match &group.kind {
            GroupKind::Outage { .. } if occasion == Occasion::Consequence => {
                self.brief_of_beginning(&topics(&|it| group.is_consequence(it)), &[])?
            }
            GroupKind::Outage { incident, region } => {
                self.brief_of_outage(group, *incident, region, occasion)
            }
            _ if group.members().all(Member::is_switch) => self.brief_of_switches(&all)?,
            _ if open.is_empty() => self.brief_of_ended_wave(group, &all)?,
            _ => self.brief_of_beginning(&open, &[])?,
        };
        Some(finish(brief, &all))
    }

    fn brief_of_ended_wave(&self, group: &Group, topics: &[&Topic]) -> Option<Brief> {
        let first = group.members().next()?;
        let mut brief = self.brief_of_end(topics, &self.resolved_text(&first.topic));
        // People have not heard of its beginning.
        if first.is_news() && brief.lines.len() < 3 && !first.text.is_empty() {
            let past = without_name(&first.text, &first.topic);
            brief.lines.insert(1, sentence(&format!("it was: {past}")));
        }
        Some(brief)
    }

    /// `None` if their findings have just ended.
    fn brief_of_beginning(&self, topics: &[&Topic], own: &[Finding]) -> Option<Brief> {
        let first = *topics.first()?;
        if matches!(first.plain(), Topic::Switch { .. }) {
            return self.brief_of_switches(topics);
        }
        let prospects = self.prospects_behind(topics);
        let situation = Situation::new(&prospects, &[], self.moment().wall);
        if is_alarm(first) && situation.outlook.is_some() {
            let mut brief = brief_of_situation(title_of_alarm(&prospects), situation, &prospects);
            brief.is_repetition = self.has_outage_said(&prospects, |cause| cause == brief.cause);
            return Some(brief);
        }

        let finding = self.finding_behind(first, own)?;
        if let Some(brief) = brief_of_failing_provider(&finding) {
            return Some(brief);
        }
        let subject = Subject::of(prospects.iter().map(|prospect| &prospect.service));
        let (title, detail) = self
            .title_of_degradation(first, &subject)
            .unwrap_or_else(|| title_of_finding(&finding, &subject));
        let is_restore = *first == Topic::Frozen(None) && self.is_restore_unconfirmed();
        // The switch that drops a server has rung already.
        let is_handled = finding.kind == FindingKind::DEGRADED
            && prospects
                .iter()
                .all(|it| it.users >= Users::Cached && !it.needs_person());
        let (priority, next_step) = if is_restore {
            let restored = situation.clone().after_restore();
            (restored.priority, restored.next_step)
        } else if situation.outlook.is_some() && !is_handled {
            (situation.priority, situation.next_step)
        } else if first.is_planned() {
            (Priority::Info, "This is planned work.".to_owned())
        } else {
            let priority = priority_of(&[Finding {
                explained_by: None,
                ..finding.clone()
            }]);
            let priority = priority.min(Priority::Later);
            (priority, word_priority(priority).to_owned())
        };
        // The stake of that finding is that of a region whose users are hit.
        let stake = finding
            .kind
            .0
            .stake
            .filter(|_| finding.kind != FindingKind::DEGRADED);
        let users = match (first.service(), stake) {
            (Some(_), Some(stake))
                if prospects.iter().all(|it| it.users == Users::Served) && !first.is_planned() =>
            {
                format!("{} But {stake}.", situation.users)
            }
            (Some(_), _) => situation.users,
            (None, _) if is_restore => "DNS stays as it is, and nothing fails over.".to_owned(),
            (None, _) => UNNOTICED.to_owned(),
        };
        let lines = [Some(users), detail, Some(next_step)];
        let mut brief = Brief::new(title, lines.into_iter().flatten(), priority);
        if is_alarm(first) {
            Course::Settled.word().clone_into(&mut brief.cause);
        }
        Some(brief)
    }

    /// The finding counts sites, which a reader takes for websites.
    fn title_of_degradation(
        &self,
        topic: &Topic,
        subject: &Subject,
    ) -> Option<(String, Option<String>)> {
        let Topic::Degraded { service, region } = topic.plain() else {
            return None;
        };
        let service = self.services().get(service)?;
        let found = self
            .health(service)
            .degradation(service.config().region(region)?)?;
        let degraded = format!("Region {region} is degraded for {subject}");
        let (title, what) = match (found.address, found.bad) {
            (Some(server), _) => (
                format!("Server {server} in region {region} is down for {subject}"),
                "Its check fails".to_owned(),
            ),
            (None, Some((bad, among))) => {
                (degraded, format!("Up to {bad} of {among} checks go wrong"))
            }
            (None, None) => (degraded, format!("Probe {} fails", found.probe)),
        };
        Some((title, Some(format!("{what}: {}", found.reason))))
    }

    /// `text` is the end of the first notice.
    fn brief_of_end(&self, topics: &[&Topic], text: &str) -> Brief {
        let first = topics[0];
        if let Some(brief) = self.brief_of_switches(topics) {
            return brief;
        }
        let subject = Subject::of(names_of(topics));
        let text = without_name(text, first);
        // What users still suffer has a line of its own.
        let text = text.split("; but ").next().unwrap_or(text);
        let prospects = self.prospects_behind(topics);
        let began = self.notices.first_brief(first);
        let (title, detail) = match (first.service(), format!("{subject}: {text}")) {
            _ if began.is_some_and(|began| began.title == NO_WRITER) => {
                ("The provider takes writes again".to_owned(), None)
            }
            _ if is_alarm(first) && prospects.iter().any(Prospect::needs_person) => {
                (title_of_alarm(&prospects), None)
            }
            (None, _) if fits(text) => (headline(text), None),
            (Some(_), title) if fits(&title) => (title, None),
            (None, _) => (
                format!("The alert `{}` is over", first.word()),
                Some(sentence(text)),
            ),
            (Some(_), _) if is_alarm(first) => (
                format!("{} you", subject.with("no longer needs", "no longer need")),
                None,
            ),
            (Some(_), _) => (
                format!("{subject}: the alert `{}` is over", first.word()),
                Some(text.to_owned()),
            ),
        };

        let situation = Situation::new(&prospects, &[], self.moment().wall);
        let mut brief = if situation.outlook.is_some() {
            brief_of_situation(title, situation, &prospects)
        } else {
            let users = (!prospects.is_empty()).then_some(situation.users);
            let lines = [
                users,
                detail,
                Some(word_priority(Priority::Good).to_owned()),
            ];
            Brief::new(title, lines.into_iter().flatten(), Priority::Good)
        };
        // An end must not ring, unless a person is needed.
        if brief.priority == Priority::Watch {
            brief.priority = Priority::Info;
        }
        brief.is_repetition = is_alarm(first) && self.has_outage_said(&prospects, |_| true);
        brief
    }

    fn prospects_behind(&self, topics: &[&Topic]) -> Vec<Prospect> {
        let names = names_of(topics).into_iter();
        names.filter_map(|name| self.prospect_of(name)).collect()
    }

    fn finding_behind(&self, topic: &Topic, own: &[Finding]) -> Option<Finding> {
        let findings = match topic.service() {
            Some(name) => self.findings(self.services().get(name)?),
            None => [self.cluster_findings(), own.to_vec()].concat(),
        };
        let key = topic.key();
        findings.into_iter().find(|finding| finding.key() == key)
    }

    /// Whether each of these services is in an outage whose last alert was urgent, and had such a cause.
    fn has_outage_said(&self, prospects: &[Prospect], is_cause: impl Fn(&str) -> bool) -> bool {
        let is_said = |prospect: &Prospect| {
            self.notices.groups().values().any(|group| {
                matches!(group.kind, GroupKind::Outage { .. })
                    && group.channel.is_none()
                    && group.services.contains_key(&prospect.service)
                    && group.was_urgent()
                    && group
                        .last_said
                        .as_ref()
                        .is_some_and(|(_, cause)| is_cause(cause))
            })
        };
        !prospects.is_empty() && prospects.iter().all(is_said)
    }
}

/// Each node has its own finding, and they are one trouble.
fn brief_of_failing_provider(finding: &Finding) -> Option<Brief> {
    let cause = finding
        .cause
        .as_ref()
        .filter(|_| finding.is_providers_fault)?;
    let lines = [
        "Quorate cannot move users while that lasts.".to_owned(),
        format!("Why: {cause}"),
        "Check the provider and its key.".to_owned(),
    ];
    Some(Brief::new(NO_WRITER.to_owned(), lines, Priority::Later))
}

fn is_alarm(topic: &Topic) -> bool {
    !topic.is_planned() && topic.kind().notice().is_some_and(|notice| notice.is_alarm)
}

fn is_about_node(topic: &Topic) -> bool {
    matches!(topic, Topic::Node(_))
}

fn names_of<'t>(topics: &[&'t Topic]) -> BTreeSet<&'t ServiceName> {
    topics.iter().filter_map(|topic| topic.service()).collect()
}

fn without_name<'t>(text: &'t str, topic: &Topic) -> &'t str {
    let prefix = topic.service().map(|name| format!("{name}: "));
    text.strip_prefix(&prefix.unwrap_or_default())
        .unwrap_or(text)
}

fn fits(title: &str) -> bool {
    title.chars().count() <= TITLE_LIMIT
}

fn headline(text: &str) -> String {
    sentence(text).trim_end_matches('.').to_owned()
}

/// Cuts it to size, and names its service.
fn finish(mut brief: Brief, topics: &[&Topic]) -> Brief {
    brief.title = abbreviate(&brief.title, TITLE_LIMIT);
    for line in &mut brief.lines {
        *line = abbreviate(line, LINE_LIMIT);
    }
    let names = names_of(topics);
    if names.len() == 1 {
        brief.service = names.first().copied().cloned();
    }
    brief
}

pub(super) fn brief_of_situation(
    title: String,
    situation: Situation,
    prospects: &[Prospect],
) -> Brief {
    let priority = situation.priority;
    let cause = most_pressing(prospects).map_or("", |pressing| pressing.course.word());
    Brief {
        cause: cause.to_owned(),
        ..Brief::new(title, situation.lines(), priority)
    }
}

/// Names the services that have the most pressing course.
pub(super) fn title_of_alarm(prospects: &[Prospect]) -> String {
    let Some(Prospect { course, users, .. }) = most_pressing(prospects) else {
        return String::new();
    };
    let subject = subject_of_course(course, prospects);
    let state = match users {
        _ if *course == Course::AllDown => return format!("All regions of {subject} are down"),
        Users::Errors => subject.with("is down", "are down"),
        Users::NoWrites => subject.with("takes no writes", "take no writes"),
        Users::SomeErrors | Users::Cached => subject.with("fails in part", "fail in part"),
        Users::Unknown | Users::Served => subject.with("has a switch", "have switches"),
    };
    let demand = match course {
        Course::Approval { .. } => {
            subject.choose("waits for your approval", "wait for your approval")
        }
        _ if course.needs_person() => subject.choose("needs you", "need you"),
        _ => return state,
    };
    let link = if users.suffer() { ", and" } else { " that" };
    format!("{state}{link} {demand}")
}

/// The title, and the line that has the rest of the finding.
fn title_of_finding(finding: &Finding, subject: &Subject) -> (String, Option<String>) {
    let cause = finding.cause.clone().filter(|cause| !cause.is_empty());
    let why = cause.map(|cause| format!("Why: {cause}"));
    let in_own_words = match finding.service {
        Some(_) => format!("{subject}: {}", finding.text),
        // A name keeps its spelling.
        None if finding.kind == FindingKind::DRAIN
            && finding.text.starts_with(&finding.subject) =>
        {
            let is_server = finding.subject.parse::<IpAddr>().is_ok();
            format!(
                "{} {}",
                if is_server { "Server" } else { "Region" },
                finding.text
            )
        }
        None => headline(&finding.text),
    };
    let condition = format!("{subject} {}", finding.condition.predicate(subject.count));
    if finding.kind == FindingKind::STUCK {
        (
            format!("DNS is stuck for {subject}"),
            Some(format!("Why: {finding}")),
        )
    } else if finding.restates_condition {
        (condition, why)
    } else if fits(&in_own_words) {
        (in_own_words, why)
    } else {
        let title = first_clauses(&in_own_words).to_owned();
        (title, Some(finding.to_string()))
    }
}

/// As many whole clauses as fit into a title: the beginning of a finding says the most. A service's name alone is no clause.
fn first_clauses(text: &str) -> &str {
    let marks = [": ", "; ", ". ", ", and ", ", so "];
    let ends = marks.iter().flat_map(|mark| text.match_indices(mark));
    ends.map(|(end, _)| &text[..end])
        .filter(|clauses| fits(clauses) && clauses.split(' ').count() > 3)
        .max_by_key(|clauses| clauses.len())
        .unwrap_or(text)
}
