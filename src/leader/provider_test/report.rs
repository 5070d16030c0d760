//! What a test of a provider found.

use std::time::Duration;

use super::ScratchRecord;
use super::clean_up::Leftovers;
use quorate_providers::{self as providers, Finding, Grade, Grant, ProviderError};
use quorate_rules::{AuditOutcome, DomainName, RuleOutcome, human_duration};

/// The subjects of the findings, in the order of the steps.
pub(super) mod subject {
    pub const NAME: &str = "name";
    pub const CREATE: &str = "create";
    pub const SWITCH: &str = "switch";
    pub const PUBLICATION: &str = "publication";
    pub const OUTDATED_WRITE: &str = "outdated-write";
    pub const GRADE: &str = "grade";
    pub const TTL: &str = "ttl";
    pub const POLICY: &str = "policy";
    pub const CLEAN_UP: &str = "clean-up";
}

/// What a test found. It has passed if no finding fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProviderTestReport {
    /// The provider's `type`.
    pub kind: &'static str,
    /// `None` if the fence is a part of the record.
    pub fence_name: Option<DomainName>,
    /// The grade that Quorate relies on.
    pub expected_grade: Grade,
    /// The grade that the provider showed, if the test got that far.
    pub observed_grade: Option<Grade>,
    /// From the start of the switch until every nameserver answered it.
    pub publication: Option<Duration>,
    /// What the check of the permissions found before the first write. The steps show whether it was right.
    pub checks: Vec<Finding>,
    pub findings: Vec<Finding>,
    /// What the test could not remove, in words.
    pub left: Vec<String>,
    /// The permissions for the services and the scratch record, if some seem to be missing.
    pub policy: Vec<Grant>,
    /// The provider refused to create the record until a person changes something.
    pub(super) is_creation_refused: bool,
}

impl ProviderTestReport {
    pub(super) fn new(scratch: &ScratchRecord) -> Self {
        Self {
            kind: scratch.provider.kind(),
            fence_name: scratch.fence_name(),
            expected_grade: scratch.provider.grade(),
            observed_grade: None,
            publication: None,
            checks: vec![],
            findings: vec![],
            left: vec![],
            policy: vec![],
            is_creation_refused: false,
        }
    }

    pub fn has_passed(&self) -> bool {
        self.observed_grade.is_some() && self.failures().next().is_none()
    }

    fn failures(&self) -> impl Iterator<Item = &Finding> {
        let findings = self.findings.iter();
        findings.filter(|finding| finding.outcome == RuleOutcome::Fail)
    }

    pub(super) fn lacks_permission(&self) -> bool {
        let is_about_permissions =
            |finding: &Finding| finding.subject == providers::subject::PERMISSIONS;
        self.is_creation_refused || self.failures().any(is_about_permissions)
    }

    pub(super) fn note_removal(
        &mut self,
        scratch: &ScratchRecord,
        removal: &Result<(), Leftovers>,
        may_land_later: bool,
    ) {
        let wait = human_duration(scratch.provider.longest_request());
        let again = format!(
            "the leader tries again in {wait}, and `quoratectl history audit` shows the outcome"
        );
        self.findings.push(match removal {
            Ok(()) if may_land_later => Finding::unknown(
                subject::CLEAN_UP,
                "nothing is left now, but a write without an answer may still be applied",
                again,
            ),
            Ok(()) => Finding::pass(
                subject::CLEAN_UP,
                "nothing of the test is left at the provider",
            ),
            Err(leftovers) => {
                self.left = leftovers.places.clone();
                let hint = format!("{again}; or delete them at the provider");
                Finding::fail(subject::CLEAN_UP, leftovers.to_string(), hint)
            }
        });
    }

    /// What the audit log keeps of the steps before the clean-up.
    pub(super) fn outcome(&self) -> AuditOutcome {
        match self
            .failures()
            .find(|finding| finding.subject != subject::CLEAN_UP)
        {
            None => AuditOutcome::Done,
            Some(Finding {
                subject, detail, ..
            }) => AuditOutcome::Refused(format!("{subject}: {detail}")),
        }
    }
}

/// Unlike a check, a test fails at every error: it has not proved what it should.
pub(super) fn failure(subject: &'static str, error: &ProviderError) -> Finding {
    Finding {
        outcome: RuleOutcome::Fail,
        ..Finding::from_error(subject, error)
    }
}
