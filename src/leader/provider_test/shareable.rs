//! The result of a test as text that a user can send to strangers.
//!
//! A provider's message can quote names, addresses, ids and even the request's credentials. No list of things to remove would be
//! complete. So the text is built from our own words, and takes only the error codes from a message.

use super::ProviderTestReport;
use super::report::subject;
use quorate_providers::Finding;
use quorate_rules::{RuleOutcome, human_duration};

/// People choose the secrets of these types, so any word could be one. Their codes are only a status or an exit code.
const KINDS_WITH_PASSWORDS: [&str; 2] = ["exec", "powerdns"];
/// The most letters of one word in a code, as in `UNAUTHENTICATED`. Keys and their ids are longer.
const LONGEST_WORD: usize = 15;
const MOST_CODES: usize = 6;

impl ProviderTestReport {
    /// Empty for a plan that found no obstacle.
    pub fn shareable_text(&self) -> String {
        if self.findings.is_empty() {
            return String::new();
        }
        let result = if self.has_passed() {
            "passed"
        } else {
            "failed"
        };
        let observed = self
            .observed_grade
            .map_or("none".to_owned(), |grade| grade.to_string());
        let mut lines = vec![
            format!(
                "Quorate {}, test of type {}: {result}",
                env!("CARGO_PKG_VERSION"),
                self.kind
            ),
            format!(
                "grade: expected {}, observed {observed}",
                self.expected_grade
            ),
        ];
        lines.extend(
            self.publication
                .map(|took| format!("published after {}", human_duration(took))),
        );

        // A check that stopped the test is in both lists.
        let steps = self
            .findings
            .iter()
            .filter(|step| !self.checks.contains(step));
        lines.extend(
            self.checks
                .iter()
                .map(|check| format!("check {}", summary(self.kind, check))),
        );
        lines.extend(steps.map(|step| format!("step {}", summary(self.kind, step))));
        lines.join("\n") + "\n"
    }
}

fn summary(kind: &str, finding: &Finding) -> String {
    let outcome = match finding.outcome {
        RuleOutcome::Pass => "pass",
        RuleOutcome::Fail => "fail",
        RuleOutcome::Unknown => "unknown",
    };
    let line = format!("{}: {outcome}", finding.subject);
    let has_error =
        finding.outcome != RuleOutcome::Pass || finding.subject == subject::OUTDATED_WRITE;
    let codes = error_codes(kind, &finding.detail);
    if has_error && !codes.is_empty() {
        format!("{line} ({})", codes.join(" "))
    } else {
        line
    }
}

/// The codes behind the word that introduces the provider's answer.
fn error_codes<'m>(kind: &str, message: &'m str) -> Vec<&'m str> {
    let words = message.split_whitespace();
    let words = words.map(|word| word.trim_matches([':', ',', ';', '(', ')']));
    let answer = words.skip_while(|word| !matches!(*word, "answered" | "ended"));
    let is_number = |word: &str, digits| word.len() <= digits && word.parse::<u32>().is_ok();
    if KINDS_WITH_PASSWORDS.contains(&kind) {
        return answer
            .take(3)
            .find(|word| is_number(word, 3))
            .into_iter()
            .collect();
    }
    let codes = answer.filter(|word| is_number(word, 5) || is_named_code(word));
    codes.take(MOST_CODES).collect()
}

/// Such as `REFUSED`, `NOT_GRANTED_CALL`, `not_found`, `InvalidChangeBatch` or `conditionNotMet`. Random keys have no such form.
fn is_named_code(code: &str) -> bool {
    let is_word = |word: &str, is_letter: fn(&u8) -> bool| {
        (1..=LONGEST_WORD).contains(&word.len()) && word.as_bytes().iter().all(is_letter)
    };
    if matches!(code, "NXRRSet" | "YXRRSet")
        || code
            .split('_')
            .all(|word| is_word(word, u8::is_ascii_uppercase))
    {
        return true;
    }
    let begins_word = |letter: char| letter == '_' || letter.is_ascii_uppercase();
    let rest = code.strip_prefix(begins_word).unwrap_or(code);
    let mut words = rest.split(begins_word);
    rest.contains(begins_word) && words.all(|word| is_word(word, u8::is_ascii_lowercase))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_codes_of_a_message_are_shared() {
        for (kind, message, codes) in [
            (
                "rfc2136",
                "the key `ACME` may not change app.acme.example A: 10.1.2.3:53 answered REFUSED",
                "REFUSED",
            ),
            (
                "cloudflare",
                "Cloudflare answered 403 to POST /zones/023e105f/batch: 10000 Bad token cfut_YQSnxWAQiiEhqMwZNnyQSFUdoqGIUAbrh",
                "403 POST 10000",
            ),
            (
                "route53",
                "Route 53 answered 403 AccessDenied: arn:aws:iam::123456789012:user/Ann of 123456789012, AKIAIOSFODNNXEXAMPLE",
                "403 AccessDenied",
            ),
            (
                "google",
                "Google answered 412 conditionNotMet: project acme-prod, ann@acme.example",
                "412 conditionNotMet",
            ),
            (
                "hetzner",
                "Hetzner answered 404 not_found: Acme",
                "404 not_found",
            ),
            (
                "powerdns",
                "PowerDNS answered 401 to GET /zones: wrong key CorrectHorse 123",
                "401",
            ),
            (
                "exec",
                "/opt/dns ended with 77: password TOP_SECRET, pin 471",
                "77",
            ),
            ("exec", "/opt/dns ended by a signal: 471", ""),
        ] {
            assert_eq!(error_codes(kind, message).join(" "), codes);
        }
    }
}
