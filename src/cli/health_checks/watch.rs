//! Whether the nodes watch the names that are printed, and the `[dns]` table with which they would.

use std::collections::BTreeSet;

use super::Setup;
use quorate_rules::{WatchedDns, join};

/// The lines that the service file lacks. `None` if its table has these names and values.
pub(super) fn missing_table(setup: &Setup, dns: Option<&WatchedDns>) -> Option<String> {
    let dns = dns.filter(|dns| dns.zone == setup.zone);
    let is_watched = dns.is_some_and(|dns| {
        setup.names.is_subset(&dns.names)
            && setup
                .regions
                .iter()
                .all(|region| dns.values.get(&region.name) == Some(&region.values))
    });
    if is_watched {
        return None;
    }

    let names: BTreeSet<_> = dns
        .iter()
        .flat_map(|dns| &dns.names)
        .chain(&setup.names)
        .collect();
    let mut table = format!(
        "[dns]\nzone = \"{}\"\nnames = {}\n",
        setup.zone,
        list(names)
    );
    for region in &setup.regions {
        table += &format!(
            "values.{} = {}\n",
            region.name,
            list(region.values.values().flatten())
        );
    }
    Some(table)
}

fn list(items: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    format!("[\"{}\"]", join(items, "\", \""))
}
