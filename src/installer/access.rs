//! Who has access to a cluster after `quoratectl cluster restore`.

use super::inventory::Inventory;
use super::remains::Remains;
use super::rolling::{Rolling, Turn};
use quorate_base::tls::Identity;
use quorate_base::tls::pki::Issued;
use quorate_client::certificate_holders;
use quorate_client::failure::{Exit, Failure};
use quorate_client::revocations::{KeptRevocations, describe_access, revoke_in};
use quorate_raft::Backup;
use quorate_rules::Holder;

/// Ends the access that was ended after the backup, and that of lost nodes which joined after it. `newer` is a later
/// state that the person did not choose.
pub(super) fn restrict(
    backup: &mut Backup,
    newer: Option<&Remains>,
    turns: &[Turn],
    rolling: &Rolling,
) -> Result<(), Failure> {
    let inventory = &rolling.inventory;
    KeptRevocations::beside(&inventory.ca_file())?.apply_to(backup)?;
    for revocation in newer
        .iter()
        .flat_map(|newer| newer.backup.state().revocations())
    {
        revoke_in(backup, revocation.holder.clone(), &revocation.by)?;
    }
    for owner in owners(inventory)? {
        if let Identity::Node { id, .. } = owner
            && !backup.is_removed(id)
            && turns.iter().all(|turn| turn.node.id > id)
        {
            revoke_in(backup, Holder::Node(id), &inventory.person)?;
        }
    }

    let own = rolling
        .members
        .0
        .cert
        .as_deref()
        .map(Issued::load)
        .transpose()?;
    if let Some(Identity::Person { name, .. }) = own.map(|own| own.identity)
        && backup
            .state()
            .revocations_of(&Holder::Person(name.clone()))
            .next()
            .is_some()
    {
        let why = format!(
            "the restored cluster would refuse you: the certificates of {name} are revoked"
        );
        return Err(Failure::new(Exit::Refused, why).hint(format!(
            "issue one for another name with `quoratectl pki issue {} --person NAME --role admin`, and give it with --cert and --key",
            inventory.directory.display()
        )));
    }
    Ok(())
}

pub(super) fn describe(backup: &Backup, inventory: &Inventory) -> Result<String, Failure> {
    let known = certificate_holders::list(&inventory.directory, None)?;
    // The backup decides who is revoked.
    let working = known
        .into_iter()
        .filter(|held| held.state.may_work() || held.revocation.is_some());
    let people = working.filter_map(|held| match held.holder {
        Holder::Person(name) => Some((name, held.role?)),
        Holder::Node(_) => None,
    });
    Ok(describe_access(backup.state(), people))
}

fn owners(inventory: &Inventory) -> Result<Vec<Identity>, Failure> {
    let authority = inventory.authority()?;
    Ok(authority
        .map(|authority| authority.owners())
        .unwrap_or_default())
}
