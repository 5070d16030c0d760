//! Puts another machine in the place of one in a cluster file, and leaves all else as the user wrote it.

use std::path::Path;

use toml::Value;

use super::file;
use super::inventory::{Inventory, Node};
use super::settings::{Key, Settings};
use crate::setup::node_file::with_port;
use quorate_base::settings::Document;
use quorate_client::failure::Failure;
use quorate_client::files::{self, cannot};
use quorate_client::output::Screen;

/// In the file that was applied last, or else in that of the current directory.
pub(super) fn follow_replacement(
    old: &Node,
    new: &Node,
    inventory: &Inventory,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let places = inventory.cluster_file.as_deref().into_iter();
    let found = places.chain([Path::new(file::NAME)]).find_map(|path| {
        let text = files::read_text(path).ok()?;
        let settings = Settings::parse(&text).ok()?;
        let is_ours = settings.text_of(&["name"]) == Some(inventory.cluster.as_str());
        is_ours.then_some((path, text, settings))
    });
    let Some((path, text, settings)) = found else {
        return Ok(());
    };
    match with_machine(&text, &settings, old.site.as_str(), new) {
        Some(changed) if changed == text => {}
        Some(changed) => {
            std::fs::write(path, changed).map_err(|error| cannot("write", path, error))?;
            screen.progress(&format!("{} has the new machine now", path.display()))?;
        }
        None => screen.warn(format!(
            "put the new machine in the place of [machine.{}] in {}",
            old.site,
            path.display()
        )),
    }
    if settings.has(&["jobs"]) && old.address != new.address {
        screen.warn(
            "run `quoratectl cluster apply`, so that the servers under `jobs` ask the new node too"
                .to_owned(),
        );
    }
    Ok(())
}

/// `None` if the file is written in a way that this cannot change.
pub(super) fn with_machine(
    text: &str,
    settings: &Settings,
    old: &str,
    new: &Node,
) -> Option<String> {
    let site = new.site.as_str();
    let quoted = |text: &str| Value::from(text).to_string();
    let is_implied = new.ssh.rsplit('@').next().map(with_port).as_ref() == Some(&new.address);
    let has_address = settings.has(&["machine", old, "address"]);
    let mut ssh = quoted(&new.ssh);
    if !has_address && !is_implied {
        ssh += &format!("\naddress = {}", quoted(&new.address));
    }
    let values = [("ssh", ssh), ("address", quoted(&new.address))];
    let values = values.map(|(key, value)| (Key::new(&["machine", old, key]).path(), value));
    let mut changed = Document::parse(text, Some("provider"))
        .ok()?
        .with_values(&values);
    for end in ["]", "."] {
        changed = changed.replace(
            &format!("[machine.{old}{end}"),
            &format!("[machine.{site}{end}"),
        );
    }

    let mut wanted = settings.filter(|key| !key.is_in(&["machine", old]));
    for (key, value) in settings.within(&["machine", old]).0 {
        wanted.0.insert(
            Key::new(&[&["machine", site], &key.words()[..]].concat()),
            value,
        );
    }
    wanted.set(&["machine", site, "ssh"], &new.ssh);
    if has_address || !is_implied {
        wanted.set(&["machine", site, "address"], &new.address);
    }
    (Settings::parse(&changed).ok()? == wanted).then_some(changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replaced(text: &str, address: &str) -> Option<String> {
        let new = Node {
            id: 4,
            site: "berlin".parse().unwrap(),
            ssh: "debian@192.0.2.14".to_owned(),
            address: address.to_owned(),
            may_have_voted: true,
        };
        with_machine(text, &Settings::parse(text).unwrap(), "rome", &new)
    }

    #[test]
    fn comments_and_the_machines_own_settings_stay() {
        let text = "# prod\n[machine.rome]\nssh = 'a' # cheap\n[machine.rome.log]\nlevel = 'debug'\n[machine.romeo]\nssh = 'b'\n";
        assert_eq!(
            replaced(text, "192.0.2.14:7700").unwrap(),
            "# prod\n[machine.berlin]\nssh = \"debian@192.0.2.14\" # cheap\n[machine.berlin.log]\nlevel = 'debug'\n[machine.romeo]\nssh = 'b'\n"
        );
    }

    #[test]
    fn an_address_is_written_unless_ssh_implies_it() {
        for text in [
            "[machine.rome]\nssh = 'a'\n",
            "[machine.rome]\nssh = 'a'\naddress = 'b'\n",
        ] {
            assert_eq!(
                replaced(text, "10.0.0.4:7700").unwrap(),
                "[machine.berlin]\nssh = \"debian@192.0.2.14\"\naddress = \"10.0.0.4:7700\"\n"
            );
        }
    }

    #[test]
    fn a_form_that_it_does_not_know_is_left_alone() {
        assert_eq!(
            replaced("machine.rome.ssh = 'a'\n", "192.0.2.14:7700"),
            None
        );
    }
}
