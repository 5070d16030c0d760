//! The rules for HTTP probes: the request, and what its answer must be.

use std::collections::BTreeSet;

use super::access::{self, tls, url_without_secret};
use super::fields::{ProbeDraft, StatusDraft};
use super::findings::Findings;
use super::texts::{MAX_MATCHES, MAX_TEXT, headers, parsed, text};
use quorate_base::problem::Path;
use quorate_base::url;
use quorate_rules::{Bounds, HttpCheck, Number, clip};

const MAX_REDIRECTS: u8 = 10;

pub(super) fn validate(
    at: &Path,
    draft: &ProbeDraft,
    text_of: &str,
    findings: &mut Findings,
) -> Option<HttpCheck> {
    let url = url_without_secret(&at.key("http"), text_of, findings);
    let host = draft.host.as_ref().and_then(|host| {
        let target = parsed(&at.key("host"), url::target(host, Some(0)), findings)?;
        Some((host.clone(), target.host))
    });
    let method = method(at, draft, findings);
    let body = text(&at.key("body"), draft.body.as_ref(), findings);
    for (key, given) in [
        ("json", !draft.json.is_empty() || !draft.limits.is_empty()),
        ("body", body.is_some()),
    ] {
        if given && method == "HEAD" {
            findings
                .problem(&at.key(key), "the answer to HEAD has no body")
                .because = vec![at.key("method")];
        }
    }
    pointers(&at.key("json"), draft, findings);
    let statuses = statuses(&at.key("status"), draft.status.as_deref(), findings);
    let headers = headers(&at.key("headers"), &draft.headers, findings);
    let redirects = findings.number(&at.key("redirects"), draft.redirects, 0, 0, MAX_REDIRECTS);
    let host_name = host.as_ref().map(|(_, name)| name.as_str());
    let tls = tls(at, "http", draft, url.as_ref(), host_name, findings);
    let access = access::validate(at, draft, findings);

    let url = url?;
    Some(HttpCheck {
        target: url.target,
        tls,
        host: host.map(|(host, _)| host),
        path: url.path,
        method,
        statuses,
        json: draft.json.clone(),
        headers,
        body,
        redirects,
        limits: draft.limits.clone(),
        request_body: draft.request_body.clone(),
        is_http2: draft.http2 == Some(true),
        access,
    })
}

fn method(at: &Path, draft: &ProbeDraft, findings: &mut Findings) -> String {
    let usual = if draft.request_body.is_some() {
        "POST"
    } else {
        "GET"
    };
    let method = draft.method.as_deref().unwrap_or(usual);
    if !["GET", "HEAD", "POST"].contains(&method) {
        let message = format!(
            "`{}` is not a method of probes: use GET, HEAD or POST",
            clip(method, 80)
        );
        findings.problem(&at.key("method"), message);
    } else if let Some(body) = &draft.request_body {
        let body_at = at.key("request_body");
        if let Some(name) = url::secret_parameter(&format!("?{body}")) {
            let message = format!(
                "`{}` looks like a secret, and every viewer can read it",
                clip(name, 40)
            );
            findings.warn(&body_at, message);
        }
        if method != "POST" {
            findings
                .problem(&body_at, format!("{method} sends no body: use POST"))
                .because = vec![at.key("method")];
        } else if body.len() > MAX_TEXT {
            findings.problem(&body_at, format!("longer than {MAX_TEXT} bytes"));
        }
    }
    method.to_owned()
}

fn statuses(at: &Path, drafts: Option<&[StatusDraft]>, findings: &mut Findings) -> BTreeSet<u16> {
    let Some(drafts) = drafts else {
        return BTreeSet::from([200]);
    };
    if drafts.is_empty() {
        findings.problem(at, "no status would ever pass");
    }
    if drafts.len() > MAX_MATCHES {
        findings.problem(at, format!("more than {MAX_MATCHES} codes or ranges"));
    }
    let mut statuses = BTreeSet::new();
    for (i, draft) in drafts.iter().enumerate().take(MAX_MATCHES) {
        let range = match draft {
            StatusDraft::Code(code) => u16::try_from(*code).ok().map(|code| code..=code),
            StatusDraft::Range(text) => status_range(text),
        };
        match range.filter(|range| {
            range.start() <= range.end() && *range.start() >= 100 && *range.end() <= 599
        }) {
            Some(range) => statuses.extend(range),
            None => {
                findings.problem(
                    &at.index(i),
                    "this is no status: write 204, \"2xx\" or \"200-204\" (100 to 599)",
                );
            }
        }
    }
    statuses
}

fn status_range(text: &str) -> Option<std::ops::RangeInclusive<u16>> {
    let number = |text: &str| {
        text.bytes()
            .all(|c| c.is_ascii_digit())
            .then(|| text.parse::<u16>().ok())
            .flatten()
    };
    if let Some(class) = text.strip_suffix("xx") {
        let low = number(class).filter(|class| (1..=5).contains(class))? * 100;
        return Some(low..=low + 99);
    }
    let (low, high) = text.split_once('-').unwrap_or((text, text));
    Some(number(low)?..=number(high)?)
}

/// RFC 6901: empty for the whole, else `/`-separated; `~` only as `~0` or `~1`.
fn pointers(at: &Path, draft: &ProbeDraft, findings: &mut Findings) {
    if draft.json.len() + draft.limits.len() > MAX_MATCHES {
        findings.problem(at, format!("more than {MAX_MATCHES} JSON pointers"));
    }
    for (pointer, bounds) in draft.limits.iter().take(MAX_MATCHES) {
        limits(&at.key(pointer), *bounds, findings);
    }
    for pointer in draft
        .json
        .keys()
        .chain(draft.limits.keys())
        .take(MAX_MATCHES)
    {
        let escapes_ok = pointer
            .split('~')
            .skip(1)
            .all(|rest| rest.starts_with(['0', '1']));
        if !(pointer.is_empty() || pointer.starts_with('/')) || !escapes_ok {
            let problem = findings.problem(
                &at.key(pointer),
                format!("`{}` is not a JSON pointer (RFC 6901)", clip(pointer, 80)),
            );
            problem.hint = Some("write \"/status\" for the field `status`".to_owned());
        }
    }
}

fn limits(at: &Path, Bounds { least, most }: Bounds, findings: &mut Findings) {
    let message = match (least, most) {
        (None, None) => "a limit needs `min`, `max` or both",
        _ if least
            .into_iter()
            .chain(most)
            .any(|Number(it)| !it.is_finite()) =>
        {
            "a limit is a finite number"
        }
        (Some(Number(least)), Some(Number(most))) if least > most => {
            "`min` is above `max`: no value would pass"
        }
        _ => return,
    };
    findings.problem(at, message).because = vec![at.clone()];
}
