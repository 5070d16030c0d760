//! Findings as the page words them. Nothing here knows a kind, so a new one needs no change.

use serde::Serialize;

use quorate_telling::{Condition, Finding, FindingKind, Pointer, Severity};

/// A finding in JSON.
#[derive(Serialize)]
pub(crate) struct Line {
    key: String,
    kind: &'static str,
    severity: Severity,
    subject: String,
    text: String,
    cause: Option<String>,
    harm: Option<&'static str>,
    command: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pointers: Vec<Pointer>,
    /// The browser leaves the line out if this is set.
    explained_by: Option<&'static str>,
}

impl From<&Finding> for Line {
    fn from(finding: &Finding) -> Self {
        Self {
            key: finding.key(),
            kind: finding.kind.word(),
            severity: finding.severity(),
            subject: finding.subject.clone(),
            text: finding.text.clone(),
            cause: finding.cause.clone(),
            harm: finding.harm(),
            command: finding.command.as_ref().map(ToString::to_string),
            pointers: finding.pointers.clone(),
            explained_by: finding.explained_by.map(FindingKind::word),
        }
    }
}

/// A finding as one sentence, for programs that read `problems`.
#[derive(Serialize)]
pub(crate) struct Problem {
    is_urgent: bool,
    text: String,
}

impl From<&Finding> for Problem {
    fn from(finding: &Finding) -> Self {
        let mut text = format!("{}.", finding.to_string().trim_end_matches('.'));
        // Names keep their spelling, and a text about a service may begin with any of its regions.
        let may_begin_with_name =
            finding.service.is_some() || text.split(' ').next() == Some(&finding.subject);
        if !may_begin_with_name && let Some(first) = text.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        Self {
            is_urgent: finding.severity() == Severity::Urgent,
            text,
        }
    }
}

/// Whether traffic would move if the active region died now.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Readiness {
    Protected,
    AtRisk,
    NotProtected,
}

impl Readiness {
    /// That of a service with these findings, and the finding that says why.
    pub fn of(findings: &[Finding]) -> (Self, Option<&Finding>) {
        let with = |condition| {
            findings
                .iter()
                .find(|finding| finding.condition == condition)
        };
        let defect = with(Condition::Unprotected).or_else(|| with(Condition::Observed));
        match (defect, with(Condition::AtRisk)) {
            (None, None) => (Self::Protected, None),
            (None, risk) => (Self::AtRisk, risk),
            (defect, _) => (Self::NotProtected, defect),
        }
    }
}

/// The words of a finding for a place that names its condition already.
pub(crate) fn reason(finding: &Finding) -> String {
    match &finding.cause {
        Some(cause) if finding.restates_condition => cause.clone(),
        _ => finding.to_string(),
    }
}
