//! Limits how many calls each caller may have open, so that one of them cannot use up a node's memory.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use http_body_util::BodyExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Code, body::Body};
use tower::{Layer, Service};

use super::errors::status;
use super::lease::WAIT_PATH;
use quorate_base::tls::Identity;

/// How many calls a person may have open.
const PERSON: usize = 32;
/// How many calls a node may have open: entries, votes and reports, and one for each client that reads from it.
const NODE: usize = 256;

/// Whose calls count together.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Account {
    caller: Identity,
    /// Waits for a lease count apart, so that many workers with one certificate can still renew theirs.
    is_wait: bool,
}

/// Puts the limit before every service of a listener. [`auth::layer`](super::auth::layer) must come first.
#[derive(Debug, Clone, Default)]
pub struct OpenCallsLayer {
    free: Arc<Mutex<BTreeMap<Account, Arc<Semaphore>>>>,
}

impl OpenCallsLayer {
    /// Counts a call until the permit is dropped. Fails with the limit if this caller has that many already.
    fn begin(&self, caller: &Identity, path: &str) -> Result<OwnedSemaphorePermit, usize> {
        let limit = if matches!(caller, Identity::Node { .. }) {
            NODE
        } else {
            PERSON
        };
        let mut free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        let calls = free
            .entry(Account {
                caller: caller.clone(),
                is_wait: path == WAIT_PATH,
            })
            .or_insert_with(|| Arc::new(Semaphore::new(limit)));
        calls.clone().try_acquire_owned().map_err(|_| limit)
    }
}

impl<S> Layer<S> for OpenCallsLayer {
    type Service = OpenCalls<S>;

    fn layer(&self, inner: S) -> OpenCalls<S> {
        OpenCalls {
            inner,
            layer: self.clone(),
        }
    }
}

/// A service behind the limit.
#[derive(Debug, Clone)]
pub struct OpenCalls<S> {
    inner: S,
    layer: OpenCallsLayer,
}

impl<S, B> Service<http::Request<B>> for OpenCalls<S>
where
    S: Service<http::Request<B>, Response = http::Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let caller = request.extensions().get::<Identity>();
        let permit = match caller.map_or(Err(0), |caller| {
            self.layer.begin(caller, request.uri().path())
        }) {
            Ok(permit) => permit,
            Err(limit) => {
                let message = format!(
                    "you have {limit} calls open on this node: end one, or try again later"
                );
                let busy = status(Code::ResourceExhausted, "TOO_MANY_CALLS", message, []);
                return Box::pin(async move { Ok(busy.into_http()) });
            }
        };
        let answer = self.inner.call(request);
        Box::pin(async move {
            // The body holds the permit until it is sent, or the caller gives up.
            let hold = |body: Body| {
                Body::new(body.map_frame(move |frame| {
                    let _open = &permit;
                    frame
                }))
            };
            Ok(answer.await?.map(hold))
        })
    }
}

#[cfg(test)]
mod tests {
    use tower::{ServiceExt, service_fn};

    use super::*;

    #[test]
    fn waits_for_a_lease_leave_room_for_its_renewal() {
        let layer = OpenCallsLayer::default();
        let caller: Identity = "quorate://c/watchdog/west".parse().unwrap();
        let waits: Vec<_> = (0..=PERSON)
            .map(|_| layer.begin(&caller, WAIT_PATH))
            .collect();
        assert!(waits[PERSON].is_err());
        assert!(
            layer
                .begin(&caller, "/quorate.v1.LeaseService/GetLease")
                .is_ok()
        );
    }

    #[tokio::test]
    async fn a_caller_has_a_limited_number_of_open_calls() {
        let answer = |_: http::Request<()>| async {
            let body = Body::new(http_body_util::Full::new(bytes::Bytes::from_static(
                b"answer",
            )));
            Ok::<_, std::convert::Infallible>(http::Response::new(body))
        };
        let service = OpenCallsLayer::default().layer(service_fn(answer));
        let call = async |caller: &str| {
            let mut request = http::Request::new(());
            request
                .extensions_mut()
                .insert(caller.parse::<Identity>().unwrap());
            service.clone().oneshot(request).await.unwrap()
        };
        let is_refused =
            |response: &http::Response<Body>| response.headers().contains_key("grpc-status");
        let mut open = vec![];
        for _ in 0..PERSON {
            open.push(call("quorate://c/viewer/eve").await);
        }
        assert!(!open.iter().any(is_refused));
        assert!(is_refused(&call("quorate://c/viewer/eve").await));
        assert!(!is_refused(&call("quorate://c/operator/ada").await));
        open.pop();
        assert!(!is_refused(&call("quorate://c/viewer/eve").await));
    }
}
