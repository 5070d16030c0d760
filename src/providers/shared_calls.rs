//! Requests that wait for a provider share one call. Many services can leave a region together, and providers limit the rate of calls.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::{ProviderError, Result};
use quorate_rules::DomainName;

/// How long a call waits for more requests.
#[derive(Debug, Clone, Copy)]
pub(super) struct Gathering {
    /// It begins when none has come for this long,
    pub quiet: Duration,
    /// or else after this long.
    pub longest: Duration,
}

impl Gathering {
    /// Enough for requests that the same timer or log entry has caused.
    pub(super) const BRIEF: Self = Self {
        quiet: Duration::from_millis(10),
        longest: Duration::from_millis(100),
    };
}

/// [`SharedCalls`] for each zone, so that a slow zone delays no other.
#[derive(Debug)]
pub(super) struct ZoneCalls<Request, Answer> {
    zones: Mutex<BTreeMap<DomainName, Arc<SharedCalls<Request, Answer>>>>,
    gathering: Gathering,
}

impl<Request, Answer> ZoneCalls<Request, Answer> {
    pub(super) fn new(gathering: Gathering) -> Self {
        Self {
            zones: Mutex::default(),
            gathering,
        }
    }

    pub(super) fn of(&self, zone: &DomainName) -> Arc<SharedCalls<Request, Answer>> {
        let mut zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || Arc::new(SharedCalls::new(self.gathering));
        zones.entry(zone.clone()).or_insert_with(new).clone()
    }
}

type Waiting<Request, Answer> = Vec<(Request, oneshot::Sender<Answer>)>;

/// Requests that wait for their turn. The first of them makes the next call, for all that wait by then.
#[derive(Debug)]
pub(super) struct SharedCalls<Request, Answer> {
    waiting: Mutex<Waiting<Request, Answer>>,
    turn: tokio::sync::Mutex<()>,
    gathering: Gathering,
}

impl<Request: Clone, Answer> SharedCalls<Request, Answer> {
    /// Shares a call that changes nothing. If the caller that makes it gives up, another one makes it again.
    pub(super) async fn read<F>(&self, request: Request, call: impl Fn(Vec<Request>) -> F) -> Answer
    where
        F: Future<Output = Vec<Answer>>,
    {
        loop {
            if let Some(answer) = self.answer(request.clone(), &call).await {
                return answer;
            }
        }
    }
}

impl<Answer: Clone> SharedCalls<(), Answer> {
    /// As [`Self::read`], where all ask the same.
    pub(super) async fn read_same<F: Future<Output = Answer>>(
        &self,
        call: impl Fn() -> F,
    ) -> Answer {
        let for_all = |requests: Vec<()>| {
            let answer = call();
            async move { vec![answer.await; requests.len()] }
        };
        self.read((), for_all).await
    }
}

impl<Request, Answer> SharedCalls<Request, Result<Answer>> {
    /// Shares a call that changes something, and so is never made twice.
    pub(super) async fn write<F>(
        &self,
        request: Request,
        call: impl Fn(Vec<Request>) -> F,
    ) -> Result<Answer>
    where
        F: Future<Output = Vec<Result<Answer>>>,
    {
        self.answer(request, call).await.unwrap_or_else(|| {
            let why = "the request that it shared with others was given up";
            Err(ProviderError::Indeterminate(why.to_owned()))
        })
    }
}

impl<Request, Answer> SharedCalls<Request, Answer> {
    pub(super) fn new(gathering: Gathering) -> Self {
        Self {
            waiting: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            gathering,
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting<Request, Answer>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn gather(&self) {
        let deadline = Instant::now() + self.gathering.longest;
        loop {
            let before = self.waiting().len();
            sleep(self.gathering.quiet).await;
            if self.waiting().len() == before || Instant::now() >= deadline {
                return;
            }
        }
    }

    /// Returns the answer to this request. `call` answers every request that it gets, in order.
    ///
    /// `None` if another caller made the call and gave up before the answer came.
    async fn answer<F>(&self, request: Request, call: impl Fn(Vec<Request>) -> F) -> Option<Answer>
    where
        F: Future<Output = Vec<Answer>>,
    {
        let (sender, mut answer) = oneshot::channel();
        self.waiting().push((request, sender));
        let _turn = tokio::select! {
            biased;
            answer = &mut answer => return answer.ok(),
            turn = self.turn.lock() => turn,
        };
        self.gather().await;
        let waiting = std::mem::take(&mut *self.waiting());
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

/// Sends changes in batches of at most `size`, each of which a provider applies whole or not at all. Returns a result for each change.
pub(super) async fn in_batches<'c, Change, Answer: Clone, F>(
    changes: &'c [Change],
    size: usize,
    send: impl Fn(&'c [Change]) -> F,
) -> Vec<Result<Answer>>
where
    F: Future<Output = Result<Answer>>,
{
    let mut results = vec![];
    let mut batches: Vec<_> = changes.chunks(size).rev().collect();
    while let Some(batch) = batches.pop() {
        match send(batch).await {
            // One change may cause the error. Halves isolate it, so that the others are written.
            Err(ProviderError::Stale(_) | ProviderError::Permanent { .. }) if batch.len() > 1 => {
                let (first, second) = batch.split_at(batch.len() / 2);
                batches.extend([second, first]);
            }
            result => results.extend(vec![result; batch.len()]),
        }
    }
    results
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::timeout;

    use super::*;

    /// Answers each request with how many shared its call.
    async fn count(requests: Vec<u32>) -> Vec<usize> {
        sleep(Duration::from_secs(1)).await;
        vec![requests.len(); requests.len()]
    }

    #[tokio::test(start_paused = true)]
    async fn requests_that_come_together_share_a_call_and_later_ones_the_next() {
        let calls = SharedCalls::new(Gathering::BRIEF);
        let ask = async |i: u32| {
            sleep(Duration::from_millis(if i < 60 { i.into() } else { 500 })).await;
            calls.read(i, count).await
        };
        let answers = join_all((0..100).map(ask)).await;
        assert_eq!(answers, [[60; 60].as_slice(), &[40; 40]].concat());
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_that_gives_up_leaves_nobody_waiting() {
        let calls = SharedCalls::new(Gathering::BRIEF);
        let given_up = async {
            timeout(Duration::from_millis(500), calls.answer(0, count))
                .await
                .is_ok()
        };
        // The first caller makes the call for all.
        let answers = tokio::join!(biased; given_up, calls.answer(1, count), calls.read(2, count));
        assert_eq!(answers, (false, None, 1));
    }
}
