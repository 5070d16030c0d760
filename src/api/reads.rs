//! Where clients' reads are computed: never on more than two threads, and never on those of consensus.

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;
use tokio::task::block_in_place;

/// How many reads this process computes at a time. Further ones wait.
static THREADS: Semaphore = Semaphore::const_new(2);

/// Computes an answer while the runtime's other tasks continue on another thread.
pub async fn compute<T>(answer: impl FnOnce() -> T) -> T {
    // Simulations and tests have a single thread. Their paused clock would jump ahead while they wait for another runtime's read.
    if Handle::current().runtime_flavor() != RuntimeFlavor::MultiThread {
        return answer();
    }
    // Nobody closes the semaphore.
    let _permit = THREADS.acquire().await;
    block_in_place(answer)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_single_thread_does_not_wait_for_the_reads_of_other_runtimes() {
        let _taken = THREADS.acquire_many(2).await;
        assert_eq!(compute(|| 7).now_or_never(), Some(7));
    }
}
