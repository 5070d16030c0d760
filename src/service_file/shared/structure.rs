//! The tables and keys that a shared file may have.

use std::sync::Arc;

use super::SharedFile;
use super::node::{Node, without_excerpt};
use quorate_base::settings::diagnostic::Problems;
use quorate_base::settings::{Document, Table, Value, plain_table};
use quorate_rules::DomainName;

pub(super) const TABLES: [&str; 3] = ["defaults", "servers", "zone"];

/// The file, if its tables are right.
pub(super) fn read(file: Arc<SharedFile>) -> Result<Node, Problems> {
    plain_table(&file.text)?;
    let document = Document::parse(&file.text, None)?;
    document.read(|root| {
        root.table("defaults", choice_of_servers);
        root.table("servers", |all| {
            for (_, value) in all.entries() {
                value.table(servers);
            }
        });
        root.table("zone", |all| {
            for (name, value) in all.entries() {
                zone(&name, &value);
            }
        });
    });
    let root = Node::of_file(&file, document.root());
    document.finish(Some(root)).map_err(|problems| {
        let listed: Vec<_> = problems.iter().cloned().map(without_excerpt).collect();
        let unlisted = problems.count() - listed.len();
        Problems::new(listed, unlisted).unwrap_or(problems)
    })
}

/// The keys of every level. The ordinary reader judges the values that are only passed on.
fn settings(table: &Table<'_, '_>) {
    for key in ["provider", "ttl", "mode", "guard", "gate"] {
        table.get(key);
    }
    if let Some(types) = table.get("types")
        && types.raw().as_array().is_some_and(|list| list.is_empty())
    {
        types.refuse("a name needs at least one type", Some("write [\"A\"]"));
    }
    table.texts("types");
    table.table("policy", Table::ignore_rest);
    table.tables("probe", Table::ignore_rest);
}

fn choice_of_servers(table: &Table<'_, '_>) {
    settings(table);
    table.text("servers");
}

fn servers(table: &Table<'_, '_>) {
    settings(table);
    table.need("region");
    table.tables("region", |region| {
        region.need("values");
        region.table("values", |values| {
            for (_, list) in values.entries() {
                list.texts();
            }
        });
        region.tables("probe", Table::ignore_rest);
        region.ignore_rest();
    });
}

fn zone(name: &str, value: &Value<'_, '_>) {
    if let Err(error) = name.trim().parse::<DomainName>() {
        return value.refuse(error.to_string(), None);
    }
    value.table(|zone| {
        // TOML reads `[zone.example.com]` as the table `com` in the table `example`.
        let lacks_quotes = !name.contains('.') && !zone.has("service");
        if lacks_quotes {
            zone.ignore_rest();
            let hint = "put the whole name in quotes: [zone.\"example.com\"]";
            return zone.refuse(format!("the zone `{name}` has no service"), Some(hint));
        }
        choice_of_servers(zone);
        zone.table("service", |all| {
            for (_, value) in all.entries() {
                service(&value);
            }
        });
    });
}

fn service(value: &Value<'_, '_>) {
    if value.raw().is_table() {
        value.table(|service| {
            choice_of_servers(service);
            service.text("name");
            // Only here: a shared step would promote one database once for each name.
            service.get("step");
        });
    } else if !value.raw().is_str() {
        let hint = "write one name, such as \"www\" or \"@\". Names that must move together need an ordinary service file";
        value.refuse("a service is a name of the zone, or a table", Some(hint));
    }
}
