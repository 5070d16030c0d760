//! Spreads the provider calls of previews that arrive together.
//!
//! All nodes call the same server at the same moment. BIND queues ten new connections, and each further one loses a second.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

/// How many calls a node begins together.
const CALLS: usize = 3;
/// A call that takes longer makes room for the next one: the server is far away or silent.
const HEAD_START: Duration = Duration::from_millis(50);
/// No call waits longer, because its preview has a time limit.
const LONGEST_WAIT: Duration = Duration::from_millis(500);

/// Clones share the limit.
#[derive(Clone)]
pub struct Bursts(Arc<Semaphore>);

impl Default for Bursts {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(CALLS)))
    }
}

impl Bursts {
    pub(super) async fn spread<T>(&self, call: impl Future<Output = T>) -> T {
        let turn = timeout(LONGEST_WAIT, self.0.acquire()).await;
        let mut call = pin!(call);
        if let Ok(answer) = timeout(HEAD_START, &mut call).await {
            return answer;
        }
        drop(turn);
        call.await
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn calls_to_a_silent_server_begin_a_few_at_a_time_but_soon() {
        let bursts = Bursts::default();
        let start = Instant::now();
        let call = async || {
            let waited = start.elapsed();
            sleep(Duration::from_secs(5)).await;
            waited
        };
        let waits = join_all((0..100).map(|_| bursts.spread(call()))).await;
        assert_eq!(waits.iter().filter(|wait| wait.is_zero()).count(), CALLS);
        assert!(waits.contains(&HEAD_START));
        assert_eq!(waits.iter().max(), Some(&LONGEST_WAIT));
    }
}
