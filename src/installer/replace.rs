//! `quoratectl cluster replace`: a new node with a new id, and with the settings and secrets of one that is left.

use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::io::empty;
use toml::Value;

use super::host::{ETC, Host, Stage};
use super::inventory::{Inventory, Node};
use super::members::Members;
use super::programs::{Catalog, ProgramOptions};
use super::ssh::Ssh;
use super::{AtSite, agree_on, ports, require_distinct, rewrite, stopped};
use crate::setup::node_file;
use quorate_base::problem::Path;
use quorate_base::settings::Document;
use quorate_client::connect::{Admin, Kind, Options, Session};
use quorate_client::context::Context;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::lease_holders::Databases;
use quorate_client::output::Screen;
use quorate_proto::v1::{self, ListMembersResponse, MemberRole};
use quorate_rules::{NodeId, Site};

/// How long the new node may take to get the cluster's state.
const CATCH_UP: Duration = Duration::from_mins(5);

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl cluster replace rome rome=root@192.0.2.14\n  \
    quoratectl cluster replace rome berlin=root@198.51.100.14"
)]
pub struct Arguments {
    /// The site of the node that is lost
    lost: Site,
    /// The new node's site and machine. It may be the same machine
    #[arg(value_name = "SITE=SSH")]
    new: AtSite,
    /// Where the nodes reach it, if not where ssh does
    #[arg(long, value_name = "HOST")]
    address: Option<String>,
    #[command(flatten)]
    programs: ProgramOptions,
    /// Do not ask whether the plan is right
    #[arg(long, short)]
    yes: bool,
}

#[derive(Serialize)]
struct Replaced {
    /// `None` if there was nothing to do.
    old_id: Option<NodeId>,
    member: v1::Member,
}

pub(super) async fn run(
    arguments: Arguments,
    connection: &Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let members = Members(connection.context()?);
    let mut inventory = Inventory::of(&members.0)?.ok_or_else(|| {
        usage("this machine did not create the cluster, so it has neither its CA nor its list of machines")
            .hint("run this where `cluster create` ran, or follow \"Replace a node by hand\" in manual-setup.md")
    })?;
    let _lock = inventory.lock()?;
    let cluster = members.list().await?;
    let is_done =
        |node: &&Node| (&node.site, &node.ssh) == (&arguments.new.site, &arguments.new.text);
    let was_replaced = inventory
        .nodes
        .iter()
        .all(|node| node.site != arguments.lost);
    if let Some(node) = inventory
        .nodes
        .iter()
        .find(is_done)
        .filter(|_| was_replaced)
    {
        let replaced = Replaced {
            old_id: None,
            member: node.member(),
        };
        return screen.answer(&replaced, |_| {
            format!(
                "nothing to do: {} is node {} already, and no node is at {}\n",
                node.site, node.id, arguments.lost
            )
        });
    }
    let old = inventory
        .nodes
        .iter()
        .find(|node| node.site == arguments.lost)
        .cloned()
        .ok_or_else(|| {
            Failure::new(
                Exit::NotFound,
                format!("no node is at the site {}", arguments.lost),
            )
            .hint("`quoratectl member list` names the sites")
        })?;
    let survivors: Vec<_> = inventory
        .nodes
        .iter()
        .filter(|node| node.id != old.id)
        .cloned()
        .collect();

    let AtSite { site, text: ssh } = arguments.new;
    screen.progress(&format!("{site}: looking at {ssh}"))?;
    let host = Host::connect(&site, &ssh).await?;
    let address = match arguments.address {
        Some(address) => address,
        None => Ssh::host_name(&ssh).await.map_err(usage)?,
    };
    let mut new = Node {
        id: 0,
        site,
        ssh,
        address: node_file::with_port(&address),
        may_have_voted: false,
    };
    require_distinct(
        "site",
        survivors.iter().chain([&new]).map(|node| &node.site),
    )?;
    require_distinct(
        "address",
        survivors.iter().chain([&new]).map(|node| &node.address),
    )?;

    let on_host = inventory.node_on(&host)?;
    (new.id, new.may_have_voted) = choose_id(&inventory, &cluster, &old, &new, &host);
    let in_the_way = on_host.filter(|id| *id != new.id);
    let is_needed = |id| survivors.iter().any(|node| node.id == id);
    if let Some(id) = in_the_way
        && (is_needed(id) || id == old.id && members.check(&old.member()).await.is_ok())
    {
        return Err(host
            .refuse(&format!("node {id} works there"))
            .hint("give another machine"));
    }
    let mut catalog = Catalog::new()?;
    let programs = catalog
        .find(&arguments.programs.source()?, &host, screen)
        .await?;
    if !programs.are_on(&host) {
        programs.check_fit(&host)?;
    }
    let others = connect(&survivors, screen).await?;
    let (model, model_host) = others
        .first()
        .ok_or_else(|| stopped("no node that is left can be reached over ssh"))?;
    members.check(&model.member()).await.map_err(|failure| {
        failure.hint(
            "a node can be replaced while a majority works; for more than that, use `quoratectl cluster restore`",
        )
    })?;

    if model_host.found.machine == host.found.machine && !programs.are_on(model_host) {
        screen.warn(format!("{} runs other programs than the new node gets: set `version` in cluster.toml, and `quoratectl cluster apply` makes all equal", model.site));
    }
    let aside = in_the_way
        .map(|id| format!("Node {id} on that machine is stopped, and its store is moved aside.\n"));
    let plan = format!(
        "The plan for cluster {}: node {} ({}) at {} takes the place of node {} ({}), which is removed for good.\n\
         {} gets {}, a new certificate, and the settings and secrets of {}.\n{}",
        inventory.cluster,
        new.id,
        new.site,
        new.address,
        old.id,
        old.site,
        new.ssh,
        programs.describe(),
        model.site,
        aside.unwrap_or_default()
    );
    let databases = Databases::ask(&members.session()?).await;
    if new.address != old.address
        && let Some(warning) = databases.warning_of_lost_address(&old.address)
    {
        screen.warn(warning);
    }
    agree_on(&plan, arguments.yes, screen)?;

    inventory.replacement = Some((old.id, new.clone()));
    inventory.save()?;
    if !programs.are_on(&host) {
        programs.stage(&host, screen).await?;
        host.install_programs(screen).await?;
    }
    if let Some(id) = in_the_way {
        host.step(&["set_aside", &id.to_string()]).await?;
    }
    if on_host != Some(new.id) {
        screen.progress(&format!(
            "{}: copying the settings and secrets of {}",
            new.site, model.site
        ))?;
        copy_settings((model, model_host), (&new, &host), &inventory).await?;
    }
    if in_the_way.is_some() || !host.found.has_store {
        host.step(&["create_store"]).await?;
    }
    host.step(&["start"]).await?;
    let machines: Vec<_> = others
        .iter()
        .map(|(node, host)| (*node, host))
        .chain([(&new, &host)])
        .collect();
    ports::check(&machines, screen).await?;

    new.may_have_voted = true;
    inventory.replacement = Some((old.id, new.clone()));
    inventory.save()?;
    swap(&members, &old, &new, screen).await?;
    members.wait_for(&new.member(), &host, screen).await?;

    inventory.nodes = survivors.iter().cloned().chain([new.clone()]).collect();
    inventory.replacement = None;
    if let Some(file) = connection.file().filter(|file| file.exists()) {
        inventory.write_context(&file)?;
    }
    inventory.save()?;
    let nodes = inventory.context().nodes;
    Members(Context { nodes, ..members.0 })
        .let_all_know(new.id)
        .await?;
    rewrite::follow_replacement(&old, &new, &inventory, screen)?;
    screen.answer(
        &Replaced {
            old_id: Some(old.id),
            member: new.member(),
        },
        |_| {
            format!(
                "node {} ({}) has taken the place of node {}\n",
                new.id, new.site, old.id
            )
        },
    )
}

/// The id of an attempt that was interrupted, or else one that was never used. Also says whether it may have voted.
fn choose_id(
    inventory: &Inventory,
    cluster: &ListMembersResponse,
    old: &Node,
    new: &Node,
    host: &Host,
) -> (NodeId, bool) {
    let begun = inventory.replacement.as_ref();
    if let Some((replaces, begun)) = begun
        && (*replaces, &begun.site) == (old.id, &new.site)
    {
        let on_host = host.found.node.as_ref().filter(|node| node.id == begun.id);
        let is_as_begun = on_host.is_some_and(|node| node.advertise.to_string() == new.address);
        if is_as_begun && host.found.has_store
            || !begun.may_have_voted && (is_as_begun || on_host.is_none())
        {
            return (begun.id, begun.may_have_voted);
        }
    }
    (
        inventory.unused_ids(cluster).next().unwrap_or(NodeId::MAX),
        false,
    )
}

/// The machines of the nodes that are left. One that ssh does not reach is left out of the checks.
async fn connect<'n>(
    nodes: &'n [Node],
    screen: &mut Screen<'_>,
) -> Result<Vec<(&'n Node, Host)>, Failure> {
    let mut machines = vec![];
    for node in nodes {
        screen.progress(&format!("{}: looking at {}", node.site, node.ssh))?;
        match Host::connect(&node.site, &node.ssh).await {
            Ok(host) if host.found.is_running => machines.push((node, host)),
            Ok(_) => screen.warn(format!("{}: node {} does not run", node.site, node.id)),
            Err(failure) => screen.warn(failure.message),
        }
    }
    Ok(machines)
}

/// The secrets pass through this machine's memory, and are not stored here.
async fn copy_settings(
    from: (&Node, &Host),
    to: (&Node, &Host),
    inventory: &Inventory,
) -> Result<(), Failure> {
    let ((model, model_host), (new, host)) = (from, to);
    let text = for_another_node(&model_host.show("node.toml").await?, model.id, new)?;
    let mut files = inventory.certificates(new)?;
    files.push(("node.toml".to_owned(), text.into()));

    let packed = model_host.run(&["pack"], empty()).await?;
    host.clear(Stage::Files).await?;
    host.run(&["unpack"], packed.as_slice()).await?;
    host.send_files(&files).await?;
    let found = &model_host.found;
    let owner = if found.is_applied { "applied" } else { "own" };
    host.step(&["install_files", owner]).await?;

    // The settings and secrets that a person has edited stay so on the new node.
    let named = found
        .settings
        .files()
        .filter_map(|(_, path)| path.strip_prefix(ETC)?.strip_prefix('/'));
    let edited = named
        .chain(["node.toml"])
        .filter(|name| found.was_edited(name));
    let step: Vec<_> = ["mark_edited"].into_iter().chain(edited).collect();
    host.step(&step).await
}

/// The file of node `model` with the identity of another. Its comments and all else stay.
fn for_another_node(text: &str, model: NodeId, new: &Node) -> Result<String, Failure> {
    let mut text = text.to_owned();
    for ending in ["crt", "key"] {
        text = text.replace(
            &format!("/node-{model}.{ending}"),
            &format!("/node-{}.{ending}", new.id),
        );
    }
    let document = Document::parse(&text, Some("provider"))
        .map_err(|problems| Failure::of_problems(Exit::Refused, &problems))?;
    let quoted = |text: String| Value::from(text).to_string();
    let values = [
        ("id", new.id.to_string()),
        ("site", quoted(new.site.to_string())),
        ("listen", quoted(node_file::listen(&new.address))),
        ("advertise", quoted(new.address.clone())),
    ];
    Ok(document
        .with_values(&values.map(|(key, value)| (Path::default().key("node").key(key), value))))
}

/// Makes the new node a voter in the place of the old one, unless an earlier attempt has done that.
async fn swap(
    members: &Members,
    old: &Node,
    new: &Node,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let is_done = async || {
        let all = members.list().await?.members;
        let votes = |id| {
            all.iter()
                .any(|member| member.id == id && member.role() == MemberRole::Voter)
        };
        Ok::<_, Failure>(votes(new.id) && !votes(old.id))
    };
    if is_done().await? {
        return Ok(());
    }
    screen.progress(&format!(
        "{}: node {} gets the cluster's state, then its vote",
        new.site, new.id
    ))?;
    // The old address is asked last: it may be silent, and a change is sent only once.
    let mut nodes = members.0.nodes.clone();
    nodes.sort_by_key(|address| *address == old.address);
    let session = Session::new(Context {
        nodes,
        timeout: Some(CATCH_UP),
        ..members.0.clone()
    })?;
    let request = v1::ReplaceMemberRequest {
        old_id: old.id,
        member: Some(new.member()),
    };
    match session
        .call(Kind::Write, request, Admin::replace_member)
        .await
    {
        // The leader goes on with the call of an attempt that was killed.
        Err(failure) if !is_done().await? => Err(failure),
        _ => Ok(()),
    }
}
