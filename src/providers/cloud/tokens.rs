//! The tokens of an account. A cloud's own crate gets and renews them; this limits its time, and lets it start again.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use reqwest::header::{AUTHORIZATION, HeaderMap};

use crate::http::sensitive;
use crate::{ProviderError, Result};
use quorate_base::secret::Secret;

/// Credentials, as a node's file names them.
pub trait TokenSource: fmt::Debug + Send + Sync {
    /// May begin to connect in the background.
    fn open(&self) -> Result<Arc<dyn Session>>;
}

/// Keeps a token, and renews it before it expires.
#[async_trait]
pub trait Session: Send + Sync {
    /// The headers that authorise a call.
    async fn headers(&self) -> Result<HeaderMap>;
}

/// A token that never changes.
impl TokenSource for Secret {
    fn open(&self) -> Result<Arc<dyn Session>> {
        Ok(Arc::new(self.clone()))
    }
}

#[async_trait]
impl Session for Secret {
    async fn headers(&self) -> Result<HeaderMap> {
        bearer(self.expose())
    }
}

pub fn bearer(token: &str) -> Result<HeaderMap> {
    let value = sensitive(&format!("Bearer {token}")).map_err(|error| {
        ProviderError::permanent(error.to_string(), "copy the credential again")
    })?;
    Ok(HeaderMap::from_iter([(AUTHORIZATION, value)]))
}

/// One session at a time, from the first call on.
pub(super) struct Tokens {
    source: Box<dyn TokenSource>,
    session: Mutex<Option<Arc<dyn Session>>>,
    timeout: Duration,
}

impl Tokens {
    pub(super) fn new(source: Box<dyn TokenSource>, timeout: Duration) -> Self {
        Self {
            source,
            session: Mutex::default(),
            timeout,
        }
    }

    fn session(&self) -> MutexGuard<'_, Option<Arc<dyn Session>>> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) async fn headers(&self) -> Result<HeaderMap> {
        let session = match &mut *self.session() {
            Some(session) => session.clone(),
            none => none.insert(self.source.open()?).clone(),
        };
        let late = |_| {
            Err(ProviderError::transient(
                "the credentials gave no token in time".to_owned(),
            ))
        };
        let headers = tokio::time::timeout(self.timeout, session.headers())
            .await
            .unwrap_or_else(late);
        // A session may repeat its error for ever, or wait on a dead connection.
        headers.inspect_err(|_| self.forget())
    }

    pub(super) fn is_open(&self) -> bool {
        self.session().is_some()
    }

    /// The next call gets a new token.
    pub(super) fn forget(&self) {
        *self.session() = None;
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.fmt(f)
    }
}
