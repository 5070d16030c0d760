//! Whether a response is as configured.
//!
//! A body that is cut or cannot be decoded fails the probe only if it could matter: a text or JSON is expected.

use http::{HeaderMap, StatusCode, header};

use super::body::{Body, Encoding};
use super::{dependencies, json};
use crate::answer::{Answer, Failure, Progress, Stage, quote};
use crate::forwarding::ForwardingMarks;
use crate::page::Page;
use crate::tcp::contains;
use quorate_rules::{HttpCheck, RegionName, WarningKind, clean};

/// The longest head of a response that is read, in bytes.
pub(super) const HEAD_LIMIT: usize = 128 * 1024;

/// When a body is read as JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParseJson {
    /// If its Content-Type says so, or the check compares values in it.
    IfIndicated,
    Always,
}

pub enum Reply {
    Answer(Answer),
    /// To this location.
    Redirect(StatusCode, String),
}

#[derive(Clone, Copy)]
pub struct Expectation<'a> {
    pub check: &'a HttpCheck,
    pub other_regions: &'a [RegionName],
    pub parse: ParseJson,
    pub progress: &'a Progress,
}

impl Expectation<'_> {
    pub(super) async fn read(
        &self,
        status: StatusCode,
        headers: &HeaderMap,
        body: impl Future<Output = Result<Body, Failure>>,
    ) -> Result<Reply, Failure> {
        self.progress.enter(Stage::Reading);
        let marks = ForwardingMarks::read(status, headers);
        let is_forwarded = marks.is_forwarded;
        self.progress.note_marks(marks);
        if is_forwarded {
            return Ok(Reply::Answer(Answer::new(Some(Failure::Forwarded))));
        }

        let check = self.check;
        let status_matches = check.statuses.contains(&status.as_u16());
        if check.redirects > 0
            && !status_matches
            && status.is_redirection()
            && let Some(Ok(location)) = headers.get(header::LOCATION).map(|it| it.to_str())
        {
            return Ok(Reply::Redirect(status, location.to_owned()));
        }
        if let Some(sign) = sign_of_cache(headers) {
            let text = format!("the answer comes from a cache ({sign}), which may hide an outage");
            self.progress.warn(WarningKind::Cache, text);
        }
        if let Some(text) = application_warning(headers) {
            self.progress.warn(WarningKind::Application, text);
        }

        let mismatch = if status_matches {
            header_mismatch(check, headers)
        } else {
            Some(Failure::Status {
                got: status.as_u16(),
                wanted: expected_statuses(check),
            })
        };
        let reads_json = self.needs_json() || is_json(headers);
        if mismatch.is_some() && !reads_json {
            return Ok(Reply::Answer(Answer::new(mismatch)));
        }
        let body = match body.await {
            Ok(body) => body,
            // The head already failed the probe.
            Err(_) if mismatch.is_some() => return Ok(Reply::Answer(Answer::new(mismatch))),
            Err(failure) => return Err(failure),
        };

        let page = self.progress.is_visit().then(|| {
            let is_html = media_type(headers).eq_ignore_ascii_case("text/html");
            Page::read(status, headers, is_html, &body.bytes)
        });
        let mut answer = Answer::default();
        if reads_json || check.body.is_some() {
            answer = self.judge(body, Encoding::of(headers), reads_json);
        }
        answer.mismatch = mismatch.or(answer.mismatch);
        answer.page = page;

        // An answer that passes may be any data, such as a list of failed orders.
        if let (Some(_), Some(json)) = (&answer.mismatch, &answer.json)
            && answer.dependencies.is_empty()
        {
            answer.dependencies = dependencies::recognised(json);
        }
        Ok(Reply::Answer(answer))
    }

    fn needs_json(&self) -> bool {
        self.parse == ParseJson::Always || self.check.needs_json()
    }

    fn judge(&self, body: Body, encoding: Encoding, reads_json: bool) -> Answer {
        let body = match body.decode(encoding) {
            Ok(body) => body,
            Err(failure) => {
                return Answer::new(
                    (self.needs_json() || self.check.body.is_some()).then_some(failure),
                );
            }
        };
        let unreadable = |failure| match encoding {
            Encoding::Other(name) => Failure::Encoding(name),
            _ => failure,
        };

        let mut answer = Answer::default();
        if let Some(wanted) = &self.check.body
            && !contains(&body.bytes, wanted.as_bytes())
        {
            answer.mismatch = Some(unreadable(Failure::Body {
                is_cut: body.is_cut,
            }));
        }
        if reads_json {
            let mismatch = match json::parse(&body) {
                Ok(json) => {
                    answer.dependencies = dependencies::declared(&json);
                    json::mismatch(answer.json.insert(json), self.check, self.other_regions)
                }
                Err(failure) => self.needs_json().then(|| unreadable(failure)),
            };
            answer.mismatch = answer.mismatch.or(mismatch);
        }
        answer
    }
}

/// What an application says of itself that is wrong, and no reason to fail over.
fn application_warning(headers: &HeaderMap) -> Option<String> {
    let text = String::from_utf8_lossy(headers.get("quorate-warning")?.as_bytes());
    (!text.is_empty()).then(|| clean(&text))
}

/// What shows that a cache has answered, and not the application.
fn sign_of_cache(headers: &HeaderMap) -> Option<String> {
    // Varnish also sends `Age: 0` with what it has just passed through.
    let age = headers
        .get(header::AGE)
        .and_then(|age| age.to_str().ok()?.parse::<u64>().ok());
    if age.is_some_and(|seconds| seconds > 0) {
        return Some("it has an `Age`".to_owned());
    }

    // RFC 9211 has `Cache-Status`. CDNs and configurations of nginx use many similar names.
    let is_hit = |word: &str| {
        let hits = ["hit", "stale", "updating"];
        hits.iter().any(|hit| word.eq_ignore_ascii_case(hit))
    };
    let mut of_caches = headers
        .iter()
        .filter(|(name, _)| *name != header::CACHE_CONTROL && name.as_str().contains("cache"));
    let (name, _) = of_caches.find(|(_, value)| {
        let text = value.to_str().unwrap_or_default();
        text.split([' ', ',', ';', '_']).any(is_hit)
    })?;
    Some(format!("its `{}` says so", quote(name.as_str())))
}

fn header_mismatch(check: &HttpCheck, headers: &HeaderMap) -> Option<Failure> {
    check.headers.iter().find_map(|(name, wanted)| {
        let mut values = headers.get_all(name.as_str()).iter().peekable();
        if values.peek().is_none() {
            return Some(Failure::HeaderMissing(name.clone()));
        }
        let found = values.any(|value| value.as_bytes() == wanted.as_bytes());
        (!found).then(|| Failure::Header(name.clone()))
    })
}

/// The `Content-Type` without its parameters; empty if there is none.
fn media_type(headers: &HeaderMap) -> &str {
    let value = headers.get(header::CONTENT_TYPE);
    let text = value.and_then(|it| it.to_str().ok()).unwrap_or_default();
    text.split(';').next().unwrap_or_default().trim()
}

fn is_json(headers: &HeaderMap) -> bool {
    let essence = media_type(headers);
    let has_suffix = |(_, suffix): (&str, &str)| suffix.eq_ignore_ascii_case("json");
    essence.eq_ignore_ascii_case("application/json")
        || essence.rsplit_once('+').is_some_and(has_suffix)
}

fn expected_statuses(check: &HttpCheck) -> String {
    let statuses: Vec<String> = check.statuses.iter().take(8).map(u16::to_string).collect();
    let more = if check.statuses.len() > 8 { " …" } else { "" };
    format!("{}{more}", statuses.join(" or "))
}
