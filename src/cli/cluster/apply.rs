//! `quoratectl cluster apply`: compares the machines with the cluster file, checks the plan on each, and shows it.

use std::path::PathBuf;

use clap::Args;
use futures::future::join_all;
use serde::Serialize;
use tokio::io::empty;

use super::file::{self, ClusterFile, Machine};
use super::host::{DATA, ETC, Host, Stage};
use super::inventory::{Inventory, Node};
use super::members::Members;
use super::plan::{self, Change, Effect, Vote};
use super::programs::{Catalog, Source};
use super::rolling::{Leaver, Rolling, Turn};
use super::settings::Key;
use super::ssh::Ssh;
use super::wanted::{CopiedFile, identity};
use super::{agree_on, machines, require_distinct};
use crate::connect::Options;
use crate::failure::{Exit, Failure, usage};
use crate::lease_holders::Databases;
use crate::member::describe_version;
use crate::output::Screen;
use crate::setup::node_file::with_port;
use quorate_core::NodeId;
use quorate_proto::v1::{ListMembersResponse, MemberRole};

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl cluster apply cluster.toml --dry-run\n  quoratectl cluster apply cluster.toml"
)]
pub struct Arguments {
    /// The cluster file, from `cluster create` or `cluster export`
    #[arg(default_value = file::NAME)]
    file: PathBuf,
    /// Check the file on every machine and show the plan, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Also replace files that were edited by hand on a machine
    #[arg(long)]
    overwrite: bool,
    /// Do not ask whether the plan is right
    #[arg(long, short)]
    yes: bool,
}

#[derive(Serialize)]
struct Applied {
    cluster: String,
    dry_run: bool,
    changes: Vec<NodeChange>,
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
    let members = Members(connection.context()?);
    let cluster = members.list().await?;
    let inventory = Inventory::for_cluster(&members.0, &file.name)?;
    inventory.require_name(&cluster.cluster)?;
    let _lock = inventory.lock()?;

    let nodes = nodes(&file, &cluster, &inventory).await?;
    let hosts = machines::connect(&nodes, screen).await.map_err(|failure| match failure.exit {
        Exit::Unreachable => failure.hint("ssh must reach every machine in the file. If one is lost, put another site in its place there"),
        _ => failure,
    })?;
    let mut rolling = Rolling {
        members,
        inventory,
        context_file: connection.file(),
    };
    let mut catalog = Catalog::new()?;
    let mut turns = vec![];
    for ((machine, node), host) in file.machines.into_iter().zip(nodes).zip(hosts) {
        let mut turn = turn(machine, node, host, &cluster, &rolling).await?;
        choose_programs(&mut turn, &mut catalog, screen).await?;
        turns.push(turn);
    }
    turns.sort_by_key(|turn| cluster.leader == Some(turn.node.id));
    borrow_files(&mut turns).await?;
    let leavers = leavers(&turns, &cluster, &rolling, screen).await?;

    let done = Box::pin(apply(
        &arguments,
        &cluster,
        &turns,
        &leavers,
        &mut rolling,
        screen,
    ))
    .await;
    machines::clean(turns.iter().map(|turn| &turn.host)).await;
    done
}

async fn apply(
    arguments: &Arguments,
    cluster: &ListMembersResponse,
    turns: &[Turn],
    leavers: &[Leaver],
    rolling: &mut Rolling,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let applied = Applied {
        cluster: cluster.cluster.clone(),
        dry_run: arguments.dry_run,
        changes: changes(turns, leavers),
    };
    let matches = format!(
        "cluster {} matches {}\n",
        cluster.cluster,
        arguments.file.display()
    );
    for turn in turns.iter().filter(|turn| turn.is_down()) {
        screen.warn(format!(
            "{}: node {} does not work",
            turn.node.site, turn.node.id
        ));
    }
    if applied.changes.is_empty() {
        if !arguments.dry_run {
            rolling.remember(turns)?;
        }
        return screen.answer(&applied, |_| format!("nothing to do: {matches}"));
    }

    for turn in turns
        .iter()
        .filter(|turn| turn.change.effect != Effect::Keep)
    {
        stage(turn, &cluster.cluster, screen).await?;
    }
    warn(turns, leavers, cluster, &rolling.members, screen).await?;
    let plan = describe(&applied);
    if let Some(refusal) = refusal(turns, arguments.overwrite) {
        agree_on(&plan, true, screen)?;
        return Err(refusal);
    }
    if arguments.dry_run {
        return screen.answer(&applied, |_| {
            format!("{plan}\ndry run: nothing was changed\n")
        });
    }
    agree_on(&plan, arguments.yes, screen)?;

    rolling.run(turns, leavers, screen).await?;
    let mut version = String::new();
    if turns.iter().any(Turn::is_upgrade) {
        version = describe_version(rolling.members.settled_version().await?.as_ref());
    }
    screen.answer(&applied, |_| matches + &version)
}

/// The node of each machine: the member at its site, or a new one.
async fn nodes(
    file: &ClusterFile,
    cluster: &ListMembersResponse,
    inventory: &Inventory,
) -> Result<Vec<Node>, Failure> {
    let mut new_ids = inventory.unused_ids(cluster);
    let mut nodes = vec![];
    for Machine {
        site, ssh, address, ..
    } in &file.machines
    {
        let at_site: Vec<_> = cluster
            .members
            .iter()
            .filter(|it| it.site == site.as_str())
            .collect();
        nodes.push(match at_site[..] {
            [member] if address.as_ref().is_none_or(|it| *it == member.address) => machines::node_of(member, ssh)?,
            [member] => {
                let why = format!("{site} is a member at {}, and a member keeps its address", member.address);
                return Err(Failure::new(Exit::Refused, why).hint(format!("stop that node, then: quoratectl cluster replace {site} {site}={ssh} --address HOST")));
            }
            [] => Node {
                id: new_ids.next().unwrap_or(NodeId::MAX),
                site: site.clone(),
                ssh: ssh.clone(),
                address: match address {
                    Some(address) => address.clone(),
                    None => with_port(&Ssh::host_name(ssh).await.map_err(usage)?),
                },
                may_have_voted: false,
            },
            _ => {
                return Err(Failure::new(Exit::Refused, format!("several members are at the site {site}")).hint("finish `quoratectl cluster replace`, or use `quoratectl member remove`"));
            }
        });
    }
    let new = nodes
        .iter()
        .filter(|node| !node.may_have_voted)
        .map(|node| &node.address);
    require_distinct("address", new.chain(cluster.members.iter().map(|it| &it.address)))
        .map_err(|failure| failure.hint("a site cannot be renamed; `quoratectl cluster replace` puts a new node at a member's address"))?;
    Ok(nodes)
}

async fn turn(
    machine: Machine,
    node: Node,
    host: Host,
    cluster: &ListMembersResponse,
    rolling: &Rolling,
) -> Result<Turn, Failure> {
    let member = |id| cluster.members.iter().find(|it| it.id == id);
    let on_host = rolling.inventory.node_on(&host)?;
    let is_voter = member(node.id).is_some_and(|it| it.role() == MemberRole::Voter);
    let (mut change, mut is_working) = (Change::default(), false);
    if node.may_have_voted {
        let replace = format!(
            "to make a new node of it: quoratectl cluster replace {0} {0}={1}",
            node.site, node.ssh
        );
        host.require_node(node.id, &cluster.cluster)
            .map_err(|failure| failure.hint(&replace))?;
        if !host.found.has_store
            && host
                .found
                .node
                .as_ref()
                .is_some_and(|it| it.data.as_os_str() == DATA)
        {
            return Err(host
                .refuse("its node has lost its store, and must not vote again with an empty one")
                .hint(replace));
        }
        is_working = host.found.is_running && rolling.members.works(&node.member()).await?;
        change = Change::between(&host.found, &machine.wanted);
        if !host.found.is_running && change.effect == Effect::Reload {
            change.effect = Effect::Restart;
        }
        if !is_voter {
            change.note(Effect::Keep, "+ the learner becomes a voter".to_owned());
        }
    } else {
        if let Some(other) = on_host.and_then(member) {
            return Err(host.refuse(&format!("it is the machine of {}", other.site)));
        }
        if !rolling.inventory.has_ca() {
            let why = format!(
                "a new node needs a certificate, and the CA's key is not in {}",
                rolling.inventory.directory.display()
            );
            return Err(host
                .refuse(&why)
                .hint("run this on the machine that has ca.key"));
        }
        change.note(
            Effect::Add,
            format!("+ node {} at {}, on {}", node.id, node.address, node.ssh),
        );
        if let Some(id) = on_host {
            change.note(
                Effect::Add,
                format!(
                    "- node {id} there is no member: it is stopped, and its store is moved aside"
                ),
            );
        }
    }
    Ok(Turn {
        node,
        host,
        machine,
        programs: None,
        change,
        is_working,
        is_voter,
    })
}

async fn choose_programs(
    turn: &mut Turn,
    catalog: &mut Catalog,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let source = match &turn.machine.programs {
        Some(source) => source.clone(),
        None if turn.node.may_have_voted => return Ok(()),
        None => Source::own()?,
    };
    let programs = catalog.find(&source, &turn.host, screen).await?;
    if !programs.are_on(&turn.host) {
        programs.check_fit(&turn.host)?;
        if let Some(version) = &turn.host.found.version {
            turn.change
                .note(Effect::Restart, format!("- programs: {version}"));
        }
        turn.change.note(
            Effect::Restart,
            format!("+ programs: {}", programs.describe()),
        );
        turn.programs = Some(programs);
    }
    Ok(())
}

/// A new machine gets the files in [`ETC`] that its settings share with a member's. They only pass through this machine's memory.
async fn borrow_files(turns: &mut [Turn]) -> Result<(), Failure> {
    let (members, new): (Vec<_>, Vec<_>) =
        turns.iter_mut().partition(|turn| turn.node.may_have_voted);
    for turn in new {
        let wanted = &mut turn.machine.wanted;
        for (key, path) in wanted.settings.files() {
            let Some(name) = path.strip_prefix(&format!("{ETC}/")) else {
                continue;
            };
            let is_own = turn.host.found.sum_of(name).is_some() && turn.host.found.node.is_none();
            if is_own || wanted.files.iter().any(|file| file.name == name) {
                continue;
            }
            let lender = members.iter().find(|member| {
                let found = &member.host.found;
                let is_its_key = found
                    .settings
                    .0
                    .get(&Key::new(&["tls", "key"]))
                    .and_then(toml::Value::as_str)
                    == Some(path);
                found.sum_of(name).is_some()
                    && !is_its_key
                    && member
                        .machine
                        .wanted
                        .settings
                        .files()
                        .any(|it| it == (key, path))
            });
            if let Some(lender) = lender {
                let content = lender.host.run(&["show", name], empty()).await?;
                wanted.files.push(CopiedFile {
                    key: key.clone(),
                    name: name.to_owned(),
                    content,
                });
                turn.change.note(
                    Effect::Add,
                    format!("+ {path}, copied from {}", lender.node.site),
                );
            }
        }
    }
    Ok(())
}

/// The members that the file lacks, those that are down first. Also those that an interrupted run has removed and not stopped.
async fn leavers(
    turns: &[Turn],
    cluster: &ListMembersResponse,
    rolling: &Rolling,
    screen: &mut Screen<'_>,
) -> Result<Vec<Leaver>, Failure> {
    let Rolling {
        members, inventory, ..
    } = rolling;
    let mut nodes = inventory.nodes.clone();
    for member in cluster
        .members
        .iter()
        .filter(|it| inventory.node(it.id).is_none())
    {
        nodes.push(machines::node_of(member, "")?);
    }
    nodes.retain(|node| turns.iter().all(|turn| turn.node.id != node.id));
    let working = join_all(
        nodes
            .iter()
            .map(async |node| members.check(&node.member()).await.is_ok()),
    )
    .await;

    let mut leavers = vec![];
    for (node, is_working) in nodes.into_iter().zip(working) {
        let is_reused = turns
            .iter()
            .any(|turn| turn.host.require_node(node.id, &cluster.cluster).is_ok());
        let mut host = None;
        if !node.ssh.is_empty() && !is_reused {
            screen.progress(&format!("{}: looking at {}", node.site, node.ssh))?;
            host = Host::connect(&node.site, &node.ssh).await.ok();
        }
        let host = host.filter(|host| inventory.node_on(host).is_ok_and(|id| id == Some(node.id)));
        leavers.push(Leaver {
            node,
            host,
            is_working,
        });
    }
    leavers.sort_by_key(|it| (it.is_working, cluster.leader == Some(it.node.id)));
    Ok(leavers)
}

/// Sends programs and files to their stages, and checks them there.
async fn stage(turn: &Turn, cluster: &str, screen: &mut Screen<'_>) -> Result<(), Failure> {
    let Turn {
        node,
        host,
        machine: Machine { wanted, .. },
        ..
    } = turn;
    host.step(&["clean"]).await?;
    if let Some(programs) = &turn.programs {
        programs.stage(host, screen).await?;
    }
    screen.progress(&format!("{}: checking the settings", node.site))?;
    let own = if node.may_have_voted {
        host.found.settings.filter(Key::is_identity)
    } else {
        identity(cluster, node.id, node.site.as_str(), &node.address)
    };
    let settings = own.with(&wanted.settings);
    let text = if settings == host.found.settings {
        host.show("node.toml").await?
    } else {
        format!(
            "# Written by `quoratectl cluster apply`. Make changes in cluster.toml.\n\n{}",
            settings.text(&[])
        )
    };
    host.clear(Stage::Files).await?;
    host.send(Stage::Files, "node.toml", text.as_bytes())
        .await?;
    for file in &wanted.files {
        host.send(Stage::Files, &file.name, file.content.as_slice())
            .await?;
        if file.key.last() == "program" {
            host.step(&["make_executable", &file.name]).await?;
        }
    }
    host.step(&["check_files"]).await.map_err(|failure| {
        let message = format!("nothing was changed: the new settings fail their check on {}", node.site);
        Failure { exit: Exit::Invalid, message, ..failure }.hint("an absolute path names a file on the node, which the user quorate must be able to read; a relative one is copied from here")
    })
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
    let mut groups: Vec<(Vec<&str>, &Change)> = vec![];
    for NodeChange { site, change, .. } in &applied.changes {
        match groups.iter_mut().find(|(_, known)| *known == change) {
            Some((sites, _)) => sites.push(site),
            None => groups.push((vec![site], change)),
        }
    }
    let mut text = format!(
        "The plan for cluster {}, one node at a time:\n",
        applied.cluster
    );
    for (mut sites, change) in groups {
        sites.sort_unstable();
        text += &format!(
            "\n{}: {}\n  {}\n",
            sites.join(", "),
            change.effect.word(),
            change.diff.join("\n  ")
        );
    }
    text
}

fn refusal(turns: &[Turn], may_overwrite: bool) -> Option<Failure> {
    let refuse = |why: String| Failure::new(Exit::Refused, format!("nothing was changed: {why}"));
    if let Some(turn) = turns
        .iter()
        .find(|turn| !turn.change.overwrites.is_empty() && !may_overwrite)
    {
        let why = format!(
            "{} has edits by hand in {}",
            turn.node.site,
            turn.change.overwrites.join(", ")
        );
        return Some(refuse(why).hint("copy what you need into the cluster file (`quoratectl cluster export` prints it), then add --overwrite"));
    }
    let votes: Vec<_> = turns
        .iter()
        .map(|turn| Vote {
            site: turn.node.site.as_str(),
            is_working: turn.is_working,
            is_running: turn.host.found.is_running,
            effect: turn.change.effect,
        })
        .collect();
    Some(
        refuse(plan::risk(&votes)?)
            .hint("repair the nodes that are down, or put other sites in their place in the file"),
    )
}

async fn warn(
    turns: &[Turn],
    leavers: &[Leaver],
    cluster: &ListMembersResponse,
    members: &Members,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let mut warnings = vec![];
    for applied in members.services().await? {
        let Ok(service) = quorate_service_file::parse_stored(&applied.toml) else {
            warnings.push(format!(
                "this quoratectl cannot tell which providers and actions service {} uses",
                applied.name
            ));
            continue;
        };
        for turn in turns {
            warnings.extend(plan::losses(
                &service,
                &turn.host.found.settings,
                &turn.machine.wanted.settings,
            ));
        }
    }
    let databases = Databases::ask(&members.session()?).await;
    let has = |effect| turns.iter().any(|turn| turn.change.effect == effect);
    if has(Effect::Restart) {
        warnings.extend(databases.warning_of_restarts(&cluster.members));
    }
    if has(Effect::Add) && !matches!(&databases, Databases::Known(all) if all.is_empty()) {
        warnings.push(
            "add each new node to the watchdogs' lists of nodes, and to their --exempt".to_owned(),
        );
    }
    let own = env!("CARGO_PKG_VERSION");
    if turns
        .iter()
        .any(|turn| !turn.node.may_have_voted && turn.machine.programs.is_none())
        && turns
            .iter()
            .any(|turn| turn.node.may_have_voted && turn.host.found.version.as_deref() != Some(own))
    {
        warnings.push(format!(
            "new nodes get Quorate {own}, and not every member runs that: set `version` in the file"
        ));
    }
    for Leaver { node, .. } in leavers {
        let jobs = format!(
            "jobs that ask only {} for their lease stop: give them the other nodes",
            node.address
        );
        warnings.push(
            databases
                .warning_of_lost_address(&node.address)
                .unwrap_or(jobs),
        );
    }
    if turns.len().is_multiple_of(2) && (has(Effect::Add) || !leavers.is_empty()) {
        warnings.push(format!(
            "{} nodes survive no more losses than {}",
            turns.len(),
            turns.len() - 1
        ));
    }
    for warning in warnings {
        screen.warn(warning);
    }
    Ok(())
}
