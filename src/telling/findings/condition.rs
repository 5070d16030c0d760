//! What a finding means for a service and its users: the order of that, its weight and its words.

use serde::{Serialize, Serializer};

/// How much attention something needs, the most first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Urgent,
    Warning,
    Note,
    /// No finding has this.
    Calm,
}

impl Severity {
    pub fn word(self) -> &'static str {
        match self {
            Self::Urgent => "urgent",
            Self::Warning => "warning",
            Self::Note => "note",
            Self::Calm => "calm",
        }
    }
}

/// The worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// Regions or servers die in turn as they get traffic. That explains why they are down.
    Overload,
    /// DNS answers a region that is down.
    Down,
    /// There is no quorum, and this node's probes of a region that gets traffic fail.
    Failing,
    /// DNS does not answer the active region of a service without records.
    WrongAnswer,
    /// DNS answers a dead server of a live region.
    DeadServer,
    /// A region or a server that gets traffic fails more often than `fall` allows.
    Degraded,
    /// An old primary could not be stopped.
    Unfenced,
    /// The steps of a switch need a person.
    Held,
    NoWrites,
    /// A record is stalled, or was changed outside Quorate.
    Stuck,
    Switching,
    /// Traffic has left a region that is still down.
    FailedOver,
    Unknown,
    Unprotected,
    Warning,
    AtRisk,
    /// Traffic has left a region that is drained, or not down.
    Moved,
    /// Nobody checks what DNS answers for a service without records.
    Unwatched,
    Observed,
    Fine,
}

impl Condition {
    /// Its word, its severity, and what a sentence says of one service and of several.
    fn row(self) -> (&'static str, Severity, &'static str, &'static str) {
        use Severity::{Calm, Note, Urgent, Warning};
        match self {
            Self::Down => (
                "down",
                Urgent,
                "sends users to a dead region",
                "send users to a dead region",
            ),
            Self::Failing => (
                "failing",
                Urgent,
                "fails this node's probes",
                "fail this node's probes",
            ),
            Self::Overload => ("overload", Urgent, "seems overloaded", "seem overloaded"),
            Self::DeadServer => (
                "dead-server",
                Urgent,
                "sends users to a dead server",
                "send users to a dead server",
            ),
            Self::Degraded => (
                "degraded",
                Urgent,
                "fails for some users",
                "fail for some users",
            ),
            Self::WrongAnswer => (
                "wrong-answer",
                Urgent,
                "has a wrong answer in DNS",
                "have wrong answers in DNS",
            ),
            Self::Unfenced => (
                "unfenced",
                Urgent,
                "may have two writers",
                "may have two writers",
            ),
            Self::Held => (
                "held",
                Urgent,
                "has a switch that needs a person",
                "have switches that need a person",
            ),
            Self::NoWrites => ("no-writes", Urgent, "takes no writes", "take no writes"),
            Self::Stuck => ("stuck", Urgent, "has a stuck record", "have stuck records"),
            Self::Switching => ("switching", Warning, "is switching", "are switching"),
            Self::FailedOver => (
                "failed-over",
                Warning,
                "has failed over",
                "have failed over",
            ),
            Self::Unknown => ("unknown", Warning, "has no verdict", "have no verdict"),
            Self::Unprotected => (
                "unprotected",
                Warning,
                "is not protected",
                "are not protected",
            ),
            Self::Warning => ("warning", Warning, "has a warning", "have warnings"),
            Self::AtRisk => ("at-risk", Warning, "is at risk", "are at risk"),
            Self::Moved => ("moved", Note, "has moved", "have moved"),
            Self::Unwatched => (
                "unwatched",
                Note,
                "is not watched in DNS",
                "are not watched in DNS",
            ),
            Self::Observed => (
                "observed",
                Calm,
                "is up and only observed",
                "are up and only observed",
            ),
            Self::Fine => ("up", Calm, "is up and protected", "are up and protected"),
        }
    }

    pub fn word(self) -> &'static str {
        self.row().0
    }

    pub fn severity(self) -> Severity {
        self.row().1
    }

    pub(super) fn harm(self) -> Option<&'static str> {
        match self {
            Self::Overload => Some("users get errors again and again"),
            Self::Down => Some("users are sent to a dead region"),
            Self::DeadServer => Some("some users are sent to a dead server"),
            Self::Degraded => Some("requests of users fail more often than `fall` allows"),
            Self::WrongAnswer => Some("users get a wrong answer from DNS, or none"),
            Self::NoWrites => Some("users cannot write"),
            _ => None,
        }
    }

    /// What a sentence says of so many services.
    pub fn predicate(self, services: usize) -> &'static str {
        let (_, _, one, several) = self.row();
        if services == 1 { one } else { several }
    }
}

impl Serialize for Condition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.word())
    }
}
