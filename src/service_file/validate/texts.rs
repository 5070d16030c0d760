//! The rules for the texts and headers that probes send or compare.

use std::collections::BTreeMap;

use super::findings::Findings;
use quorate_base::problem::Path;
use quorate_rules::clip;

/// The longest text that is compared or sent, in bytes.
pub(super) const MAX_TEXT: usize = 4096;
/// How many JSON pointers, headers or status ranges one probe may have.
pub(super) const MAX_MATCHES: usize = 32;

pub(super) fn parsed<T>(
    at: &Path,
    result: Result<T, String>,
    findings: &mut Findings,
) -> Option<T> {
    result.map_err(|message| findings.problem(at, message)).ok()
}

pub(super) fn text(at: &Path, written: Option<&String>, findings: &mut Findings) -> Option<String> {
    let text = written?;
    if text.is_empty() {
        findings.problem(at, "an empty text matches everything: leave it out");
    } else if text.len() > MAX_TEXT {
        findings.problem(at, format!("longer than {MAX_TEXT} bytes"));
    }
    Some(text.clone())
}

/// Header names in lower case (RFC 9110 §5.1: they compare without regard to case).
pub(super) fn headers(
    at: &Path,
    drafts: &BTreeMap<String, String>,
    findings: &mut Findings,
) -> BTreeMap<String, String> {
    if drafts.len() > MAX_MATCHES {
        findings.problem(at, format!("more than {MAX_MATCHES} headers"));
    }
    let mut headers = BTreeMap::new();
    for (name, value) in drafts.iter().take(MAX_MATCHES) {
        let at = at.key(name);
        let token = |c: u8| c.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&c);
        if name.is_empty() || name.len() > 128 || !name.bytes().all(token) {
            findings.problem(
                &at,
                format!("`{}` is not the name of a header", clip(name, 80)),
            );
        } else if !value
            .bytes()
            .all(|c| c == b'\t' || (b' '..=b'~').contains(&c))
            || value.len() > MAX_TEXT
        {
            findings.problem(&at, "a header's value is one line of ASCII");
        } else if headers
            .insert(name.to_ascii_lowercase(), value.trim().to_owned())
            .is_some()
        {
            findings.problem(&at, format!("`{name}` is there already in other letters"));
        }
    }
    headers
}
