//! What a switch rests on: the votes of every node, with their reasons.

use std::collections::BTreeMap;

use crate::decision::evidence::{Evidence, RegionEvidence, RunEvidence, Vote};
use crate::decision::rules::RuleResult;
use crate::decision::sentence::Sentence;
use crate::health::counting::ServiceHealth;
use crate::model::names::{EndpointId, NodeId, RegionName, Site};
use crate::model::seal::digest;
use crate::model::service::Probe;
use crate::reports::node::Outcome;
use crate::reports::opinion::{LoggedRun, NodeObservations, Opinion};

/// A site's opinion on a region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteVote {
    pub site: Site,
    pub opinion: Opinion,
    pub reason: String,
}

/// A probe with its last run at one node.
pub struct ProbeRun<'a> {
    pub id: EndpointId,
    pub probe: &'a Probe,
    pub run: Option<&'a LoggedRun>,
    /// Whether its failures count at the node's site.
    pub is_proven: bool,
}

impl ProbeRun<'_> {
    pub fn is_failing(&self) -> bool {
        self.run.is_some_and(|run| run.outcome == Outcome::Fail)
    }
}

impl<'a> ServiceHealth<'a> {
    /// The evidence for a switch of this service now.
    pub(crate) fn evidence(&self, rules: Vec<RuleResult>) -> Evidence {
        let service = self.service;
        let mut regions = BTreeMap::new();
        for region in &service.config().regions {
            let votes = self
                .electorate
                .voters
                .iter()
                .map(|(node, site)| self.vote(*node, site, &region.name))
                .collect();
            regions.insert(
                region.name.clone(),
                RegionEvidence {
                    tally: self.tally(&region.name),
                    votes,
                },
            );
        }

        // In evidence, blind means that the node's failures do not count. Its failing controls are there in any case.
        let mut self_checks = self.electorate.self_checks();
        for vote in regions.values().flat_map(|region| &region.votes) {
            if vote.opinion == Opinion::Down
                && let Some(check) = self_checks.get_mut(&vote.node)
            {
                check.blind = None;
            }
        }
        Evidence {
            revision: service.revision(),
            electorate: self.electorate.voters.clone().into(),
            regions: regions.into(),
            rules: rules.into(),
            receipts: BTreeMap::new(),
            answers: vec![],
            file: digest(service.source().as_bytes()),
            self_checks: self_checks.into(),
            lost_writes: None,
            absent: service.absent_servers(),
            before: service
                .placement()
                .cloned()
                .filter(|it| !it.is_plain())
                .map(Box::new),
        }
    }

    /// Each site's opinion on a region, with its reason.
    pub fn site_votes(&self, region: &RegionName) -> Vec<SiteVote> {
        let vote = |(site, opinion): (&Site, Opinion)| {
            let nodes = self
                .electorate
                .voters
                .iter()
                .filter(|(_, node_site)| *node_site == site);
            let reasons: Vec<String> = nodes
                .map(|(node, _)| self.reason(*node, region).to_string())
                .collect();
            SiteVote {
                site: site.clone(),
                opinion,
                reason: reasons.join("; "),
            }
        };
        self.site_opinions(region).into_iter().map(vote).collect()
    }

    fn vote(&self, node: NodeId, site: &Site, region: &RegionName) -> Vote {
        let term = self
            .electorate
            .observations
            .get(&node)
            .map_or(0, |observations| observations.term);
        let mut runs = vec![];
        for (probe, probe_run) in self.probe_runs(node, region).into_iter().enumerate() {
            // The opinion does not rest on it, and the evidence could not show why.
            if probe_run.probe.is_of_database() && !probe_run.is_proven {
                continue;
            }
            if let Some(LoggedRun {
                outcome,
                count,
                index,
                reason,
                recent,
                ..
            }) = probe_run.run
            {
                let (outcome, count, index, reason) = (*outcome, *count, *index, reason.clone());
                runs.push(RunEvidence {
                    probe,
                    outcome,
                    count,
                    term,
                    index,
                    reason,
                    recent: *recent,
                });
            }
        }
        Vote {
            node,
            site: site.clone(),
            opinion: self.node_opinion(node, region),
            reason: self.reason(node, region),
            runs,
        }
    }

    /// The probes on which a node's opinion of a region rests. Until an edited probe has passed from its site, that is the old one.
    pub fn probe_runs(&self, node: NodeId, region: &RegionName) -> Vec<ProbeRun<'a>> {
        let probe_run = |id: &EndpointId| {
            let endpoint = self.electorate.endpoints.get(id)?;
            let run = self
                .electorate
                .observations
                .get(&node)
                .and_then(|node| node.runs.get(id));
            Some(ProbeRun {
                id: *id,
                probe: &endpoint.probe,
                run,
                is_proven: endpoint.counts_at(self.electorate.voters.get(&node)?),
            })
        };
        let deciding =
            |(_, id)| match (probe_run(id)?, &self.electorate.endpoints.get(id)?.replaces) {
                (new, Some(old)) if !new.is_proven => probe_run(old),
                (new, _) => Some(new),
            };
        self.service.probes(region).filter_map(deciding).collect()
    }

    /// The reason for a node's opinion.
    fn reason(&self, node: NodeId, region: &RegionName) -> Sentence {
        let Some(observations) = self.electorate.observations.get(&node) else {
            return Sentence::NotReported;
        };
        if observations.term != self.electorate.term {
            return Sentence::NotReportedInTerm;
        }

        // A mistyped probe must not hide the failure that counts, nor one that is unknown a failure.
        let mut runs: Vec<_> = (1..).zip(self.probe_runs(node, region)).collect();
        let count = runs.len();
        runs.sort_by_key(|(_, run)| (!run.is_proven, !run.is_failing()));
        let remark = runs
            .iter()
            .find_map(|(number, run)| Some((*number, self.remark(observations, run)?)));
        match remark {
            None => Sentence::AllPass(u32::try_from(count).unwrap_or(u32::MAX)),
            Some((
                _,
                of_node @ (Sentence::Silent(_) | Sentence::Blind(_) | Sentence::NotProbed),
            )) => of_node,
            Some((number, remark)) if count > 1 => Sentence::OfProbe(number, Box::new(remark)),
            Some((_, remark)) => remark,
        }
    }

    /// What keeps one probe from passing at a node.
    fn remark(
        &self,
        observations: &NodeObservations,
        ProbeRun { id, probe, run, .. }: &ProbeRun<'_>,
    ) -> Option<Sentence> {
        let Some(run) = run else {
            return Some(match (&observations.blind, observations.trouble(*id)) {
                (Some(why), _) => Sentence::Blind(why.clone()),
                (None, Some(why)) => Sentence::CannotProbe(why.clone()),
                (None, None) => Sentence::NotProbed,
            });
        };
        let silent = self.electorate.now.since(observations.received_at);
        let policy = &self.service.config().policy;
        let has_lapses = run.recent.bad > 1 && run.recent.lapses > 1;

        if silent > self.service.ttl(probe) {
            Some(Sentence::Silent(silent))
        } else if run.outcome == Outcome::Fail && (run.opinion == Opinion::Down || !has_lapses) {
            Some(Sentence::Failures {
                count: run.count.min(policy.fall),
                needed: policy.fall,
                reason: run.reason.clone(),
            })
        } else if has_lapses && run.opinion != Opinion::Down {
            Some(Sentence::Lapses {
                bad: run.recent.bad,
                among: policy.counted_tolerance().among,
                reason: run.reason.clone(),
            })
        } else {
            (run.opinion != Opinion::Up).then_some(Sentence::Successes {
                count: run.count,
                needed: policy.rise,
            })
        }
    }
}
