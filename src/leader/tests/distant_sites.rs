//! Between distant sites, most of a lease is over when it arrives.

use tokio::time::{sleep, timeout};

use super::*;

/// A confirmation takes two thirds of the lease that it gives.
struct DistantLog(Arc<TestLog>);

impl Log for DistantLog {
    fn with_state<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        self.0.with_state(read)
    }

    fn applied(&self) -> watch::Receiver<Position> {
        self.0.applied()
    }

    async fn propose(&self, term: u64, command: Command) -> Result<(Position, Response), LeadershipLost> {
        self.0.propose(term, command).await
    }

    async fn confirm(&self) -> Result<Lease, LeadershipLost> {
        let lease = self.0.confirm().await;
        sleep(LEASE * 2 / 3).await;
        lease
    }
}

#[tokio::test(start_paused = true)]
async fn a_provider_may_take_longer_than_a_lease() {
    let mut world = World::switching(u32::MAX, Fault::Before);
    Arc::get_mut(&mut world.provider).unwrap().read_takes = LEASE * 3;
    let (log, context) = (Arc::new(DistantLog(world.log.clone())), World::context(world.provider.clone()));
    let mut clock = None;
    let leader = Leader::run(log, context, 1, &mut clock, watch::channel(None).0, CancellationToken::new());
    timeout(LEASE * 10, leader).await.expect_err("it goes on leading");
    assert_eq!(world.writes(), [(2, rrset(1))]);
}

#[tokio::test(start_paused = true)]
async fn a_read_that_ends_just_after_the_lease_leads_to_no_write() {
    let mut world = World::switching(u32::MAX, Fault::Before);
    Arc::get_mut(&mut world.provider).unwrap().read_takes = LEASE + lease::LONGEST_GAP / 2;
    world.log.later.lock().unwrap().0 = Later::Silence;
    timeout(LEASE * 10, world.lead(|app| app.open.is_none())).await.expect_err("the switch stays open");
    assert_eq!(world.writes(), []);
}
