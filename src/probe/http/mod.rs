//! The HTTP probe: one request on a new connection, as a new user would make it. No connection, TLS session or cookie is
//! reused.
//!
//! | file | contents |
//! |---|---|
//! | `request` | what is sent, and where a redirect leads |
//! | `http1`, `http2` | one exchange on a connection |
//! | `response`, `body`, `json` | whether the answer is as configured |
//! | `dependencies` | what the answer itself names as failing |

pub(super) mod body;
mod dependencies;
pub(super) mod http1;
pub(super) mod http2;
mod json;
pub(super) mod request;
mod response;

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use http::{Method, StatusCode};

pub(super) use self::json::number_at;
use self::request::Step;
pub use self::response::{Expectation, ParseJson, Reply};
use super::answer::{Answer, Failure, Progress};
use super::connect::{bounded, connect};
use super::route::Route;
use quorate_base::runtime::FirstSender;
use quorate_rules::{HttpCheck, RegionName};

/// The first request of a probe in HTTP/1.1, which is the same each time.
#[derive(Debug, Default, Clone)]
pub(super) struct KeptRequest(Arc<OnceLock<Box<[u8]>>>);

impl KeptRequest {
    fn encode(
        &self,
        check: &HttpCheck,
        step: &Step,
        route: &Route,
    ) -> Result<Cow<'_, [u8]>, Failure> {
        let rebuilt = || request::build(check, step, route, None).map(|it| http1::encode(&it));
        // A reload may replace a secret.
        if step.redirects > 0 || !route.secrets.is_empty() {
            return rebuilt().map(Cow::Owned);
        }
        if let Some(kept) = self.0.get() {
            debug_assert_eq!(**kept, *rebuilt()?);
            return Ok(Cow::Borrowed(kept));
        }
        let first = rebuilt()?;
        Ok(Cow::Borrowed(
            self.0.get_or_init(|| first.as_slice().into()),
        ))
    }
}

/// Sends the request, and follows as many redirects within the same host as configured.
pub(super) async fn check(
    route: &Route,
    check: &HttpCheck,
    other_regions: &[RegionName],
    parse: ParseJson,
    progress: &Progress,
    kept: &KeptRequest,
) -> Result<Answer, Failure> {
    let expectation = Expectation {
        check,
        other_regions,
        parse,
        progress,
    };
    let mut step = Step::first(check)?;
    loop {
        match ask(route, &step, &expectation, kept).await? {
            Reply::Answer(mut answer) => {
                if step.redirects > 0 && !route.secrets.is_empty() {
                    answer.mismatch = answer
                        .mismatch
                        .map(|it| Failure::WithoutSecrets(Box::new(it)));
                }
                return Ok(answer);
            }
            Reply::Redirect(..) if step.redirects == check.redirects => {
                return Err(Failure::RedirectLoop(step.redirects));
            }
            Reply::Redirect(status, location) => {
                step.path = request::redirected(check, &step.path, &location)?;
                step.redirects += 1;
                // RFC 9110 §15.4
                let keeps_method = [
                    StatusCode::TEMPORARY_REDIRECT,
                    StatusCode::PERMANENT_REDIRECT,
                ]
                .contains(&status);
                if step.method == Method::POST && !keeps_method {
                    step.method = Method::GET;
                }
            }
        }
    }
}

async fn ask(
    route: &Route,
    step: &Step,
    expectation: &Expectation<'_>,
    kept: &KeptRequest,
) -> Result<Reply, Failure> {
    let Expectation {
        check, progress, ..
    } = *expectation;

    // Many proxies open tunnels only to port 443. But without a tunnel they choose the address and the Host header by the URL.
    let is_plain = check.tls.is_none() && !check.is_http2 && check.host.is_none();
    let is_url_enough =
        || route.addresses.is_empty() || check.target.host.parse::<std::net::IpAddr>().is_ok();
    if let Some(proxy) = &route.proxy
        && is_plain
        && is_url_enough()
    {
        let request = http1::encode(&request::build(check, step, route, Some(proxy))?);
        let stream = bounded(Box::pin(proxy.connect(progress)).await?, progress);
        return match Box::pin(http1::exchange(stream, &step.method, &request, expectation)).await? {
            Reply::Answer(Answer {
                mismatch: Some(Failure::Status { got: 407, .. }),
                ..
            }) => Err(proxy.refusal(407)),
            reply => Ok(reply),
        };
    }

    let connect = || {
        connect(
            route,
            &check.target,
            check.tls.as_ref(),
            FirstSender::Client,
            progress,
        )
    };
    if check.is_http2 {
        let request = request::build(check, step, route, None)?;
        let stream = connect().await?;
        Box::pin(http2::exchange(stream, request, expectation)).await
    } else {
        let request = kept.encode(check, step, route)?;
        let stream = connect().await?;
        http1::exchange(stream, &step.method, &request, expectation).await
    }
}
