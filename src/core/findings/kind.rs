//! The kinds of findings.

use std::time::Duration;

use crate::findings::condition::Condition;

/// What is the same for all findings of a kind.
struct Row {
    word: &'static str,
    /// A finding has another one if its users are better or worse off than usual.
    condition: Condition,
    /// The topic of its notices, and for how many seconds it must last first. Many problems end by themselves.
    notice: Option<(&'static str, u64)>,
}

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident: $word:literal, $condition:ident, $notice:expr;)*) => {
        /// Of two findings with one condition, the earlier kind comes first.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FindingKind {
            $($(#[$doc])* $kind,)*
        }

        impl FindingKind {
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            fn row(self) -> Row {
                match self {
                    $(Self::$kind => Row { word: $word, condition: Condition::$condition, notice: $notice },)*
                }
            }
        }
    };
}

kinds! {
    /// The cluster goes on without the node that answers.
    Retired:             "retired",              Failing,     None;
    /// Nothing can be logged then, so each node sends its own notice.
    NoLeader:            "no-leader",            Failing,     None;
    Overload:            "overload",             Overload,    Some(("overload", 0));
    /// A rule keeps traffic on a dead region or server.
    Blocked:             "blocked",              Down,        Some(("blocked", 10));
    RegionDown:          "region-down",          Warning,     Some(("region-down", 0));
    /// A name of a service without records answers wrongly, or not at all. The nodes have waited before they report that.
    WrongAnswer:         "wrong-answer",         WrongAnswer, Some(("stuck", 0));
    /// A dead server of a live region has traffic.
    DeadServer:          "dead-server",          DeadServer,  None;
    /// A drained region or server is down, and resolvers still have its address.
    StoppedEarly:        "stopped-early",        DeadServer,  Some(("region-down", 0));
    /// A leader that regains its quorum must first hear from the watchdogs.
    NoWrites:            "no-writes",            NoWrites,    Some(("no-writes", 2));
    Stuck:               "stuck",                Stuck,       Some(("stuck", 10));
    Drift:               "drift",                Stuck,       Some(("drift", 10));
    Switch:              "switch",               Switching,   Some(("switch", 0));
    NoVerdict:           "no-verdict",           Unknown,     None;
    Frozen:              "frozen",               Unprotected, Some(("frozen", 0));
    NotProtected:        "not-protected",        Unprotected, Some(("not-protected", 30));
    /// A drained region has traffic.
    DrainUnfinished:     "drain-unfinished",     Warning,     Some(("drain", 300));
    /// A TTL came back higher than it was written.
    HighTtl:             "high-ttl",             Warning,     Some(("high-ttl", 10));
    Flapping:            "flapping",             Warning,     None;
    ServersOut:          "servers-out",          Warning,     None;
    Degraded:            "degraded",             Warning,     Some(("degraded", 10));
    ProbeWarning:        "warning",              Warning,     Some(("warning", 10));
    SilentNameserver:    "silent-nameserver",    Warning,     Some(("warning", 60));
    Watchdog:            "watchdog",             Warning,     Some(("watchdog", 60));
    WatchdogCertificate: "watchdog-certificate", Warning,     Some(("certificate", 0));
    RolloutWaits:        "rollout",              Warning,     Some(("rollout", 30));
    Node:                "node",                 Warning,     Some(("node", 30));
    Certificate:         "certificate",          Warning,     Some(("certificate", 0));
    Channel:             "channel",              Warning,     Some(("channel", 30));
    StandbyDrained:      "standby-drained",      AtRisk,      None;
    AtRisk:              "at-risk",              AtRisk,      Some(("at-risk", 120));
    FewSites:            "few-sites",            AtRisk,      None;
    Moved:               "moved",                Moved,       None;
    Observed:            "observed",             Observed,    None;
    DnsUnwatched:        "dns-unwatched",        Unwatched,   None;
    Drain:               "drain",                Fine,        Some(("drain", 0));
    Version:             "version",              Fine,        Some(("version", 0));
}

impl FindingKind {
    /// Only a service with `[dns]` has these. They have no subject.
    pub(crate) const OF_WATCHED_DNS: [Self; 2] = [Self::WrongAnswer, Self::SilentNameserver];

    /// Its word in JSON, metrics and keys.
    pub fn word(self) -> &'static str {
        self.row().word
    }

    pub fn named(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.word() == word)
    }

    pub(crate) fn condition(self) -> Condition {
        self.row().condition
    }

    pub(crate) fn topic(self) -> Option<&'static str> {
        Some(self.row().notice?.0)
    }

    pub(crate) fn notice_delay(self) -> Duration {
        Duration::from_secs(self.row().notice.map_or(0, |(_, seconds)| seconds))
    }
}
