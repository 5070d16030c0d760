//! All that the clients have asked, and what the API has answered.

use std::collections::BTreeMap;

use quorate::proto::v1 as pb;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use crate::simulation::clock::time_of;
use crate::simulation::script::file::server_of;
use crate::simulation::script::{App, Command, Region, Servers, ServiceFile};
use crate::simulation::world::records::Traffic;

/// A command without a clear answer may take effect this much later.
const DOUBT: u64 = 5_000;

#[derive(Default)]
pub struct Seen {
    pub services: BTreeMap<App, Service>,
    /// When the last read of all services began that got an answer.
    pub read_at: u64,
    pub term: u64,
    /// When the cluster first listed its members.
    pub formed_at: Option<u64>,
    /// Whether the cluster has not taken the version of this release yet.
    pub has_last_releases_rules: bool,
    pub voters: Vec<u64>,
    pub members: Vec<u64>,
    pub calls: Vec<Call>,
    pub backup: Option<Vec<u8>>,
    /// What the judges have not looked at yet.
    pub news: Vec<News>,
    /// How many jobs of the clients are not done.
    pub open_jobs: usize,
}

/// One life of a service. A removal, a restore or another mode begins the next one.
pub struct Service {
    pub born_at: u64,
    /// Each with the time from which it is known to be in force.
    pub files: Vec<(u64, ServiceFile)>,
    pub verdict: pb::ServiceVerdict,
    pub switches: BTreeMap<u64, pb::Switch>,
    pub evidence: BTreeMap<u64, pb::Evidence>,
    pub polls: Vec<Poll>,
}

/// What one read said of a service. It was true at some moment between its two times.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Poll {
    pub asked: u64,
    pub answered: u64,
    pub term: u64,
    pub epoch: u64,
    pub primary: Option<Region>,
    pub up: Servers,
    pub down: Servers,
    pub drained: Servers,
    pub drained_servers: Servers,
    pub is_overloaded: bool,
    pub is_frozen: bool,
    pub is_deploying: bool,
    pub is_switching: bool,
    pub readiness: Readiness,
    /// The old and the new region of a rollout that has not ended.
    pub rollout: Option<(Region, Region)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    Protected,
    AtRisk,
    NotProtected,
}

pub struct Call {
    pub command: Command,
    pub sent_at: u64,
    pub answer: Option<(u64, Result<Answer, Status>)>,
}

#[derive(Debug)]
pub enum Answer {
    Done,
    Applied(Box<pb::PreviewServiceResponse>),
    /// With the rule by which `explain` had called it blocked, or its other reason.
    Switched {
        epoch: u64,
        blocked_by: Option<String>,
    },
    Json(String),
    Drained {
        plan: Vec<pb::DrainedService>,
        ttl: Option<u32>,
    },
    /// What would stop a switch.
    Drilled(Vec<pb::Finding>),
    Approved(u64),
    Skipped(u64, String),
}

pub enum News {
    Decision(App, u64),
    /// The place of the call.
    Answer(usize),
    Read {
        asked: u64,
        answered: u64,
        index: u64,
    },
    Members(pb::ListMembersResponse),
    Lease(Lease),
    Advice(super::adviser::Advice),
    /// The operator has read again after following advice, and that advice is gone.
    AdviceGone(App),
    /// The looks at one node, until its outputs agreed or the person gave up.
    Outputs(Vec<super::outputs::Outputs>),
    Export(Vec<u8>),
    Incidents(Vec<pb::GetIncidentResponse>),
}

#[derive(Debug, Clone, Copy)]
pub struct Lease {
    pub app: App,
    pub region: Region,
    pub is_for_writes: bool,
    pub asked: u64,
    pub answered: u64,
    /// `None`: it was refused.
    pub ends: Option<u64>,
}

impl Call {
    pub fn accepted(&self) -> Option<&Answer> {
        self.answer.as_ref()?.1.as_ref().ok()
    }

    /// A refusal has its reason and its message. Any other answer has all its fields.
    pub fn describe_answer(&self) -> String {
        match &self.answer {
            None => "no answer".to_owned(),
            Some((_, Ok(Answer::Json(json)))) => format!("accepted: {}", json.replace('"', "")),
            Some((_, Ok(answer))) => format!("accepted: {answer:?}"),
            Some((_, Err(status))) => match status.get_details_error_info() {
                Some(details) => format!("{}: {}", details.reason, status.message()),
                None => status.message().to_owned(),
            },
        }
    }

    pub fn is_refused(&self) -> bool {
        let codes = [
            Code::FailedPrecondition,
            Code::InvalidArgument,
            Code::NotFound,
            Code::Aborted,
        ];
        matches!(&self.answer, Some((_, Err(status))) if codes.contains(&status.code()))
    }

    pub fn is_invalid(&self) -> bool {
        matches!(&self.answer, Some((_, Err(status))) if status.code() == Code::InvalidArgument)
    }

    /// Whether it can have taken effect at this time or later.
    pub fn may_act_since(&self, then: u64) -> bool {
        // A change of members has several parts, and only the last may have been refused.
        (!self.is_refused() || self.command.changes_members()) && self.acts_until() >= then
    }

    /// The last moment at which it can begin to take effect.
    pub fn acts_until(&self) -> u64 {
        match &self.answer {
            None => u64::MAX,
            Some((at, Ok(_))) => *at,
            Some((at, Err(_))) => at + DOUBT,
        }
    }
}

impl Seen {
    /// Those that may have changed something.
    pub fn commands_since(&self, then: u64) -> impl Iterator<Item = &Command> {
        self.calls
            .iter()
            .filter(move |call| call.may_act_since(then))
            .map(|call| &call.command)
            .filter(|command| !matches!(command, Command::Drill(_)))
    }
}

impl Service {
    pub fn file(&self) -> &ServiceFile {
        &self.files[self.files.len() - 1].1
    }

    pub fn file_since(&self) -> u64 {
        self.files[self.files.len() - 1].0
    }

    pub fn poll(&self) -> Poll {
        self.polls[self.polls.len() - 1]
    }

    /// The last read that ended before this time, and all later ones.
    pub fn polls_since(&self, then: u64) -> &[Poll] {
        &self.polls[self
            .polls
            .partition_point(|poll| poll.answered < then)
            .saturating_sub(1)..]
    }

    /// The newest switch up to this epoch that has taken effect.
    pub fn in_effect(&self, epoch: u64) -> Option<&pb::Switch> {
        let mut switches = self.switches.range(..=epoch).map(|(_, switch)| switch);
        switches.rfind(|switch| {
            !switch.without_effect && switch.status() != pb::SwitchStatus::Simulated
        })
    }

    pub fn switches_since(&self, then: u64) -> impl Iterator<Item = &pb::Switch> {
        self.switches
            .values()
            .rev()
            .take_while(move |switch| time_of(switch.authorised_at) >= then)
    }

    /// Where a switch sends users, by the present file.
    pub fn traffic_of(&self, switch: &pb::Switch) -> Traffic {
        let dropped: Servers = switch
            .dropped_addresses
            .iter()
            .filter_map(|address| server_of(address))
            .collect();
        let servers = |region: &str| self.file().of(Region::named(region)) - dropped;
        let mut traffic = Traffic::default();
        for region in &switch.active_regions {
            traffic.add(servers(region), 100 - switch.share_percent);
        }
        if let Some(region) = &switch.share_to {
            traffic.add(servers(region), switch.share_percent);
        }
        traffic
    }
}

impl Poll {
    pub fn new(verdict: &pb::ServiceVerdict, term: u64, asked: u64, answered: u64) -> Self {
        let regions = |is_meant: fn(&pb::RegionVerdict) -> bool| {
            let meant = verdict.regions.iter().filter(|region| is_meant(region));
            meant
                .map(|region| Region::named(&region.region).servers())
                .collect()
        };
        let is_running = |rollout: &&pb::Rollout| {
            matches!(
                rollout.status(),
                pb::RolloutStatus::Running | pb::RolloutStatus::Paused
            )
        };
        Self {
            asked,
            answered,
            term,
            epoch: verdict.epoch,
            primary: verdict.active_region.as_deref().map(Region::named),
            up: regions(|region| region.verdict() == pb::Verdict::Up),
            down: regions(|region| region.verdict() == pb::Verdict::Down),
            drained: regions(|region| region.drained.is_some()),
            drained_servers: verdict
                .regions
                .iter()
                .flat_map(|region| region.drained_servers.keys())
                .filter_map(|address| server_of(address))
                .collect(),
            is_overloaded: verdict.overload.is_some(),
            is_frozen: verdict.frozen.is_some(),
            is_deploying: verdict.findings.iter().any(|found| found.kind == "deploy"),
            is_switching: matches!(verdict.phase(), pb::Phase::Authorised | pb::Phase::Written),
            readiness: match (&verdict.not_protected, &verdict.at_risk) {
                (Some(_), _) => Readiness::NotProtected,
                (None, Some(_)) => Readiness::AtRisk,
                (None, None) => Readiness::Protected,
            },
            rollout: verdict
                .rollout
                .as_ref()
                .filter(is_running)
                .map(|rollout| (Region::named(&rollout.from), Region::named(&rollout.to))),
        }
    }
}
