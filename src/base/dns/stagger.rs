//! Tries several servers or addresses in their order, without letting a silent one use up the time of the others (RFC 8305 §5).

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::timeout;

/// The first success. The next attempt begins when one fails, or after `head_start`. If all fail, the error is the last one.
pub(super) async fn first_success<T>(
    attempts: Vec<impl Future<Output = Result<T, String>>>,
    head_start: Duration,
) -> Result<T, String> {
    let mut last_error = "there is nobody to ask".to_owned();
    let mut running = FuturesUnordered::new();
    for attempt in attempts {
        running.push(attempt);
        match timeout(head_start, running.next()).await {
            Ok(Some(Ok(done))) => return Ok(done),
            Ok(Some(Err(error))) => last_error = error,
            Ok(None) | Err(_) => {}
        }
    }
    while let Some(result) = running.next().await {
        match result {
            Ok(done) => return Ok(done),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Each attempt takes so many seconds, and then succeeds or fails. Returns the winner and the seconds until then.
    async fn race(attempts: &[(u64, bool)]) -> (Result<usize, String>, u64) {
        let began = Instant::now();
        let attempts = attempts.iter().copied().enumerate();
        let attempts = attempts.map(async |(i, (seconds, succeeds))| {
            sleep(Duration::from_secs(seconds)).await;
            succeeds.then_some(i).ok_or(i.to_string())
        });
        let winner = first_success(attempts.collect(), Duration::from_secs(2)).await;
        (winner, began.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_attempt_costs_its_head_start_only() {
        assert_eq!(race(&[(1, true), (0, true)]).await, (Ok(0), 1));
        assert_eq!(race(&[(60, false), (1, true)]).await, (Ok(1), 3));
        assert_eq!(race(&[(0, false), (1, true)]).await, (Ok(1), 1));
        assert_eq!(race(&[(9, true), (0, false)]).await, (Ok(0), 9));
        assert_eq!(race(&[(9, false), (0, false)]).await, (Err("0".into()), 9));
    }
}
