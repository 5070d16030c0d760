//! `quoratectl cluster apply`: checks the plan on each machine, shows it, and has it carried out.

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use super::certificates::{self, Delivery, Holders};
use super::file::{self, ClusterFile, Machine};
use super::full_stop::{self, FullStop};
use super::host::Host;
use super::inventory::{Inventory, Node};
use super::members::Members;
use super::new_ca::Outcome;
use super::plan::{self, Change, Effect, Vote};
use super::programs::Catalog;
use super::rolling::{Absentee, Leaver, Rolling, Route, Turn};
use super::secret_files::SecretFiles;
use super::servers::{self, Access};
use super::warnings::warn;
use super::{agree_on, check, http_port, last_release, machines, new_ca, turns};
use quorate_client::access_file;
use quorate_client::connect::Options;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_client::revocations::KeptRevocations;
use quorate_client::version::describe_version;
use quorate_proto::v1::ListMembersResponse;
use quorate_rules::NodeId;

#[derive(Debug, Default, Args)]
#[command(
    after_help = "Examples:\n  quoratectl cluster apply cluster.toml --dry-run\n  quoratectl cluster apply cluster.toml"
)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a flag of the command"
)]
pub struct Arguments {
    /// The cluster file, from `cluster create` or `cluster export`
    #[arg(default_value = file::NAME)]
    pub(super) file: PathBuf,
    /// Check the file on every machine and show the plan, but change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    /// With --dry-run: exit with 13 if anything would change
    #[arg(long, requires = "dry_run")]
    pub(super) exit_code: bool,
    /// Also replace files that were edited by hand on a machine
    #[arg(long)]
    pub(super) overwrite: bool,
    /// Also replace the CA. The old one stays until every watchdog and job has the new one
    #[arg(long)]
    pub(super) replace_ca: bool,
    /// A holder of leases for which the new CA does not wait
    #[arg(long, value_name = "NAME")]
    pub(super) without: Vec<String>,
    /// Do not ask whether the plan is right
    #[arg(long, short)]
    pub(super) yes: bool,
}

#[derive(Serialize)]
pub(super) struct Applied {
    cluster: String,
    dry_run: bool,
    changes: Vec<NodeChange>,
    /// Certificates, and the files of servers.
    deliveries: Vec<Delivery>,
    /// Whether all nodes stop together.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    stops_all_nodes: bool,
    /// What an upgrade pauses and moves, for people.
    #[serde(skip_serializing_if = "String::is_empty")]
    effects: String,
}

impl Applied {
    fn changes_anything(&self) -> bool {
        !self.changes.is_empty() || !self.deliveries.is_empty()
    }
}

#[derive(Serialize)]
struct NodeChange {
    id: NodeId,
    site: String,
    #[serde(flatten)]
    change: Change,
}

pub(super) async fn run(
    arguments: Arguments,
    connection: &Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let file = ClusterFile::load(&arguments.file)?;
    let secrets = SecretFiles::near(&arguments.file, file.secret_files());
    if arguments.dry_run {
        secrets.warn(screen).await;
    } else {
        secrets.ignore(screen).await?;
    }
    let mut context = connection.context()?;
    let inventory = Inventory::for_cluster(&context, &file.name)?;
    let _lock = inventory.lock()?;
    let _borrowed = certificates::renew_own(&mut context, &inventory, arguments.dry_run, screen)?;
    let mut rolling = Rolling {
        members: Members(context),
        inventory,
        context_file: connection.file(),
    };
    let (applied, text) = converge(&arguments, &mut rolling, screen).await?;
    if !arguments.dry_run && rolling.inventory.has_ca() {
        let mut kept = KeptRevocations::beside(&rolling.inventory.ca_file())?;
        kept.add_those_of_cluster(&rolling.members.session()?)
            .await?;
        access_file::write_all(&rolling.inventory.directory, &rolling.members.0.nodes)?;
    }
    screen.answer(&applied, |_| text)?;
    let differs = arguments.exit_code && applied.changes_anything();
    Ok(if differs { Exit::Differs } else { Exit::Done })
}

/// Makes the machines match the file. Returns what it has done, also in words.
pub(super) async fn converge(
    arguments: &Arguments,
    rolling: &mut Rolling,
    screen: &mut Screen<'_>,
) -> Result<(Applied, String), Failure> {
    let mut file = ClusterFile::load(&arguments.file)?;
    let (cluster, nodes, hosts) = look(&file, arguments, rolling, screen).await?;
    let (servers, absent_servers) = servers::connect(&file, screen).await?;
    let has_jobs = file.opens_http_port();
    let lists = file.servers().into_iter();
    rolling.inventory.servers = lists
        .filter(|(_, list)| !list.is_empty())
        .map(|(duty, list)| (duty.key().to_owned(), list.to_vec()))
        .collect();
    let urls = file.machines.iter().zip(&nodes);
    let urls = urls
        .map(|(machine, node)| http_port::url(node, &machine.wanted.settings))
        .collect();

    let all = file.machines.drain(..).zip(nodes).zip(hosts);
    let (present, absentees) = sort_out(all.collect(), rolling, screen).await?;
    let mut catalog = Catalog::new()?;
    let turns = turns::plan(present, has_jobs, &cluster, rolling, &mut catalog, screen).await?;
    let mut access = None;
    if has_jobs {
        let token = http_port::token(&turns).await?;
        access = Some(Access { urls, token });
    }
    let run = Run {
        arguments,
        leavers: turns::leavers(&turns, &absentees, &cluster, rolling, screen).await?,
        cluster,
        holders: Holders {
            turns: &turns,
            servers: &servers,
            access,
        },
        absentees,
        absent_servers,
    };
    let done = Box::pin(run.apply(rolling, &mut catalog, screen)).await;
    machines::clean(turns.iter().map(|turn| &turn.host)).await;
    done
}

type Tried = Result<Host, Failure>;

/// The members, and the node and machine of each entry of the file. Expired certificates are mended on the way, and nodes that
/// an upgrade has left stopped are started.
async fn look(
    file: &ClusterFile,
    arguments: &Arguments,
    rolling: &Rolling,
    screen: &mut Screen<'_>,
) -> Result<(ListMembersResponse, Vec<Node>, Vec<Tried>), Failure> {
    let Rolling {
        members, inventory, ..
    } = rolling;
    let ask = async || {
        let cluster = members.list().await?;
        inventory.require_name(&cluster.cluster)?;
        Ok::<_, Failure>((turns::nodes(file, &cluster, inventory).await?, cluster))
    };
    let may_mend = |failure: &Failure| match failure.exit {
        Exit::Forbidden => inventory.has_ca(),
        exit => exit == Exit::Unreachable,
    };
    let mut answer = match ask().await {
        Err(failure) if !may_mend(&failure) => return Err(failure),
        answer => answer,
    };
    let all = || file.machines.iter().map(|it| (&it.site, it.ssh.as_str()));
    let mut hosts = machines::try_each(all(), screen).await?;
    let choices = (arguments.dry_run, arguments.yes);

    let is_shut_out = matches!(&answer, Err(failure) if failure.exit == Exit::Forbidden);
    let tried = file.machines.iter().zip(&hosts);
    let reached = tried.filter_map(|(machine, host)| Some((machine, host.as_ref().ok()?)));
    let reached: Vec<_> = reached.collect();
    if !is_shut_out
        && Box::pin(full_stop::resume(
            &reached, &file.name, members, choices, screen,
        ))
        .await?
    {
        answer = ask().await;
        hosts = machines::try_each(all(), screen).await?;
    }
    if !is_shut_out {
        answer = Ok(answer?);
    }

    let reached: Vec<_> = hosts.iter().flatten().collect();
    if certificates::rescue(&reached, is_shut_out, inventory, choices, screen).await? {
        for node in &inventory.nodes {
            // One that stays down is named in the plan.
            let _ = members.wait_for_trust(&node.member()).await;
        }
        answer = ask().await;
        hosts = machines::try_each(all(), screen).await?;
    }
    let (nodes, cluster) = answer?;
    Ok((cluster, nodes, hosts))
}

/// A member that ssh does not reach must not keep a new key from the others.
async fn sort_out(
    all: Vec<((Machine, Node), Tried)>,
    rolling: &Rolling,
    screen: &mut Screen<'_>,
) -> Result<(Vec<(Machine, Node, Host)>, Vec<Absentee>), Failure> {
    let is_any_reached = all.iter().any(|(_, host)| host.is_ok());
    let (mut needed, mut hosts, mut absentees) = (vec![], vec![], vec![]);
    for ((machine, node), host) in all {
        match host {
            Err(failure)
                if failure.exit == Exit::Unreachable && node.may_have_voted && is_any_reached =>
            {
                screen.warn(failure.message);
                let is_working = rolling.members.works(&node.member()).await?;
                absentees.push(Absentee { node, is_working });
            }
            host => {
                needed.push((machine, node));
                hosts.push(host);
            }
        }
    }
    let hosts = machines::require_all(hosts, screen)?;
    let present = needed.into_iter().zip(hosts);
    let present = present.map(|((machine, node), host)| (machine, node, host));
    Ok((present.collect(), absentees))
}

/// One run of the command, once it has seen the machines.
struct Run<'a> {
    arguments: &'a Arguments,
    cluster: ListMembersResponse,
    holders: Holders<'a>,
    leavers: Vec<Leaver>,
    absentees: Vec<Absentee>,
    absent_servers: Vec<String>,
}

impl Run<'_> {
    async fn apply(
        &self,
        rolling: &mut Rolling,
        catalog: &mut Catalog,
        screen: &mut Screen<'_>,
    ) -> Result<(Applied, String), Failure> {
        let Self {
            arguments,
            cluster,
            holders,
            leavers,
            ..
        } = self;
        let turns = holders.turns;
        warn_of_nodes_down(turns, screen);
        let mut applied = Applied {
            cluster: cluster.cluster.clone(),
            dry_run: arguments.dry_run,
            changes: changes(turns, leavers),
            deliveries: holders
                .plan(&rolling.inventory, arguments.overwrite, screen)
                .await?,
            stops_all_nodes: false,
            effects: String::new(),
        };
        let new_ca = self.plan_new_ca(rolling, screen).await?;
        let replaces_ca = new_ca.is_some();
        applied.deliveries.extend(new_ca);
        let mut text = format!(
            "cluster {} matches {}\n",
            cluster.cluster,
            arguments.file.display()
        );
        if !applied.changes_anything() {
            if !arguments.dry_run {
                self.remember(rolling)?;
            }
            self.require_all_reached("the others match the file")?;
            return Ok((applied, format!("nothing to do: {text}")));
        }

        let stops_all = !applied.changes.is_empty() && full_stop::is_needed(turns, cluster)?;
        check::everywhere(turns, &rolling.inventory, screen).await?;
        let route = Box::pin(self.route(stops_all, &rolling.members, catalog, screen)).await?;
        applied.stops_all_nodes = stops_all;
        route.effects().clone_into(&mut applied.effects);
        let extent = (turns.len() + self.absentees.len(), stops_all);
        let stops_failover =
            warn(turns, leavers, extent, cluster, &rolling.members, screen).await?;
        let plan = describe(&applied);
        if let Some(refusal) = self.refusal(stops_all).or(stops_failover) {
            agree_on(&plan, true, screen)?;
            return Err(refusal);
        }
        if arguments.dry_run {
            return Ok((applied, format!("{plan}\ndry run: nothing was changed\n")));
        }
        agree_on(&plan, arguments.yes, screen)?;

        holders.renew_nodes(&rolling.inventory).await?;
        Box::pin(rolling.run(turns, leavers, &route, screen)).await?;
        holders.serve(&rolling.inventory, screen).await?;
        self.remember(rolling)?;
        if replaces_ca {
            match new_ca::replace(holders, &arguments.without, rolling, screen).await? {
                Outcome::Replaced(next_steps) => text += &next_steps,
                Outcome::Waiting(waiting) if arguments.replace_ca => return Err(waiting),
                Outcome::Waiting(waiting) => screen.warn(waiting.message),
            }
        }
        self.require_all_reached("the others have the change")?;
        if turns.iter().any(Turn::is_upgrade) {
            text += &describe_version(rolling.members.settled_version().await?.as_ref());
        }
        Ok((applied, text))
    }

    async fn route(
        &self,
        stops_all: bool,
        members: &Members,
        catalog: &mut Catalog,
        screen: &mut Screen<'_>,
    ) -> Result<Route, Failure> {
        if stops_all {
            let full_stop = FullStop::plan(&self.holders, members, catalog, screen).await?;
            return Ok(Route::FullStop(full_stop));
        }
        if self.holders.turns.iter().any(Turn::gets_newer_release) {
            let effects = last_release::plan_version(&self.cluster, members).await?;
            if !effects.is_empty() {
                return Ok(Route::VersionFirst(effects));
            }
        }
        Ok(Route::Rolling)
    }

    fn remember(&self, rolling: &mut Rolling) -> Result<(), Failure> {
        rolling.inventory.cluster_file = Some(std::path::absolute(&self.arguments.file)?);
        rolling.inventory.is_restoring = false;
        rolling.remember(self.holders.turns)
    }

    fn absent(&self) -> Vec<&str> {
        let nodes = self.absentees.iter().map(|it| it.node.site.as_str());
        nodes
            .chain(self.absent_servers.iter().map(String::as_str))
            .collect()
    }

    fn require_all_reached(&self, others: &str) -> Result<(), Failure> {
        let absent = self.absent();
        if absent.is_empty() {
            return Ok(());
        }
        let why = format!(
            "ssh does not reach {}, where nothing was changed; {others}",
            absent.join(", ")
        );
        Err(Failure::new(Exit::Unreachable, why).hint(
            "apply the file again when it is back. If it is lost, put another machine in its place there",
        ))
    }

    /// A replacement that has begun goes on without being asked for, whenever it can.
    async fn plan_new_ca(
        &self,
        rolling: &Rolling,
        screen: &mut Screen<'_>,
    ) -> Result<Option<Delivery>, Failure> {
        let is_asked = self.arguments.replace_ca;
        let refuse =
            |why: String| Failure::new(Exit::Refused, format!("nothing was changed: {why}"));
        match rolling.inventory.authority()? {
            Some(authority) if is_asked || authority.is_being_replaced() => {}
            None if is_asked => {
                let directory = rolling.inventory.directory.display();
                return Err(refuse(format!("the CA's key is not in {directory}")));
            }
            _ => return Ok(None),
        }
        let mut missing = self.absent();
        let down = self.holders.turns.iter().filter(|turn| turn.is_down());
        missing.extend(down.map(|turn| turn.node.site.as_str()));
        if !missing.is_empty() {
            let why = format!(
                "a new CA needs every machine, and must wait for {}",
                missing.join(", ")
            );
            if is_asked {
                return Err(refuse(why).hint("repair it, or take it out of the file"));
            }
            screen.warn(why);
            return Ok(None);
        }
        Ok(Some(Delivery {
            machine: "all".to_owned(),
            diff: new_ca::plan(rolling).await?,
        }))
    }

    fn refusal(&self, stops_all: bool) -> Option<Failure> {
        let turns = self.holders.turns;
        let refuse =
            |why: String| Failure::new(Exit::Refused, format!("nothing was changed: {why}"));
        let is_in_the_way =
            |turn: &&Turn| !turn.change.overwrites.is_empty() && !self.arguments.overwrite;
        if let Some(turn) = turns.iter().find(is_in_the_way) {
            let why = format!(
                "{} has edits by hand in {}",
                turn.node.site,
                turn.change.overwrites.join(", ")
            );
            return Some(refuse(why).hint("copy what you need into the cluster file (`quoratectl cluster export` prints it), then add --overwrite"));
        }
        if let Some(refusal) = turns.iter().find_map(http_port::refusal) {
            return Some(refusal);
        }
        if stops_all {
            return full_stop::refusal(turns, &self.leavers, &self.absentees, &self.cluster);
        }
        // The others refuse a node that is too old, so its upgrade brings it back as if it were stopped.
        let is_too_old = |turn: &Turn| {
            let release = turn.host.found.version.as_deref();
            release.is_some_and(last_release::is_too_old)
        };
        let present = turns.iter().map(|turn| Vote {
            site: turn.node.site.as_str(),
            is_working: turn.is_working,
            is_running: turn.host.found.is_running && !is_too_old(turn),
            effect: turn.change.effect,
        });
        let absent = self.absentees.iter().map(|it| Vote {
            site: it.node.site.as_str(),
            is_working: it.is_working,
            is_running: it.is_working,
            effect: Effect::Keep,
        });
        let votes: Vec<_> = present.chain(absent).collect();
        Some(
            refuse(plan::risk(&votes)?).hint(
                "repair the nodes that are down, or put other sites in their place in the file",
            ),
        )
    }
}

fn warn_of_nodes_down(turns: &[Turn], screen: &mut Screen<'_>) {
    for Turn { node, host, .. } in turns.iter().filter(|turn| turn.is_down()) {
        let trouble = if host.found.is_running {
            "runs, but is cut off or has no majority"
        } else {
            "is stopped"
        };
        screen.warn(format!("{}: node {} {trouble}", node.site, node.id));
    }
}

fn changes(turns: &[Turn], leavers: &[Leaver]) -> Vec<NodeChange> {
    let entry = |node: &Node, change| NodeChange {
        id: node.id,
        site: node.site.to_string(),
        change,
    };
    let affected = turns.iter().filter(|turn| !turn.change.diff.is_empty());
    let mut changes: Vec<_> = affected
        .map(|turn| entry(&turn.node, turn.change.clone()))
        .collect();
    for Leaver { node, host, .. } in leavers {
        let rest = match host {
            Some(_) => "it is stopped, and its store, settings and secrets are deleted",
            None => "it was not found over ssh, so stop it and delete its secrets yourself",
        };
        let mut change = Change::default();
        change.note(
            Effect::Remove,
            format!("- node {} at {}: {rest}", node.id, node.address),
        );
        changes.push(entry(node, change));
    }
    changes
}

/// Machines with the same change share a paragraph.
fn describe(applied: &Applied) -> String {
    let of_nodes = applied
        .changes
        .iter()
        .map(|it| (&it.site, it.change.effect.word(), &it.change.diff));
    let others = applied
        .deliveries
        .iter()
        .map(|it| (&it.machine, "no restart", &it.diff));
    let mut groups: Vec<(Vec<&str>, &str, &Vec<String>)> = vec![];
    for (machine, effect, diff) in of_nodes.chain(others) {
        match groups.iter_mut().find(|it| (it.1, it.2) == (effect, diff)) {
            Some((machines, ..)) => machines.push(machine),
            None => groups.push((vec![machine], effect, diff)),
        }
    }
    let order = if applied.stops_all_nodes {
        "in which ALL NODES STOP together, because their release cannot run beside the new one"
    } else {
        "one node at a time and the leader last"
    };
    let mut text = format!("The plan for cluster {}, {order}:\n", applied.cluster);
    for (mut machines, effect, diff) in groups {
        machines.sort_unstable();
        text += &format!(
            "\n{}: {effect}\n  {}\n",
            machines.join(", "),
            diff.join("\n  ")
        );
    }
    text + &applied.effects
}
