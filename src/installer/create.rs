//! `quoratectl cluster create`: from empty machines to a cluster whose nodes can all write to the provider.

use std::env;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::host::{DATA, ETC, Host, Stage};
use super::inventory::{Inventory, Node};
use super::members::Members;
use super::programs::{Catalog, ProgramOptions, Programs, describe_all};
use super::secret_files::SecretFiles;
use super::settings::{Key, Settings};
use super::ssh::Ssh;
use super::{AtSite, agree_on, file, machines, ports, require_distinct, sums};
use crate::setup::node_file::{self, NodeFile, Shared, SharedOptions};
use quorate_base::tls::is_person;
use quorate_client::connect::{Admin, Kind, Options};
use quorate_client::context::Context;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::lookup::LookupOptions;
use quorate_client::output::{Screen, table};
use quorate_client::reports::check_providers;
use quorate_client::{files, terminal};
use quorate_config as config;
use quorate_proto::errors::Violation;
use quorate_proto::v1;
use quorate_providers::subject;
use quorate_rules::{ClusterId, DomainName, RecordType};

#[derive(Debug, Args)]
#[command(
    override_usage = "quoratectl cluster create SITE=SSH… [OPTIONS]",
    after_help = "Examples:\n  quoratectl cluster create paris=root@192.0.2.1 oslo=root@192.0.2.2 rome=root@192.0.2.3 \\\n    \
    --record app.example.com --provider cloudflare token=@token.txt"
)]
pub struct Arguments {
    /// Each node's site, and its machine as ssh knows it
    #[arg(required = true, value_name = "SITE=SSH")]
    hosts: Vec<AtSite>,
    #[command(flatten)]
    shared: SharedOptions,
    /// A channel for alerts, written like --provider: slack url=@FILE
    #[arg(long, num_args = 1.., value_name = "WORD")]
    notify: Vec<String>,
    /// A name that you will protect; the provider is checked with it
    #[arg(long, value_name = "NAME")]
    record: Option<DomainName>,
    #[command(flatten)]
    lookup: LookupOptions,
    /// The cluster's name, which is part of every marker
    #[arg(long, default_value = "prod")]
    name: ClusterId,
    /// Where the nodes reach one, if not where ssh does
    #[arg(long = "address", value_name = "SITE=HOST")]
    addresses: Vec<AtSite>,
    /// Your name in the audit log [default: your user's]
    #[arg(long, value_name = "NAME")]
    person: Option<String>,
    #[command(flatten)]
    programs: ProgramOptions,
    /// Do not ask whether the plan is right
    #[arg(long, short)]
    yes: bool,
}

#[derive(Serialize)]
struct Created<'a> {
    cluster: &'a ClusterId,
    members: Vec<v1::Member>,
    round_trip_ms: Option<u64>,
    /// Where the CA is.
    directory: &'a Path,
    context: &'a Path,
}

/// One run of the command. `hosts` and `programs` are in the order of the inventory's nodes.
struct Creation {
    inventory: Inventory,
    hosts: Vec<Host>,
    programs: Vec<Programs>,
    shared: Shared,
}

pub(super) async fn run(
    arguments: Arguments,
    connection: &Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let context_file = connection.required_file()?;
    let inventory = inventory(&arguments, &context_file).await?;
    let _lock = inventory.lock()?;
    let shared = arguments
        .shared
        .complete()
        .and_then(|shared| shared.with_channel(&arguments.notify))
        .map_err(|error| usage(format!("{error:#}")))?;
    check_settings(&inventory, &shared)?;
    let question = "A name that you will protect, such as app.example.com";
    let record = terminal::answer(arguments.record, "--record", question, None).map_err(usage)?;
    let provider_check = provider_check(&record, &arguments.lookup).await?;
    let source = arguments.programs.source()?;

    let hosts = machines::connect(&inventory.nodes, screen).await?;
    let (mut catalog, mut programs) = (Catalog::new()?, vec![]);
    for host in &hosts {
        programs.push(catalog.find(&source, host, screen).await?);
    }
    let mut creation = Creation {
        inventory,
        hosts,
        programs,
        shared,
    };
    agree_on(
        &creation.plan(&context_file, &record)?,
        arguments.yes,
        screen,
    )?;

    let sources = creation.shared.sources.iter();
    let secrets = sources.map(|(_, given)| files::expand_home(Path::new(given)));
    SecretFiles::near(Path::new(file::NAME), secrets)
        .ignore(screen)
        .await?;
    if let Err(failure) = creation.stage_programs(screen).await {
        machines::clean(&creation.hosts).await;
        return Err(failure);
    }
    creation.inventory.create_ca()?;
    creation.inventory.save()?;
    creation.start_nodes(screen).await?;
    creation.measure(screen).await?;
    creation.inventory.write_context(&context_file)?;
    creation.form(screen).await?;
    if let Err(failure) = creation.write_cluster_file(arguments.programs.path(), screen) {
        screen.warn(format!(
            "{}: `quoratectl cluster export` prints this cluster's file",
            failure.message
        ));
    }
    creation.check_provider(provider_check, screen).await?;

    let Inventory {
        cluster,
        nodes,
        round_trip_ms,
        directory,
        ..
    } = &creation.inventory;
    let created = Created {
        cluster,
        members: nodes.iter().map(Node::member).collect(),
        round_trip_ms: *round_trip_ms,
        directory,
        context: &context_file,
    };
    screen.answer(&created, |_| {
        format!(
            "cluster {cluster} runs on {} nodes\nKeep a copy of {}: it has the key of the CA, which no node has.\n\
             next: quoratectl service init {record}\n",
            nodes.len(),
            directory.display()
        )
    })
}

/// The nodes that the arguments describe, with what an earlier run has saved of them.
async fn inventory(arguments: &Arguments, context_file: &Path) -> Result<Inventory, Failure> {
    let Arguments {
        hosts,
        addresses,
        name,
        ..
    } = arguments;
    if !(3..=9).contains(&hosts.len()) {
        return Err(usage(
            "a quorum needs three machines, each at another site; five survive the loss of two",
        )
        .hint("`quorated try` shows Quorate on one machine"));
    }
    require_distinct("site", hosts.iter().map(|host| &host.site))?;
    if let Some(stray) = addresses
        .iter()
        .find(|it| hosts.iter().all(|host| host.site != it.site))
    {
        return Err(usage(format!(
            "--address names the site {}, which has no machine",
            stray.site
        )));
    }
    let directory = std::path::absolute(context_file.with_file_name(name.as_str()))?;
    require_own_context(context_file, &directory)?;

    let mut inventory = match Inventory::load(&directory)? {
        Some(saved) => saved,
        None => Inventory::new(directory, name.clone(), person(arguments.person.clone())?),
    };
    let (is_formed, saved) = (inventory.is_formed(), std::mem::take(&mut inventory.nodes));
    let mut last_id = saved.iter().map(|node| node.id).max().unwrap_or(0);
    for AtSite { site, text: ssh } in hosts {
        let known = saved.iter().find(|node| node.site == *site);
        let address = match (addresses.iter().find(|it| it.site == *site), known) {
            (Some(given), _) => node_file::with_port(&given.text),
            (None, Some(known)) if is_formed => known.address.clone(),
            (None, _) => node_file::with_port(&Ssh::host_name(ssh).await.map_err(usage)?),
        };
        last_id += u64::from(known.is_none());
        inventory.nodes.push(Node {
            id: known.map_or(last_id, |known| known.id),
            site: site.clone(),
            ssh: ssh.clone(),
            address,
            may_have_voted: is_formed,
        });
    }
    require_distinct("address", inventory.nodes.iter().map(|node| &node.address))?;

    let is_saved = |node: &Node| saved.iter().any(|it| it.member() == node.member());
    if is_formed && (saved.len() != hosts.len() || !inventory.nodes.iter().all(is_saved)) {
        let nodes: Vec<_> = saved
            .iter()
            .map(|node| format!("{} at {}", node.site, node.address))
            .collect();
        return Err(Failure::new(Exit::Refused, format!("cluster {name} exists with other nodes: {}", nodes.join(", ")))
            .hint("`quoratectl cluster apply` changes the machines; a second cluster needs --name and --config"));
    }
    Ok(inventory)
}

/// Refuses a context file of another cluster, which would be lost.
fn require_own_context(file: &Path, directory: &Path) -> Result<(), Failure> {
    if !file.exists() {
        return Ok(());
    }
    let ca = Context::load(file)?
        .ca
        .and_then(|ca| std::path::absolute(ca).ok());
    if ca.as_deref().and_then(Path::parent) == Some(directory) {
        return Ok(());
    }
    Err(Failure::new(
        Exit::Refused,
        format!(
            "{} is the context of another cluster, and was not changed",
            file.display()
        ),
    )
    .hint("give this one a file of its own with --config FILE, and a name of its own with --name"))
}

fn person(given: Option<String>) -> Result<String, Failure> {
    let own = || env::var("USER").ok().filter(|name| is_person(name));
    let name = given.or_else(own).unwrap_or_else(|| "admin".to_owned());
    if !is_person(&name) {
        return Err(usage(
            "--person has at most 64 letters, digits, '.', '-', '_' and '@'",
        ));
    }
    Ok(name)
}

fn node_file<'a>(inventory: &'a Inventory, node: &'a Node, shared: &'a Shared) -> NodeFile<'a> {
    NodeFile {
        cluster: &inventory.cluster,
        id: node.id,
        site: &node.site,
        address: &node.address,
        data: Path::new(DATA),
        round_trip: inventory.round_trip_ms.map(Duration::from_millis),
        shared,
    }
}

/// Reads each node's file here first, so that a mistake touches no machine.
fn check_settings(inventory: &Inventory, shared: &Shared) -> Result<(), Failure> {
    let directory = tempfile::tempdir()?;
    let place = |name: &str| -> PathBuf { directory.path().join(name) };
    for (name, secret) in shared.secrets() {
        files::replace(&place(&name), secret.expose())?;
    }
    for node in &inventory.nodes {
        files::replace(
            &place("node.toml"),
            &node_file(inventory, node, shared).text(directory.path()),
        )?;
        config::load(&place("node.toml")).map_err(|error| {
            let why = node_file::explain(&error).replace("\n  ", "; ");
            let failure = Failure::new(Exit::Invalid, format!("nothing was changed: {why}"));
            if error.refuses_a_control() {
                failure.hint("for a private address, add --allow with its network")
            } else {
                failure
            }
        })?;
    }
    Ok(())
}

/// The question whether the nodes may switch this name.
async fn provider_check(
    name: &DomainName,
    lookup: &LookupOptions,
) -> Result<v1::CheckProvidersRequest, Failure> {
    let present = lookup.find(name).await?;
    let rtype = present
        .records
        .ok()
        .and_then(|records| records.into_keys().next());
    Ok(v1::CheckProvidersRequest {
        provider: "main".to_owned(),
        service: String::new(),
        zone: present.zone.to_string(),
        name: name.to_string(),
        r#type: rtype.unwrap_or(RecordType::A).to_string(),
    })
}

impl Creation {
    fn machines(&self) -> Vec<(&Node, &Host)> {
        self.inventory.nodes.iter().zip(&self.hosts).collect()
    }

    fn members(&self) -> Members {
        Members(self.inventory.context())
    }

    /// A member keeps its programs: `cluster upgrade` changes them in a safe order.
    fn missing_programs(&self, node: &Node, host: &Host) -> Option<&Programs> {
        let (_, programs) = self
            .inventory
            .nodes
            .iter()
            .zip(&self.programs)
            .find(|(it, _)| it.id == node.id)?;
        (host.found.version.is_none() || !node.may_have_voted && !programs.are_on(host))
            .then_some(programs)
    }

    /// No machine gets its programs until they have run on all.
    async fn stage_programs(&self, screen: &mut Screen<'_>) -> Result<(), Failure> {
        for (node, host) in self.machines() {
            if let Some(programs) = self.missing_programs(node, host) {
                programs.stage(host, screen).await?;
                if node.may_have_voted {
                    host.step(&["check_upgrade"]).await?;
                }
            }
        }
        Ok(())
    }

    fn settings(&self, node: &Node) -> Result<Settings, Failure> {
        let text = node_file(&self.inventory, node, &self.shared).text(Path::new(ETC));
        Settings::parse(&text).map_err(|problems| Failure::of_problems(Exit::Invalid, &problems))
    }

    /// This command leaves later settings alone, so it must refuse options that they do not have.
    fn require_options_on(&self, node: &Node, host: &Host) -> Result<(), Failure> {
        let (asked, found) = (self.settings(node)?, &host.found);
        let present: Vec<_> = found.settings.files().collect();
        let is_met = |key: &Key, value: &toml::Value| {
            let secret = self
                .shared
                .secrets()
                .find(|(name, _)| value.as_str() == Some(&format!("{ETC}/{name}")));
            match (secret, value.as_array(), found.settings.0.get(key)) {
                (Some((_, secret)), ..) => present.iter().any(|(it, path)| {
                    *it == key
                        && found.sums.get(*path) == Some(&sums::of(secret.expose().as_bytes()))
                }),
                (_, Some(items), Some(toml::Value::Array(all))) if !key.is_in(&["provider"]) => {
                    items.iter().all(|item| all.contains(item))
                }
                (.., own) => own == Some(value),
            }
        };
        let mut options = asked
            .0
            .iter()
            .filter(|(key, _)| !key.is_identity() && !key.is_in(&["timing"]));
        let Some((key, _)) = options.find(|(key, value)| !is_met(key, value)) else {
            return Ok(());
        };
        let why = format!(
            "nothing was changed: {} differs, and the settings there were edited after `cluster create`",
            key.path()
        );
        Err(host.refuse(&why).hint("change it in cluster.toml, and run `quoratectl cluster apply`; `quoratectl cluster export` prints that file"))
    }

    /// Into the current directory. A secret that was typed is named by its path on the nodes.
    fn write_cluster_file(
        &mut self,
        programs: Option<&Path>,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        let path = Path::new(file::NAME);
        if self
            .hosts
            .iter()
            .any(|host| host.found.has_later_settings())
        {
            return Err(usage(
                "cluster.toml was not written, because the nodes have later settings",
            ));
        }
        if path.exists() && Some(sums::of_file(path)?) != self.inventory.cluster_file_sum {
            return Err(usage("cluster.toml exists already, and was not changed"));
        }
        let mut nodes = vec![];
        for node in &self.inventory.nodes {
            let mut settings = self.settings(node)?;
            for (key, given) in &self.shared.sources {
                if let Some(local) = file::local_path(Path::new(given)) {
                    settings.0.insert(
                        Key(key.split('.').map(str::to_owned).collect()),
                        local.display().to_string().into(),
                    );
                }
            }
            nodes.push((node, settings));
        }
        let text = file::text(self.inventory.cluster.as_str(), programs, &nodes);
        files::replace(path, &text)?;
        screen.progress(
            "wrote cluster.toml: to change the cluster, edit it and run `quoratectl cluster apply`",
        )?;
        self.inventory.cluster_file = Some(std::path::absolute(path)?);
        self.inventory.cluster_file_sum = Some(sums::of(text.as_bytes()));
        self.inventory.save()
    }

    /// What would be done, or why it must not be.
    fn plan(&self, context_file: &Path, record: &DomainName) -> Result<String, Failure> {
        let mut rows = vec![];
        for (node, host) in self.machines() {
            let (found, site) = (&host.found, &node.site);
            if let Some(id) = self.inventory.node_on(host)?.filter(|id| *id != node.id) {
                return Err(host.refuse(&format!(
                    "it is node {id} of this cluster, and {site} is node {}",
                    node.id
                )));
            }
            if node.may_have_voted && !found.has_store {
                return Err(host
                    .refuse(&format!(
                        "node {} has lost its store, and must not vote again with an empty one",
                        node.id
                    ))
                    .hint(format!(
                        "give it a new id: quoratectl cluster replace {site} {site}={}",
                        node.ssh
                    )));
            }
            let programs = self.missing_programs(node, host);
            if let Some(programs) = programs {
                programs.check_fit(host)?;
            }
            let settings = match (&found.node, !found.has_later_settings()) {
                (None, _) => "write settings and certificates",
                (Some(_), true) => "update settings if they differ",
                (Some(_), false) => "keep the edited settings",
            };
            let steps = [
                programs.map(|_| "install programs"),
                Some(settings),
                (!found.is_running).then_some("start node and backup timer"),
            ];
            let steps: Vec<_> = steps.into_iter().flatten().collect();
            rows.push([
                node.id.to_string(),
                site.to_string(),
                node.ssh.clone(),
                node.address.clone(),
                steps.join(", "),
            ]);
        }
        for (node, host) in self.machines() {
            if host.found.has_later_settings() {
                self.require_options_on(node, host)?;
            }
        }

        let Inventory {
            cluster, directory, ..
        } = &self.inventory;
        let mut plan = format!(
            "The plan for cluster {cluster}, with {}:\n\n",
            describe_all(&self.programs)
        );
        plan += &table(["ID", "SITE", "SSH", "ADDRESS", "STEPS"], rows);
        let _ = write!(
            plan,
            "\nThen the nodes check their ports, measure their round trip, form the cluster, and check that they may change {record}.\n\
             DNS is not changed. This machine keeps the CA in {}, and the context in {}.\n",
            directory.display(),
            context_file.display()
        );
        Ok(plan)
    }

    async fn start_nodes(&self, screen: &mut Screen<'_>) -> Result<(), Failure> {
        // Members that are stopped come first: no other may be restarted without them.
        for (_, host) in self
            .machines()
            .into_iter()
            .filter(|(node, host)| node.may_have_voted && host.found.version.is_some())
        {
            let _ = host.step(&["start"]).await;
        }
        for (node, host) in self.machines() {
            if self.missing_programs(node, host).is_some() {
                host.install_programs(screen).await?;
            }
            self.write_settings(node, host, screen).await?;
            if !host.found.has_store {
                host.step(&["create_store"]).await?;
            }
            if !host.found.is_running {
                screen.progress(&format!("{}: starting node {}", node.site, node.id))?;
            }
            host.step(&["start"]).await?;
        }
        Ok(())
    }

    /// Restarts a node whose settings change. What a person has edited stays.
    async fn write_settings(
        &self,
        node: &Node,
        host: &Host,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        if host.found.has_later_settings() {
            screen.warn(format!(
                "{}: files in {ETC} were edited, so this command leaves all of them as they are",
                node.site
            ));
            return Ok(());
        }
        let mut files = self.inventory.certificates(node)?;
        files.extend(
            self.shared
                .secrets()
                .map(|(name, secret)| (name, secret.clone())),
        );
        let text = node_file(&self.inventory, node, &self.shared).text(Path::new(ETC));
        files.push(("node.toml".to_owned(), text.into()));
        host.clear(Stage::Files).await?;
        host.send_files(&files).await?;
        if !host.text(&["differs"]).await?.contains("yes") {
            return Ok(());
        }

        let (members, member) = (self.members(), node.member());
        // An earlier run may have stopped just before it formed the cluster.
        let is_member = node.may_have_voted && members.list().await.is_ok();
        if is_member {
            members.require_others(&member).await?;
        }
        screen.progress(&format!("{}: writing settings and certificates", node.site))?;
        host.step(&["install_files", "own"]).await?;
        if is_member {
            host.step(&["start"]).await?;
            members.wait_for(&member, host, screen).await?;
        }
        Ok(())
    }

    /// Checks the ports. The first time, the nodes get the round trip that this shows.
    async fn measure(&mut self, screen: &mut Screen<'_>) -> Result<(), Failure> {
        let longest = ports::check(&self.machines(), screen).await?;
        ports::check_controls(&self.hosts, &self.shared.controls, screen).await?;
        if self.inventory.round_trip_ms.is_some() {
            return Ok(());
        }
        self.inventory.round_trip_ms = Some(ports::setting_for(longest, screen)?);
        self.inventory.save()?;
        for (node, host) in self.machines() {
            self.write_settings(node, host, screen).await?;
        }
        ports::check(&self.machines(), screen).await.map(drop)
    }

    async fn form(&mut self, screen: &mut Screen<'_>) -> Result<(), Failure> {
        for node in &mut self.inventory.nodes {
            node.may_have_voted = true;
        }
        self.inventory.save()?;
        let members = self.members();
        let session = members.session()?;
        if session
            .ask_all(v1::ListMembersRequest {}, Admin::list_members)
            .await
            .is_empty()
        {
            screen.progress("forming the cluster")?;
            let request = v1::InitClusterRequest {
                members: self.inventory.nodes.iter().map(Node::member).collect(),
            };
            session
                .call(Kind::Write, request, Admin::init_cluster)
                .await?;
        }
        for (node, host) in self.machines() {
            members.wait_for(&node.member(), host, screen).await?;
        }
        Ok(())
    }

    async fn check_provider(
        &self,
        request: v1::CheckProvidersRequest,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        let (name, zone) = (request.name.clone(), request.zone.clone());
        screen.progress("checking the provider from every node")?;
        let report = check_providers(request, &self.members().session()?, screen).await?;
        let mut failure = Failure::new(
            Exit::Refused,
            format!("the cluster runs, but not every node could change {name}"),
        );
        let mut add = |site: &str, description| {
            let field = site.to_owned();
            failure
                .more
                .violations
                .push(Violation { field, description });
        };
        for silent in &report.silent {
            add(&silent.site, silent.why.clone());
        }
        for finding in report
            .providers
            .iter()
            .flat_map(|provider| &provider.findings)
        {
            let hint = finding
                .hint
                .as_ref()
                .map(|hint| format!("; {hint}"))
                .unwrap_or_default();
            let text = format!("{}: {}{hint}", finding.subject, finding.detail);
            match finding.outcome() {
                _ if finding.stops => add(finding.site(), text),
                v1::RuleOutcome::Pass => {}
                v1::RuleOutcome::Unknown if finding.subject == subject::PERMISSIONS => {
                    screen.warn(format!(
                        "only a write shows whether the credentials may change {name}. \
                     To be sure: quoratectl provider test main --zone {zone}"
                    ))
                }
                _ => screen.warn(text),
            }
        }
        if failure.more.violations.is_empty() {
            return Ok(());
        }
        Err(failure
            .hint("correct that at the provider or in --provider, and run the command again"))
    }
}
