//! `quoratectl cluster restore`: a lost cluster, from its file, its CA and a state.
//!
//! One machine becomes a new node that continues the state alone. The rest is `cluster apply`.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::file::{self, ClusterFile};
use super::host::Host;
use super::inventory::{Inventory, Node};
use super::members::Members;
use super::programs::Catalog;
use super::remains::{self, Remains};
use super::rolling::{Rolling, Turn};
use super::secret_files::SecretFiles;
use super::{access, agree_on, apply, certificates, check, machines, turns};
use quorate_base::runtime::unix_time;
use quorate_client::connect::Options;
use quorate_client::context::Context;
use quorate_client::failure::{Exit, Failure};
use quorate_client::files;
use quorate_client::lease_holders::warning_of_restore;
use quorate_client::output::{Screen, count_services, table};
use quorate_proto::v1::{self, ListMembersResponse};
use quorate_rules::NodeId;

/// How long a lost node may take to show that it is not.
const ANSWER: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
#[command(
    after_help = "Put the machines into the cluster file first: new ones, or the old ones.\n\n\
    Examples:\n  quoratectl cluster restore\n  quoratectl cluster restore prod.backup --reason 'all nodes are lost'"
)]
pub struct Arguments {
    /// A backup [default: the newest state on the machines, or beside the CA]
    backup: Option<PathBuf>,
    /// The cluster file
    #[arg(long, default_value = file::NAME)]
    file: PathBuf,
    /// Why; the audit log shows it
    #[arg(long, value_name = "TEXT", default_value = "the majority was lost")]
    reason: String,
    /// Do not ask whether the plan is right
    #[arg(long, short)]
    yes: bool,
}

#[derive(Serialize)]
struct Restored {
    cluster: String,
    members: Vec<v1::Member>,
}

pub(super) async fn run(
    arguments: Arguments,
    connection: &Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let file = ClusterFile::load(&arguments.file)?;
    let (mut context, inventory) = find_ca(&file, connection)?;
    let _lock = inventory.lock()?;
    SecretFiles::near(&arguments.file, file.secret_files())
        .ignore(screen)
        .await?;
    certificates::renew_own(&mut context, &inventory, false, screen)?;
    let mut rolling = Rolling {
        members: Members(context),
        inventory,
        context_file: connection.file(),
    };
    if !rolling.inventory.is_restoring || rolling.members.list().await.is_err() {
        Box::pin(begin(file, &arguments, &mut rolling, screen)).await?;
    }
    let rest = apply::Arguments {
        file: arguments.file,
        yes: true,
        ..apply::Arguments::default()
    };
    let converged = Box::pin(apply::converge(&rest, &mut rolling, screen)).await;
    // The nodes are complete, and only a server is left.
    if let Err(failure) = converged {
        if rolling.inventory.is_restoring {
            return Err(failure);
        }
        screen.warn(format!(
            "{}. `quoratectl cluster apply` goes on with that",
            failure.message
        ));
    }

    let Inventory { cluster, nodes, .. } = &rolling.inventory;
    let restored = Restored {
        cluster: cluster.to_string(),
        members: nodes.iter().map(Node::member).collect(),
    };
    screen.answer(&restored, |_| {
        format!(
            "cluster {cluster} runs on {} nodes again. It is frozen: nothing fails over, and no job gets a lease\n\
             next: check with `quoratectl status` that the right regions are active, then run `quoratectl unfreeze`\n",
            nodes.len()
        )
    })
}

/// The CA's directory is enough: the context file and the admin's certificate may be lost too.
fn find_ca(file: &ClusterFile, connection: &Options) -> Result<(Context, Inventory), Failure> {
    let context_file = connection.required_file()?;
    let mut context = match connection.context() {
        Err(_) if !context_file.exists() => Context::default(),
        context => context?,
    };
    let usual = context_file.with_file_name(file.name.as_str());
    context.ca.get_or_insert(usual.join("ca.crt"));
    let inventory = Inventory::for_cluster(&context, &file.name)?;
    if !inventory.has_ca() {
        let why = format!("the CA's key is not in {}", inventory.directory.display());
        return Err(Failure::new(Exit::Refused, why).hint("put your copy of that directory there"));
    }
    if !context.cert.as_ref().is_some_and(|file| file.exists()) {
        inventory.create_ca()?;
        let Context { cert, key, .. } = inventory.context();
        (context.cert, context.key) = (cert, key);
    }
    context.nodes.extend(inventory.context().nodes);
    Ok((context, inventory))
}

/// Ends the old nodes on the file's machines, and starts the first new one.
async fn begin(
    file: ClusterFile,
    arguments: &Arguments,
    rolling: &mut Rolling,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let given = arguments.backup.as_deref();
    let given = given
        .map(|file| Remains::of_file(file, &rolling.inventory))
        .transpose()?;
    refuse_majority(given.as_ref(), &[], rolling).await?;
    let all = file.machines.iter().map(|it| (&it.site, it.ssh.as_str()));
    let hosts = machines::require_all(machines::try_each(all, screen).await?, screen)
        .map_err(|it| it.hint("ssh must reach every machine in the file: put new ones in the place of the lost ones"))?;

    let is_given = given.is_some();
    let reached: Vec<_> = hosts.iter().collect();
    let (state, newer) = choose(given, &reached, &rolling.inventory, screen).await?;
    // The file and the backup may be old copies, which lack today's members.
    let all_states: Vec<_> = [&state].into_iter().chain(&newer).collect();
    for state in &all_states {
        refuse_majority(Some(state), &reached, rolling).await?;
    }
    let on_hosts = hosts
        .iter()
        .filter_map(|host| Some(host.found.node.as_ref()?.id));
    let inventory = &mut rolling.inventory;
    inventory.last_lost_id = on_hosts
        .chain(all_states.iter().map(|state| state.backup.last_id()))
        .chain(inventory.last_lost_id)
        .max();

    let nobody = ListMembersResponse::default();
    let nodes = turns::nodes(&file, &nobody, inventory).await?;
    for state in all_states {
        refuse_strays(state, &reached, &nodes).await?;
    }
    let has_jobs = file.opens_http_port();
    let all = file.machines.into_iter().zip(nodes).zip(hosts);
    let all = all
        .map(|((machine, node), host)| (machine, node, host))
        .collect();
    let mut catalog = Catalog::new()?;
    let turns = turns::plan(all, has_jobs, &nobody, rolling, &mut catalog, screen).await?;

    let done = async {
        check::everywhere(&turns, &rolling.inventory, screen).await?;
        let addresses: Vec<_> = turns.iter().map(|it| it.node.address.as_str()).collect();
        if let Some(warning) = warning_of_restore(state.backup.state(), &addresses.join(" or ")) {
            screen.warn(warning);
        }
        // The states are compared by their last entries, so revocations go into a copy.
        let mut restored = state.backup.clone();
        access::restrict(&mut restored, newer.as_ref(), &turns, rolling)?;
        let plan = describe(&state, &turns) + &access::describe(&restored, &rolling.inventory)?;
        agree_on(&plan, arguments.yes, screen)?;
        let mut state = stop_survivors(state, is_given, &turns, &rolling.inventory, screen).await?;
        access::restrict(&mut state.backup, newer.as_ref(), &turns, rolling)?;
        start_first(&state, &arguments.reason, &turns, rolling, screen).await
    };
    let done = Box::pin(done).await;
    machines::clean(turns.iter().map(|turn| &turn.host)).await;
    done
}

/// The state to restore, and a newer one if the person has named a backup all the same.
async fn choose(
    given: Option<Remains>,
    hosts: &[&Host],
    inventory: &Inventory,
    screen: &mut Screen<'_>,
) -> Result<(Remains, Option<Remains>), Failure> {
    match (given, remains::newest(hosts, inventory, screen).await?) {
        (Some(given), Some(found)) if found.rank() > given.rank() => {
            screen.warn(format!(
                "{} is newer than your backup: name none to use that",
                found.source
            ));
            Ok((given, Some(found)))
        }
        (Some(state), _) | (None, Some(state)) => Ok((state, None)),
        (None, None) => Err(Failure::new(
            Exit::NotFound,
            "no machine in the file has a store or a backup of this cluster",
        )
        .hint("name a backup: quoratectl cluster restore FILE")),
    }
}

/// A node counts if it answers, or if it runs on one of these machines. Each that answers names further ones.
async fn refuse_majority(
    state: Option<&Remains>,
    hosts: &[&Host],
    rolling: &Rolling,
) -> Result<(), Failure> {
    let known = || state.into_iter().flat_map(|it| it.backup.members());
    let mut addresses: BTreeSet<_> = rolling.members.0.nodes.iter().cloned().collect();
    addresses.extend(known().map(|(_, member)| member.address.clone()));
    let running = hosts.iter().filter(|host| host.found.is_running);
    let running: Vec<_> = running
        .filter_map(|host| host.found.node.as_ref())
        .collect();
    addresses.extend(running.iter().map(|node| node.advertise.to_string()));
    if addresses.is_empty() {
        return Ok(());
    }
    let survey = loop {
        let old = Members(Context {
            nodes: addresses.iter().cloned().collect(),
            timeout: Some(ANSWER),
            ..rolling.members.0.clone()
        });
        let survey = old.survey().await?;
        let members = survey.answers().flat_map(|answer| &answer.members);
        addresses.extend(members.map(|member| member.address.clone()));
        if addresses.len() == old.0.nodes.len() {
            break survey;
        }
    };
    let answering = survey.answers().map(|answer| answer.answered_by);
    let alive: BTreeSet<_> = answering
        .chain(running.iter().map(|node| node.id))
        .collect();

    let voters_of = |answer: &ListMembersResponse| {
        let voters = answer
            .members
            .iter()
            .filter(|it| it.role() == v1::MemberRole::Voter);
        voters.map(|it| it.id).collect()
    };
    let mut lists: Vec<BTreeSet<NodeId>> = survey.answers().map(voters_of).collect();
    if lists.is_empty() {
        lists.push(known().map(|(id, _)| *id).collect());
    }
    let count = |voters: &BTreeSet<NodeId>| voters.intersection(&alive).count();
    match lists.iter().find(|voters| count(voters) * 2 > voters.len()) {
        None => Ok(()),
        Some(voters) => {
            let why = format!(
                "nothing was changed: {} of the cluster's {} nodes still run, which is a majority",
                count(voters),
                voters.len()
            );
            Err(Failure::new(Exit::Refused, why).hint(
                "`quoratectl cluster apply` puts new machines in the place of lost ones. To restore all the same, stop those nodes first",
            ))
        }
    }
}

/// Refuses an old node that runs where this command cannot stop it.
async fn refuse_strays(state: &Remains, hosts: &[&Host], nodes: &[Node]) -> Result<(), Failure> {
    for (id, member) in state.backup.members() {
        let is_its_host = |host: &&Host| host.found.node.as_ref().is_some_and(|it| it.id == *id);
        let is_in_file =
            hosts.iter().any(is_its_host) || nodes.iter().any(|it| it.address == member.address);
        if !is_in_file
            && matches!(
                timeout(ANSWER, TcpStream::connect(&member.address)).await,
                Ok(Ok(_))
            )
        {
            let why = format!(
                "nothing was changed: node {id} still runs at {}",
                member.address
            );
            return Err(Failure::new(Exit::Refused, why).hint(
                "keep its machine in the file, so that its state is used; or stop it for good",
            ));
        }
    }
    Ok(())
}

fn describe(state: &Remains, turns: &[Turn]) -> String {
    let row = |Turn { node, host, .. }: &Turn| {
        let old = host
            .found
            .node
            .as_ref()
            .map(|old| format!("node {} stops, and its store is moved aside", old.id));
        [
            node.id.to_string(),
            node.site.to_string(),
            node.ssh.clone(),
            old.unwrap_or_default(),
        ]
    };
    format!(
        "The plan for cluster {}: restore {} from {}.\n\n{}\n\
         Later changes are lost, and DNS stays as it is. Nothing fails over and no job gets a lease until `quoratectl unfreeze`.\n\
         Keep the lost nodes off. At a provider of grade C, such as OVH, also change the key: it would accept their writes.\n",
        state.backup.cluster,
        count_services(state.backup.state().services().len()),
        state.source,
        table(["ID", "SITE", "SSH", "BEFORE"], turns.iter().map(row))
    )
}

/// Only the store of a stopped node is certainly whole, so that is read again.
async fn stop_survivors(
    state: Remains,
    is_given: bool,
    turns: &[Turn],
    inventory: &Inventory,
    screen: &mut Screen<'_>,
) -> Result<Remains, Failure> {
    let hosts = turns.iter().map(|turn| &turn.host);
    let running: Vec<_> = hosts.filter(|host| host.found.is_running).collect();
    for host in &running {
        host.step(&["stop"]).await?;
    }
    if is_given || running.is_empty() {
        return Ok(state);
    }
    let found = remains::newest(&running, inventory, screen).await?;
    Ok(found.filter(|it| it.rank() > state.rank()).unwrap_or(state))
}

async fn start_first(
    state: &Remains,
    reason: &str,
    turns: &[Turn],
    rolling: &mut Rolling,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    // A run that is repeated finds it there, when the stores are out of the way.
    let name = format!("before-restore-{}.backup", unix_time().as_secs());
    let (path, bytes) = (
        rolling.inventory.directory.join(name),
        state.backup.encode(),
    );
    screen.progress(&format!("saving {} as {}", state.source, path.display()))?;
    let mut saved = files::create(&path)?;
    saved.write_all(&bytes)?;
    files::finish(saved, &path)?;
    rolling.inventory.save()?;
    for turn in turns {
        turn.set_aside().await?;
    }

    let first = &turns[0];
    rolling.install(first, screen).await?;
    first.host.run(&["restore", reason], &bytes[..]).await?;
    rolling.inventory.nodes = vec![Node {
        may_have_voted: true,
        ..first.node.clone()
    }];
    rolling.inventory.replacement = None;
    rolling.inventory.is_restoring = true;
    rolling.inventory.save()?;
    rolling.members.0.nodes = vec![first.node.address.clone()];
    if let Some(file) = &rolling.context_file
        && (!file.exists() || rolling.inventory.is_named_in(file))
    {
        rolling.inventory.write_context(file)?;
    }
    first.host.step(&["start"]).await?;
    rolling
        .members
        .wait_for(&first.node.member(), &first.host, screen)
        .await
}
