//! The lease in the kernel: an element with a timeout, in a set of nftables.
//!
//! A timeout is relative, so a process that stalls before it sets one would move the deadline. Therefore a renewal has two steps:
//!
//! 1. It makes a new set, which no rule uses. Then the clock shows whether the timeout has begun in time.
//! 2. Only then it points the rules at that set. However late this comes, the deadline stays.
//!
//! Timeouts stand still while a machine is suspended, and begin again when saved rules are loaded. So the rules also compare the time of day.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};

use super::daemon::now;
use super::rules::{Passage, Rules};
use super::tool;
use quorate_rules::Opening;

/// How long `nft` usually takes at most. Each timeout is shorter by that.
const LEAST_ALLOWANCE: Duration = Duration::from_millis(200);

pub struct Firewall {
    rules: Rules,
    /// Tells the deadlines of this boot from those in saved rules.
    boot: String,
    /// The table as it was last seen. Empty if there was none.
    listing: String,
    allowance: Duration,
}

pub async fn nft(commands: &str) -> Result<String> {
    tool::run("nft", &["--stateless", commands]).await
}

impl Firewall {
    /// Changes nothing.
    pub async fn find(rules: Rules) -> Result<Self> {
        nft("list tables").await?;
        let boot = quorate_client::files::read_text("/proc/sys/kernel/random/boot_id".as_ref())
            .ok()
            .context("the id of this boot cannot be read")?;
        let mut firewall = Self {
            rules,
            boot: boot.chars().take(8).collect(),
            listing: String::new(),
            allowance: LEAST_ALLOWANCE,
        };
        firewall.listing = firewall.list().await?;
        Ok(firewall)
    }

    /// What an earlier process has put in force. The name of the set says that.
    pub fn inherited(&self) -> Opening {
        let in_use = self
            .listing
            .split_whitespace()
            .find_map(|word| word.strip_prefix('@'));
        let parts: Vec<_> = in_use.unwrap_or_default().split('_').collect();
        let [kind, until, boot, _] = parts[..] else {
            return Opening::Closed;
        };
        match (kind, until.parse().map(Duration::from_millis)) {
            _ if boot != self.boot => Opening::Closed,
            ("write", Ok(until)) => Opening::ToWrite { until },
            ("read", Ok(until)) => Opening::ToRead { until },
            ("paused", _) => Opening::Paused,
            _ => Opening::Closed,
        }
    }

    /// Whether the table is as it was last seen.
    pub async fn is_unchanged(&mut self) -> Result<bool> {
        let listing = self.list().await?;
        Ok(std::mem::replace(&mut self.listing, listing) == self.listing)
    }

    pub fn refuses(&self) -> bool {
        self.listing.contains("reject")
    }

    pub async fn install(&mut self, opening: Opening) -> Result<()> {
        let (kind, until) = match opening {
            Opening::Closed => return self.replace_rules(Passage::Refused).await,
            Opening::ToRead { until } => ("read", Some(until)),
            Opening::ToWrite { until } => ("write", Some(until)),
            Opening::Paused => ("paused", None),
        };
        let time_of_day = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let began = now();
        let left = until.map(|until| until.saturating_sub(began));
        let allowance = left.map_or(Duration::MAX, |left| self.allowance.min(left / 2));
        let set = format!(
            "{kind}_{}_{}_{}",
            until.unwrap_or_default().as_millis(),
            self.boot,
            began.as_micros()
        );

        nft(&self
            .rules
            .new_set(&set, left.map(|left| left.saturating_sub(allowance))))
        .await?;
        let took = now().saturating_sub(began);
        self.allowance = LEAST_ALLOWANCE.max(took * 2);
        ensure!(
            took <= allowance,
            "a renewal has reached the kernel too late"
        );

        let wall = left.map(|left| (time_of_day + left).as_secs() + 1);
        self.replace_rules(Passage::Leased { set: &set, wall })
            .await
    }

    pub async fn replace_rules(&mut self, passage: Passage<'_>) -> Result<()> {
        // Without its set, the delayed second step of an earlier renewal fails.
        let old_sets = self
            .listing
            .lines()
            .filter_map(|line| line.trim().strip_prefix("set ")?.strip_suffix(" {"));
        nft(&self.rules.replacement(passage, old_sets)).await?;

        self.listing = self.list().await?;
        let mark = match passage {
            Passage::Leased { set, .. } => format!("@{set}"),
            Passage::Held => "drop".to_owned(),
            Passage::Refused => "reject".to_owned(),
        };
        ensure!(
            self.listing.contains(&mark) && !self.listing.contains("flags dormant"),
            "another program removes the rules"
        );
        Ok(())
    }

    async fn list(&self) -> Result<String> {
        let table = format!("table {}", self.rules.table());
        match nft(&format!("list {table}")).await {
            Ok(listing) => Ok(listing),
            Err(_) if nft("list tables").await?.lines().all(|line| line != table) => {
                Ok(String::new())
            }
            Err(error) => Err(error),
        }
    }
}
