//! Rules broken on purpose, so that the model, the simulation and the checkers can show that they would notice.
//!
//! Without the feature `testing` every answer is `false` at compile time, so no release can break a rule. With it, a test breaks
//! one rule at a time for its whole process.

macro_rules! sabotages {
    ($($(#[$doc:meta])* $variant:ident = $word:literal,)*) => {
        /// The rules that can be broken.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum Sabotage {
            $($(#[$doc])* $variant,)*
        }

        impl Sabotage {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Its name. Only test builds know it.
            #[cfg(feature = "testing")]
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                }
            }
        }
    };
}

sabotages! {
    /// Provider writes carry no condition, and a newer fence does not stop a write.
    NoFence = "no-fence",
    /// A leader writes because it believes that it leads, without asking a quorum.
    NoReadIndex = "no-read-index",
    /// A verdict needs a quorum of the sites that report, not of the electorate.
    QuorumOfReachable = "quorum-of-reachable",
    /// Commands are stamped with wall time instead of log time.
    WallClock = "wall-clock",
    /// Opinions of earlier terms still count.
    KeepOpinions = "keep-opinions",
    /// Opinions still count after their time to live.
    ExpiredOpinions = "expired-opinions",
    /// A region may take over as soon as it is up, however recently it was down.
    NotSteady = "not-steady",
    /// Failures of a probe count before it has passed anywhere.
    UnprovenProbes = "unproven-probes",
    /// A switch goes on although its reason is gone.
    OldDecisions = "old-decisions",
    /// A new service file moves traffic although nobody confirmed that.
    Unconfirmed = "unconfirmed",
    /// A record that was reset to a dead region stays there.
    KeepResets = "keep-resets",
    /// A server that has never passed gets traffic with its region.
    PublishStrangers = "publish-strangers",
    /// The status takes a decision for what users get.
    DecidedIsDone = "decided-is-done",
    /// The alerts of an outage call users served, whatever the findings say.
    AlertsIgnoreFindings = "alerts-ignore-findings",
    /// The death of a drained region counts as any other.
    RingForDrained = "ring-for-drained",
    /// Every outage during a deploy is planned work.
    DeploysHideOutages = "deploys-hide-outages",
    /// The way home is advised also after a person has moved the traffic.
    AlwaysAdviseHome = "always-advise-home",
    /// A leader that cannot write goes on leading.
    NoHandover = "no-handover",
    /// Every link counts as fast, however long its answers take.
    FixedRoundTrip = "fixed-round-trip",
    /// Members change without a look at who answers.
    UncheckedMembers = "unchecked-members",
    /// A late write that a provider without conditions carried out stays.
    KeepLateWrites = "keep-late-writes",
    /// A TTL that comes back higher than it was written is accepted without a finding.
    HideHighTtl = "hide-high-ttl",
    /// A service that is down everywhere holds the switches of all others.
    DeadServicesHold = "dead-services-hold",
    /// An operator must wait until the open switch is over.
    OpenSwitchBlocks = "open-switch-blocks",
    /// Services switch one after the other.
    OneByOne = "one-by-one",
    /// A node answers linearizable reads from its own state, without asking a quorum.
    StaleReads = "stale-reads",
    /// A way back leads to the last switch that was observed, or to where a rollout began, whatever became of that region.
    UndoByHistory = "undo-by-history",
    /// A record is not read again while another one cannot be written.
    RecordsWait = "records-wait",
    /// Nameservers that do not answer a switch in time count as if they did.
    ObservedByTimeout = "observed-by-timeout",
    /// No region gets the lease while a switch is open.
    LeaseWaitsForDns = "lease-waits-for-dns",
    /// A new primary gets the lease before those of the old one have ended.
    NoLeaseWait = "no-lease-wait",
    /// A notice ends as soon as its condition is unknown.
    ElectionsResolve = "elections-resolve",
    /// The wait for the lease knows only the length in the present service file.
    ForgetLongerLeases = "forget-longer-leases",
    /// A switch goes on after any step has failed.
    IgnoreFailedSteps = "ignore-failed-steps",
    /// A switch is withdrawn although its fence phase has begun.
    WithdrawPromotion = "withdraw-promotion",
    /// Each switch leaves an epoch out.
    SkipEpochs = "skip-epochs",
    /// The old region of a rollout has half of the traffic, whatever the new one has.
    WrongShares = "wrong-shares",
    /// A state that is read from a snapshot lacks a voter.
    DamagedSnapshots = "damaged-snapshots",
    /// A leader delivers only the switches that it has authorised itself.
    AbandonSwitches = "abandon-switches",
    /// Readiness ignores the standbys and the sites.
    BlindPromise = "blind-promise",
    /// An address that has left the records never returns.
    NoReturn = "no-return",
    /// A dead address stays in the records of its region.
    KeepDeadAddresses = "keep-dead-addresses",
    /// A server that keeps failing waits no longer than the first time.
    EqualWaits = "equal-waits",
    /// Nobody notices that targets die in turn as they get traffic.
    SilentSwings = "silent-swings",
    /// Traffic fails back to a region however few of its servers are up.
    AnyCapacity = "any-capacity",
    /// A drained server gets traffic like any other.
    IgnoreServerDrains = "ignore-server-drains",
    /// An incident does not count the time for which resolvers keep an answer.
    IgnoreCaches = "ignore-caches",
    /// Incidents know only the verdicts on regions, and the TTL in the file.
    UndatedOutages = "undated-outages",
    /// No notice ends.
    EndlessNotices = "endless-notices",
    /// The metrics know nothing of dead single servers.
    MetricsIgnoreServers = "metrics-ignore-servers",
    /// The plan of a drain ignores the rules that hold a switch.
    HopefulPlans = "hopeful-plans",
    /// A promotion does not wait for the promises of the new region.
    IgnorePromises = "ignore-promises",
    /// One standby's promise lets a primary write.
    OnePromise = "one-promise",
    /// A region is promoted although the primary has not learnt of its watchdog.
    PromoteStrangers = "promote-strangers",
    /// A promotion does not wait until the primary has confirmed the end of a pause.
    ForgetPauses = "forget-pauses",
    /// A primary asks for no promises.
    NoVouching = "no-vouching",
    /// Watchdogs drop their lease and promises when a restored cluster first answers.
    RestoreStopsWrites = "restore-stops-writes",
    /// A region that Quorate has kept from writing counts as any other that is down.
    BlameOwnFence = "blame-own-fence",
    /// A database that takes no writes raises no alarm.
    SilentWriter = "silent-writer",
    /// A planned switch fences the primary without a look at the new region.
    NoPreflight = "no-preflight",
    /// A held switch stays pending, although another one could leave the primary.
    HeldSwitchStays = "held-switch-stays",
    /// One site's word is enough for a finding about what DNS answers.
    LoneDnsWitness = "lone-dns-witness",
    /// A provider's health checks get no time to follow a switch.
    ImpatientDnsWatch = "impatient-dns-watch",
    /// The nodes do not ask for the names of a service without records.
    NoDnsWatch = "no-dns-watch",
    /// This process knows no cluster version after that of the last release. No rule is broken.
    LastRelease = "last-release",
    /// This process is the next release, with a version of its own that it takes after seconds. No rule is broken.
    NextRelease = "next-release",
}

#[cfg(feature = "testing")]
pub use switch::UnknownSabotage;

/// Breaks one rule in the whole process. No release has it.
#[cfg(feature = "testing")]
mod switch {
    use std::str::FromStr;
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicU8, Ordering};

    use super::Sabotage;

    /// A text that is not the name of a rule to break.
    #[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
    #[error("`{0}` breaks nothing; there are: {list}", list = Sabotage::ALL.iter().map(|it| it.as_str()).collect::<Vec<_>>().join(", "))]
    pub struct UnknownSabotage(String);

    impl FromStr for Sabotage {
        type Err = UnknownSabotage;
        fn from_str(text: &str) -> Result<Self, UnknownSabotage> {
            Self::ALL
                .iter()
                .find(|it| it.as_str() == text)
                .copied()
                .ok_or_else(|| UnknownSabotage(text.to_owned()))
        }
    }

    static BROKEN: AtomicU8 = AtomicU8::new(u8::MAX);
    static IS_LAST_RELEASE: OnceLock<fn() -> bool> = OnceLock::new();

    impl Sabotage {
        /// Whether this rule is broken in this process.
        pub fn active(self) -> bool {
            BROKEN.load(Ordering::Relaxed) == self as u8
                || self == Self::LastRelease
                    && IS_LAST_RELEASE.get().is_some_and(|is_last| is_last())
        }

        /// For a process with several nodes: the function says whether the one that runs now plays the last release.
        pub fn play_last_release(when: fn() -> bool) {
            IS_LAST_RELEASE.get_or_init(|| when);
        }

        /// Breaks one rule in this process, or none.
        pub fn set(broken: Option<Self>) {
            BROKEN.store(
                broken.map_or(u8::MAX, |broken| broken as u8),
                Ordering::Relaxed,
            );
        }
    }
}

#[cfg(not(feature = "testing"))]
impl Sabotage {
    /// Whether this rule is broken: never, outside tests.
    pub const fn active(self) -> bool {
        false
    }
}
