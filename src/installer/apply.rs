//! `quoratectl cluster apply`: checks the plan on each machine, shows it, and has it carried out.

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use super::file::{self, ClusterFile, Machine};
use super::host::Stage;
use super::inventory::{Inventory, Node};
use super::members::Members;
use super::plan::{self, Change, Effect, Vote};
use super::programs::Catalog;
use super::rolling::{Leaver, Rolling, Turn};
use super::settings::Key;
use super::turns::{borrow_files, choose_programs, leavers, nodes, turn};
use super::wanted::identity;
use super::warnings::warn;
use super::{agree_on, machines};
use quorate_client::connect::Options;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_client::version::describe_version;
use quorate_proto::v1::ListMembersResponse;
use quorate_rules::NodeId;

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
        let trouble = if turn.host.found.is_running {
            "runs, but is cut off or has no majority"
        } else {
            "is stopped"
        };
        screen.warn(format!(
            "{}: node {} {trouble}",
            turn.node.site, turn.node.id
        ));
    }
    if applied.changes.is_empty() {
        if !arguments.dry_run {
            rolling.remember(turns)?;
        }
        return screen.answer(&applied, |_| format!("nothing to do: {matches}"));
    }

    check_everywhere(turns, &cluster.cluster, screen).await?;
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

/// Checks the new settings on each machine that changes, and names the mistakes of all.
async fn check_everywhere(
    turns: &[Turn],
    cluster: &str,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let (mut sites, mut violations) = (vec![], vec![]);
    for turn in turns
        .iter()
        .filter(|turn| turn.change.effect != Effect::Keep)
    {
        stage(turn, cluster, screen).await?;
        if let Err(failure) = turn.host.step(&["check_files"]).await {
            sites.push(turn.node.site.as_str());
            violations.extend(failure.more.violations);
        }
    }
    if sites.is_empty() {
        return Ok(());
    }
    let message = format!(
        "nothing was changed: the new settings fail their check on {}",
        sites.join(", ")
    );
    let mut failure = Failure::new(Exit::Invalid, message);
    failure.more.violations = violations;
    Err(failure.hint("an absolute path names a file on the node, which the user quorate must be able to read; a relative one is copied from here"))
}

/// Sends programs and files to their stages.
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
    Ok(())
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
        "The plan for cluster {}, one node at a time and the leader last:\n",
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
