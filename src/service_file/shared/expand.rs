//! Makes the ordinary service file of one name.

use super::node::{Mistake, Node};
use super::probes::Templates;
use super::{Directory, Resolved};
use crate::starter;
use quorate_rules::{DomainName, RecordType, clip, join};

const DEFAULT_TTL: i64 = 60;
/// It names no file, so that the text is the same wherever the directory lies.
const HEADER: &str =
    "# quoratectl made this from shared files. To change the service, edit and apply those.\n";

/// One service of a zone's table.
pub(super) struct Entry<'d> {
    pub directory: &'d Directory,
    pub zone_name: &'d DomainName,
    pub zone: &'d Node,
    pub service: &'d str,
    /// Its name in the zone, or its table.
    pub own: &'d Node,
}

impl<'d> Entry<'d> {
    pub fn resolve(&self) -> Result<Resolved, Vec<Mistake>> {
        let (servers_name, servers) = self.servers().map_err(|mistake| vec![mistake])?;
        let tree = self.expand(servers).map_err(|mistake| vec![mistake])?;
        let text = format!("{HEADER}{}", tree.to_table());
        let (service, warnings) = crate::parse(&text).map_err(|problems| {
            let mistakes = problems.iter().map(|problem| {
                let node = tree.find(&problem.path);
                node.mistake_of(problem, (!node.is_within(self.own)).then_some(self.service))
            });
            mistakes.collect::<Vec<_>>()
        })?;
        let parts = self
            .levels(Some(servers))
            .map(|level| level.file().to_owned());
        Ok(Resolved {
            text,
            service,
            warnings,
            servers: servers_name.to_owned(),
            parts: parts.collect(),
            tree,
        })
    }

    /// The tables that give settings. A later one wins.
    fn levels(&self, servers: Option<&'d Node>) -> impl Iterator<Item = &'d Node> + use<'d> {
        let defaults = self.directory.defaults.as_ref();
        [defaults, servers, Some(self.zone), Some(self.own)]
            .into_iter()
            .flatten()
    }

    fn setting(&self, servers: Option<&'d Node>, key: &str) -> Option<&'d Node> {
        let written = self.levels(servers).filter_map(|level| level.get(key));
        written.last()
    }

    fn servers(&self) -> Result<(&'d str, &'d Node), Mistake> {
        let declared = &self.directory.servers;
        let hint = || {
            if declared.is_empty() {
                "declare [servers.NAME] in a file of this directory".to_owned()
            } else {
                let names = join(declared.keys(), ", ");
                format!("write servers = \"NAME\" with one that this directory declares: {names}")
            }
        };
        let Some(choice) = self.setting(None, "servers") else {
            return Err(self.zone.mistake("`servers` is missing", hint()));
        };
        let name = choice.text().unwrap_or_default();
        let unknown = || format!("there is no [servers.{}]", clip(name, 80));
        let servers = declared.get(name);
        Ok((
            name,
            servers.ok_or_else(|| choice.mistake(unknown(), hint()))?,
        ))
    }

    fn expand(&self, servers: &'d Node) -> Result<Node, Mistake> {
        let own = self.own;
        let setting = |key| self.setting(Some(servers), key);
        let mut file = own.derive_table([("name", own.derive(self.service))]);
        for key in ["mode", "guard", "gate", "step"] {
            if let Some(value) = setting(key) {
                file.set(key, value.clone());
            }
        }

        let mut regions = vec![];
        for region in servers.items_of("region") {
            regions.push(self.region(servers, region, setting("types"))?);
        }
        let mode = setting("mode").and_then(Node::text);
        if mode.is_some_and(|mode| mode.eq_ignore_ascii_case("answer")) {
            file.set("dns", self.watched_dns(&regions)?);
            regions = regions.iter().map(without_values).collect();
        } else {
            file.set("record", self.records(servers, &regions)?);
        }
        let list = servers.get("region").unwrap_or(servers);
        file.set("region", list.derive_list(regions));

        let mut policies = self
            .levels(Some(servers))
            .filter_map(|level| level.get("policy"));
        if let Some(first) = policies.next() {
            file.set("policy", policies.fold(first.clone(), Node::overlaid));
        }
        Ok(file)
    }

    /// The name within the zone. Without one, it is that of the service.
    fn relative_name(&self) -> Node {
        let own = self.own;
        match own.get("name") {
            Some(name) => name.clone(),
            None if own.is_table() => own.derive(self.service),
            None => own.clone(),
        }
    }

    fn whole_name(&self) -> Result<DomainName, Mistake> {
        let relative = self.relative_name();
        let whole = match relative.text().unwrap_or_default() {
            absolute if absolute.ends_with('.') => absolute.to_owned(),
            "" | "@" => self.zone_name.to_string(),
            relative => format!("{relative}.{}", self.zone_name),
        };
        let hint = "write the name within the zone, such as \"www\", or \"@\" for the zone itself";
        let name = whole.parse::<DomainName>();
        name.map_err(|error| relative.mistake(error.to_string(), hint))
    }

    /// The region with the values of these types only, and with this name's probes.
    fn region(
        &self,
        servers: &Node,
        written: &Node,
        types: Option<&Node>,
    ) -> Result<Node, Mistake> {
        let mut region = written.clone();
        if let (Some(types), Some(values)) = (types, written.get("values")) {
            let is_wanted = |rtype: &str| {
                let mut wanted = types.items().iter().filter_map(Node::text);
                wanted.any(|wanted| wanted.eq_ignore_ascii_case(rtype))
            };
            let kept = values
                .entries()
                .iter()
                .filter(|(rtype, _)| is_wanted(rtype));
            let kept = kept.map(|(rtype, list)| (rtype.as_str(), list.clone()));
            region.set("values", values.derive_table(kept));
        }

        let defaults = self.directory.defaults.iter();
        let levels = defaults.chain([servers, written, self.zone, self.own]);
        let templates = Templates::of(levels.filter_map(|level| level.get("probe")));
        if templates.is_empty() {
            let hint = "add probe.http = \"https://{address}/health\"";
            return Err(servers.mistake("these servers have no probe", hint));
        }
        let host = starter::host_for(&self.whole_name()?);
        let probes = templates.fill(&region, &host)?;
        region.set("probe", probes);
        Ok(region)
    }

    /// One record for each type.
    fn records(&self, servers: &'d Node, regions: &[Node]) -> Result<Node, Mistake> {
        let own = self.own;
        let setting = |key| self.setting(Some(servers), key);
        let provider = setting("provider").ok_or_else(|| {
            let hint = "add provider = \"NAME\"; `quoratectl provider list` has the names";
            self.zone.mistake("`provider` is missing", hint)
        })?;
        let types: Vec<_> = match setting("types") {
            Some(types) => types.items().to_vec(),
            None => {
                let values = regions
                    .iter()
                    .take(1)
                    .flat_map(|first| first.entries_of("values"));
                values
                    .map(|(rtype, list)| list.derive(rtype.as_str()))
                    .collect()
            }
        };

        let record = |rtype: Node| {
            let word = rtype.text().unwrap_or_default().to_ascii_uppercase();
            let has_ttl = !matches!(word.parse(), Ok(RecordType::Pool));
            let mut record = own.derive_table([
                ("provider", provider.clone()),
                ("zone", self.zone.derive(self.zone_name.as_str())),
                ("name", self.relative_name()),
                ("type", rtype),
            ]);
            if has_ttl {
                let ttl = setting("ttl").cloned();
                record.set("ttl", ttl.unwrap_or_else(|| own.derive(DEFAULT_TTL)));
            }
            record
        };
        Ok(own.derive_list(types.into_iter().map(record).collect()))
    }

    /// What a service without records has in their place.
    fn watched_dns(&self, regions: &[Node]) -> Result<Node, Mistake> {
        let own = self.own;
        let values = regions.iter().filter_map(|region| {
            let lists = region.entries_of("values").iter();
            let all = lists.flat_map(|(_, list)| list.items()).cloned();
            Some((
                region.get("name")?.text()?,
                region.derive_list(all.collect()),
            ))
        });
        let name = own.derive(self.whole_name()?.as_str());
        Ok(own.derive_table([
            ("zone", self.zone.derive(self.zone_name.as_str())),
            ("names", own.derive_list(vec![name])),
            ("values", own.derive_table(values)),
        ]))
    }
}

fn without_values(region: &Node) -> Node {
    let others = region.entries().iter().filter(|(key, _)| key != "values");
    region.derive_table(others.map(|(key, node)| (key.as_str(), node.clone())))
}
