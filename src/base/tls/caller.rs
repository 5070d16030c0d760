//! What the certificate of a caller says. Each call asks that, also each heartbeat, so the last certificates stay parsed.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::SystemTime;

use rustls_pki_types::CertificateDer;
use tonic::{Request, Status};

use super::{Identity, IdentityError, expiry};

/// Enough for the peers and a few clients.
const RECENT_LIMIT: usize = 16;

struct Parsed {
    certificate: CertificateDer<'static>,
    identity: Result<Identity, IdentityError>,
    expires: Option<SystemTime>,
}

thread_local! {
    static RECENT: RefCell<VecDeque<Parsed>> = const { RefCell::new(VecDeque::new()) };
}

/// `None` if the caller has no certificate.
fn read<T, R>(request: &Request<T>, field: fn(&Parsed) -> R) -> Option<R> {
    let chain = request.peer_certs()?;
    let leaf = chain.first()?;
    RECENT.with_borrow_mut(|recent| {
        if let Some(parsed) = recent.iter().find(|parsed| parsed.certificate == *leaf) {
            return Some(field(parsed));
        }
        recent.truncate(RECENT_LIMIT - 1);
        recent.push_front(Parsed {
            certificate: leaf.clone(),
            identity: Identity::from_certificate(leaf),
            expires: expiry(leaf).ok(),
        });
        recent.front().map(field)
    })
}

/// The identity of a caller. Fails with `UNAUTHENTICATED` if its certificate is missing or has no valid identity.
pub fn caller_identity<T>(request: &Request<T>) -> Result<Identity, Status> {
    read(request, |parsed| parsed.identity.clone())
        .ok_or_else(|| Status::unauthenticated("a client certificate is needed"))?
        .map_err(|error| Status::unauthenticated(error.to_string()))
}

/// When the caller's certificate expires.
pub fn caller_expiry<T>(request: &Request<T>) -> Option<SystemTime> {
    read(request, |parsed| parsed.expires).flatten()
}

/// Whether the caller's certificate has expired since the connection was made.
pub fn is_expired<T>(request: &Request<T>) -> bool {
    caller_expiry(request).is_some_and(|expires| expires < SystemTime::now())
}
