//! `quoratectl cluster destroy`: stops every node and deletes its store. The records keep their values.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;

use super::inventory::Inventory;
use super::leftovers::Leftovers;
use super::members::Members;
use super::{AtSite, agree_on, machines};
use quorate_base::runtime::unix_time;
use quorate_client::backup;
use quorate_client::connect::Options;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::fences;
use quorate_client::files::cannot;
use quorate_client::lease_holders::Databases;
use quorate_client::output::{Screen, table};
use quorate_proto::v1::{Fence, FinalTraffic};
use quorate_rules::{ClusterId, NodeId, Site};

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl cluster destroy prod\n  quoratectl cluster destroy prod --without rome\n  \
    quoratectl cluster destroy prod --yes --delete-fences"
)]
pub struct Arguments {
    /// The cluster's name, to be sure that you mean this one
    name: ClusterId,
    /// The machine of a site [default: as given to `cluster create`]
    #[arg(value_name = "SITE=SSH")]
    hosts: Vec<AtSite>,
    /// Leave out a machine that is lost
    #[arg(long, value_name = "SITE")]
    without: Vec<Site>,
    /// Go on if no backup can be saved, as after the loss of a majority
    #[arg(long)]
    without_backup: bool,
    /// Also delete the cluster's `_quorate` TXT records [default: ask; with --yes, leave them]
    #[arg(long)]
    delete_fences: bool,
    /// Do not ask whether the plan is right
    #[arg(long, short)]
    yes: bool,
}

#[derive(Serialize)]
struct Destroyed {
    removed: Vec<NodeId>,
    /// Where the CA and the last backup are.
    directory: PathBuf,
    /// This and the fences are empty if the cluster could not be asked.
    traffic: Vec<FinalTraffic>,
    fences: Vec<Fence>,
}

pub(super) async fn run(
    arguments: Arguments,
    connection: &Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let name = &arguments.name;
    let context_file = connection.file();
    let created_in = context_file
        .as_ref()
        .map(|file| std::path::absolute(file.with_file_name(name.as_str())))
        .transpose()?;
    // A `cluster create` that did not finish has left no context.
    let context = match (
        connection.context(),
        created_in
            .as_deref()
            .map(Inventory::load)
            .transpose()?
            .flatten(),
    ) {
        (Ok(context), _) if context.ca.is_some() => context,
        (_, Some(unfinished)) => unfinished.context(),
        (context, None) => context?,
    };
    let members = Members(context);
    let mut inventory = Inventory::for_cluster(&members.0, name)?;
    let _lock = inventory.lock()?;
    match members.list().await {
        Ok(cluster) => {
            inventory.require_name(&cluster.cluster)?;
            inventory.nodes = machines::of_members(&cluster, &arguments.hosts, Some(&inventory))?;
        }
        Err(failure) if inventory.nodes.is_empty() => return Err(failure),
        Err(_) => {
            for node in &mut inventory.nodes {
                if let Some(given) = arguments.hosts.iter().find(|it| it.site == node.site) {
                    node.ssh = given.text.clone();
                }
            }
        }
    }
    if let Some(stray) = arguments
        .without
        .iter()
        .find(|site| inventory.nodes.iter().all(|node| node.site != **site))
    {
        return Err(usage(format!("no member is at the site {stray}")));
    }
    let (left_out, nodes): (Vec<_>, Vec<_>) = inventory
        .nodes
        .iter()
        .cloned()
        .partition(|node| arguments.without.contains(&node.site));
    for node in left_out {
        if members.check(&node.member()).await.is_ok() {
            return Err(Failure::new(
                Exit::Refused,
                format!("{} is not lost: node {} works", node.site, node.id),
            )
            .hint("stop it, or remove it with the others"));
        }
    }
    let hosts = machines::connect(&nodes, screen)
        .await
        .map_err(|failure| failure.hint("if that machine is lost, add --without SITE"))?;
    let mut present = vec![];
    for (node, host) in nodes.iter().zip(&hosts) {
        if inventory.node_on(host)?.is_some() {
            host.require_node(node.id, name.as_str())?;
            present.push((node, host));
        }
    }

    warn_of_services(&members, screen).await?;
    let leftovers = Leftovers::ask(&members.session()?).await;
    leftovers.warn(screen);
    let rows = present
        .iter()
        .map(|(node, _)| [node.id.to_string(), node.site.to_string(), node.ssh.clone()]);
    let needs_backup = !arguments.without_backup
        && present
            .iter()
            .any(|(node, host)| node.may_have_voted && host.found.has_store);
    let condition = if needs_backup {
        ""
    } else {
        ", if a majority works"
    };
    let plan = format!(
        "The plan for cluster {name}: stop these nodes, and delete their stores, settings and secrets.\n\n{}\n\
         A backup is saved first{condition}.\n{}",
        table(["ID", "SITE", "SSH"], rows),
        leftovers.describe(arguments.delete_fences)
    );
    agree_on(&plan, arguments.yes, screen)?;
    let deletes_fences =
        arguments.delete_fences || !arguments.yes && leftovers.offer_deletion(screen);
    let mut left = leftovers.into_known();

    let now = unix_time().as_secs();
    let mut directory = std::path::absolute(&inventory.directory)?;
    match backup::save(
        &directory.join(format!("before-destroy-{now}.backup")),
        &members.session()?,
    )
    .await
    {
        Err(failure) if needs_backup => {
            let message = format!(
                "nothing was deleted, because no backup could be saved: {}",
                failure.message
            );
            return Err(Failure { message, ..failure }
                .hint("to delete the stores anyway, add --without-backup"));
        }
        Err(failure) => screen.warn(format!("no backup was saved: {}", failure.message)),
        Ok(_) => {}
    }
    // Only the running cluster has the providers' keys. It keeps its failover until its nodes stop.
    if deletes_fences {
        left.fences = fences::delete(None, &members.session()?, screen).await?;
    }
    for (node, host) in &present {
        host.erase(node.id, screen).await?;
    }
    if created_in.as_ref() == Some(&directory) {
        let context_file = context_file.filter(|file| inventory.is_named_in(file));
        directory = move_aside(&directory, context_file, &format!("{name}.removed-{now}"))?;
    }
    let destroyed = Destroyed {
        removed: present.iter().map(|(node, _)| node.id).collect(),
        directory,
        traffic: left.traffic,
        fences: left.fences,
    };
    screen.answer(&destroyed, |destroyed| {
        format!(
            "cluster {name} was removed\nIts CA and backups are in {}.\n{}",
            destroyed.directory.display(),
            fences::describe_result(&destroyed.fences)
        )
    })
}

/// Makes room for a new cluster of this name. Returns where the directory is now.
fn move_aside(
    directory: &Path,
    context_file: Option<PathBuf>,
    new_name: &str,
) -> Result<PathBuf, Failure> {
    if let Some(file) = context_file {
        fs::rename(&file, directory.join("context.toml"))
            .map_err(|error| cannot("move", &file, error))?;
    }
    let aside = directory.with_file_name(new_name);
    fs::rename(directory, &aside).map_err(|error| cannot("move", directory, error))?;
    Ok(aside)
}

async fn warn_of_services(members: &Members, screen: &mut Screen<'_>) -> Result<(), Failure> {
    let names = match members.services().await {
        Ok(services) if services.is_empty() => return Ok(()),
        Ok(services) => services
            .into_iter()
            .map(|it| it.name)
            .collect::<Vec<_>>()
            .join(", "),
        Err(_) => "every service".to_owned(),
    };
    screen.warn(format!("FAILOVER STOPS for {names}. Jobs that need a lease stop, and health checks that ask the nodes fail"));
    let databases = match Databases::ask(&members.session()?).await {
        Databases::Known(services) => services.into_iter().map(|it| it.name).collect(),
        Databases::Unknown => vec!["SERVICE".to_owned()],
    };
    for service in databases {
        screen.warn(format!("WRITES CAN STOP where a watchdog guards a database: first stop each watchdog, and run `quoratectl watchdog disarm {service}` there"));
    }
    Ok(())
}
