//! Asks single nodes whether they work as members, waits until they do, and changes who is a member.

use std::time::Duration;

use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::{Instant, sleep};

use super::host::Host;
use super::stopped;
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::context::Context;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_proto::v1::{self, ListMembersResponse, Member, MemberRole};
use quorate_rules::NodeId;

/// How long one node may take to answer.
const ANSWER: Duration = Duration::from_secs(5);
/// How long a node may take to start, and to catch up.
const RETURN: Duration = Duration::from_mins(2);
/// How long the other nodes may take to answer again after an election.
const SETTLE: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(200);

/// The cluster, as one person reaches it.
pub(super) struct Members(pub Context);

#[derive(Clone, Copy)]
pub(super) enum Membership {
    Learner,
    Voter,
    Removed,
}

/// What the nodes have answered about the members.
pub(super) struct Survey {
    context: Context,
    answers: Vec<ListMembersResponse>,
}

impl Survey {
    pub fn answers(&self) -> impl Iterator<Item = &ListMembersResponse> {
        self.answers.iter()
    }

    /// The members as the most advanced node knows them. A lost one may have returned, and know an older list.
    pub async fn members(&self) -> Result<ListMembersResponse, Failure> {
        match self
            .answers()
            .max_by_key(|answer| (answer.applied_index, answer.term))
        {
            Some(answer) => Ok(answer.clone()),
            // This says why nobody answers.
            None => {
                Session::new(self.context.clone())?
                    .call(Kind::Read, v1::ListMembersRequest {}, Admin::list_members)
                    .await
            }
        }
    }

    /// The cluster version, as the most advanced node of the newest release knows it.
    pub fn version(&self) -> Option<v1::ClusterVersion> {
        let answers = self.answers.iter();
        let (version, _) = answers
            .filter_map(|answer| Some((answer.version.as_ref()?, answer.applied_index)))
            .max_by_key(|(version, index)| (version.newest, *index))?;
        Some(version.clone())
    }
}

impl Members {
    pub fn session(&self) -> Result<Session, Failure> {
        Session::new(self.0.clone())
    }

    fn session_at(&self, address: &str) -> Result<Session, Failure> {
        Session::new(Context {
            nodes: vec![address.to_owned()],
            timeout: Some(ANSWER),
            ..self.0.clone()
        })
    }

    /// Asks every node once for the members.
    pub async fn survey(&self) -> Result<Survey, Failure> {
        let session = self.session()?;
        let answers = session
            .ask_all(v1::ListMembersRequest {}, Admin::list_members)
            .await;
        let answers = answers.into_iter();
        Ok(Survey {
            context: self.0.clone(),
            answers: answers.map(|(_, answer)| answer).collect(),
        })
    }

    pub async fn list(&self) -> Result<ListMembersResponse, Failure> {
        self.survey().await?.members().await
    }

    /// The version after a restart. The nodes need a moment to hear of each other's programs.
    pub async fn settled_version(&self) -> Result<Option<v1::ClusterVersion>, Failure> {
        let give_up_at = Instant::now() + ANSWER;
        loop {
            let version = self.survey().await?.version();
            let waits = version
                .as_ref()
                .is_some_and(|version| !version.waits_for.is_empty());
            if !waits || Instant::now() >= give_up_at {
                return Ok(version);
            }
            sleep(PAUSE).await;
        }
    }

    /// Whether the node itself has all that a quorum has committed.
    pub async fn check(&self, member: &Member) -> Result<(), Failure> {
        let request = v1::ListRevocationsRequest {
            consistency: v1::Consistency::Linearizable.into(),
        };
        let session = self.session_at(&member.address)?;
        let answer = session
            .call(Kind::Read, request, Admin::list_revocations)
            .await?;
        if answer
            .read
            .is_some_and(|read| read.answered_by == member.id)
        {
            Ok(())
        } else {
            Err(Failure::new(Exit::Unreachable, "it has not caught up"))
        }
    }

    async fn check_until(&self, member: &Member, max_wait: Duration) -> Result<(), Failure> {
        let give_up_at = Instant::now() + max_wait;
        loop {
            match self.check(member).await {
                Err(failure) if failure.exit != Exit::Forbidden && Instant::now() < give_up_at => {
                    sleep(PAUSE).await
                }
                checked => return checked,
            }
        }
    }

    /// Waits until the node on this machine works.
    pub async fn wait_for(
        &self,
        member: &Member,
        host: &Host,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        screen.progress(&format!(
            "{}: waiting until node {} has caught up",
            member.site, member.id
        ))?;
        let why = tokio::select! {
            checked = self.check_until(member, RETURN) => match checked {
                Ok(()) => return Ok(()),
                Err(why) => why,
            },
            () = stays_down(host) => stopped("it ends as soon as it is started"),
        };
        let mut failure = stopped(format!(
            "{}: node {} does not work: {}",
            member.site, member.id, why.message
        ));
        failure.more.attempts = why.more.attempts;
        Err(host.with_lines(failure, &host.text(&["log"]).await.unwrap_or_default()))
    }

    /// Waits until the node works with certificates that it has just got. Until then it may refuse ours, or we its own.
    pub async fn wait_for_trust(&self, member: &Member) -> Result<(), Failure> {
        let give_up_at = Instant::now() + SETTLE * 2;
        loop {
            match self.check(member).await {
                Ok(()) => return Ok(()),
                Err(_) if Instant::now() < give_up_at => sleep(PAUSE).await,
                Err(why) => {
                    let Member { id, site, .. } = member;
                    let mut failure = stopped(format!(
                        "{site}: node {id} does not work with its new certificates: {}",
                        why.message
                    ));
                    failure.more.attempts = why.more.attempts;
                    return Err(failure);
                }
            }
        }
    }

    /// Gives the nodes a moment to learn that a new member has caught up, so that `member list` says so at each.
    pub async fn let_all_know(&self, id: NodeId) -> Result<(), Failure> {
        let (session, give_up_at) = (self.session()?, Instant::now() + ANSWER);
        let is_behind =
            |member: &v1::MemberStatus| member.id == id && member.health() != v1::MemberHealth::Ok;
        while Instant::now() < give_up_at {
            let answers = session
                .ask_all(v1::ListMembersRequest {}, Admin::list_members)
                .await;
            if !answers
                .iter()
                .any(|(_, answer)| answer.members.iter().any(is_behind))
            {
                break;
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Allows for an election.
    pub async fn works(&self, member: &Member) -> Result<bool, Failure> {
        match self.check_until(member, ANSWER).await {
            Err(failure) if failure.exit == Exit::Forbidden => Err(failure),
            checked => Ok(checked.is_ok()),
        }
    }

    /// Whether the cluster has a majority, as far as these members show.
    pub async fn does_any_work(&self, members: &[Member]) -> bool {
        let checks = members
            .iter()
            .map(|member| self.check_until(member, SETTLE));
        let mut checks: FuturesUnordered<_> = checks.collect();
        while let Some(checked) = checks.next().await {
            if checked.is_ok() {
                return true;
            }
        }
        false
    }

    /// Needs no majority.
    pub async fn services(&self) -> Result<Vec<v1::AppliedService>, Failure> {
        let request = v1::ListServicesRequest {
            consistency: v1::Consistency::Stale.into(),
            service: String::new(),
        };
        Ok(self
            .session()?
            .call(Kind::Read, request, Admin::list_services)
            .await?
            .services)
    }

    /// Asks until the members show the change: its answer may be lost, or the change before it may not be complete.
    pub async fn make(&self, member: &Member, wanted: Membership) -> Result<(), Failure> {
        let (id, give_up_at) = (member.id, Instant::now() + SETTLE * 2);
        loop {
            let cluster = self.list().await?;
            let role = cluster
                .members
                .iter()
                .find(|it| it.id == id)
                .map(v1::MemberStatus::role);
            // The leader is asked first: another node may be silent, and a change is sent only once.
            let mut context = self.0.clone();
            if let Some(leader) = cluster
                .members
                .iter()
                .find(|it| Some(it.id) == cluster.leader)
            {
                context.nodes.retain(|address| *address != leader.address);
                context.nodes.insert(0, leader.address.clone());
            }
            let session = Session::new(context)?;
            let answer = match (wanted, role) {
                (Membership::Learner, Some(_))
                | (Membership::Voter, Some(MemberRole::Voter))
                | (Membership::Removed, None) => return Ok(()),
                (Membership::Learner, None) => {
                    let request = v1::AddMemberRequest {
                        member: Some(member.clone()),
                    };
                    session.call(Kind::Write, request, Admin::add_member).await
                }
                (Membership::Voter, _) => {
                    session
                        .call(
                            Kind::Write,
                            v1::PromoteMemberRequest { id },
                            Admin::promote_member,
                        )
                        .await
                }
                (Membership::Removed, _) => {
                    session
                        .call(
                            Kind::Write,
                            v1::RemoveMemberRequest { id },
                            Admin::remove_member,
                        )
                        .await
                }
            };
            match answer {
                Err(failure) if failure.exit != Exit::Forbidden && Instant::now() < give_up_at => {
                    sleep(PAUSE * 5).await
                }
                answer => return answer.map(drop),
            }
        }
    }

    /// The other voters that do not work, and the number of all other voters.
    async fn missing_beside(&self, member: &Member) -> Result<(Vec<Member>, usize), Failure> {
        let all = self.list().await?.members;
        let others = all
            .iter()
            .filter(|other| other.id != member.id && other.role() == MemberRole::Voter);
        let checked = others.map(async |other| {
            let other = Member {
                id: other.id,
                site: other.site.clone(),
                address: other.address.clone(),
            };
            self.check_until(&other, SETTLE).await.err().map(|_| other)
        });
        let checked = join_all(checked).await;
        let count = checked.len();
        Ok((checked.into_iter().flatten().collect(), count))
    }

    pub async fn require_majority_without(&self, member: &Member) -> Result<(), Failure> {
        let (missing, count) = self.missing_beside(member).await?;
        if missing.len() * 2 < count {
            return Ok(());
        }
        let why = format!(
            "without {}, only {} of {count} nodes work, which is no majority",
            member.site,
            count - missing.len()
        );
        Err(Failure::new(Exit::Refused, why)
            .hint("start the nodes that are down, and run the command again"))
    }

    /// Refuses to restart a working node while another voter is missing: the cluster could lose its quorum.
    pub async fn require_others(&self, member: &Member) -> Result<(), Failure> {
        let Some(missing) = self.missing_beside(member).await?.0.into_iter().next() else {
            return Ok(());
        };
        // One failed question is no proof: there may be an election.
        if self.check_until(member, SETTLE).await.is_err() {
            return Ok(());
        }
        let why = format!(
            "{} is not restarted, because node {} ({}) does not work: the cluster could lose its quorum",
            member.site, missing.id, missing.site
        );
        Err(Failure::new(Exit::Refused, why)
            .hint("start that node, or put another in its place with `quoratectl cluster replace LOST SITE=SSH`"))
    }
}

/// Returns once systemd has had no running node for some seconds.
async fn stays_down(host: &Host) {
    let mut misses = 0;
    while misses < 3 {
        sleep(Duration::from_secs(2)).await;
        let is_alive = host.step(&["is_alive"]).await.is_ok();
        misses = if is_alive { 0 } else { misses + 1 };
    }
}
