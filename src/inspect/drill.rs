//! A rehearsed switch: combines what every node found, and says what would stop a real one. Pure.
//!
//! The rules are evaluated as if the active region had just died. That it is up does not fail the drill.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{
    NodeAnswer, NodeFindings, ProbeResult, RecordFindings, api_region, drill_setup, public_port,
};
use quorate_providers::Finding;
use quorate_rules::{
    Intent, NodeId, Opinion, RegionName, Rule, RuleOutcome, RuleResult, ServiceState, SetupFinding,
    Site, Tally, human_duration, join,
};
use quorate_telling::{ClusterState, Defect, Describe};

/// What is known when a switch is rehearsed.
#[derive(Debug)]
pub struct Rehearsal<'a> {
    pub state: &'a ClusterState,
    /// The switch that would be proposed.
    pub intent: &'a Intent,
    /// The node that would execute it, as far as the answering node knows.
    pub leader: Option<NodeId>,
    /// How long a quorum took to confirm the leader, or why none did.
    pub confirmed: Result<Duration, String>,
    /// What each node found.
    pub answers: &'a [NodeAnswer],
}

/// A finding of the drill.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrillFinding {
    pub finding: Finding,
    /// The node that found it; `None` if it follows from the state.
    pub seen_from: Option<(NodeId, Site)>,
    /// The record that it is about, if any.
    pub record: String,
    /// Whether it would stop a real switch, or keep visitors from being served.
    pub stops: bool,
    /// Whether others have pointed its record elsewhere, and a switch goes on without that record.
    pub is_skipped: bool,
}

impl DrillFinding {
    pub fn of_cluster(finding: Finding) -> Self {
        let stops = finding.outcome == RuleOutcome::Fail;
        Self {
            finding,
            seen_from: None,
            record: String::new(),
            stops,
            is_skipped: false,
        }
    }

    /// What a node found about a record or itself.
    pub fn of_node(answer: &NodeAnswer, record: &str, finding: Finding) -> Self {
        let seen_from = Some((answer.node, answer.site.clone()));
        Self {
            seen_from,
            record: record.to_owned(),
            ..Self::of_cluster(finding)
        }
    }

    /// Reports the finding without letting it fail the drill.
    #[must_use]
    pub fn informational(self) -> Self {
        Self {
            stops: false,
            ..self
        }
    }
}

impl Rehearsal<'_> {
    /// Every finding, in the order in which a switch would meet them.
    pub fn judge(&self) -> Vec<DrillFinding> {
        let mut findings = vec![self.leadership(), self.open_switch()];
        let rules = self.state.drill_rules(self.intent);
        findings.extend(
            rules
                .iter()
                .map(|result| DrillFinding::of_cluster(rule(result, self.intent))),
        );
        findings.extend(self.probes());
        findings.extend(self.steps());
        findings.extend(self.records());
        match self.state.services().get(&self.intent.service) {
            Some(service) if !service.config().has_records() => {
                findings.extend(self.health_checks(service));
            }
            Some(service) => {
                findings.extend(self.nameservers());
                let nodes: Vec<_> = self.found().map(|(_, found)| found).collect();
                let warnings = api_region::warnings(service.config(), &nodes);
                findings.extend(warnings.into_iter().map(DrillFinding::of_cluster));
            }
            None => findings.extend(self.nameservers()),
        }
        let service = self.state.services().get(&self.intent.service);
        let setup = service.and_then(|service| drill_setup::agreed(service, self.answers));
        if let (Some(service), Some(agreed)) = (service, &setup) {
            findings.extend(drill_setup::findings(service, agreed));
        }
        let skipped = self.skipped_records();
        for finding in &mut findings {
            finding.is_skipped = skipped.contains(&finding.record);
        }
        // The fresh findings may know more than the nodes' last checks.
        let is_stopped = findings.iter().any(|finding| finding.stops);
        let fits =
            |it: &DrillFinding| it.stops || is_stopped == (it.finding.outcome == RuleOutcome::Fail);
        findings.extend(self.readiness(setup.as_deref()).filter(fits));
        findings
    }

    fn skipped_records(&self) -> Vec<String> {
        let service = self.state.services().get(&self.intent.service);
        let skipping = service.filter(|own| self.state.checks(own).skips_foreign_records());
        let foreign = skipping
            .into_iter()
            .flat_map(|own| own.delivery().foreign_records());
        foreign.map(|known| known.record().to_string()).collect()
    }

    /// What the cluster's own checks say beside the rules. The fresh checks of the drill replace those of the nodes' rights, actions and set-up.
    fn readiness(&self, setup: Option<&[&SetupFinding]>) -> Option<DrillFinding> {
        const READINESS: &str = "readiness";
        let mut readiness = self
            .state
            .readiness(self.state.services().get(&self.intent.service)?);
        if setup.is_some() {
            readiness.set_setup(setup);
        }
        let all_defects = readiness.not_protected();
        readiness
            .defects
            .retain(|defect| defect.passes_the_rules() && !matches!(defect, Defect::Steps(_)));
        // The skipped records have findings of their own.
        if !self.skipped_records().is_empty() {
            readiness.defects.retain(|defect| *defect != Defect::Drift);
        }
        let finding = if let Some(why) = readiness.not_protected() {
            Finding::fail(READINESS, format!("not protected: {why}"), "")
        } else if let Some(why) = readiness.at_risk() {
            Finding::pass(READINESS, format!("at risk: {why}"))
        } else if let Some(why) = all_defects {
            // Another finding stops the switch, or the fresh checks know better.
            let finding = Finding::fail(READINESS, format!("not protected: {why}"), "");
            return Some(DrillFinding::of_cluster(finding).informational());
        } else {
            Finding::pass(
                READINESS,
                "protected, also if one node dies with the region",
            )
        };
        Some(DrillFinding::of_cluster(finding))
    }

    /// For a service without records, the rest of a switch is the provider's work.
    fn health_checks(&self, service: &ServiceState) -> [DrillFinding; 2] {
        let dns = crate::watched_dns::finding(NAMESERVERS, self.state, service);
        [public_port::finding(self.answers), dns].map(DrillFinding::of_cluster)
    }

    fn leadership(&self) -> DrillFinding {
        const LEADERSHIP: &str = "leadership";
        let leader = self.leader.map_or_else(
            || "no leader is known".to_owned(),
            |id| format!("node {id} leads"),
        );
        DrillFinding::of_cluster(match &self.confirmed {
            Ok(took) => Finding::pass(
                LEADERSHIP,
                format!(
                    "{leader}, a quorum confirmed it in {}",
                    human_duration(*took)
                ),
            ),
            Err(why) => Finding::fail(
                LEADERSHIP,
                format!("{leader}, no quorum confirms it: {why}"),
                "`quoratectl member list`",
            ),
        })
    }

    fn open_switch(&self) -> DrillFinding {
        const SWITCH: &str = "switch";
        let service = self.state.services().get(&self.intent.service);
        if let Some(service) = service
            && let Some(pending) = service.pending()
        {
            let next = self
                .state
                .sequencer(service)
                .next_move()
                .map(|next| format!(": {}", next.describe()))
                .unwrap_or_default();
            return DrillFinding::of_cluster(Finding::fail(
                SWITCH,
                format!(
                    "epoch {} is at its steps to {}{next}",
                    pending.epoch, pending.to
                ),
                format!(
                    "no action is checked meanwhile: see `quoratectl explain {}`",
                    self.intent.service
                ),
            ));
        }
        DrillFinding::of_cluster(
            match service.map(|service| (service.open(), service.primary())) {
                Some((Some(open), _)) if self.is_publishing() => Finding::pass(
                    SWITCH,
                    format!(
                        "the provider is publishing epoch {}, for which a failover does not wait",
                        open.epoch
                    ),
                ),
                Some((Some(open), _)) => Finding::fail(
                    SWITCH,
                    format!("epoch {} is under way to {}", open.epoch, open.to),
                    format!(
                        "wait until it is observed, or abort it: `quoratectl switch abort {}`",
                        self.intent.service
                    ),
                ),
                Some((None, Some(active))) => Finding::pass(
                    SWITCH,
                    format!(
                        "none under way, {active} is active, the next is epoch {}",
                        self.intent.epoch
                    ),
                ),
                _ => Finding::fail(
                    SWITCH,
                    "the record is not adopted yet",
                    format!("`quoratectl explain {}` says why", self.intent.service),
                ),
            },
        )
    }

    /// Whether the providers hold the last switch, and their nameservers still have time to answer it.
    fn is_publishing(&self) -> bool {
        let Some(service) = self.state.services().get(&self.intent.service) else {
            return false;
        };
        let mut records = service.delivery().records().iter();
        service.open().is_some_and(|open| open.answered().is_none())
            && records.all(|it| it.is_held() && !service.is_late(it, self.state.log_time()))
    }

    /// The fresh probes of each node, and whether enough sites reach the candidate.
    fn probes(&self) -> Vec<DrillFinding> {
        let to = &self.intent.to;
        let Some(service) = self.state.services().get(&self.intent.service) else {
            return vec![];
        };
        let votes = self.state.health(service).site_votes(to);
        let placement = self
            .state
            .placer(service)
            .placement_on(to, &self.intent.cause);
        let mut findings = vec![];
        let listed = service
            .config()
            .region(to)
            .map(quorate_rules::Region::listed_probes);
        let mut reaching: BTreeMap<&Site, bool> = BTreeMap::new();
        for (answer, found) in self.found() {
            let opinions = found.probes.iter().map(|probe| {
                // A database that the node cannot ask holds no switch.
                let is_left_out =
                    probe.is_unknown && listed.is_some_and(|listed| probe.probe >= listed);
                if probe.failure.is_some() && !is_left_out {
                    Opinion::Down
                } else {
                    Opinion::Up
                }
            });
            let opinion = service
                .config()
                .region(to)
                .map(|it| it.opinion(opinions, placement.dropped_in(to)));
            let enough_pass = !found.probes.is_empty() && opinion == Some(Opinion::Up);
            // As in a verdict, the failures of a blind node do not count against its site.
            let view = self.state.observations().get(&answer.node);
            let is_blind = view.is_some_and(|view| view.blind.is_some());
            if answer.voter && (enough_pass || !is_blind) {
                *reaching.entry(&answer.site).or_insert(true) &= enough_pass;
            }
            let mut context = String::new();
            if let Some(vote) = votes.iter().find(|vote| vote.site == answer.site) {
                context += &format!(
                    "; reports it {}: {}",
                    format!("{:?}", vote.opinion).to_lowercase(),
                    vote.reason
                );
            }
            if let Some(view) = view {
                let age = self.state.log_time().since(view.received_at);
                context += &format!(", last report {} ago", human_duration(age));
            }
            findings.push(
                DrillFinding::of_node(answer, "", probe(to, &found.probes, &context))
                    .informational(),
            );
        }
        let Tally { sites, needed, .. } = self.state.health(service).tally(to);
        let reached = reaching.values().filter(|reaches| **reaches).count();
        let detail = format!("{reached} of {sites} sites reach {to} now, {needed} needed");
        let hint = "too few sites reach the region: repair it, or drill another with --to";
        findings.push(DrillFinding::of_cluster(
            if u32::try_from(reached).is_ok_and(|reached| reached >= needed) {
                Finding::pass(PROBE, detail)
            } else {
                Finding::fail(PROBE, detail, hint)
            },
        ));
        findings
    }

    /// All findings of the leader, and those of other nodes that do not pass. Any node may lead during an outage.
    fn records(&self) -> Vec<DrillFinding> {
        let mut findings = vec![];
        for answer in self.answers {
            let found = match &answer.found {
                Ok(found) => found,
                Err(why) => {
                    let detail = format!("did not answer: {why}");
                    let hint = "is it running? nobody knows whether it could execute a switch";
                    findings.push(DrillFinding::of_node(
                        answer,
                        "",
                        Finding::unknown("node", detail, hint),
                    ));
                    continue;
                }
            };
            let leads = Some(answer.node) == self.leader;
            let (mut all, mut passing) = (0, 0);
            for RecordFindings {
                record,
                findings: of_record,
                ..
            } in found
                .providers
                .iter()
                .flat_map(|provider| &provider.records)
                .chain(&found.tables)
            {
                for finding in of_record {
                    all += 1;
                    if finding.outcome == RuleOutcome::Pass && !leads {
                        passing += 1;
                        continue;
                    }
                    let mut finding = finding.clone();
                    if finding.outcome == RuleOutcome::Fail && !leads {
                        finding.detail = format!("if it led: {}", finding.detail);
                    }
                    let finding = DrillFinding::of_node(answer, record, finding);
                    findings.push(if leads || answer.voter {
                        finding
                    } else {
                        finding.informational()
                    });
                }
            }
            if passing > 0 {
                let detail = format!("{passing} of {all} findings with its own credentials pass");
                findings.push(DrillFinding::of_node(
                    answer,
                    "",
                    Finding::pass("provider", detail),
                ));
            }
        }
        findings
    }

    fn nameservers(&self) -> Vec<DrillFinding> {
        let mut findings = vec![];
        for (answer, found) in self
            .found()
            .filter(|(answer, _)| Some(answer.node) == self.leader)
        {
            for line in &found.nameservers {
                let detail = format!("{} answers {}", line.server, line.answer);
                let finding = if line.agrees {
                    Finding::pass(NAMESERVERS, detail)
                } else if line.is_silent() {
                    let hint =
                        "repair it: a switch waits a while for its answer, then ends without it";
                    Finding::unknown(
                        NAMESERVERS,
                        format!("{}: {}", line.server, line.answer),
                        hint,
                    )
                } else if self.is_publishing() {
                    let hint = "repeat the drill when the provider has published the last switch";
                    Finding::unknown(NAMESERVERS, format!("{detail} so far"), hint)
                } else {
                    let hint = "if only its TTL is higher, its clients would see a switch late; \
                        otherwise it does not follow the provider, and they would not see it";
                    Finding::fail(
                        NAMESERVERS,
                        format!("{detail}, not what the cluster wrote"),
                        hint,
                    )
                };
                findings.push(DrillFinding::of_node(answer, &line.record, finding));
            }
        }
        if findings.is_empty() {
            let service = self.state.services().get(&self.intent.service);
            let has_pools_only = service.is_some_and(|service| {
                service
                    .config()
                    .records
                    .iter()
                    .all(|record| !record.rtype.is_in_dns())
            });
            findings.push(DrillFinding::of_cluster(if has_pools_only {
                Finding::pass(
                    NAMESERVERS,
                    "none to ask: the service has pools and no DNS record",
                )
            } else {
                Finding::unknown(
                    NAMESERVERS,
                    "none was asked",
                    "the leader did not answer, or nothing is adopted yet",
                )
            }));
        }
        findings
    }

    /// The nodes that answered, and what they found.
    fn found(&self) -> impl Iterator<Item = (&NodeAnswer, &NodeFindings)> {
        self.answers
            .iter()
            .filter_map(|answer| Some((answer, answer.found.as_ref().ok()?)))
    }
}

const NAMESERVERS: &str = "nameservers";
const PROBE: &str = "probe";

/// The result of a node's fresh probes of a region. `context` says what the node reported before.
fn probe(region: &RegionName, probes: &[ProbeResult], context: &str) -> Finding {
    if probes.is_empty() {
        let detail = format!("this node knows no probe of {region} yet{context}");
        return Finding::unknown(PROBE, detail, "try again in a moment");
    }
    for ProbeResult {
        probe,
        failure,
        is_unknown,
        ..
    } in probes
    {
        if let Some(why) = failure {
            let what = if *is_unknown {
                "has no result"
            } else {
                "fails now"
            };
            let detail = format!("probe {} of {region} {what}: {why}{context}", probe + 1);
            let hint = "try it from that machine; if other sites reach the region, check its firewall and routes";
            return Finding::fail(PROBE, detail, hint);
        }
    }
    let (count, slowest) = (
        probes.len(),
        probes
            .iter()
            .map(|probe| probe.took)
            .max()
            .unwrap_or_default(),
    );
    let detail = format!(
        "{count} of {count} probes of {region} pass now, {}{context}",
        human_duration(slowest)
    );
    Finding::pass(PROBE, detail)
}

/// A rule's result as a finding, with what to do about it.
fn rule(result: &RuleResult, intent: &Intent) -> Finding {
    if result.permits() {
        return Finding::pass(result.rule.as_str(), result.detail.to_string());
    }
    let hint = match result.rule {
        _ if result.clears_at.is_some() => "it passes by itself".to_owned(),
        Rule::Frozen => format!(
            "`quoratectl unfreeze {}`, or without a name for the whole cluster, once you know why it was frozen",
            intent.service
        ),
        Rule::CandidateUp | Rule::CandidateClean => {
            "repair the region, or drill another with --to".to_owned()
        }
        // A person who rehearses wants no switch, least of all one against a rule.
        _ => format!(
            "`quoratectl explain {} --to {}` says more",
            intent.service, intent.to
        ),
    };
    let detail = match result.outcome {
        RuleOutcome::Unknown => format!(
            "unknown, and the policy blocks the switch: {}",
            result.detail
        ),
        _ => result.detail.to_string(),
    };
    Finding::fail(result.rule.as_str(), detail, hint)
}

/// The result of the drill in one sentence.
pub fn conclusion(intent: &Intent, findings: &[DrillFinding]) -> String {
    let failed = || {
        findings
            .iter()
            .filter(|finding| finding.stops && !finding.is_skipped)
    };
    let skipped = findings.iter().filter(|finding| finding.is_skipped);
    let skipped: BTreeSet<_> = skipped.map(|finding| &finding.record).collect();
    let harms = failed()
        .filter(|it| drill_setup::is_about_setup(it))
        .count();
    let stops = failed().count() - harms;
    let unknown = findings
        .iter()
        .filter(|finding| finding.finding.outcome == RuleOutcome::Unknown)
        .count();
    let unknown = if unknown == 0 {
        String::new()
    } else {
        format!("; {unknown} could not be checked")
    };
    let (service, to) = (&intent.service, &intent.to);
    match stops {
        0 if harms > 0 => {
            format!("{service} could switch to {to}, but its set-up would fail visitors{unknown}")
        }
        0 if !skipped.is_empty() => format!(
            "{service} could switch to {to}, but without what others have pointed elsewhere: {}{unknown}",
            join(skipped, ", ")
        ),
        0 => format!("nothing would stop a switch of {service} to {to}{unknown}"),
        1 => format!("1 finding would stop a switch of {service} to {to}{unknown}"),
        _ => format!("{stops} findings would stop a switch of {service} to {to}{unknown}"),
    }
}
