//! Sends programs and files to each machine's stages, and finds there what would keep its node from running.

use std::path::Path;

use super::file::Machine;
use super::host::Stage;
use super::http_port;
use super::inventory::Inventory;
use super::plan::Effect;
use super::rolling::Turn;
use super::settings::Key;
use super::wanted::identity;
use quorate_base::permissions::is_hidden_by_unit;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_proto::errors::Violation;

pub(super) const HIDDEN: &str =
    "quorated.service hides homes and temporary directories from the node";

/// Checks the new settings on each machine that changes, and names the mistakes of all.
pub(super) async fn everywhere(
    turns: &[Turn],
    inventory: &Inventory,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let (mut sites, mut violations) = (vec![], vec![]);
    for turn in turns
        .iter()
        .filter(|turn| turn.change.effect != Effect::Keep)
    {
        stage(turn, inventory, screen).await?;
        let addresses = http_port::new_addresses(turn);
        let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        let mut found = hidden_files(turn);
        let addresses = addresses.join(" ");
        let mut step = vec!["check_files", &addresses];
        if turn.is_upgrade() {
            step.insert(0, "as_upgrade");
        }
        if let Err(failure) = turn.host.step(&step).await {
            found.extend(failure.more.violations);
            sites.push(turn.node.site.as_str());
        } else if !found.is_empty() {
            sites.push(turn.node.site.as_str());
        }
        violations.extend(found);
    }
    if sites.is_empty() {
        return Ok(());
    }
    let message = format!(
        "nothing was changed: the new settings fail their check on {}",
        sites.join(", ")
    );
    let mut failure = Failure::new(Exit::Invalid, message);
    let is_upgrade = turns.iter().any(Turn::is_upgrade);
    if !is_upgrade && violations.iter().any(|it| it.description.contains('/')) {
        failure = failure.hint("an absolute path names a file on the node, which the user quorate must be able to read; a relative one is copied from here");
    }
    failure.more.violations = violations;
    Err(failure)
}

/// Sends programs and files to their stages.
async fn stage(turn: &Turn, inventory: &Inventory, screen: &mut Screen<'_>) -> Result<(), Failure> {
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
        identity(
            inventory.cluster.as_str(),
            node.id,
            node.site.as_str(),
            &node.address,
        )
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
    if !node.may_have_voted {
        host.send_files(&inventory.trial_certificates(node)?)
            .await?;
    }
    for file in &wanted.files {
        host.send(Stage::Files, &file.name, file.content.as_slice())
            .await?;
        if file.key.last() == "program" {
            host.step(&["make_executable", &file.name]).await?;
        }
    }
    Ok(())
}

/// The new paths that the check can read, and the node cannot.
fn hidden_files(turn: &Turn) -> Vec<Violation> {
    let present: Vec<_> = turn.host.found.settings.files().collect();
    let new = turn
        .machine
        .wanted
        .settings
        .files()
        .filter(|it| !present.contains(it));
    new.filter(|(_, path)| is_hidden_by_unit(Path::new(path)))
        .map(|(key, _)| Violation {
            field: turn.node.site.to_string(),
            description: format!("{}: {HIDDEN}", key.path()),
        })
        .collect()
}
