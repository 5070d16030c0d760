//! Whether a node can speak for the cluster, and what remains of a verdict if it cannot.

use std::time::Duration;

use crate::convert;
use quorate_proto::v1;
use quorate_rules::ServiceName;
use quorate_telling::{Advice, Finding, FindingKind};

const NO_QUORUM: &str = "no quorum confirms what this node knows";

/// How often a stream asks for the node's standing, which changes with time alone.
pub const STANDING_INTERVAL: Duration = Duration::from_millis(200);

/// What a node's state is worth.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// A quorum confirmed it a moment ago.
    Current,
    /// No quorum confirms it. It may be outdated, but this node knows of nothing newer.
    Stale,
    /// The cluster goes on without this node.
    Retired(Retirement),
}

/// How a node knows that the cluster goes on without it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Retirement {
    #[error(
        "this node was removed from the cluster, or the cluster was restored without it: ask another node, stop this one, and delete \
         its data"
    )]
    Removed,
    #[error(
        "the cluster was restored on other nodes, as the marker of {record} shows: ask those, and stop this node for good"
    )]
    Superseded { record: String },
}

impl Standing {
    /// Takes from a verdict what this node cannot know. So a program that does not look at the standing is not misled either.
    pub(crate) fn limit(&self, verdict: &mut v1::ServiceVerdict) {
        match self {
            Self::Current => return,
            Self::Stale => forget_health(verdict),
            Self::Retired(why) => {
                forget_health(verdict);
                *verdict = v1::ServiceVerdict {
                    service: std::mem::take(&mut verdict.service),
                    regions: std::mem::take(&mut verdict.regions),
                    not_protected: Some(why.to_string()),
                    ..Default::default()
                };
            }
        }
        let findings = vec![self.lack_of_verdict(verdict.service.parse().ok().as_ref())];
        convert::condition(&findings)
            .word()
            .clone_into(&mut verdict.condition);
        verdict.findings = convert::findings(findings);
    }

    /// The only finding of a service at a node that has no quorum.
    fn lack_of_verdict(&self, service: Option<&ServiceName>) -> Finding {
        let mut finding = Finding::new(FindingKind::NO_VERDICT, service, "", NO_QUORUM);
        finding.explained_by = Some(match self {
            Self::Retired(_) => FindingKind::RETIRED,
            Self::Current | Self::Stale => FindingKind::NO_LEADER,
        });
        finding.with_command(Advice::Status)
    }
}

fn forget_health(verdict: &mut v1::ServiceVerdict) {
    verdict.not_protected = Some(NO_QUORUM.to_owned());
    for region in &mut verdict.regions {
        region.set_verdict(v1::Verdict::Undecided);
        region.since_ms = 0;
        region.sites_up = 0;
        region.sites_down = 0;
        region.failing_dependencies.clear();
        region.degraded = None;
        region.warnings.clear();
        for site in &mut region.opinions {
            site.reason = format!("last known: {}", site.opinion());
            site.set_opinion(v1::Opinion::Unknown);
        }
    }
}
