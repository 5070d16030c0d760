//! The pauses between repeated questions.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Each pause is twice as long as the last, up to a limit, and none ends after the deadline.
#[derive(Debug)]
pub struct Backoff {
    pause: Duration,
    longest: Duration,
    deadline: Instant,
}

impl Backoff {
    /// `first` and `longest` are pauses.
    #[must_use]
    pub fn new(first: Duration, longest: Duration, deadline: Instant) -> Self {
        Self {
            pause: first,
            longest,
            deadline,
        }
    }

    /// Waits before the next question. Returns `false` at once if that question would come too late.
    pub async fn wait(&mut self) -> bool {
        if Instant::now() + self.pause >= self.deadline {
            return false;
        }
        sleep(self.pause).await;
        self.pause = (self.pause * 2).min(self.longest);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pauses_double_up_to_the_longest_and_end_before_the_deadline() {
        let (begin, ms) = (Instant::now(), Duration::from_millis);
        let mut backoff = Backoff::new(ms(100), ms(300), begin + ms(1000));
        let mut asked_at = vec![];
        while backoff.wait().await {
            asked_at.push(begin.elapsed());
        }
        assert_eq!(asked_at, [ms(100), ms(300), ms(600), ms(900)]);
    }
}
