//! What the providers at AWS share: the meaning of errors, the clock, and waiting until a change is everywhere.

use std::{error::Error, future::Future, time::Duration};

use aws_smithy_runtime_api::{client::result::SdkError, http::Response};
use aws_smithy_types::error::metadata::ProvideErrorMetadata;
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::budget::{Budget, SHORT_PAUSE};
use super::http::{CallKind, RETRY_AFTER_LIMIT};
use super::{Finding, ProviderError, Result, subject};
use quorate_aws::{AwsError, CLOCK_LIMIT, Clock, SET_THE_CLOCK};
use quorate_base::dns::backoff::Backoff;
use quorate_rules::{RuleOutcome, excerpt};

/// The hint for missing credentials.
const NO_CREDENTIALS: &str = "give this node credentials: access keys of the provider, a `profile`, or AWS's own chain \
                              (environment, ~/.aws, instance role)";
/// The hint for expired credentials.
const EXPIRED: &str = "the credentials have expired, or this machine's clock is off: renew them, and set the clock by NTP";
/// The hint for an access key that AWS does not know.
const UNKNOWN_KEY: &str = "AWS does not know the access key: check it, and that it is active";
/// The hint for a wrong secret key.
const WRONG_SECRET: &str = "check the secret access key, and this machine's clock";
/// The codes by which AWS asks to wait; nothing was done.
const THROTTLED: [&str; 7] = [
    "PriorRequestNotComplete",
    "RequestLimitExceeded",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
    "TransactionInProgressException",
];
/// The codes by which a service reports a failure of its own; some have the status 400.
const SERVICE_FAILED: [&str; 3] = [
    "InternalFailure",
    "InternalServiceErrorException",
    "ServiceUnavailable",
];

/// The first and the longest pause between two questions for a change's status. An account has ten requests a second
/// for everything at Route 53.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

type SdkAnswer<T, E> = Result<T, SdkError<E, Response>>;

/// A service of AWS, and what it alone knows about its errors.
#[derive(Debug, Clone, Copy)]
pub(super) struct Service {
    /// `Route 53`
    pub(super) name: &'static str,
    /// What to do about an error code that this service answered to a call.
    pub(super) hint: fn(call: &str, code: &str) -> Option<&'static str>,
}

impl Service {
    /// Sends a call, which `budget` pays. `name` is its name in AWS's API and in policies.
    pub(super) fn call<'a, T: 'a, E>(
        &'a self,
        budget: &'a Budget,
        name: &'a str,
        kind: CallKind,
        sent: impl Future<Output = SdkAnswer<T, E>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T>>
    where
        E: ProvideErrorMetadata + Error + 'static,
    {
        let answer = paid(budget, sent);
        Box::pin(async move {
            answer
                .await?
                .map_err(|error| self.error(&error, name, kind))
        })
    }

    /// The meaning of a failed call for the record. `call` is its name in AWS's API and in policies.
    pub(super) fn error<E>(
        &self,
        error: &SdkError<E, Response>,
        call: &str,
        kind: CallKind,
    ) -> ProviderError
    where
        E: ProvideErrorMetadata + Error + 'static,
    {
        if let Some(Throttled { code, retry_after }) = throttled(error) {
            let message = format!("{} answered {code} to {call}", self.name);
            return ProviderError::Transient {
                message,
                retry_after,
            };
        }
        match AwsError::from_sdk(error) {
            AwsError::NotSent(why) => {
                ProviderError::permanent(self.describe(error, call, &why), NO_CREDENTIALS)
            }
            AwsError::Unavailable(why) => {
                ProviderError::no_answer(self.describe(error, call, &why), kind)
            }
            AwsError::Refused { code, message } => {
                let message = self.describe(error, call, &format!("{code} {message}"));
                if SERVICE_FAILED.contains(&code.as_str()) {
                    return ProviderError::no_answer(message, kind);
                }
                let hint = (self.hint)(call, &code).or_else(|| credentials_hint(&code));
                ProviderError::permanent(message, hint.unwrap_or("report this as a bug"))
            }
        }
    }

    /// One line for people, with the request's id.
    pub(super) fn describe<E>(
        &self,
        error: &SdkError<E, Response>,
        call: &str,
        text: &str,
    ) -> String {
        let id = error
            .raw_response()
            .and_then(|response| response.headers().get("x-amzn-requestid"));
        let id = id
            .map(|id| format!(" (request {})", excerpt(id)))
            .unwrap_or_default();
        format!("{}: {call}: {}{id}", self.name, excerpt(text))
    }

    /// Asks until a change has reached all of AWS's servers, or until `limit` is over. Returns the last status for the
    /// receipt.
    ///
    /// An error here is no error of the write: AWS has accepted the change. `pending` and `done` are the service's own
    /// words.
    pub(super) async fn follow_change<F>(
        &self,
        budget: &Budget,
        [pending, done]: [&str; 2],
        limit: Duration,
        is_done: impl Fn() -> F,
    ) -> String
    where
        F: Future<Output = Result<bool>>,
    {
        let (begin, service) = (Instant::now(), self.name);
        let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE, begin + limit);
        loop {
            // The writes of other zones need the calls more.
            let answer = if budget.has_room() {
                is_done().await.map(Some)
            } else {
                Ok(None)
            };
            let seconds = begin.elapsed().as_secs_f64();
            let status = match answer {
                Ok(Some(true)) => {
                    tracing::info!(
                        service,
                        seconds,
                        "the change has reached all of AWS's servers"
                    );
                    return format!("{done} after {seconds:.1} s");
                }
                Ok(Some(false)) => pending.to_owned(),
                Ok(None) => format!("unknown whether {done}"),
                Err(error) => {
                    tracing::warn!(service, %error, "AWS does not answer whether the change has reached all its servers");
                    if !error.retryable() {
                        return format!("unknown whether {done}: {error}");
                    }
                    format!("unknown whether {done}")
                }
            };
            if !backoff.wait().await {
                return format!("{status} after {seconds:.1} s");
            }
        }
    }
}

/// AWS has refused a call as one too many.
struct Throttled<'e> {
    code: &'e str,
    retry_after: Option<Duration>,
}

fn throttled<E: ProvideErrorMetadata>(error: &SdkError<E, Response>) -> Option<Throttled<'_>> {
    let response = error.raw_response()?;
    let code = error
        .as_service_error()
        .and_then(ProvideErrorMetadata::code);
    if response.status().as_u16() != 429 && !THROTTLED.contains(&code?) {
        return None;
    }
    let seconds = response
        .headers()
        .get("retry-after")
        .and_then(|text| text.trim().parse().ok());
    Some(Throttled {
        code: code.unwrap_or("status 429"),
        retry_after: seconds.map(|seconds| Duration::from_secs(seconds).min(RETRY_AFTER_LIMIT)),
    })
}

pub(super) fn is_throttled<E: ProvideErrorMetadata>(error: &SdkError<E, Response>) -> bool {
    throttled(error).is_some()
}

/// Sends a call when the budget allows it. If AWS asks for a pause, all calls of the account make it.
///
/// The box hides the SDK's future. The compiler would prove it `Send` again in each method of a provider.
pub(super) fn paid<'a, T, E: ProvideErrorMetadata>(
    budget: &'a Budget,
    sent: impl Future<Output = SdkAnswer<T, E>> + Send + 'a,
) -> BoxFuture<'a, Result<SdkAnswer<T, E>>> {
    Box::pin(async move {
        budget.spend().await?;
        let answer = sent.await;
        if let Some(throttled) = answer.as_ref().err().and_then(throttled) {
            budget.pause(throttled.retry_after.unwrap_or(SHORT_PAUSE));
        }
        Ok(answer)
    })
}

/// What to do about the codes for credentials, which all services share.
fn credentials_hint(code: &str) -> Option<&'static str> {
    match code {
        "ExpiredToken" | "ExpiredTokenException" | "RequestExpired" => Some(EXPIRED),
        "InvalidClientTokenId" | "UnrecognizedClientException" | "InvalidAccessKeyId" => {
            Some(UNKNOWN_KEY)
        }
        "SignatureDoesNotMatch" | "InvalidSignatureException" | "IncompleteSignature" => {
            Some(WRONG_SECRET)
        }
        _ => None,
    }
}

/// Compares AWS's clock with this node's, on which signatures depend.
fn clock_finding(clock: &Clock) -> Finding {
    match clock.seconds_ahead() {
        Some(seconds) => Finding::clock("AWS", seconds, CLOCK_LIMIT, SET_THE_CLOCK),
        None => Finding::unknown(
            subject::CLOCK,
            "no answer of AWS had a time",
            "compare this machine's clock with another",
        ),
    }
}

/// The findings on credentials and clock after the first calls, which all succeeded or ended with this error.
pub(super) fn access_findings(clock: &Clock, error: Option<&ProviderError>) -> Vec<Finding> {
    let access = match error {
        None => Finding::pass(subject::CREDENTIALS, "AWS knows the access key"),
        Some(error) => Finding::from_error(
            if is_about_credentials(error) {
                subject::CREDENTIALS
            } else {
                subject::ZONE
            },
            error,
        ),
    };
    let clock = clock_finding(clock);
    // The time may be that of a proxy's page, or of an earlier answer.
    if error.is_some_and(ProviderError::retryable) && clock.outcome == RuleOutcome::Pass {
        return vec![access];
    }
    vec![access, clock]
}

/// Whether the credentials are the problem, so that nothing is known about the zone.
fn is_about_credentials(error: &ProviderError) -> bool {
    let hints = [NO_CREDENTIALS, EXPIRED, UNKNOWN_KEY, WRONG_SECRET];
    matches!(error, ProviderError::Permanent { hint, .. } if hints.contains(&hint.as_str()))
}
