//! What a switch rests on: the votes of every node, with their reasons.

use std::collections::BTreeMap;

use crate::decision::evidence::{Evidence, RegionEvidence, RunEvidence, SelfCheckEvidence, Vote};
use crate::decision::rules::RuleResult;
use crate::decision::seal::digest;
use crate::decision::sentence::Sentence;
use crate::health::opinion::{LoggedRun, NodeObservations, Opinion};
use crate::health::report::Outcome;
use crate::model::names::{EndpointId, NodeId, RegionName, Site};
use crate::model::service::Probe;
use crate::state::{ServiceState, State};

/// A site's opinion on a region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteVote {
    pub site: Site,
    pub opinion: Opinion,
    pub reason: String,
}

/// A probe with its last run at one node.
pub(crate) struct ProbeRun<'a> {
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

impl State {
    /// The evidence for a switch of this service now.
    pub(crate) fn evidence(&self, service: &ServiceState, rules: Vec<RuleResult>) -> Evidence {
        let mut regions = BTreeMap::new();
        for region in &service.config().regions {
            let votes = self
                .voters
                .iter()
                .map(|(node, site)| self.vote(*node, site, service, &region.name))
                .collect();
            regions.insert(
                region.name.clone(),
                RegionEvidence {
                    tally: self.tally(service, &region.name),
                    votes,
                },
            );
        }

        // In evidence, blind means that the node's failures do not count. Its failing controls are there in any case.
        let mut self_checks = self.self_checks();
        for vote in regions.values().flat_map(|region| &region.votes) {
            if vote.opinion == Opinion::Down
                && let Some(check) = self_checks.get_mut(&vote.node)
            {
                check.blind = None;
            }
        }
        Evidence {
            revision: service.revision(),
            electorate: self.voters.clone().into(),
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

    /// The self-check of each voter that reported in this term.
    pub fn self_checks(&self) -> BTreeMap<NodeId, SelfCheckEvidence> {
        let mut checks = BTreeMap::new();
        for (node, site) in &self.voters {
            let Some(observations) = self.observations.get(node) else {
                continue;
            };
            if observations.term == self.position.term {
                let check = observations.self_check.clone().unwrap_or_default();
                let (site, blind) = (site.clone(), observations.blind.clone());
                let evidence = SelfCheckEvidence {
                    site,
                    blind,
                    controls: check.controls,
                    peers: check.peers,
                };
                checks.insert(*node, evidence);
            }
        }
        checks
    }

    /// Each site's opinion on a region, with its reason.
    pub fn site_votes(&self, service: &ServiceState, region: &RegionName) -> Vec<SiteVote> {
        let vote = |(site, opinion): (&Site, Opinion)| {
            let nodes = self
                .voters
                .iter()
                .filter(|(_, node_site)| *node_site == site);
            let reasons: Vec<String> = nodes
                .map(|(node, _)| self.reason(*node, service, region).to_string())
                .collect();
            SiteVote {
                site: site.clone(),
                opinion,
                reason: reasons.join("; "),
            }
        };
        self.site_opinions(service, region)
            .into_iter()
            .map(vote)
            .collect()
    }

    fn vote(&self, node: NodeId, site: &Site, service: &ServiceState, region: &RegionName) -> Vote {
        let term = self
            .observations
            .get(&node)
            .map_or(0, |observations| observations.term);
        let mut runs = vec![];
        for (probe, probe_run) in self
            .probe_runs(node, service, region)
            .into_iter()
            .enumerate()
        {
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
            opinion: self.node_opinion(node, service, region),
            reason: self.reason(node, service, region),
            runs,
        }
    }

    /// The probes on which a node's opinion of a region rests. Until an edited probe has passed from its site, that is the old one.
    pub(crate) fn probe_runs<'a>(
        &'a self,
        node: NodeId,
        service: &ServiceState,
        region: &RegionName,
    ) -> Vec<ProbeRun<'a>> {
        let probe_run = |id: &EndpointId| {
            let endpoint = self.endpoints.get(id)?;
            let run = self
                .observations
                .get(&node)
                .and_then(|node| node.runs.get(id));
            Some(ProbeRun {
                id: *id,
                probe: &endpoint.probe,
                run,
                is_proven: endpoint.counts_at(self.voters.get(&node)?),
            })
        };
        let deciding = |(_, id)| match (probe_run(id)?, &self.endpoints.get(id)?.replaces) {
            (new, Some(old)) if !new.is_proven => probe_run(old),
            (new, _) => Some(new),
        };
        service.probes(region).filter_map(deciding).collect()
    }

    /// The reason for a node's opinion.
    fn reason(&self, node: NodeId, service: &ServiceState, region: &RegionName) -> Sentence {
        let Some(observations) = self.observations.get(&node) else {
            return Sentence::NotReported;
        };
        if observations.term != self.position.term {
            return Sentence::NotReportedInTerm;
        }

        // A mistyped probe must not hide the failure that counts, nor one that is unknown a failure.
        let mut runs: Vec<_> = (1..).zip(self.probe_runs(node, service, region)).collect();
        let count = runs.len();
        runs.sort_by_key(|(_, run)| (!run.is_proven, !run.is_failing()));
        let remark = runs
            .iter()
            .find_map(|(number, run)| Some((*number, self.remark(observations, service, run)?)));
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
        service: &ServiceState,
        ProbeRun { id, probe, run, .. }: &ProbeRun<'_>,
    ) -> Option<Sentence> {
        let Some(run) = run else {
            return Some(match (&observations.blind, observations.trouble(*id)) {
                (Some(why), _) => Sentence::Blind(why.clone()),
                (None, Some(why)) => Sentence::CannotProbe(why.clone()),
                (None, None) => Sentence::NotProbed,
            });
        };
        let silent = self.log_time.since(observations.received_at);
        let policy = &service.config().policy;
        let has_lapses = run.recent.bad > 1 && run.recent.lapses > 1;

        if silent > service.ttl(probe) {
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

impl NodeObservations {
    /// Why the node cannot probe an endpoint.
    pub(crate) fn trouble(&self, id: EndpointId) -> Option<&String> {
        self.self_check.as_ref()?.troubles.get(&id)
    }
}
