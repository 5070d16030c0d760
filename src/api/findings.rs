//! The findings of the whole cluster: those of the log, and what this node knows of its peers.

use crate::standing::Standing;
use quorate_proto::v1::{ListMembersResponse, MemberHealth, MemberRole, MemberStatus};
use quorate_rules::Topic;
use quorate_telling::{Advice, ClusterState, Finding, FindingKind, Pointer};

/// The worst first.
pub fn of_cluster(
    state: &ClusterState,
    members: &ListMembersResponse,
    standing: &Standing,
) -> Vec<Finding> {
    let mut findings = match standing {
        Standing::Retired(why) => {
            return vec![Finding::new(
                FindingKind::RETIRED,
                None,
                "",
                why.to_string(),
            )];
        }
        Standing::Current if members.leader.is_some() => of_members(members),
        Standing::Current | Standing::Stale => vec![no_leader(members)],
    };
    // A silent node may have been blind before.
    for finding in state
        .cluster_findings()
        .into_iter()
        .chain(state.findings_of_leader())
    {
        if findings.iter().all(|known| known.key() != finding.key()) {
            findings.push(finding);
        }
    }
    Finding::sort(&mut findings);
    findings
}

/// What is wrong with single nodes.
pub fn of_members(members: &ListMembersResponse) -> Vec<Finding> {
    let is_provider_at_fault = is_provider_at_fault(members);
    let found = members
        .members
        .iter()
        .flat_map(|member| [ill_health(member, is_provider_at_fault), expiry(member)]);
    found.flatten().collect()
}

/// Whether all nodes work, and all fail to write the same record or table. Each error begins with its name.
pub(crate) fn is_provider_at_fault(list: &ListMembersResponse) -> bool {
    let [first, others @ ..] = list.members.as_slice() else {
        return false;
    };
    let subject = |member: &MemberStatus| {
        let error = member
            .write_errors
            .first()
            .filter(|_| member.health() == MemberHealth::Ok)?;
        Some(error.split_once(": ")?.0.to_owned())
    };
    let of_first = subject(first);
    of_first.is_some()
        && !others.is_empty()
        && others.iter().all(|other| subject(other) == of_first)
}

/// Whether this node's disk hangs, while the others can form a quorum without it.
pub(crate) fn is_own_disk_at_fault(members: &ListMembersResponse) -> bool {
    matches!(Lack::of(members), Lack::OwnDisk(_))
}

fn ill_health(member: &MemberStatus, is_provider_at_fault: bool) -> Option<Finding> {
    let topic = Topic::Node(member.id);
    Some(match member.health() {
        MemberHealth::Ok if member.write_errors.is_empty() && !member.warnings.is_empty() => {
            Finding::about(topic, member.warnings.join("; ")).with_command(Advice::MemberList)
        }
        MemberHealth::Ok | MemberHealth::Unspecified => {
            let error = member.write_errors.first()?.clone();
            let node = format!("node {} ({})", member.id, member.site);
            let text = if is_provider_at_fault {
                format!("the provider or its key fails for every node, so {node} cannot write")
            } else {
                format!("{node} cannot write")
            };
            let mut finding = Finding::about(topic, text)
                .because([&[error], &member.warnings[..]].concat().join("; "))
                .with_command(Advice::CheckProviders);
            finding.is_providers_fault = is_provider_at_fault;
            finding
        }
        _ => Finding::about(topic, &member.problem).with_command(Advice::MemberList),
    })
}

fn expiry(member: &MemberStatus) -> Option<Finding> {
    member.certificate_expires?;
    let pointer = Pointer::after(',', &Advice::MemberList);
    let text = format!(
        "the certificate of node {} ({}) expires soon: renew it with `quoratectl cluster apply`{pointer}",
        member.id, member.site
    );
    Some(
        Finding::about(Topic::Certificate(member.id), text)
            .pointing([pointer])
            .with_command(Advice::MemberList),
    )
}

fn no_leader(members: &ListMembersResponse) -> Finding {
    let lack = Lack::of(members);
    Finding::new(FindingKind::NO_LEADER, None, "", lack.headline())
        .because(lack.cause())
        .with_command(Advice::MemberList)
}

/// Why this node has no leader that can commit.
pub fn what_is_missing(members: &ListMembersResponse) -> String {
    Lack::of(members).cause()
}

/// What keeps this node from having a leader that can commit.
enum Lack<'a> {
    Cluster,
    Connections {
        voters: usize,
        connected: usize,
    },
    Disks {
        voters: usize,
        unfit: Vec<&'a MemberStatus>,
    },
    OwnDisk(&'a MemberStatus),
    Election,
    Leader {
        absent: Vec<&'a MemberStatus>,
    },
}

impl<'a> Lack<'a> {
    fn of(list: &'a ListMembersResponse) -> Self {
        let mut voters = 0;
        let mut absent = vec![];
        let mut stalled = vec![];
        for member in &list.members {
            if member.role() != MemberRole::Voter {
                continue;
            }
            voters += 1;
            match member.health() {
                MemberHealth::Silent | MemberHealth::Refused => absent.push(member),
                MemberHealth::Stalled => stalled.push(member),
                _ => {}
            }
        }
        let connected = voters - absent.len();
        let storing = connected - stalled.len();

        if voters == 0 {
            Self::Cluster
        } else if connected < majority(voters) {
            Self::Connections { voters, connected }
        } else if storing < majority(voters) {
            let unfit = [stalled, absent].concat();
            Self::Disks { voters, unfit }
        } else if let Some(own) = stalled.iter().find(|member| member.id == list.answered_by) {
            Self::OwnDisk(own)
        } else if absent.is_empty() {
            Self::Election
        } else {
            Self::Leader { absent }
        }
    }

    fn headline(&self) -> &'static str {
        match self {
            Self::Cluster => "this node is in no cluster yet",
            Self::Connections { .. } | Self::Disks { .. } => "no quorum",
            Self::OwnDisk(_) => "this node follows no leader",
            Self::Election | Self::Leader { .. } => "no leader",
        }
    }

    fn cause(&self) -> String {
        match self {
            Self::Cluster => {
                "run `quoratectl member init ID=SITE@HOST:PORT` for a new cluster, or `quoratectl member add ID=SITE@HOST:PORT` at the nodes of an existing one".to_owned()
            }
            Self::Connections { voters, connected } => format!(
                "this node reaches {connected} of {voters} voting nodes, itself included, and {} are needed. \
                 Nothing switches, and DNS stays as it is. Start the other nodes, or repair the network between them",
                majority(*voters)
            ),
            Self::Disks { voters, unfit } => format!(
                "{} of {voters} voting nodes answer and can store, and {} are needed, so nothing switches: {}",
                voters - unfit.len(),
                majority(*voters),
                brief_problems(unfit)
            ),
            Self::OwnDisk(own) => format!("{}. Ask another node", brief_problem(own)),
            Self::Election => "an election is under way. Nothing switches until it ends".to_owned(),
            Self::Leader { absent } => format!(
                "this node reaches a majority, but no leader. If that lasts, the others do not reach each other, or follow a node \
                 that this one does not reach: {}",
                brief_problems(absent)
            ),
        }
    }
}

fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

fn brief_problems(members: &[&MemberStatus]) -> String {
    let problems: Vec<_> = members.iter().copied().map(brief_problem).collect();
    problems.join(", and ")
}

fn brief_problem(member: &MemberStatus) -> String {
    let problem = match member.health() {
        MemberHealth::Stalled => "cannot store, because its disk hangs",
        MemberHealth::Refused => "is refused",
        _ => "does not answer",
    };
    format!("node {} ({}) {problem}", member.id, member.site)
}
