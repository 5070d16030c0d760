//! Readiness: would traffic move if the active region died now? (invariant 19)
//!
//! It asks the real rules, as if that had happened, and adds what the nodes found in their own checks. A check that has no result
//! counts as failed. The words have no running time, except those of a gate, so they change only when the reason does.

use std::fmt;

use quorate_rules::{
    Cause, DnsOpinion, Lag, RegionName, Rule, RuleResult, Sabotage, ServiceName, ServiceState,
    SetupFinding, SetupOutcome, SlowHeartbeat, Verdict,
};

use crate::findings::advice::Advice;
use crate::state::ClusterState;
use crate::status::pointer::Pointer;
use crate::status::service::RESTORE_WAITS;
use crate::status::service::has_missed_switch;
use crate::status::step_defects::StepDefect;
use crate::status::survivors::{Gap, Risk};

/// How many reasons are named.
const NAMED_REASONS: usize = 3;

/// A service is *not protected* if it has a defect, else *at risk* if it has a risk, else *protected*.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readiness {
    service: ServiceName,
    pub defects: Vec<Defect>,
    /// Empty while there are defects.
    pub risks: Vec<Risk>,
    /// What works today and ends soon. Empty while there are defects.
    pub expiring: Vec<SetupFinding>,
    /// A node that will soon stop, in words. `None` while there are defects.
    pub full_disk: Option<String>,
    /// A link between two nodes that works only in part, in words. It is no risk by itself.
    pub broken_link: Option<String>,
}

/// Why traffic would not move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Defect {
    OnlyObserved,
    /// Nobody has confirmed the restore yet.
    Restored,
    NotAdopted,
    Frozen {
        is_whole_cluster: bool,
    },
    WindowOpen,
    /// A record cannot be read or written now, or its nameservers are late.
    Stalled,
    Drift,
    /// The provider does not follow the nodes of a service without records.
    WrongAnswer,
    /// A fence has a later epoch than the log. The command continues above it; there is none until its region is known to be up.
    FenceAhead {
        command: Option<Advice>,
    },
    /// No majority of the sites has seen this probe pass.
    Unproven {
        region: RegionName,
        /// From 1.
        probe: usize,
        passed: usize,
        sites: usize,
        failure: Option<String>,
        has_earlier: bool,
    },
    /// Some sites report the active region up and others down, and neither are enough.
    Disputed {
        region: RegionName,
        up: u32,
        down: u32,
    },
    /// This region cannot take over. Only a defect if no other can.
    Standby {
        region: RegionName,
        why: Hindrance,
    },
    /// No more regions may leave the records, and none could join.
    MinActive(usize),
    /// The nodes that are alive cannot do it.
    Nodes(Gap),
    Steps(StepDefect),
    /// Traffic would move, and visitors would still not be served.
    Setup(SetupFinding),
    SetupUnchecked,
}

/// Why a region cannot take over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hindrance {
    Down,
    /// A switch has closed its database's port, so its probes fail.
    Fenced,
    /// It would take over only if the active region died as a whole.
    PartlyUp,
    NotSteady,
    SlowHeartbeat(SlowHeartbeat),
    Rule(Box<RuleResult>),
}

impl ClusterState {
    pub fn readiness(&self, service: &ServiceState) -> Readiness {
        let is_unanimous = self.is_unanimous(service);
        let mut readiness = self.assess(service, is_unanimous);
        if is_unanimous {
            debug_assert_eq!(readiness, self.assess(service, false));
        }
        if !Sabotage::BlindPromise.active() {
            readiness.broken_link = self.broken_link();
            let mut voters = self.voters().keys();
            readiness.full_disk = voters.find_map(|node| self.full_disk(*node));
            readiness.set_setup(self.setup_findings(service).as_deref());
        }
        readiness
    }

    /// [Unanimity](Self::is_unanimous) spares every count of the nodes.
    fn assess(&self, service: &ServiceState, is_unanimous: bool) -> Readiness {
        let mut readiness = Readiness {
            service: service.config().name.clone(),
            defects: self.defects_of_records(service),
            risks: vec![],
            expiring: vec![],
            full_disk: None,
            broken_link: None,
        };
        readiness.defects.extend(self.unproven_probes(service));
        let Some(active) = service.primary() else {
            return readiness;
        };
        if Sabotage::BlindPromise.active() {
            return readiness;
        }

        for region in service.active_regions().filter(|_| !is_unanimous) {
            let tally = self.health(service).tally(region);
            if tally.verdict() == Verdict::Undecided && tally.up > 0 && tally.down > 0 {
                readiness.defects.push(Defect::Disputed {
                    region: region.clone(),
                    up: tally.up,
                    down: tally.down,
                });
            }
        }

        let passed: &[Rule] = if is_unanimous {
            &[Rule::ActiveDown, Rule::CandidateUp]
        } else {
            &[Rule::ActiveDown]
        };
        let mut standbys = vec![];
        let mut hindered = vec![];
        for region in service.others() {
            let failover = service.next_intent(region, Cause::Failover);
            let rules = self.checks(service).check_rules_except(&failover, passed);
            let is_in_window =
                |result: &RuleResult| result.rule == Rule::Window && !result.permits();
            if rules.iter().any(is_in_window) && !readiness.defects.contains(&Defect::WindowOpen) {
                readiness.defects.push(Defect::WindowOpen);
            }
            match self.hindrance(service, region, rules) {
                None => standbys.push(region),
                Some(why) => hindered.push(Defect::Standby {
                    region: region.clone(),
                    why,
                }),
            }
        }

        // A dead region leaves only after a spare one has joined, and that takes more than a failover does.
        let obstacle_to_join = |region: &RegionName| {
            let results = self.check_rules(
                &service.next_intent(active, self.placer(service).cause_to_join(region)),
            );
            results
                .into_iter()
                .find(|it| !it.permits() && it.rule.is_about_candidate())
        };
        let spare = standbys
            .iter()
            .filter(|it| service.is_active(it) || obstacle_to_join(it).is_none());
        if let Some(least @ 2..) = service.config().policy.min_active
            && spare.count() < least
        {
            readiness.defects.push(Defect::MinActive(least));
            let unclean = standbys
                .iter()
                .filter(|it| !service.is_active(it))
                .filter_map(|region| {
                    let result =
                        obstacle_to_join(region).filter(|it| it.rule == Rule::CandidateClean)?;
                    Some(Defect::Standby {
                        region: (*region).clone(),
                        why: Hindrance::Rule(Box::new(result)),
                    })
                });
            readiness.defects.extend(unclean);
        }

        readiness.defects.extend(
            self.step_defects(service, &standbys)
                .into_iter()
                .map(Defect::Steps),
        );

        if is_unanimous && !standbys.is_empty() {
            return readiness;
        }

        // Any of the active regions may be the one that dies.
        for dying in service.active_regions() {
            let others = standbys.iter().copied().chain([active]);
            let others: Vec<_> = others.filter(|region| *region != dying).collect();
            let survivors = self.survivors(service, dying, &others);
            // Too few nodes make every verdict undecided, so that comes before the standbys.
            match survivors.gap_without(None) {
                Some(Gap::NoStandby { .. }) if standbys.is_empty() => {
                    readiness.defects.append(&mut hindered)
                }
                Some(Gap::Unnoticed { .. })
                    if readiness.defects.iter().any(Defect::is_unproven) => {}
                Some(gap) => readiness.defects.push(Defect::Nodes(gap)),
                None => {}
            }
            if !readiness.defects.is_empty() {
                readiness.risks.clear();
                break;
            }
            if readiness.risks.is_empty() {
                readiness.risks = survivors.risks(self, service);
            }
        }
        readiness
    }

    /// What stops a failover whatever the regions and the nodes do.
    fn defects_of_records(&self, service: &ServiceState) -> Vec<Defect> {
        if service.config().observe_only {
            return vec![Defect::OnlyObserved];
        }
        if service.is_only_observed() {
            return vec![Defect::Restored];
        }
        let Some(active) = service.primary() else {
            return vec![Defect::NotAdopted];
        };

        let mut defects = vec![];
        if self.checks(service).is_frozen() {
            defects.push(Defect::Frozen {
                is_whole_cluster: service.frozen().is_none(),
            });
        }
        if self.dns_opinion(service).is_some_and(DnsOpinion::is_wrong) {
            defects.push(Defect::WrongAnswer);
        }
        if service.fence_ahead().is_some() {
            // The command must not move traffic that DNS sends to a live region.
            let answered = service
                .delivery()
                .changes()
                .filter_map(|change| change.region.as_ref());
            let mut regions = answered.chain([active]).chain(service.others());
            let region = regions.find(|region| service.verdict(region) != Verdict::Down);
            let command = region
                .filter(|region| service.verdict(region) == Verdict::Up)
                .and_then(|region| self.switch_command(service, region));
            defects.push(Defect::FenceAhead { command });
        } else if service.has_drift() && !has_missed_switch(service) {
            defects.push(Defect::Drift);
        } else if self
            .sequencer(service)
            .stalled()
            .is_some_and(|it| it.is_about_records())
        {
            defects.push(Defect::Stalled);
        }
        defects
    }

    fn unproven_probes(&self, service: &ServiceState) -> Vec<Defect> {
        let mut defects = vec![];
        for region in &service.config().regions {
            // That of the database is a gap of the nodes, because the other probes count without it.
            let listed = service.probes(&region.name).take(region.listed_probes());
            for (i, (probe, id)) in listed.enumerate() {
                let Some(endpoint) = self.endpoints().get(id) else {
                    continue;
                };
                if endpoint.unproven.is_empty() || endpoint.is_proven(&self.electorate().sites()) {
                    continue;
                }
                let spare = self.spare_strangers(service, region);
                if region
                    .address_of(probe)
                    .is_some_and(|server| spare.contains(&server))
                {
                    continue;
                }
                let runs = self
                    .observations()
                    .values()
                    .filter_map(|node| node.runs.get(id));
                let sites = self.electorate().sites().len();
                defects.push(Defect::Unproven {
                    region: region.name.clone(),
                    probe: i + 1,
                    passed: sites.saturating_sub(endpoint.unproven.len()),
                    sites,
                    failure: runs
                        .map(|run| &run.reason)
                        .chain(
                            self.observations()
                                .values()
                                .filter_map(|node| node.trouble(*id)),
                        )
                        .find(|it| !it.is_empty())
                        .cloned(),
                    has_earlier: endpoint.replaces.is_some(),
                });
            }
        }
        defects
    }

    /// `rules` are those of a failover to the region.
    fn hindrance(
        &self,
        service: &ServiceState,
        region: &RegionName,
        rules: Vec<RuleResult>,
    ) -> Option<Hindrance> {
        if service.verdict(region) == Verdict::Down {
            return Some(if self.is_only_fenced(service, region) {
                Hindrance::Fenced
            } else if service.is_partly_up(region) {
                Hindrance::PartlyUp
            } else {
                Hindrance::Down
            });
        }

        // Such a gate passes and fails by turns, so its last result says little.
        let sample = service.replication_samples().get(region);
        if rules.iter().any(|result| result.rule == Rule::GateLag)
            && sample.is_none_or(|logged| logged.sample.lag != Lag::Strong)
            && let Some(slow) = self.slow_heartbeat(service)
        {
            return Some(Hindrance::SlowHeartbeat(slow));
        }

        let blocks = |result: &RuleResult| result.rule.is_about_candidate() && !result.permits();
        let blocking = rules.into_iter().find(blocks)?;
        Some(match blocking.rule {
            Rule::Steady => Hindrance::NotSteady,
            _ => Hindrance::Rule(Box::new(blocking)),
        })
    }

    /// The voter with the slowest heartbeat, if a healthy table would fail the service's limit while that node leads.
    pub fn slow_heartbeat(&self, service: &ServiceState) -> Option<SlowHeartbeat> {
        let limit = service.config().policy.max_replication_lag?;
        let (heartbeat, node) = self.slowest_heartbeat()?;
        let slow = SlowHeartbeat {
            node,
            heartbeat,
            limit,
        };
        (limit < slow.smallest_limit()).then_some(slow)
    }
}

impl Readiness {
    /// Adds the results of the checks of the set-up, in place of earlier ones. `None` if they are still to come.
    pub fn set_setup(&mut self, findings: Option<&[&SetupFinding]>) {
        let with = |outcome| {
            let all = findings.unwrap_or_default().iter().copied();
            all.filter(move |it| it.outcome == outcome).cloned()
        };
        self.defects
            .retain(|it| !matches!(it, Defect::Setup(_) | Defect::SetupUnchecked));
        if findings.is_none() && self.defects.is_empty() {
            self.defects.push(Defect::SetupUnchecked);
        }
        self.defects
            .extend(with(SetupOutcome::Failed).map(Defect::Setup));
        self.expiring = with(SetupOutcome::Expiring).collect();
        if !self.defects.is_empty() {
            self.risks.clear();
            self.expiring.clear();
            self.full_disk = None;
        }
    }

    /// Why traffic would not move, with the commands that help.
    pub fn not_protected(&self) -> Option<String> {
        self.describe(self.defects.iter())
    }

    /// As [`Self::not_protected`], without the defects that have a note and a notice of their own.
    pub fn hidden_defects(&self) -> Option<String> {
        self.describe(self.defects.iter().filter(|defect| defect.is_hidden()))
    }

    /// What ends soon, or else which node must not die with the region, and why.
    pub fn at_risk(&self) -> Option<String> {
        if let Some(finding) = self.expiring.first() {
            return Some(finding.to_string());
        }
        let Some(first) = self.risks.first() else {
            return self.full_disk.clone();
        };
        let alike = self.risks.iter().filter(|risk| risk.gap == first.gap);
        let nodes: Vec<_> = alike
            .map(|risk| format!("{} ({})", risk.node, risk.site))
            .collect();
        let why = match (&first.gap, &self.broken_link) {
            (Gap::NoMajority, Some(link)) => Pointer::append(
                first.gap.pointer(&self.service),
                format!("no majority is left, because {link}"),
            ),
            (gap, _) => gap.describe(&self.service),
        };
        Some(format!(
            "no failover if node {} dies with the region: then {why}",
            nodes.join(" or ")
        ))
    }

    fn describe<'d>(&self, defects: impl Iterator<Item = &'d Defect>) -> Option<String> {
        let described = |defect| {
            let reason = Described {
                defect,
                service: &self.service,
            };
            Pointer::append(defect.pointer(&self.service), reason.to_string())
        };
        let mut reasons: Vec<_> = defects.map(described).collect();
        reasons.dedup();
        if reasons.len() > NAMED_REASONS {
            let others = reasons.drain(NAMED_REASONS..).len();
            reasons.push(format!("and {others} more"));
        }
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }
}

impl Defect {
    /// The command that says more.
    pub(crate) fn pointer(&self, service: &ServiceName) -> Option<Pointer> {
        let command = match self {
            Self::NotAdopted | Self::Stalled | Self::Drift => Advice::Explain,
            Self::WrongAnswer | Self::Steps(StepDefect::Fails { .. }) | Self::Setup(_) => {
                Advice::Drill
            }
            Self::Steps(StepDefect::Pending(_)) => Advice::SwitchShow,
            Self::Standby {
                why: Hindrance::Rule(result),
                ..
            } if result.rule.is_gate() => return None,
            Self::Standby {
                why: Hindrance::Down | Hindrance::PartlyUp | Hindrance::Rule(_),
                ..
            }
            | Self::Disputed { .. }
            | Self::MinActive(_) => Advice::Explain,
            Self::Nodes(gap) => return gap.pointer(service),
            _ => return None,
        };
        Some(Pointer::to(&command(service.clone())))
    }

    /// Whether only readiness shows it. The others are a person's choice, or have a note and a notice of their own.
    pub fn is_hidden(&self) -> bool {
        match self {
            Self::OnlyObserved
            | Self::Restored
            | Self::NotAdopted
            | Self::Frozen { .. }
            | Self::WindowOpen
            | Self::Stalled
            | Self::Drift
            | Self::WrongAnswer
            | Self::Steps(
                StepDefect::Pending(_) | StepDefect::NeedsApproval | StepDefect::NoWrites(_),
            ) => false,
            Self::FenceAhead { .. }
            | Self::Unproven { .. }
            | Self::Disputed { .. }
            | Self::Standby { .. }
            | Self::MinActive(_)
            | Self::Steps(_)
            | Self::Setup(_)
            | Self::SetupUnchecked
            | Self::Nodes(_) => true,
        }
    }

    /// Whether it ends by itself in a new service, in a cluster that starts, or after a region has returned.
    pub fn is_usual_at_first(&self) -> bool {
        matches!(
            self,
            Self::Standby {
                why: Hindrance::NotSteady,
                ..
            } | Self::Unproven { .. }
                | Self::Steps(StepDefect::Unchecked)
                | Self::SetupUnchecked
                | Self::Nodes(
                    Gap::Unchecked
                        | Gap::NoMajority
                        | Gap::TooFewSites { .. }
                        | Gap::DatabaseUnprobed { .. }
                )
        )
    }

    /// Whether a drill's rules and its checks of the records would miss it.
    pub fn passes_the_rules(&self) -> bool {
        self.is_unnoticed()
            || matches!(
                self,
                Self::FenceAhead { .. }
                    | Self::Disputed { .. }
                    | Self::MinActive(_)
                    | Self::Steps(StepDefect::Watchdog(_) | StepDefect::NoWrites(_))
                    | Self::Nodes(Gap::NoMajority | Gap::DatabaseUnprobed { .. })
            )
    }

    /// Whether an outage would not even be noticed.
    pub(crate) fn is_unnoticed(&self) -> bool {
        matches!(
            self,
            Self::Unproven {
                has_earlier: false,
                ..
            }
        ) || matches!(
            self,
            Self::Nodes(Gap::TooFewSites { .. } | Gap::Unnoticed { .. })
        )
    }

    fn is_unproven(&self) -> bool {
        matches!(self, Self::Unproven { .. })
    }
}

struct Described<'a> {
    defect: &'a Defect,
    service: &'a ServiceName,
}

impl fmt::Display for Described<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let service = self.service;
        match self.defect {
            Defect::OnlyObserved => {
                f.write_str("Quorate only observes this service, and writes nothing")
            }
            Defect::Restored => f.write_str(RESTORE_WAITS),
            Defect::NotAdopted => f.write_str("no region is active yet"),
            Defect::Frozen {
                is_whole_cluster: true,
            } => f.write_str("the cluster is frozen: `quoratectl unfreeze` ends that"),
            Defect::Frozen { .. } => write!(
                f,
                "the service is frozen: `quoratectl unfreeze {service}` ends that"
            ),
            Defect::WindowOpen => f.write_str("a maintenance window is open"),
            Defect::Stalled => f.write_str("a record is stuck"),
            Defect::WrongAnswer => f.write_str("DNS does not answer the active region"),
            Defect::Drift => f.write_str("a record was changed outside Quorate"),
            Defect::FenceAhead { command } => {
                f.write_str(
                    "a marker has a later epoch than this cluster knows, as after a return to older snapshots: make sure that no other \
                     cluster of this name runs, and look where DNS points",
                )?;
                match command {
                    Some(command) => write!(f, ", then continue above it with `{command}`"),
                    None => write!(
                        f,
                        "; `quoratectl explain {service}` names a command once that region is up"
                    ),
                }
            }
            Defect::Unproven {
                region,
                probe,
                passed,
                sites,
                failure,
                has_earlier,
            } => {
                write!(
                    f,
                    "probe {probe} of {region} has passed from {passed} of {sites} sites"
                )?;
                if let Some(failure) = failure {
                    write!(f, ": {failure}")?;
                }
                if *has_earlier {
                    f.write_str(" (the earlier probe still counts)")?;
                }
                Ok(())
            }
            Defect::Disputed { region, up, down } => write!(
                f,
                "the sites disagree about {region}, {up} up and {down} down, and too few are left to decide"
            ),
            Defect::Standby { region, why } => match why {
                Hindrance::Down => write!(f, "{region} is down, so it cannot take over"),
                Hindrance::Fenced => write!(f, "{region} is fenced, so it cannot take over"),
                Hindrance::PartlyUp => write!(
                    f,
                    "{region} has a dead address, so it takes over only from a region that is wholly down"
                ),
                Hindrance::NotSteady => write!(
                    f,
                    "{region} has only just come back, and must stay up for the policy's `steady`"
                ),
                Hindrance::SlowHeartbeat(slow) => write!(f, "{slow}: {}", slow.advice()),
                Hindrance::Rule(result) if result.rule.is_gate() => {
                    write!(
                        f,
                        "{} would hold a failover to {region}: {}",
                        result.rule, result.detail
                    )
                }
                Hindrance::Rule(result) => write!(f, "{}", result.detail),
            },
            Defect::MinActive(least) => write!(
                f,
                "`min_active` is {least}, so the next region that dies stays in the records"
            ),
            Defect::Steps(defect) => defect.fmt(f),
            Defect::Setup(finding) => finding.fmt(f),
            Defect::SetupUnchecked => f.write_str("no node has checked the set-up yet"),
            Defect::Nodes(gap) => f.write_str(&gap.reason()),
        }
    }
}
