//! The shared files of a directory, and the lines that are added to them. All that they had stays as it is, also the comments.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use toml_edit::{Array, DocumentMut, Item, Table, Value};

use super::super::LONGEST_TTL;
use super::health::ProbeLine;
use super::names::Name;
use crate::service::sources::{self, DirectoryFiles, invalid};
use quorate_client::failure::{Exit, Failure};
use quorate_client::files::{self, cannot, read_text};
use quorate_rules::{Service, ServiceName};
use quorate_service_file as service_file;
use quorate_service_file::shared::{Directory, Resolved, SharedFile, ZoneTable};
use quorate_service_file::starter::{StarterRegion, Values};

const HEADER: &str =
    "# Services of Quorate, one for each name. many-names.md in its manual explains this file.\n";

#[derive(Clone)]
pub(super) struct Files {
    directory: PathBuf,
    /// As they are on the disk.
    old: Vec<SharedFile>,
    new: Vec<SharedFile>,
    /// The file that gets new tables. It need not exist.
    own: String,
}

impl Files {
    /// The directory need not exist.
    pub fn read(directory: &Path) -> Result<Self, Failure> {
        let found = if directory.exists() {
            DirectoryFiles::read(directory)?
        } else {
            DirectoryFiles::default()
        };
        if !found.unreadable.is_empty() {
            return Err(invalid(&found.unreadable));
        }
        let numbered = (2..usize::MAX).map(|number| format!("names-{number}.toml"));
        let names = ["names.toml".to_owned()].into_iter().chain(numbered);
        let is_usable = |path: &String| {
            found.shared.iter().any(|file| file.name == *path) || !Path::new(path).exists()
        };
        let mut paths = names.map(|name| directory.join(name).display().to_string());
        let files = Self {
            directory: directory.to_owned(),
            own: paths.find(is_usable).expect("some number is free"),
            old: found.shared.clone(),
            new: found.shared,
        };
        files.resolve()?;
        Ok(files)
    }

    fn tables(&self) -> Result<Directory, Failure> {
        Directory::read(&self.new).map_err(|mistakes| invalid(&mistakes))
    }

    pub fn resolve(&self) -> Result<Vec<Resolved>, Failure> {
        self.tables()?
            .resolve()
            .map_err(|mistakes| invalid(&mistakes))
    }

    pub fn services(&self) -> Result<BTreeMap<ServiceName, Service>, Failure> {
        let services = self.resolve()?.into_iter().map(|resolved| resolved.service);
        Ok(services
            .map(|service| (service.name.clone(), service))
            .collect())
    }

    /// Each `[servers.NAME]`, with the values of its regions.
    pub fn servers(&self) -> Result<Vec<(String, Vec<Values>)>, Failure> {
        let tables = self.tables()?;
        let servers = tables.servers();
        Ok(servers
            .map(|(name, regions)| (name.to_owned(), regions))
            .collect())
    }

    /// The services of ordinary files, and of the directories below this one. `service check` reports those that cannot be read.
    pub fn other_services(&self) -> Result<Vec<Service>, Failure> {
        if !self.directory.exists() {
            return Ok(vec![]);
        }
        let mut paths = sources::files_below(&self.directory)?;
        paths.retain(|path| self.old.iter().all(|file| Path::new(&file.name) != path));
        let sources = sources::load(&paths)?.sources.into_iter();
        Ok(sources
            .filter_map(|source| service_file::parse_stored(&source.text).ok())
            .collect())
    }

    pub fn declare_servers(&mut self, name: &str, probe: &ProbeLine, regions: &[StarterRegion]) {
        let mut text = format!("\n[servers.{name}]\nprobe = {probe}\nregion = [\n");
        for region in regions {
            let name = region
                .name
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default();
            let _ = write!(text, "  {{ name = {}", Value::from(name));
            for (rtype, values) in &region.values {
                let _ = write!(text, ", values.{rtype} = {}", list_of(values));
            }
            if let Some(least) = region.min_up {
                let _ = write!(text, ", min_up = {least}");
            }
            text += " },\n";
        }
        self.append(&format!("{text}]\n"));
    }

    /// A copy that has these names too. Those of one zone follow each other.
    pub fn with_names(&self, names: &[Name]) -> Result<Self, Failure> {
        let mut files = self.clone();
        let tables = self.tables()?;
        for names in names.chunk_by(|one, next| one.zone == next.zone) {
            match tables.zone(&names[0].zone) {
                Some(table) => files.extend_zone(&table, names)?,
                None => files.declare_zone(names),
            }
        }
        Ok(files)
    }

    fn declare_zone(&mut self, names: &[Name]) {
        let Name {
            zone,
            provider,
            servers,
            ttl,
            ..
        } = &names[0];
        let mut text = format!(
            "\n[zone.{}]\nprovider = \"{provider}\"\nservers = {}\n",
            Value::from(zone.as_str()),
            Value::from(servers)
        );
        if *ttl != LONGEST_TTL {
            let _ = writeln!(text, "ttl = {ttl}");
        }
        for name in names {
            let line = line_of(name, Some(servers), Some(provider.as_str()));
            let _ = writeln!(text, "service.{} = {line}", name.service);
        }
        self.append(&text);
    }

    fn extend_zone(&mut self, table: &ZoneTable<'_>, names: &[Name]) -> Result<(), Failure> {
        let failed = |why: &dyn std::fmt::Display| {
            Failure::new(
                Exit::Invalid,
                format!("{} cannot be edited: {why}", table.file),
            )
        };
        let file = self.new.iter_mut().find(|file| file.name == table.file);
        let file = file.expect("the table is from one of the files");
        let mut document: DocumentMut = file.text.parse().map_err(|_| failed(&"it is not TOML"))?;

        let mut dotted = Table::new();
        dotted.set_dotted(true);
        let services = document["zone"][table.key]["service"].or_insert(Item::Table(dotted));
        let services = services
            .as_table_like_mut()
            .ok_or_else(|| failed(&"`service` is no table"))?;
        for name in names {
            let line = line_of(name, table.servers, table.provider);
            let value: Value = line.parse().map_err(|error| failed(&error))?;
            services.insert(name.service.as_str(), Item::Value(value));
        }
        file.text = with_line_ends_of(&file.text, &document.to_string());
        Ok(())
    }

    fn append(&mut self, tables: &str) {
        match self.new.iter_mut().find(|file| file.name == self.own) {
            Some(file) => {
                let end = if file.text.ends_with('\n') { "" } else { "\n" };
                let added = with_line_ends_of(&file.text, &format!("{end}{tables}"));
                file.text += &added;
            }
            None => self.new.push(SharedFile {
                name: self.own.clone(),
                text: format!("{HEADER}{tables}"),
            }),
        }
    }

    /// Writes the files that have changed, and returns their names.
    pub fn write(self) -> Result<Vec<String>, Failure> {
        self.resolve()?;
        let old_text = |file: &SharedFile| {
            let old = self.old.iter().find(|old| old.name == file.name);
            old.map(|old| old.text.as_str())
        };
        let changed = self
            .new
            .iter()
            .filter(|file| old_text(file) != Some(&file.text));
        let mut changed: Vec<_> = changed.collect();
        for file in &changed {
            if let Some(old) = old_text(file)
                && read_text(Path::new(&file.name))? != old
            {
                let why = format!(
                    "{} has changed meanwhile, so nothing was written",
                    file.name
                );
                return Err(Failure::new(Exit::Refused, why).hint("run the command again"));
            }
        }

        fs::create_dir_all(&self.directory)
            .map_err(|error| cannot("write", &self.directory, error))?;
        // New servers come first, so that an interruption leaves no name without them.
        changed.sort_by_key(|file| file.name != self.own);
        for file in &changed {
            let path = Path::new(&file.name);
            match old_text(file) {
                Some(_) => replace(path, &file.text)?,
                None => {
                    let mut new = files::create(path)?;
                    new.write_all(file.text.as_bytes())
                        .map_err(|error| cannot("write", path, error))?;
                    files::finish(new, path)?;
                }
            }
        }
        Ok(changed.iter().map(|file| file.name.clone()).collect())
    }
}

/// Keeps the file's permissions, and a link to it.
fn replace(path: &Path, text: &str) -> Result<(), Failure> {
    let failed = |error| cannot("write", path, error);
    let path = path.canonicalize().map_err(failed)?;
    let permissions = path.metadata().map_err(failed)?.permissions();
    files::replace(&path, text)?;
    fs::set_permissions(&path, permissions).map_err(failed)
}

/// The value of a name's line: only what differs from these settings of its zone.
fn line_of(name: &Name, servers: Option<&str>, provider: Option<&str>) -> String {
    let relative = name
        .name
        .relative_to(&name.zone)
        .filter(|name| !name.is_empty());
    let relative = Value::from(relative.unwrap_or("@"));
    let mut settings = String::new();
    if servers != Some(&name.servers) {
        let _ = write!(settings, ", servers = {}", Value::from(&name.servers));
    }
    if provider != Some(name.provider.as_str()) {
        let _ = write!(settings, ", provider = \"{}\"", name.provider);
    }
    if !name.types.is_empty() {
        let _ = write!(settings, ", types = {}", list_of(&name.types));
    }
    // As a list, so that it has none of the shared probe's conditions.
    if let Some(probe) = &name.own_probe {
        let _ = write!(settings, ", probe = [{probe}]");
    }
    if settings.is_empty() {
        relative.to_string()
    } else {
        format!("{{ name = {relative}{settings} }}")
    }
}

fn list_of(items: impl IntoIterator<Item: ToString>) -> Array {
    items.into_iter().map(|item| item.to_string()).collect()
}

fn with_line_ends_of(model: &str, text: &str) -> String {
    if model.contains("\r\n") {
        text.replace("\r\n", "\n").replace('\n', "\r\n")
    } else {
        text.to_owned()
    }
}
