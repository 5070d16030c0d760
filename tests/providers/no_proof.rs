//! Answers that prove nothing, and what a check must make of them.

use quorate::providers::Finding;
use quorate::rules::RuleOutcome;

use crate::common::fake_http::Reply;

/// What the findings of a check mean together, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Conclusion {
    Proven,
    /// Only a write can show it, so it counts as granted.
    Unknown,
    /// The node asks again.
    Inconclusive,
    Failed,
}

impl Conclusion {
    pub fn of(findings: &[Finding]) -> Self {
        let of_one = |finding: &Finding| match finding.outcome {
            RuleOutcome::Pass => Self::Proven,
            RuleOutcome::Fail => Self::Failed,
            RuleOutcome::Unknown if finding.is_inconclusive() => Self::Inconclusive,
            RuleOutcome::Unknown => Self::Unknown,
        };
        findings.iter().map(of_one).max().expect("a finding")
    }

    /// The findings must come to this, and have these words.
    #[track_caller]
    pub fn assert(self, findings: &[Finding], words: &str) {
        let has_words = findings
            .iter()
            .any(|finding| finding.detail.contains(words));
        assert!(
            Self::of(findings) == self && has_words,
            "not {self:?} with `{words}`: {findings:?}"
        );
    }
}

/// What a proxy or a wrong server may answer.
pub fn foreign_pages() -> Vec<Reply> {
    let pages = |status| {
        ["", "{}", "<html><h1>Proxy</h1></html>"].map(|body| Reply {
            status,
            headers: vec![],
            body: body.to_owned(),
        })
    };
    [200, 302, 400, 403, 404, 409, 412, 502]
        .into_iter()
        .flat_map(pages)
        .collect()
}
