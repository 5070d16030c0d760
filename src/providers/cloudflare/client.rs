//! Cloudflare's API v4: calls with a Bearer token, and their errors. Each call is sent once.
//!
//! All answers have the format of Cloudflare's documentation: `{"result", "success", "errors": [{"code", "message"}],
//! "messages"}`.

use std::{fmt, time::Duration};

use reqwest::{Method, Url, header};
use serde::{Deserialize, de::DeserializeOwned};

use super::kind::LIMIT;
use crate::ProviderError;
use crate::http::{self, Answer, BaseUrl, CallKind, Meter, sensitive};
use quorate_base::secret::Secret;
use quorate_core::excerpt;

/// "Record does not exist".
const NO_SUCH_RECORD: i64 = 81_044;
/// The older and the newer code for "An identical record already exists".
const IDENTICAL: [i64; 2] = [81_057, 81_058];
/// "Rate limited". It usually comes with status 429, but not always.
const RATE_LIMITED: i64 = 971;

/// Why a call has no result.
#[derive(Debug, Clone)]
pub(crate) enum CallError {
    /// There was no complete answer.
    Transport(http::CallError),
    /// Cloudflare answered with an error.
    Refused(Refusal),
}

impl From<http::CallError> for CallError {
    fn from(error: http::CallError) -> Self {
        Self::Transport(error)
    }
}

/// Cloudflare's error.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    status: u16,
    errors: Vec<(i64, String)>,
    /// `CF-RAY`, with which Cloudflare's support finds the request.
    ray: Option<String>,
    retry_after: Option<Duration>,
    /// Method and path.
    call: String,
}

/// The format of every answer.
#[derive(Debug, Deserialize)]
struct Envelope {
    success: bool,
    #[serde(default)]
    errors: Option<Vec<ErrorLine>>,
    #[serde(default)]
    result: serde_json::Value,
}

/// What the answer with a list adds to the [`Envelope`].
#[derive(Debug, Deserialize)]
struct Paged {
    result_info: Pages,
}

#[derive(Debug, Deserialize)]
struct Pages {
    total_pages: u64,
}

#[derive(Debug, Deserialize)]
struct ErrorLine {
    #[serde(default)]
    code: i64,
    #[serde(default)]
    message: String,
}

/// Sends calls with one token.
#[derive(Debug)]
pub(crate) struct Client {
    http: reqwest::Client,
    pub(super) meter: Meter,
    base: BaseUrl,
    token: Secret,
}

impl Client {
    /// `timeout` limits each request.
    pub(crate) fn new(base: BaseUrl, token: Secret, timeout: Duration) -> Result<Self, String> {
        if token.expose().is_empty() {
            return Err("the API token is empty".to_owned());
        }
        Ok(Self {
            http: http::client(timeout)?,
            meter: Meter::for_zones(LIMIT.per),
            base,
            token,
        })
    }

    /// Sends one call, and returns the result and `CF-RAY`. The path begins with `/`.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        query: &[(&str, &str)],
        body: Option<&serde_json::Value>,
    ) -> Result<(T, String), CallError> {
        let call = format!("{method} {path}");
        let answer = self
            .send(&call, method, self.base.join(path, query)?, body)
            .await?;
        let ray = ray(&answer).unwrap_or_else(|| "unknown".to_owned());
        Ok((read(&answer, &call)?, ray))
    }

    async fn send(
        &self,
        call: &str,
        method: Method,
        url: Url,
        body: Option<&serde_json::Value>,
    ) -> Result<Answer, http::CallError> {
        let request = || {
            let token = sensitive(&format!("Bearer {}", self.token.expose()))?;
            let request = self
                .http
                .request(method, url)
                .header(header::AUTHORIZATION, token)
                .header(header::ACCEPT, "application/json");
            Ok(match body {
                Some(body) => request.json(body),
                None => request,
            })
        };
        let answer = self.meter.send(call, request).await?;
        if let Some((calls, valid_for)) = remaining_calls(&answer.headers) {
            self.meter.budget.note_remaining(calls, valid_for);
        }
        Ok(answer)
    }

    /// Reads a list in one call. `None` if it has more than one page: pages move while they are read, and could hide an entry.
    pub(super) async fn read_whole<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<Option<Vec<T>>, ProviderError> {
        let call = format!("GET {path}");
        let listed = async {
            let answer = self
                .send(&call, Method::GET, self.base.join(path, query)?, None)
                .await?;
            let entries: Vec<T> = read(&answer, &call)?;
            let paged = serde_json::from_slice::<Paged>(&answer.body);
            let is_whole = paged.is_ok_and(|paged| paged.result_info.total_pages <= 1);
            Ok::<_, CallError>(is_whole.then_some(entries))
        };
        listed
            .await
            .map_err(|error| error.into_provider_error(CallKind::Read))
    }

    /// As [`Self::call`], with GET.
    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<T, CallError> {
        self.call(Method::GET, path, query, None)
            .await
            .map(|(result, _)| result)
    }

    /// As [`Self::get`], but the error is a `ProviderError`.
    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<T, ProviderError> {
        self.get(path, query)
            .await
            .map_err(|error| error.into_provider_error(CallKind::Read))
    }
}

/// What is left of [`LIMIT`], and for how long.
///
/// `Ratelimit: "default";r=50;t=30` has that for each policy, and `Ratelimit-Policy: "default";q=1200;w=300` says which one is meant
/// (developers.cloudflare.com/fundamentals/api/reference/limits).
fn remaining_calls(headers: &header::HeaderMap) -> Option<(u32, Duration)> {
    let items = |name: &str| {
        let lines = headers
            .get_all(name)
            .into_iter()
            .filter_map(|line| line.to_str().ok());
        lines
            .flat_map(|line| line.split(','))
            .filter_map(|item| item.trim().split_once(';'))
    };
    let number = |parameters: &str, key: &str| -> Option<u32> {
        let mut parameters = parameters.split(';');
        parameters.find_map(|parameter| parameter.trim().strip_prefix(key)?.parse().ok())
    };
    let seconds = |parameters, key| Some(Duration::from_secs(number(parameters, key)?.into()));

    let (policy, _) =
        items("ratelimit-policy").find(|(_, policy)| seconds(policy, "w=") == Some(LIMIT.per))?;
    let (_, state) = items("ratelimit").find(|(name, _)| *name == policy)?;
    Some((number(state, "r=")?, seconds(state, "t=")?))
}

fn ray(answer: &Answer) -> Option<String> {
    answer
        .headers
        .get("cf-ray")
        .and_then(|value| value.to_str().ok())
        .map(excerpt)
}

/// Extracts the result from an answer.
pub(super) fn read<T: DeserializeOwned>(answer: &Answer, call: &str) -> Result<T, CallError> {
    let malformed = |error: &dyn fmt::Display| {
        let why = format!("{call}: the answer is not what Cloudflare documents: {error}");
        CallError::Transport(http::CallError::Unanswered(excerpt(&why)))
    };
    let envelope = serde_json::from_slice::<Envelope>(&answer.body);
    if answer.is_success() {
        let envelope = envelope.map_err(|error| malformed(&error))?;
        if envelope.success {
            return serde_json::from_value(envelope.result).map_err(|error| malformed(&error));
        }
        return Err(CallError::Refused(Refusal::new(
            answer,
            envelope.errors,
            call,
        )));
    }
    // Gateways answer with HTML; then there is only the status.
    Err(CallError::Refused(Refusal::new(
        answer,
        envelope.ok().and_then(|envelope| envelope.errors),
        call,
    )))
}

impl Refusal {
    fn new(answer: &Answer, errors: Option<Vec<ErrorLine>>, call: &str) -> Self {
        let errors = errors.unwrap_or_default().into_iter().take(5);
        Self {
            status: answer.status,
            errors: errors
                .map(|line| (line.code, excerpt(&line.message)))
                .collect(),
            ray: ray(answer),
            retry_after: http::retry_after(&answer.headers, LIMIT.per),
            call: call.to_owned(),
        }
    }

    fn has(&self, codes: &[i64]) -> bool {
        self.errors.iter().any(|(code, _)| codes.contains(code))
    }

    /// Whether a record id of the call no longer exists.
    pub(crate) fn is_gone(&self) -> bool {
        self.has(&[NO_SUCH_RECORD])
    }

    /// Whether a record to be created exists already.
    pub(crate) fn is_duplicate(&self) -> bool {
        self.has(&IDENTICAL)
    }

    /// Whether the object in the path does not exist.
    pub(crate) fn is_missing(&self) -> bool {
        self.status == 404
    }

    /// Whether the token lacks a permission.
    pub(crate) fn lacks_a_permission(&self) -> bool {
        self.status == 403
    }

    /// Whether the token is unknown, expired, or lacks a permission. Cloudflare does not always say which.
    pub(crate) fn is_about_the_token(&self) -> bool {
        matches!(self.status, 401 | 403)
            || self.has(&[1_000, 6_003, 6_111, 9_106, 9_109, 10_000, 10_001])
    }

    /// What to do about the error; `None` if it may be temporary.
    fn hint(&self) -> Option<&'static str> {
        match self.status {
            408 | 409 | 429 | 500.. => None,
            _ if self.has(&[RATE_LIMITED]) => None,
            _ if self.is_about_the_token() => Some(
                "check in the dashboard (My Profile, API Tokens) that the token is active, has the permissions that \
                 `quoratectl provider policy` prints, covers this zone, and that its client IP filter lets this node in",
            ),
            404 => Some(
                "check that the zone or object is in this account, and its id in the node's configuration",
            ),
            300..=399 => Some("the base URL redirects: name the final one"),
            _ if self.has(&[81_053, 81_054]) => {
                Some("remove the record of another type with the same name")
            }
            _ => Some("the message names what Cloudflare refused: compare it with the record"),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cloudflare answered {} to {}", self.status, self.call)?;
        for (code, message) in &self.errors {
            write!(f, ": {code} {message}")?;
        }
        if let Some(ray) = &self.ray {
            write!(f, " (CF-RAY {ray})")?;
        }
        Ok(())
    }
}

impl CallError {
    /// The meaning for the record.
    pub(crate) fn into_provider_error(self, kind: CallKind) -> ProviderError {
        match self {
            Self::Transport(error) => ProviderError::of_call(error, "Cloudflare", kind),
            Self::Refused(refusal) => match refusal.hint() {
                Some(hint) => ProviderError::permanent(refusal.to_string(), hint),
                None => http::temporary_error(
                    refusal.status,
                    refusal.to_string(),
                    refusal.retry_after,
                    kind,
                ),
            },
        }
    }
}
