//! `quoratectl member`: forms the cluster, changes its members and its leader.

use std::collections::BTreeMap;
use std::str::FromStr;

use clap::Subcommand;
use serde_json::json;
use tokio::time::timeout;

use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::lease_holders::{Databases, LOOKUP_TIMEOUT};
use quorate_client::output::{Screen, printable, table};
use quorate_client::version::describe_version;
use quorate_proto::rfc3339;
use quorate_proto::v1::{self, ListMembersResponse, MemberHealth, MemberRole, MemberStatus};
use quorate_rules::{Site, is_host_and_port};

/// What a person may do with a node that knows no members.
const NO_MEMBERS: &str = "This node is in no cluster yet. `quoratectl member init ID=SITE@HOST:PORT` forms a new one. To join one that exists, the node needs an id \
     that was never used there: see `quoratectl member add --help`.\n";

/// `ID=SITE@HOST:PORT`.
#[derive(Debug, Clone)]
pub struct MemberArgument(v1::Member);

impl FromStr for MemberArgument {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text
            .split_once('=')
            .and_then(|(id, rest)| Some((id, rest.split_once('@')?)));
        let Some((id, (site, address))) = parts else {
            return Err("use ID=SITE@HOST:PORT, such as 1=paris@192.0.2.1:7700".into());
        };
        let id = id
            .parse()
            .ok()
            .filter(|id| *id > 0)
            .ok_or(format!("`{id}` is not a member id: use a number from 1"))?;
        let site: Site = site.parse().map_err(|error| format!("{error}"))?;
        if !is_host_and_port(address) {
            return Err(format!("`{address}` is not HOST:PORT"));
        }
        Ok(Self(v1::Member {
            id,
            site: site.to_string(),
            address: address.to_owned(),
        }))
    }
}

/// The commands.
#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  quoratectl member list")]
pub enum Command {
    /// Forms a new cluster; all nodes must be running and empty
    #[command(after_help = "Examples:\n  quoratectl member init \
        1=paris@192.0.2.1:7700 2=oslo@192.0.2.2:7700 3=rome@192.0.2.3:7700")]
    Init {
        /// The voters, with the node that you ask among them
        #[arg(value_name = "ID=SITE@HOST:PORT", required = true)]
        members: Vec<MemberArgument>,
    },
    /// The members, who leads, and what is wrong with a member
    #[command(after_help = "Examples:\n  quoratectl member list")]
    List,
    /// Adds a learner, which replicates but does not vote
    #[command(after_help = "Examples:\n  quoratectl member add 4=berlin@192.0.2.4:7700")]
    Add {
        /// The new member
        #[arg(value_name = "ID=SITE@HOST:PORT")]
        member: MemberArgument,
    },
    /// Makes a learner a voter once it has caught up
    #[command(after_help = "Examples:\n  quoratectl member promote 4")]
    Promote {
        /// The learner
        id: u64,
    },
    /// Removes a member
    #[command(after_help = "Examples:\n  quoratectl member remove 3")]
    Remove {
        /// The member
        id: u64,
    },
    /// Replaces a member that lost its store by one with a new id
    #[command(after_help = "Examples:\n  quoratectl member replace 3 4=rome@192.0.2.3:7700")]
    Replace {
        /// The member that lost its store
        old: u64,
        /// The new member; an id is never used again
        #[arg(value_name = "ID=SITE@HOST:PORT")]
        new: MemberArgument,
    },
    /// Makes a voter the leader
    #[command(after_help = "Examples:\n  quoratectl member lead 2")]
    Lead {
        /// The voter
        id: u64,
        /// Also if it cannot write to a provider
        #[arg(long)]
        force: bool,
    },
}

pub async fn run(
    command: Command,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    // `add` makes a learner. The warning must come before it is promoted.
    let learner = match &command {
        Command::Add { member } => Some(member.0.id),
        _ => None,
    };
    // Afterwards the node that is asked may be the one that was removed.
    let departure = match &command {
        Command::Remove { id } | Command::Replace { old: id, .. } => Some(tokio::join!(
            address_of(*id, session),
            Databases::ask(session)
        )),
        _ => None,
    };
    let answer = match command {
        Command::Init { members } => return init(members, session, screen).await,
        Command::List => return list(session, screen).await,
        Command::Lead { id, force } => return lead(id, force, session, screen).await,
        Command::Add { member } => {
            let request = v1::AddMemberRequest {
                member: Some(member.0),
            };
            session
                .call(Kind::Write, request, Admin::add_member)
                .await?
        }
        Command::Promote { id } => {
            session
                .call(
                    Kind::Write,
                    v1::PromoteMemberRequest { id },
                    Admin::promote_member,
                )
                .await?
        }
        Command::Remove { id } => {
            session
                .call(
                    Kind::Write,
                    v1::RemoveMemberRequest { id },
                    Admin::remove_member,
                )
                .await?
        }
        Command::Replace { old, new } => {
            let request = v1::ReplaceMemberRequest {
                old_id: old,
                member: Some(new.0),
            };
            session
                .call(Kind::Write, request, Admin::replace_member)
                .await?
        }
    };
    let voters = answer
        .members
        .iter()
        .filter(|member| member.role() == MemberRole::Voter || Some(member.id) == learner);
    warn_of_shared_sites(voters.map(|member| (member.id, &member.site)), screen);
    if let Some((address, databases)) = departure {
        if answer
            .members
            .iter()
            .all(|member| member.address != address)
        {
            match databases.warning_of_lost_address(&address) {
                Some(warning) => screen.warn(warning),
                None => screen.progress(&format!("jobs that ask only {address} for their lease stop: give them the present members"))?,
            }
        }
        if let Some(warning) = databases.warning_of_few_voters(&answer.members) {
            screen.warn(warning);
        }
    }
    screen.answer(&answer, |answer| members(&answer.members))
}

/// For a warning, so the id must do if no node tells the address.
async fn address_of(id: u64, session: &Session) -> String {
    let call = session.call(Kind::Read, v1::ListMembersRequest {}, Admin::list_members);
    let list = timeout(LOOKUP_TIMEOUT, call)
        .await
        .ok()
        .and_then(Result::ok);
    let member = list.and_then(|list| list.members.into_iter().find(|member| member.id == id));
    member.map_or_else(|| format!("node {id}"), |member| member.address)
}

/// Warns of each site that has more than one of these voters.
fn warn_of_shared_sites<'m>(
    voters: impl Iterator<Item = (u64, &'m String)>,
    screen: &mut Screen<'_>,
) {
    let mut by_site = BTreeMap::<_, Vec<_>>::new();
    for (id, site) in voters {
        by_site.entry(site).or_default().push(id.to_string());
    }
    for (site, ids) in by_site {
        if ids.len() > 1 {
            screen.warn(format!(
                "the nodes {} share the site {site}: as voters they have one opinion of a region together, and an outage of the \
                 site takes all of them. Give each voter a site of its own",
                ids.join(", ")
            ));
        }
    }
}

async fn init(
    members: Vec<MemberArgument>,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let members: Vec<_> = members.into_iter().map(|member| member.0).collect();
    let count = members.len();
    // Two clusters of one name would move the same records against each other.
    let asked = session
        .ask_all(v1::ListMembersRequest {}, Admin::list_members)
        .await;
    if let Some((node, known)) = asked.iter().find(|(_, known)| !known.members.is_empty()) {
        let (cluster, count) = (printable(&known.cluster), known.members.len());
        let why = format!(
            "the cluster is initialised already: {node} is in cluster {cluster} with {count} members"
        );
        let hint = "add a node to it with `quoratectl member add ID=SITE@HOST:PORT`, or with `member replace` in the place of a lost one";
        return Err(Failure::new(Exit::Refused, why)
            .reason("ALREADY_INITIALISED")
            .hint(hint));
    }
    session
        .call(
            Kind::Write,
            v1::InitClusterRequest {
                members: members.clone(),
            },
            Admin::init_cluster,
        )
        .await?;
    warn_of_shared_sites(
        members.iter().map(|member| (member.id, &member.site)),
        screen,
    );
    screen.answer(&json!({ "voters": count }), |_| {
        format!("the cluster is formed, {count} voters\n")
    })
}

async fn list(session: &Session, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let answer = session
        .call(Kind::Read, v1::ListMembersRequest {}, Admin::list_members)
        .await?;
    screen.answer(&answer, describe)
}

async fn lead(
    id: u64,
    force: bool,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let request = v1::TransferLeadershipRequest { to: id, force };
    let answer = session
        .call(Kind::Write, request, Admin::transfer_leadership)
        .await?;
    screen.answer(&answer, |answer| format!("node {} leads\n", answer.leader))
}

fn describe(answer: &ListMembersResponse) -> String {
    let ListMembersResponse {
        cluster,
        term,
        applied_index,
        last_log_index,
        answered_by,
        ..
    } = answer;
    let voters: Vec<_> = answer
        .members
        .iter()
        .filter(|member| member.role() == MemberRole::Voter)
        .collect();
    let absent = |member: &&&MemberStatus| {
        matches!(
            member.health(),
            MemberHealth::Silent | MemberHealth::Refused | MemberHealth::Stalled
        )
    };
    let present = voters.len() - voters.iter().filter(absent).count();
    let leader = match answer.leader {
        Some(leader) if present * 2 <= voters.len() => format!(
            "node {leader} leads, with {present} of {} voters: nothing can switch",
            voters.len()
        ),
        Some(leader) => format!("node {leader} leads"),
        None if present * 2 <= voters.len() && !voters.is_empty() => {
            format!(
                "no leader, with {present} of {} voters: nothing can switch until more nodes run",
                voters.len()
            )
        }
        None => "no leader known".to_owned(),
    };
    let is_member = answer.members.is_empty()
        || answer
            .members
            .iter()
            .any(|member| member.id == *answered_by);
    let advice = if answer.members.is_empty() {
        NO_MEMBERS
    } else {
        ""
    };
    let outsider = if is_member {
        ""
    } else {
        ", which is not a member any more: ask another node"
    };
    let version = describe_version(answer.version.as_ref());
    format!(
        "cluster {cluster}: {leader}, term {term}, applied {applied_index} of {last_log_index}, as node {answered_by} sees it\
         {outsider}\n\n{}{version}{advice}",
        members(&answer.members)
    )
}

fn members(members: &[MemberStatus]) -> String {
    let row = |member: &MemberStatus| {
        let role = if member.leader {
            "leader".into()
        } else {
            member.role().to_string()
        };
        [
            member.id.to_string(),
            member.site.clone(),
            member.address.clone(),
            role,
            member.health().to_string(),
            member
                .applied_index
                .map(|index| index.to_string())
                .unwrap_or_default(),
            member.release.clone(),
        ]
    };
    let mut text = table(
        [
            "ID", "SITE", "ADDRESS", "ROLE", "HEALTH", "APPLIED", "RELEASE",
        ],
        members.iter().map(row),
    );
    let voters = members
        .iter()
        .filter(|member| member.role() == MemberRole::Voter)
        .count();
    if (1..3).contains(&voters) {
        text += &format!(
            "with {voters} of 3 voters, nothing switches once a node fails: add nodes with `quoratectl member add ID=SITE@HOST:PORT`, then `member promote`\n"
        );
    }
    for member in members {
        if member.role() == MemberRole::Learner && member.health() == MemberHealth::Ok {
            text += &format!(
                "node {} does not vote yet: `quoratectl member promote {0}`\n",
                member.id
            );
        }
        if !member.problem.is_empty() {
            text += &format!("{}\n", printable(&member.problem));
        }
        for warning in &member.warnings {
            text += &format!("{}\n", printable(warning));
        }
        for error in &member.write_errors {
            text += &format!("node {} cannot write {}\n", member.id, printable(error));
        }
        if let Some(expires) = member.certificate_expires.as_ref().and_then(rfc3339) {
            let id = member.id;
            text += &format!(
                "the certificate of node {id} expires at {expires}: renew it with `quoratectl cluster apply`\n"
            );
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_no_member_any_more_says_so() {
        let member = |id| MemberStatus {
            id,
            site: "rome".into(),
            ..Default::default()
        };
        let text = |answered_by| {
            describe(&ListMembersResponse {
                answered_by,
                members: vec![member(1), member(3)],
                ..Default::default()
            })
        };
        assert!(
            text(2)
                .contains("as node 2 sees it, which is not a member any more: ask another node\n"),
            "{}",
            text(2)
        );
        assert!(!text(3).contains("not a member"), "{}", text(3));
    }

    #[test]
    fn members_are_checked_before_anything_is_sent() {
        let member = "3=rome@[2001:db8::3]:7700"
            .parse::<MemberArgument>()
            .unwrap()
            .0;
        assert_eq!(
            (member.id, &*member.site, &*member.address),
            (3, "rome", "[2001:db8::3]:7700")
        );
        for bad in [
            "",
            "1",
            "1=rome",
            "0=rome@h:1",
            "x=rome@h:1",
            "1=Rome@h:1",
            "1=rome@h",
            "1=rome@:1",
            "1=rome@h:0",
        ] {
            assert!(bad.parse::<MemberArgument>().is_err(), "{bad}");
        }
    }
}
