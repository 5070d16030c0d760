//! One finding, and its words.

use crate::findings::topic::TopicMeaning;
use std::fmt;

use quorate_rules::{ServiceName, Topic};

use crate::findings::advice::Advice;
use crate::findings::condition::{Condition, Severity};
use crate::findings::kind::FindingKind;
use crate::findings::topic::key_of_finding;
use crate::status::pointer::Pointer;

/// Something that is wrong or notable. `Display` gives its text and its cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub kind: FindingKind,
    /// `None` for the whole cluster.
    pub service: Option<ServiceName>,
    /// The region, server, node or channel. Empty if it is about all of the service or cluster.
    pub subject: String,
    pub condition: Condition,
    /// What is wrong, without the name of the service.
    pub text: String,
    /// It may quote the text of others.
    pub cause: Option<String>,
    /// What to type next.
    pub command: Option<Advice>,
    /// Those that its text or its cause may have.
    pub pointers: Vec<Pointer>,
    /// A person has asked for it, and no user suffers, or a deploy causes it. It wakes nobody.
    pub is_planned: bool,
    /// A finding of the service or the cluster that says the same. A screen with that one can leave this one out.
    pub explained_by: Option<FindingKind>,
    /// Its text says no more than its condition does, such as "at risk".
    pub restates_condition: bool,
    /// A node cannot write, and all others fail at the same record.
    pub is_providers_fault: bool,
    /// That of its notice.
    pub(crate) topic: Option<Topic>,
}

impl Finding {
    /// A finding of a kind that has no [`Topic`] of its own.
    pub fn new(
        kind: FindingKind,
        service: Option<&ServiceName>,
        subject: &str,
        text: impl Into<String>,
    ) -> Self {
        let topic = kind.topic().map(|_| Topic::Finding {
            kind: kind.word().to_owned(),
            service: service.cloned(),
            subject: subject.to_owned(),
        });
        Self {
            kind,
            service: service.cloned(),
            subject: subject.to_owned(),
            condition: kind.condition(),
            text: text.into(),
            cause: None,
            command: None,
            pointers: vec![],
            is_planned: false,
            explained_by: None,
            restates_condition: false,
            is_providers_fault: false,
            topic,
        }
    }

    pub fn about(topic: Topic, text: impl Into<String>) -> Self {
        let finding = Self::new(topic.kind(), topic.service(), &topic.subject(), text);
        Self {
            topic: Some(topic),
            ..finding
        }
    }

    #[must_use]
    pub fn because(mut self, cause: impl Into<Option<String>>) -> Self {
        self.cause = cause.into();
        self
    }

    #[must_use]
    pub fn with_command(mut self, command: Advice) -> Self {
        self.command = Some(command);
        self
    }

    #[must_use]
    pub fn pointing(mut self, pointers: impl IntoIterator<Item = Pointer>) -> Self {
        self.pointers.extend(pointers);
        self
    }

    #[must_use]
    pub fn planned_if(mut self, is_planned: bool) -> Self {
        self.is_planned = is_planned;
        self
    }

    pub(super) fn with_condition(mut self, condition: Condition) -> Self {
        self.condition = condition;
        self
    }

    pub(super) fn restating_if(mut self, restates_condition: bool) -> Self {
        self.restates_condition = restates_condition;
        self
    }

    pub(super) fn explained(mut self, by: Option<FindingKind>) -> Self {
        self.explained_by = by;
        self
    }

    pub(super) fn with_notice_if(mut self, has_notice: bool) -> Self {
        self.topic.take_if(|_| !has_notice);
        self
    }

    /// It depends only on what the finding is about, so it outlasts elections and restores.
    pub fn key(&self) -> String {
        key_of_finding(self.kind.word(), self.service.as_ref(), &self.subject)
    }

    pub fn severity(&self) -> Severity {
        self.condition.severity().min(Severity::Note)
    }

    /// What users suffer now.
    pub fn harm(&self) -> Option<&'static str> {
        self.condition.harm()
    }

    /// The text of its notice, after what users suffer or risk. `all` are the findings of its service.
    pub(crate) fn alert(&self, text: String, all: &[Self]) -> String {
        let users = all.iter().find_map(Self::harm).or(self.kind.0.stake);
        match users.filter(|_| !self.is_planned) {
            Some(users) => format!("{users}; {text}"),
            None => text,
        }
    }

    /// Sorts findings, the worst first.
    pub fn sort(findings: &mut [Self]) {
        findings.sort_by_key(|it| (it.condition, it.explained_by.is_some(), it.kind));
    }

    /// Its text and its cause, and its command unless they name one.
    pub fn sentence(&self) -> String {
        let words = self.to_string();
        match &self.command {
            Some(command)
                if self.kind == FindingKind::FROZEN && !words.contains(&command.to_string()) =>
            {
                format!("{words}; `{command}` ends that")
            }
            Some(command) if !words.contains("`quoratectl ") => {
                format!("{}; see `{command}`", words.trim_end_matches('.'))
            }
            _ => words,
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cause {
            Some(cause) => write!(f, "{}: {cause}", self.text),
            None => f.write_str(&self.text),
        }
    }
}
