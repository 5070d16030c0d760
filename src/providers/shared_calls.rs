//! Requests that wait for a provider share one call. Many services can leave a region together, and providers limit the rate of calls.

use std::future::Future;
use std::sync::{Mutex, PoisonError};

use tokio::sync::oneshot;

/// Requests that wait for their turn. The first of them makes the next call, for all that wait by then.
#[derive(Debug)]
pub(super) struct SharedCalls<Request, Answer> {
    waiting: Mutex<Vec<(Request, oneshot::Sender<Answer>)>>,
    turn: tokio::sync::Mutex<()>,
}

impl<Request, Answer> Default for SharedCalls<Request, Answer> {
    fn default() -> Self {
        Self {
            waiting: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        }
    }
}

impl<Request, Answer> SharedCalls<Request, Answer> {
    /// Returns the answer to this request. `call` answers every request that it gets, in order.
    ///
    /// `None` if another caller made the call and gave up before the answer came.
    pub(super) async fn answer<F>(
        &self,
        request: Request,
        call: impl Fn(Vec<Request>) -> F,
    ) -> Option<Answer>
    where
        F: Future<Output = Vec<Answer>>,
    {
        let (sender, mut answer) = oneshot::channel();
        self.waiting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push((request, sender));
        let _turn = tokio::select! {
            biased;
            answer = &mut answer => return answer.ok(),
            turn = self.turn.lock() => turn,
        };
        let waiting =
            std::mem::take(&mut *self.waiting.lock().unwrap_or_else(PoisonError::into_inner));
        // Skip the requests of cancelled callers.
        let (requests, senders): (Vec<_>, Vec<_>) = waiting
            .into_iter()
            .filter(|(_, sender)| !sender.is_closed())
            .unzip();
        if !requests.is_empty() {
            for (sender, answer) in senders.into_iter().zip(call(requests).await) {
                let _ = sender.send(answer);
            }
        }
        answer.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::future::join_all;
    use tokio::time::{sleep, timeout};

    use super::*;

    /// Answers each request with how many shared its call.
    async fn count(requests: Vec<u32>) -> Vec<usize> {
        sleep(Duration::from_secs(1)).await;
        vec![requests.len(); requests.len()]
    }

    #[tokio::test(start_paused = true)]
    async fn what_waits_for_the_first_call_shares_the_second() {
        let calls = SharedCalls::default();
        let answers = join_all((0..100).map(|i| calls.answer(i, count))).await;
        assert_eq!(answers[0], Some(1));
        assert!(
            answers[1..].iter().all(|answer| *answer == Some(99)),
            "{answers:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_that_gives_up_leaves_nobody_waiting() {
        let calls = SharedCalls::default();
        let given_up = async {
            timeout(Duration::from_millis(1500), calls.answer(1, count))
                .await
                .is_ok()
        };
        let (first, second, third) =
            tokio::join!(calls.answer(0, count), given_up, calls.answer(2, count));
        // The second caller made the call for the third.
        assert_eq!((first, second, third), (Some(1), false, None));
        assert_eq!(calls.answer(3, count).await, Some(1));
    }
}
