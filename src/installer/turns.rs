//! Compares the cluster file with the members and their machines, to find what each machine's turn must change.

use futures::future::join_all;
use tokio::io::empty;

use super::file::{ClusterFile, Machine};
use super::host::{DATA, ETC, Host};
use super::inventory::{Inventory, Node};
use super::plan::{Change, Effect};
use super::programs::{Catalog, Source};
use super::rolling::{Absentee, Leaver, Rolling, Turn};
use super::settings::Key;
use super::ssh::Ssh;
use super::wanted::CopiedFile;
use super::{http_port, machines, require_distinct};
use crate::setup::node_file::with_port;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::Screen;
use quorate_proto::v1::{ListMembersResponse, MemberRole};
use quorate_rules::NodeId;

/// The node of each machine: the member at its site, or a new one.
pub(super) async fn nodes(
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
                return Err(Failure::new(Exit::Refused, format!("several members are at the site {site}")).hint("finish `quoratectl cluster replace LOST SITE=SSH`, or use `quoratectl member remove ID`"));
            }
        });
    }
    let new = nodes
        .iter()
        .filter(|node| !node.may_have_voted)
        .map(|node| &node.address);
    require_distinct("address", new.chain(cluster.members.iter().map(|it| &it.address)))
        .map_err(|failure| failure.hint("a site cannot be renamed; `quoratectl cluster replace LOST SITE=SSH` puts a new node at a member's address"))?;
    Ok(nodes)
}

/// What each machine lacks, the leader last.
pub(super) async fn plan(
    mut machines: Vec<(Machine, Node, Host)>,
    has_jobs: bool,
    cluster: &ListMembersResponse,
    rolling: &Rolling,
    catalog: &mut Catalog,
    screen: &mut Screen<'_>,
) -> Result<Vec<Turn>, Failure> {
    http_port::complete(&mut machines, has_jobs).await?;
    let mut turns = vec![];
    for (machine, node, host) in machines {
        let mut turn = turn(machine, node, host, cluster, rolling).await?;
        choose_programs(&mut turn, catalog, screen).await?;
        turns.push(turn);
    }
    turns.sort_by_key(|turn| cluster.leader == Some(turn.node.id));
    borrow_files(&mut turns).await?;
    Ok(turns)
}

async fn turn(
    machine: Machine,
    node: Node,
    host: Host,
    cluster: &ListMembersResponse,
    rolling: &Rolling,
) -> Result<Turn, Failure> {
    let member = |id| cluster.members.iter().find(|it| it.id == id);
    // A cluster without members is being restored, and a store is worth having even without its settings.
    let is_bare_disk = cluster.members.is_empty() && host.found.node.is_none();
    let on_host = if is_bare_disk {
        None
    } else {
        rolling.inventory.node_on(&host)?
    };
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

/// A new machine gets the files in [`ETC`] that its settings share with another node's. They only pass through this machine's memory.
async fn borrow_files(turns: &mut [Turn]) -> Result<(), Failure> {
    for new in 0..turns.len() {
        let turn = &turns[new];
        let mut borrowed = vec![];
        for (key, path) in turn.machine.wanted.settings.files() {
            if let Some(name) = path.strip_prefix(&format!("{ETC}/"))
                && let Some(lender) = lender(turns, turn, key, name)
            {
                let file = CopiedFile {
                    key: key.clone(),
                    name: name.to_owned(),
                    content: lender.host.run(&["show", name], empty()).await?,
                };
                borrowed.push((file, format!("+ {path}, copied from {}", lender.node.site)));
            }
        }
        for (file, line) in borrowed {
            turns[new].machine.wanted.files.push(file);
            turns[new].change.note(Effect::Add, line);
        }
    }
    Ok(())
}

/// Who has a file that a new machine needs. A member's is better than one that an earlier node has left.
fn lender<'t>(turns: &'t [Turn], new: &Turn, key: &Key, name: &str) -> Option<&'t Turn> {
    let is_copied = new.machine.wanted.files.iter().any(|it| it.name == name);
    let is_there = new.host.found.sum_of(name).is_some();
    if new.node.may_have_voted || is_copied || is_there && new.host.found.node.is_none() {
        return None;
    }
    let path = format!("{ETC}/{name}");
    let has_it = |other: &&Turn| {
        let found = &other.host.found;
        let is_its_key = found.settings.text_of(&["tls", "key"]) == Some(&path);
        found.sum_of(name).is_some()
            && !is_its_key
            && other.machine.wanted.settings.text_of(&key.words()) == Some(&path)
    };
    let lenders = turns.iter().filter(has_it);
    let lender = lenders.max_by_key(|other| other.node.may_have_voted)?;
    (lender.node.may_have_voted || !is_there).then_some(lender)
}

/// The members that the file lacks, those that are down first. Also those that an interrupted run has removed and not stopped.
pub(super) async fn leavers(
    turns: &[Turn],
    absentees: &[Absentee],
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
    nodes.retain(|node| absentees.iter().all(|it| it.node.id != node.id));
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
