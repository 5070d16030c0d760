//! `quoratectl cluster export`: reads the machines of a cluster into a cluster file. The secrets stay on the nodes.

use clap::Args;
use serde_json::json;

use super::inventory::Inventory;
use super::members::Members;
use super::{AtSite, file, machines, require_distinct};
use quorate_client::connect::Options;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl cluster export > cluster.toml\n  \
    quoratectl cluster export paris=root@192.0.2.1 oslo=admin@oslo rome=rome > cluster.toml"
)]
pub struct Arguments {
    /// The machine of a site [default: as given to `cluster create`]
    #[arg(value_name = "SITE=SSH")]
    hosts: Vec<AtSite>,
}

pub(super) async fn run(
    arguments: Arguments,
    connection: &Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let members = Members(connection.context()?);
    let cluster = members.list().await?;
    let inventory = Inventory::of(&members.0)?;
    let nodes = machines::of_members(&cluster, &arguments.hosts, inventory.as_ref())?;
    require_distinct("site", nodes.iter().map(|node| &node.site))?;
    let mut settings = vec![];
    for (node, host) in nodes.iter().zip(machines::connect(&nodes, screen).await?) {
        host.require_node(node.id, &cluster.cluster)?;
        // A file with mistakes may have a secret in the place of its path.
        host.step(&["check_installed"]).await?;
        settings.push((node, host.found.settings));
    }
    let mut text = String::new();
    for (key, list) in inventory.into_iter().flat_map(|it| it.servers) {
        text += &format!("{key} = {}\n\n", toml::Value::from(list));
    }
    text += &file::text(&cluster.cluster, None, &settings);
    screen.answer(&json!({ "toml": text }), |_| text.clone())
}
