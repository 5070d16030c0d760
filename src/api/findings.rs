//! The findings of the whole cluster: those of the log, and what this node knows of its peers.

use crate::grpc::Standing;
use quorate_core::{Finding, FindingKind, State, Topic};
use quorate_proto::v1::{ListMembersResponse, MemberHealth, MemberRole, MemberStatus};

/// The worst first.
pub fn of_cluster(
    state: &State,
    members: &ListMembersResponse,
    standing: &Standing,
) -> Vec<Finding> {
    let mut findings = match standing {
        Standing::Retired(why) => {
            return vec![Finding::new(
                FindingKind::Retired,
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
    let found = members
        .members
        .iter()
        .flat_map(|it| [ill_health(it), expiry(it)]);
    found.flatten().collect()
}

fn ill_health(member: &MemberStatus) -> Option<Finding> {
    let topic = Topic::Node(member.id);
    Some(match member.health() {
        MemberHealth::Ok | MemberHealth::Unspecified => {
            let error = member.write_errors.first()?.clone();
            Finding::about(topic, format!("node {} cannot write", member.id))
                .because(error)
                .with_command("provider check")
        }
        _ => Finding::about(topic, &member.problem).with_command("member list"),
    })
}

fn expiry(member: &MemberStatus) -> Option<Finding> {
    member.certificate_expires?;
    let text = format!(
        "the certificate of node {} expires soon: renew it with `quoratectl pki renew DIR`, see `quoratectl member list`",
        member.id
    );
    Some(Finding::about(Topic::Certificate(member.id), text).with_command("member list"))
}

fn no_leader(members: &ListMembersResponse) -> Finding {
    let (text, cause) = lack(members);
    Finding::new(FindingKind::NoLeader, None, "", text)
        .because(cause)
        .with_command("member list")
}

/// Why this node has no leader that can commit.
pub fn what_is_missing(members: &ListMembersResponse) -> String {
    lack(members).1
}

/// What this node lacks, and why.
fn lack(members: &ListMembersResponse) -> (&'static str, String) {
    let voters = || {
        let all = members.members.iter();
        all.filter(|it| it.role() == MemberRole::Voter)
    };
    let with = |healths: &[MemberHealth]| -> Vec<_> {
        let found = voters().filter(|it| healths.contains(&it.health()));
        found.collect()
    };
    let absent = with(&[MemberHealth::Silent, MemberHealth::Refused]);
    let stalled = with(&[MemberHealth::Stalled]);
    let problems = |of: &[&MemberStatus]| {
        let problems: Vec<_> = of.iter().copied().map(brief_problem).collect();
        problems.join(", and ")
    };
    let all = voters().count();
    let (connected, needed) = (all - absent.len(), all / 2 + 1);
    let storing = connected - stalled.len();

    if all == 0 {
        (
            "this node is in no cluster yet",
            "run `quoratectl member init` for a new cluster, or `quoratectl member add` at the nodes of an existing one".to_owned(),
        )
    } else if connected < needed {
        (
            "no quorum",
            format!(
                "this node reaches {connected} of {all} voting nodes, itself included, and {needed} are needed. \
                 Nothing switches, and DNS stays as it is. Start the other nodes, or repair the network between them"
            ),
        )
    } else if storing < needed {
        let problems = problems(&[stalled, absent].concat());
        (
            "no quorum",
            format!(
                "{storing} of {all} voting nodes answer and can store, and {needed} are needed, so nothing switches: {problems}"
            ),
        )
    } else if let Some(own) = stalled.iter().find(|it| it.id == members.answered_by) {
        (
            "this node follows no leader",
            format!("{}. Ask another node", brief_problem(own)),
        )
    } else if absent.is_empty() {
        (
            "no leader",
            "an election is under way. Nothing switches until it ends".to_owned(),
        )
    } else {
        (
            "no leader",
            format!(
                "this node reaches a majority, but no leader. If that lasts, the others do not reach each other, or follow a node \
                 that this one does not reach: {}",
                problems(&absent)
            ),
        )
    }
}

fn brief_problem(member: &MemberStatus) -> String {
    let problem = match member.health() {
        MemberHealth::Stalled => "cannot store, because its disk hangs",
        MemberHealth::Refused => "is refused",
        _ => "does not answer",
    };
    format!("node {} ({}) {problem}", member.id, member.site)
}
