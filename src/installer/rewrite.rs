//! Puts another machine in the place of one in a cluster file, and leaves all else as the user wrote it.

use std::path::Path;

use toml_edit::{DocumentMut, Item, Key, TableLike, Value};

use super::file;
use super::inventory::{Inventory, Node};
use super::settings::Settings;
use crate::setup::node_file::with_port;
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
    match with_machine(&text, old.site.as_str(), new) {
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
    if (settings.has(&["jobs"]) || settings.has(&["forwarding"])) && old.address != new.address {
        screen.warn(
            "run `quoratectl cluster apply`, so that the servers under `jobs` and `forwarding` ask the new node too"
                .to_owned(),
        );
    }
    Ok(())
}

/// `None` if the file has neither of the two machines, or both.
pub fn with_machine(text: &str, old: &str, new: &Node) -> Option<String> {
    let site = new.site.as_str();
    let is_implied = new.ssh.rsplit('@').next().map(with_port).as_ref() == Some(&new.address);
    edit(text, |document| {
        let machines = document.get_mut("machine")?.as_table_like_mut()?;
        if old != site && machines.contains_key(old) {
            if machines.contains_key(site) {
                return None;
            }
            rename(machines, old, site);
        }

        let machine = machines.get_mut(site)?.as_table_like_mut()?;
        set(machine, "ssh", &new.ssh);
        if machine.contains_key("address") || !is_implied {
            set(machine, "address", &new.address);
        }
        Some(())
    })
}

/// The text after a change, with its comments and line ends. `None` if it is not TOML, or if `change` gives up.
fn edit(text: &str, change: impl FnOnce(&mut DocumentMut) -> Option<()>) -> Option<String> {
    // toml_edit ends each line with a line feed alone.
    let unix_text = text.replace("\r\n", "\n");
    let line_end = if unix_text == text { "\n" } else { "\r\n" };
    let mut document: DocumentMut = unix_text.parse().ok()?;
    change(&mut document)?;
    Some(document.to_string().replace('\n', line_end))
}

/// Gives a key a text as its value, and keeps the comments around it.
fn set(table: &mut dyn TableLike, key: &str, text: &str) {
    match table.get_mut(key).and_then(Item::as_value_mut) {
        Some(value) if value.as_str() == Some(text) => {}
        Some(value) => {
            let decor = value.decor().clone();
            *value = Value::from(text);
            *value.decor_mut() = decor;
        }
        None => drop(table.insert(key, toml_edit::value(text))),
    }
}

/// Renames a key in its place. A table only appends, so all its keys are inserted again.
fn rename(table: &mut dyn TableLike, old: &str, new: &str) {
    let entries: Vec<_> = table
        .iter()
        .filter_map(|(name, item)| Some((table.key(name)?.clone(), item.clone())))
        .collect();
    table.clear();
    for (key, item) in entries {
        let placed = if key.get() == old {
            &Key::new(new)
        } else {
            &key
        };
        table.entry_format(placed).or_insert(item);
        if let Some(mut placed) = table.key_mut(placed.get()) {
            *placed.leaf_decor_mut() = key.leaf_decor().clone();
            *placed.dotted_decor_mut() = key.dotted_decor().clone();
        }
    }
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
        with_machine(text, "rome", &new)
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
    fn windows_line_ends_stay() {
        let text = "# prod\r\n\r\n[machine.rome] # cheap\r\nssh = 'a'\r\n";
        assert_eq!(
            replaced(text, "10.0.0.4:7700").unwrap(),
            "# prod\r\n\r\n[machine.berlin] # cheap\r\nssh = \"debian@192.0.2.14\"\r\naddress = \"10.0.0.4:7700\"\r\n"
        );
    }

    #[test]
    fn each_form_of_a_table_keeps_its_layout() {
        for text in [
            "# first\nmachine.rome.ssh   = 'a' # cheap\nmachine.paris.ssh = 'b'\n",
            "[machine]\n# first\nrome  = { ssh = 'a' } # cheap\n\n# second\n'paris' = { ssh = 'b' }\n",
            "machine = { rome = { ssh = 'a' }, paris={ssh='b'} }\n",
            "[machine.rome]\n  # first\n  ssh='a'\n[log]\n[machine.paris]\nssh = 'b'\n[machine.rome.log]\n",
        ] {
            let wanted = text
                .replace("rome", "berlin")
                .replace("'a'", "\"debian@192.0.2.14\"");
            assert_eq!(replaced(text, "192.0.2.14:7700"), Some(wanted));
        }
    }

    #[test]
    fn a_file_that_has_the_new_machine_stays_as_it_is() {
        let text = "[machine.berlin]\nssh = 'debian@192.0.2.14'\n";
        assert_eq!(replaced(text, "192.0.2.14:7700").unwrap(), text);
    }

    #[test]
    fn a_file_with_both_machines_or_neither_is_left_to_its_user() {
        for text in [
            "[machine.rome]\nssh = 'a'\n[machine.berlin]\nssh = 'b'\n",
            "[machine.paris]\nssh = 'a'\n",
        ] {
            assert_eq!(replaced(text, "192.0.2.14:7700"), None);
        }
    }
}
