//! Random choices that depend only on a seed, and on no library's version.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

/// `SplitMix64`. Clones draw from one sequence.
#[derive(Clone)]
pub struct Dice(Rc<Cell<u64>>);

impl Dice {
    pub fn new(seed: u64) -> Self {
        Self(Rc::new(Cell::new(seed)))
    }

    pub fn below(&self, limit: usize) -> usize {
        let mut bits = self.0.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.0.set(bits);
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((bits ^ (bits >> 31)) % limit as u64).unwrap()
    }

    pub fn percent(&self, chance: usize) -> bool {
        self.below(100) < chance
    }

    pub fn pick<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    pub fn maybe<T>(&self, chance: usize, value: T) -> Option<T> {
        self.percent(chance).then_some(value)
    }

    pub fn seconds(&self, choices: &[u64]) -> Duration {
        Duration::from_secs(self.pick(choices))
    }
}
