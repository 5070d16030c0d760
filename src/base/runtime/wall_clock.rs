//! The time of day. A node whose own clock is wrong takes the time on which most nodes agree.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::unix_time;
use quorate_rules::{NodeId, human_duration};

/// Clocks agree if they differ by less than this.
const TOLERANCE: Duration = Duration::from_secs(30);

/// The wall clock. It serves people, schedules and the windows of a policy. No verdict depends on it.
///
/// Clones share what they know of the peers' clocks.
#[derive(Debug, Clone, Default)]
pub struct WallClock {
    #[cfg(feature = "testing")]
    pub(super) simulated: super::simulated::ClockShift,
    /// What each peer's clock showed, and when. The monotonic clock carries that forward, so a jump of the own clock shows at once.
    peers: Arc<Mutex<BTreeMap<NodeId, (Duration, Instant)>>>,
}

/// How far a node's clock is from those of most nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockError {
    by: Duration,
    is_ahead: bool,
}

impl WallClock {
    /// The time since 1970.
    pub fn now(&self) -> Duration {
        let own = self.own();
        match self.agreed(own) {
            Some(agreed) if agreed.abs_diff(own) > TOLERANCE => agreed,
            _ => own,
        }
    }

    /// The time since 1970 by this machine's clock alone.
    pub fn own(&self) -> Duration {
        #[cfg(feature = "testing")]
        if let Some(now) = self.simulated.now() {
            return now;
        }
        unix_time()
    }

    pub fn note_peer(&self, peer: NodeId, its_time: Duration) {
        self.peers().insert(peer, (its_time, Instant::now()));
    }

    pub fn retain_peers(&self, is_member: impl Fn(NodeId) -> bool) {
        self.peers().retain(|peer, _| is_member(*peer));
    }

    /// `None` if this machine's clock is right, or no majority says otherwise.
    pub fn own_error(&self) -> Option<ClockError> {
        self.error_of(self.own())
    }

    /// As [`Self::own_error`].
    pub fn peer_error(&self, peer: NodeId) -> Option<ClockError> {
        let (time, at) = *self.peers().get(&peer)?;
        self.error_of(time.saturating_add(at.elapsed()))
    }

    fn error_of(&self, time: Duration) -> Option<ClockError> {
        let agreed = self.agreed(self.own())?;
        let by = time.abs_diff(agreed);
        (by > TOLERANCE).then_some(ClockError {
            by,
            is_ahead: time > agreed,
        })
    }

    /// The median of all known clocks, if most of them agree with it.
    fn agreed(&self, own: Duration) -> Option<Duration> {
        let now = Instant::now();
        let of_peer = |(time, at): &(Duration, Instant)| time.saturating_add(now - *at);
        let mut times: Vec<_> = self.peers().values().map(of_peer).chain([own]).collect();
        times.sort_unstable();
        let median = times[times.len() / 2];
        let agreeing = times
            .iter()
            .filter(|time| time.abs_diff(median) <= TOLERANCE);
        (agreeing.count() * 2 > times.len()).then_some(median)
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Duration, Instant)>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClockError {
    pub fn exceeds(self, limit: Duration) -> bool {
        self.by > limit
    }
}

/// `365 days ahead`. It is rounded, so that the words stay the same while the error does.
impl fmt::Display for ClockError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let minutes = self.by.as_secs().saturating_add(30) / 60;
        let direction = if self.is_ahead { "ahead" } else { "behind" };
        match (minutes + 12 * 60) / (24 * 60) {
            days @ 3.. => write!(f, "{days} days {direction}"),
            _ => write!(
                f,
                "{} {direction}",
                human_duration(Duration::from_mins(minutes))
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR: Duration = Duration::from_hours(365 * 24);

    /// A clock whose peers are ahead of it by these times.
    fn among(peers: &[Duration]) -> WallClock {
        let clock = WallClock::default();
        for (peer, ahead) in (2..).zip(peers) {
            clock.note_peer(peer, clock.own() + *ahead);
        }
        clock
    }

    #[test]
    fn a_majority_corrects_the_own_clock() {
        let clock = among(&[YEAR, YEAR]);
        assert!(clock.now().abs_diff(clock.own() + YEAR) < TOLERANCE);
        assert_eq!(clock.own_error().unwrap().to_string(), "365 days behind");
        assert_eq!(clock.peer_error(2), None);
    }

    #[test]
    fn no_minority_corrects_the_own_clock() {
        let zero = Duration::ZERO;
        for peers in [
            &[YEAR][..],
            &[YEAR, zero],
            &[YEAR, 2 * YEAR],
            &[YEAR, YEAR, zero],
        ] {
            let clock = among(peers);
            assert!(clock.now().abs_diff(clock.own()) < TOLERANCE, "{peers:?}");
            assert_eq!(clock.own_error(), None, "{peers:?}");
        }
        let error = among(&[Duration::from_hours(2), zero]).peer_error(2);
        assert_eq!(error.unwrap().to_string(), "2 h ahead");
    }
}
