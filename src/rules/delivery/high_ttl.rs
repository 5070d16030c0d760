//! A TTL that comes back higher than it was written.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Where a record has a higher TTL than the written one. All times are in seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HighTtl {
    pub written: u32,
    pub at_provider: Option<u32>,
    /// The highest answer, and the nameserver that gave it.
    pub at_nameserver: Option<(u32, String)>,
}

impl HighTtl {
    /// Drops each TTL that is not higher than the written one. `None` if none is left.
    pub fn if_higher(mut self) -> Option<Self> {
        self.at_provider.take_if(|ttl| *ttl <= self.written);
        self.at_nameserver.take_if(|(ttl, _)| *ttl <= self.written);
        (self.highest() > self.written).then_some(self)
    }

    pub fn highest(&self) -> u32 {
        let answered = self.at_nameserver.as_ref().map(|(ttl, _)| *ttl);
        answered.max(self.at_provider).unwrap_or(self.written)
    }
}

impl fmt::Display for HighTtl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Quorate wrote a TTL of {} s, but ", self.written)?;
        match &self.at_nameserver {
            Some((ttl, server)) if Some(*ttl) > self.at_provider => {
                write!(f, "the nameserver {server} answers {ttl} s")
            }
            _ => write!(f, "the provider has {} s", self.highest()),
        }
    }
}
