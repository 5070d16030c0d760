//! Shared files: a directory declares its servers, probes and policy once, and each name adds only what differs.
//!
//! ```toml
//! [servers.web]
//! probe.http = "https://{address}/health"
//! region = [{ name = "eu", values.A = ["203.0.113.10"] }, { name = "us", values.A = ["198.51.100.20"] }]
//!
//! [zone."example.com"]
//! provider = "main"
//! servers = "web"
//! service.example = "@"
//! service.shop = { policy.rise = 5 }
//! ```
//!
//! Each name becomes an ordinary service file, which is all that nodes ever see. The ordinary reader judges that file. Each value
//! remembers where it was written, so a problem points at the author's line.

mod expand;
mod node;
mod probes;
mod structure;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::expand::Entry;
use self::node::{Mistake, Node};
use quorate_base::settings::diagnostic::{Diagnostic, Problems};
use quorate_base::settings::plain_table;
use quorate_rules::{DomainName, RecordType, RecordValue, Service};

use crate::starter::Values;

/// What a text is.
#[derive(Debug)]
pub enum Kind {
    /// One service, or something else that the ordinary reader refuses.
    Ordinary,
    Shared,
    /// It is no TOML, and may be meant as either.
    Unreadable(Problems),
}

impl Kind {
    /// Every ordinary file has `name`, so none is ever taken for a shared one.
    pub fn of(text: &str) -> Self {
        let file = match plain_table(text) {
            Ok(file) => file,
            Err(problems) => return Self::Unreadable(problems),
        };
        let mut tables = structure::TABLES.iter();
        if !file.contains_key("name") && tables.any(|table| file.contains_key(*table)) {
            Self::Shared
        } else {
            Self::Ordinary
        }
    }
}

#[derive(Debug, Clone)]
pub struct SharedFile {
    /// Its name in messages.
    pub name: String,
    pub text: String,
}

/// The shared files of one directory.
#[derive(Debug, Default)]
pub struct Directory {
    defaults: Option<Node>,
    servers: BTreeMap<String, Node>,
    /// A zone may have a table in each file.
    zones: Vec<(DomainName, Node)>,
}

/// A name of a shared file, as an ordinary service.
#[derive(Debug)]
pub struct Resolved {
    /// The ordinary file.
    pub text: String,
    pub service: Service,
    /// With their places in `text`: see [`Self::relocate`].
    pub warnings: Vec<Diagnostic>,
    /// The name of its `[servers]`.
    pub servers: String,
    /// The files that have a part in it.
    pub parts: BTreeSet<String>,
    tree: Node,
}

/// A table of a zone, with the settings that its new names would get from it or from `[defaults]`.
#[derive(Debug)]
pub struct ZoneTable<'d> {
    pub file: &'d str,
    /// The zone as the file spells it.
    pub key: &'d str,
    pub servers: Option<&'d str>,
    pub provider: Option<&'d str>,
}

impl Directory {
    /// Reads the tables. Their values are judged by [`Self::resolve`].
    pub fn read(files: &[SharedFile]) -> Result<Self, Vec<Problems>> {
        let (mut roots, mut problems) = (vec![], vec![]);
        for file in files {
            match structure::read(Arc::new(file.clone())) {
                Ok(root) => roots.push(root),
                Err(found) => problems.push(found.in_file(&file.name)),
            }
        }
        if !problems.is_empty() {
            return Err(problems);
        }

        let mut directory = Self::default();
        let mistakes: Vec<_> = roots.iter().flat_map(|root| directory.add(root)).collect();
        node::require_none(mistakes)?;
        Ok(directory)
    }

    /// Returns the tables that an earlier file has declared.
    fn add(&mut self, root: &Node) -> Vec<Mistake> {
        let twice = |new: &Node, old: Node| {
            let message = format!("{} has this table already", old.file());
            new.mistake(message, "a directory declares it once: remove one of them")
        };
        let mut mistakes = vec![];
        if let Some(new) = root.get("defaults") {
            let old = self.defaults.replace(new.clone());
            mistakes.extend(old.map(|old| twice(new, old)));
        }
        for (name, new) in root.entries_of("servers") {
            let old = self.servers.insert(name.clone(), new.clone());
            mistakes.extend(old.map(|old| twice(new, old)));
        }
        for (name, zone) in root.entries_of("zone") {
            self.zones
                .extend(name.trim().parse().ok().map(|name| (name, zone.clone())));
        }
        mistakes
    }

    /// All services in the order of the files, or all problems. A problem of a shared value comes once.
    pub fn resolve(&self) -> Result<Vec<Resolved>, Vec<Problems>> {
        let (mut services, mut mistakes) = (vec![], vec![]);
        for (zone_name, zone) in &self.zones {
            for (service, own) in zone.entries_of("service") {
                let entry = Entry {
                    directory: self,
                    zone_name,
                    zone,
                    service,
                    own,
                };
                match entry.resolve() {
                    Ok(resolved) => services.push(resolved),
                    Err(found) => mistakes.extend(found),
                }
            }
        }
        node::require_none(mistakes)?;
        Ok(services)
    }

    /// Each `[servers.NAME]`, with the values of its regions in their order.
    pub fn servers(&self) -> impl Iterator<Item = (&str, Vec<Values>)> {
        self.servers.iter().map(|(name, servers)| {
            let regions = servers.items_of("region").iter();
            (name.as_str(), regions.map(values_of).collect())
        })
    }

    /// The first table of this zone.
    pub fn zone(&self, name: &DomainName) -> Option<ZoneTable<'_>> {
        let (_, zone) = self.zones.iter().find(|(known, _)| known == name)?;
        let setting = |key| {
            let inherited = self.defaults.as_ref().and_then(|all| all.get(key));
            zone.get(key).or(inherited)?.text()
        };
        Some(ZoneTable {
            file: zone.file(),
            key: zone.key()?,
            servers: setting("servers"),
            provider: setting("provider"),
        })
    }
}

/// The values of a region that can be read.
fn values_of(region: &Node) -> Values {
    let of_type = |(rtype, list): &(String, Node)| {
        let rtype: RecordType = rtype.to_ascii_uppercase().parse().ok()?;
        let texts = list.items().iter().filter_map(Node::text);
        let values = texts.filter_map(|text| RecordValue::parse(rtype, text).ok());
        Some((rtype, values.collect()))
    };
    let types = region.entries_of("values").iter();
    types.filter_map(of_type).collect()
}

impl Resolved {
    /// The file that has the service's own line.
    pub fn file(&self) -> &str {
        self.tree.file()
    }

    /// Moves a finding about the ordinary file to where its value was written. Also returns the name of that file.
    pub fn relocate(&self, finding: &Diagnostic) -> (&str, Diagnostic) {
        let node = self.tree.find(&finding.path);
        let moved = node.diagnostic(finding.message.clone(), finding.hint.clone());
        (node.file(), moved)
    }
}
