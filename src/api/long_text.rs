//! HTTP bodies that grow with the services. They are made aside, part by part, as fast as the client reads.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures::{StreamExt, stream};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

use crate::reads::survey;

/// A text in pieces. Making the iterator is cheap; the work is in `next`.
pub type LongText = Box<dyn Iterator<Item = String> + Send>;

/// So many bytes are made at a time. A shorter text is sent with its length.
const PART: usize = 256 << 10;
/// How many bodies are under way at a time. Further requests wait.
const BODIES: usize = 4;
/// A client that leaves a part unread for longer is disconnected.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// Clones share the limit.
#[derive(Clone)]
pub(crate) struct Bodies(Arc<Semaphore>);

impl Bodies {
    pub fn new() -> Self {
        Self(Arc::new(Semaphore::new(BODIES)))
    }

    pub async fn of(&self, text: impl FnOnce() -> LongText) -> Body {
        // Nobody closes the semaphore.
        let permit = self.0.clone().acquire_owned().await;
        let (mut part, mut rest) = survey(text, next_part).await;
        if rest.is_none() {
            return part.into();
        }

        let (to, parts) = mpsc::channel(1);
        let is_complete = tokio::spawn(async move {
            let _permit = permit;
            while let Ok(Ok(())) = timeout(MAX_WAIT, to.send(Ok(part))).await {
                let Some(text) = rest else { return true };
                (part, rest) = survey(|| text, next_part).await;
            }
            false
        });
        // An error breaks the connection, so that nobody takes half a text for the whole.
        let end = stream::once(is_complete).map(|is_complete| match is_complete {
            Ok(true) => Ok(String::new()),
            Ok(false) | Err(_) => Err(io::Error::from(io::ErrorKind::TimedOut)),
        });
        Body::from_stream(ReceiverStream::new(parts).chain(end))
    }
}

/// Also returns the rest, unless the text has ended.
fn next_part(mut text: LongText) -> (String, Option<LongText>) {
    let mut part = String::new();
    while part.len() < PART {
        match text.next() {
            Some(piece) => part += &piece,
            None => return (part, None),
        }
    }
    (part, Some(text))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use axum::body::to_bytes;
    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clients_that_do_not_read_cost_little_and_lose_their_places() {
        static MADE: AtomicUsize = AtomicUsize::new(0);
        let text = || -> LongText {
            Box::new((0..20).map(|_| {
                MADE.fetch_add(1, Relaxed);
                "x".repeat(PART)
            }))
        };
        let bodies = Bodies::new();
        let mut unread = vec![];
        for _ in 0..BODIES {
            unread.push(bodies.of(text).await);
        }
        tokio::time::sleep(MAX_WAIT / 2).await;
        assert!(bodies.of(text).now_or_never().is_none());
        assert_eq!(MADE.load(Relaxed), 2 * BODIES);

        let whole = to_bytes(bodies.of(text).await, usize::MAX).await;
        assert_eq!(whole.unwrap().len(), 20 * PART);
        assert!(to_bytes(unread.remove(0), usize::MAX).await.is_err());
    }
}
