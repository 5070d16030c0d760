//! The part of `cluster apply` that renews certificates, and gives servers what they need for their leases.

use std::time::{Duration, SystemTime};

use serde::Serialize;
use tempfile::TempDir;

use super::agree_on;
use super::host::Host;
use super::inventory::Inventory;
use super::keyring::Keyring;
use super::rolling::Turn;
use super::servers::{Access, Duty, Server};
use quorate_base::tls::pki::{Authority, Issued};
use quorate_client::context::Context;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;

/// From so long before its end, the CA is worth a warning, and a certificate that this machine cannot renew.
const NOTICE: Duration = Duration::from_hours(365 * 24);

/// What changes on a machine beside a node's settings.
#[derive(Serialize)]
pub(super) struct Delivery {
    pub machine: String,
    pub diff: Vec<String>,
}

/// Renews the caller's own certificate if it is due. A dry run borrows one instead, which lasts as long as the result.
pub(super) fn renew_own(
    context: &mut Context,
    inventory: &Inventory,
    is_dry_run: bool,
    screen: &mut Screen<'_>,
) -> Result<Option<TempDir>, Failure> {
    let (Some(authority), Some(file), Some(key)) =
        (inventory.authority()?, &context.cert, &context.key)
    else {
        return Ok(None);
    };
    let is_due = |own: &Issued| {
        own.is_of(&authority.trusted())
            && authority.kept(&own.identity).is_some()
            && authority.why_due(own, &[]).is_some()
    };
    let Some(own) = Issued::load(file).ok().filter(is_due) else {
        return Ok(None);
    };
    if !is_dry_run {
        authority.current(&own.identity, &[])?.save(file, key)?;
        screen.progress(&format!("renewed your certificate, {}", file.display()))?;
        return Ok(None);
    }
    let directory = tempfile::tempdir()?;
    let [file, key] = ["own.crt", "own.key"].map(|name| directory.path().join(name));
    let borrowed = authority.sign(&own.identity, &[], Duration::from_hours(1))?;
    borrowed.save(&file, &key)?;
    (context.cert, context.key) = (Some(file), Some(key));
    Ok(Some(directory))
}

/// Mends the nodes that nobody can talk to for their certificates, because the rest of the plan needs their answers.
///
/// Returns whether there were any. With `is_shut_out`, no node has accepted the caller.
pub(super) async fn rescue(
    hosts: &[&Host],
    is_shut_out: bool,
    inventory: &Inventory,
    (is_dry_run, yes): (bool, bool),
    screen: &mut Screen<'_>,
) -> Result<bool, Failure> {
    let Some(authority) = inventory.authority()? else {
        return Ok(false);
    };
    let trusted = authority.trusted();
    let (mut keyrings, mut plan) = (vec![], "First, the nodes need certificates:\n".to_owned());
    for host in hosts {
        if inventory.node_on(host).is_ok_and(|id| id.is_some()) {
            let keyring = Keyring::of_node(host, vec![]).await?;
            let is_expired = keyring.own.iter().any(|own| own.issued.is_expired());
            if is_expired || is_shut_out && keyring.lacks_a_ca(&trusted) {
                let renewer = Some(&authority).filter(|_| is_expired);
                let lines = keyring.changes(&trusted, renewer).join("\n  ");
                plan += &format!("\n{}\n  {lines}\n", host.site);
                keyrings.push((keyring, is_expired));
            }
        }
    }
    if keyrings.is_empty() {
        return Ok(false);
    }
    agree_on(&plan, yes || is_dry_run, screen)?;
    if is_dry_run {
        let why = "dry run: nothing was changed, and the rest of the plan needs those certificates";
        return Err(Failure::new(Exit::Refused, why));
    }
    for (mut keyring, is_expired) in keyrings {
        keyring.add_trust(&trusted).await?;
        if is_expired {
            keyring.renew(&authority).await?;
        }
    }
    Ok(true)
}

/// The machines of a cluster file, as far as certificates go.
pub(super) struct Holders<'a> {
    pub turns: &'a [Turn],
    pub servers: &'a [Server],
    /// `None` without `jobs` and `forwarding`.
    pub access: Option<Access>,
}

impl<'a> Holders<'a> {
    pub async fn keyring_of(&self, turn: &'a Turn) -> Result<Keyring<'a>, Failure> {
        let name = self.access.as_ref().map(|_| turn.node.host());
        Keyring::of_node(&turn.host, Vec::from_iter(name)).await
    }

    fn members(&self) -> impl Iterator<Item = &'a Turn> + use<'a> {
        self.turns.iter().filter(|turn| turn.node.may_have_voted)
    }

    /// `may_overwrite`: whether a server may lose the files of another cluster.
    pub async fn plan(
        &self,
        inventory: &Inventory,
        may_overwrite: bool,
        screen: &mut Screen<'_>,
    ) -> Result<Vec<Delivery>, Failure> {
        let (authority, trusted) = (inventory.authority()?, inventory.trusted());
        let renewer = authority.as_ref().filter(|it| !it.is_being_replaced());
        warn_of_ending_ca(renewer, screen);

        let mut deliveries = vec![];
        for turn in self.members() {
            let keyring = self.keyring_of(turn).await?;
            if authority.is_none() {
                check_without_ca(&keyring, inventory, screen)?;
                continue;
            }
            deliveries.push(Delivery {
                machine: turn.node.site.to_string(),
                diff: keyring.changes(&trusted, renewer),
            });
        }
        for server in self.servers {
            let keyring = server.keyring(authority.as_ref()).await?;
            if keyring.is_foreign(&trusted) && !(may_overwrite && server.duty != Duty::Watchdog) {
                let why = format!(
                    "nothing was changed: {} is that of another cluster",
                    server.directory()
                );
                return Err(server
                    .host
                    .refuse(&why)
                    .hint("if no job there needs it, remove that directory"));
            }
            let mut diff = keyring.changes(&trusted, renewer);
            if let Some(access) = &self.access {
                let outdated = server.outdated_files(access).await?;
                diff.extend(outdated.iter().map(|(path, _)| format!("~ {path}")));
            }
            if server.duty == Duty::Forwarding && !diff.is_empty() {
                diff.push("a running nginx or HAProxy that uses them is reloaded".to_owned());
            }
            let machine = server.host.destination.clone();
            deliveries.push(Delivery { machine, diff });
        }
        deliveries.retain(|delivery| !delivery.diff.is_empty());
        Ok(deliveries)
    }

    /// While the CA is being replaced, only that gives new certificates.
    pub async fn renew_nodes(&self, inventory: &Inventory) -> Result<(), Failure> {
        let Some(authority) = inventory.authority()? else {
            return Ok(());
        };
        for turn in self.members() {
            let mut keyring = self.keyring_of(turn).await?;
            keyring.add_trust(&authority.trusted()).await?;
            if !authority.is_being_replaced() {
                keyring.renew(&authority).await?;
            }
        }
        Ok(())
    }

    pub async fn serve(
        &self,
        inventory: &Inventory,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        let authority = inventory.authority()?;
        for server in self.servers {
            server.prepare().await?;
            let mut keyring = server.keyring(authority.as_ref()).await?;
            keyring.add_trust(&inventory.trusted()).await?;
            if let Some(authority) = authority.as_ref().filter(|it| !it.is_being_replaced()) {
                keyring.renew(authority).await?;
            }
            if let Some(access) = &self.access {
                server.give(access, screen).await?;
            }
        }
        Ok(())
    }
}

fn warn_of_ending_ca(authority: Option<&Authority>, screen: &mut Screen<'_>) {
    let ends = authority.map(Authority::expires);
    if let Some(ends) = ends.filter(|ends| *ends < SystemTime::now() + NOTICE) {
        screen.warn(format!(
            "the CA ends at {}, and every certificate with it: run `quoratectl cluster apply --replace-ca`",
            humantime::format_rfc3339_seconds(ends)
        ));
    }
}

fn check_without_ca(
    keyring: &Keyring<'_>,
    inventory: &Inventory,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let lack = format!("the CA's key is not in {}", inventory.directory.display());
    if keyring.lacks_a_name() {
        let why = format!("`jobs` needs a certificate with the node's address, and {lack}");
        return Err(keyring
            .host
            .refuse(&why)
            .hint("run this on the machine that has ca.key"));
    }
    if let Some(ends) = keyring
        .expires()
        .filter(|it| *it < SystemTime::now() + NOTICE / 4)
    {
        screen.warn(format!(
            "the certificate of {} ends at {}, and is not renewed: {lack}",
            keyring.host.site,
            humantime::format_rfc3339_seconds(ends)
        ));
    }
    Ok(())
}
