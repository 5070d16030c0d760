//! What the cluster file asks of one node: its settings, and the files that are copied to it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Component, Path, PathBuf};

use toml::Value;

use super::host::{DATA, ETC};
use super::settings::{Key, Settings};
use super::stand_ins::{self, StandIns};
use crate::setup::node_file::{listen, secret_file};
use quorate_base::problem::Problem;
use quorate_base::text_file;
use quorate_client::files::expand_home;
use quorate_config as config;
use quorate_providers::config::BuildError;
use quorate_rules::NodeId;

/// The largest files that are copied, in bytes.
const TEXT_LIMIT: u64 = 1 << 20;
const PROGRAM_LIMIT: u64 = 64 << 20;

#[derive(Default)]
pub struct Wanted {
    /// With the paths of the node, and without its identity.
    pub settings: Settings,
    pub files: Vec<CopiedFile>,
    /// Where the secrets among the copied files are on this computer.
    pub secret_files: Vec<PathBuf>,
}

/// What a reader of the cluster file may expect of this computer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// It has every file that is copied.
    Whole,
    /// It has only what belongs in Git.
    Offline,
}

impl Scope {
    fn reads(self, key: &Key, path: &Path) -> bool {
        let leaves_clone =
            path.starts_with("~") || path.components().any(|part| part == Component::ParentDir);
        // A certificate is kept with its key.
        let is_public = !key.names_secret() && key.partner().is_none();
        self == Self::Whole || is_public && !leaves_clone
    }
}

/// It has no `Debug`, because most are secrets.
pub struct CopiedFile {
    /// The setting that names it.
    pub key: Key,
    /// Within [`ETC`].
    pub name: String,
    pub content: Vec<u8>,
}

impl Wanted {
    /// Reads the files with relative paths. Also returns the mistakes that can be found without the node's machine.
    ///
    /// `address` is the node's, or any if it is not known.
    pub(super) fn read(
        written: Settings,
        directory: &Path,
        scope: Scope,
        address: &str,
    ) -> (Self, Vec<Problem>) {
        let mut wanted = Self {
            settings: written.filter(|key| !key.is_identity()),
            ..Self::default()
        };
        let mut problems = vec![];
        for key in written.0.keys().filter(|key| key.is_identity()) {
            problems.push(key.problem("each machine keeps this setting for itself: remove it"));
        }
        for (key, path) in written.files().filter(|(_, path)| !path.starts_with('/')) {
            let file = directory.join(expand_home(Path::new(path)));
            if key.names_secret() {
                wanted.secret_files.push(file.clone());
            }
            if path.is_empty() {
                problems.push(key.problem("the path is empty"));
                continue;
            }
            if !scope.reads(key, Path::new(path)) {
                continue;
            }
            match content(key, &file) {
                Ok(content) => {
                    let name = name_on_node(key, &written);
                    wanted
                        .settings
                        .0
                        .insert(key.clone(), format!("{ETC}/{name}").into());
                    wanted.files.push(CopiedFile {
                        key: key.clone(),
                        name,
                        content,
                    });
                }
                // The path is not shown: people write the secret itself in its place.
                Err(error) => problems.push(key.problem(format!(
                    "cannot read this file from {}: {error}",
                    directory.display()
                ))),
            }
        }
        match wanted.check(scope, address) {
            Ok(found) => problems.extend(found),
            Err(error) => problems
                .push(Key::new(&[]).problem(format!("no temporary file for the check: {error}"))),
        }
        (wanted, problems)
    }

    fn copy_of(&self, key: &Key) -> Option<&CopiedFile> {
        self.files.iter().find(|file| file.key == *key)
    }

    /// The keys that name a variable of the node, with that name.
    fn variables(&self) -> impl Iterator<Item = (&Key, &str)> {
        let named = self
            .settings
            .0
            .iter()
            .filter(|(key, _)| key.last().ends_with("_env"));
        named.filter_map(|(key, value)| Some((key, value.as_str()?)))
    }

    /// The keys whose files or variables the check has made up.
    pub(super) fn keys_not_read(&self) -> impl Iterator<Item = &Key> {
        let named = self.settings.files().chain(self.variables());
        named
            .map(|(key, _)| key)
            .filter(|key| self.copy_of(key).is_none())
    }

    /// Reads the settings as a node would, with stand-ins for the files and variables that are not here.
    fn check(&self, scope: Scope, address: &str) -> io::Result<Vec<Problem>> {
        let mut stand_ins = StandIns::new()?;
        let mut settings = identity("any", 1, "any", address).with(&self.settings);
        for (key, _) in self.settings.files() {
            // A real certificate does not fit a made-up key.
            let lacks_partner = key
                .partner()
                .is_some_and(|partner| self.copy_of(&partner).is_none());
            let path = match self.copy_of(key).filter(|_| !lacks_partner) {
                Some(file) => stand_ins.write(&file.name, &file.content)?,
                None => stand_ins.file_for(key, &self.settings)?,
            };
            settings
                .0
                .insert(key.clone(), path.display().to_string().into());
        }
        let variables: BTreeMap<_, _> = self
            .variables()
            .map(|(key, name)| (name, stand_ins::secret(key, &self.settings)))
            .collect();

        let shown = |message: &str| {
            message.replace(
                &format!("{}/", stand_ins.directory().display()),
                "the file for ",
            )
        };
        Ok(
            match config::parse(&settings.text(&[]), &|name| variables.get(name).cloned()) {
                Err(found) => found
                    .iter()
                    .map(|found| Problem {
                        path: found.path.clone(),
                        message: shown(&found.message),
                        hint: found
                            .hint
                            .as_ref()
                            .map(|hint| hint.replace("\"/path\"", "\"PATH\"")),
                        because: vec![],
                    })
                    .collect(),
                // Otherwise each machine builds its providers itself.
                Ok((config, _)) if scope == Scope::Offline => {
                    let errors = quorate_providers::config::build(&config.providers, vec![]).err();
                    let describe = |error: BuildError| {
                        Key::new(&["provider", error.provider.as_str()])
                            .problem(shown(&error.problem))
                    };
                    errors.into_iter().flatten().map(describe).collect()
                }
                Ok(_) => vec![],
            },
        )
    }
}

fn content(key: &Key, path: &Path) -> io::Result<Vec<u8>> {
    if key.last() == "program" {
        text_file::read_bytes(&File::open(path)?, PROGRAM_LIMIT)
    } else {
        text_file::read(path, TEXT_LIMIT).map(String::into_bytes)
    }
}

/// The name follows from the key, so a new secret takes the place of the old one.
fn name_on_node(key: &Key, written: &Settings) -> String {
    let is_taken = |name: &str| {
        written
            .files()
            .any(|(_, path)| Path::new(path) == Path::new(ETC).join(name))
    };
    let plain = |c: char| {
        if c.is_ascii_alphanumeric() || "-_".contains(c) {
            c.to_string()
        } else {
            format!("%{:x}", u32::from(c))
        }
    };
    let words: Vec<String> = key
        .0
        .iter()
        .map(|word| word.chars().map(plain).collect())
        .collect();
    let name = words.join(".");
    let mut name = name.strip_suffix("_file").unwrap_or(&name).to_owned();
    // As `cluster create` and `quorated setup` name it.
    if let Some(short) = name
        .strip_prefix("provider.main.")
        .map(secret_file)
        .filter(|short| !is_taken(short))
    {
        return short;
    }
    while is_taken(&name) {
        name.push('+');
    }
    name
}

/// The settings that say who a new node is.
pub(super) fn identity(cluster: &str, id: NodeId, site: &str, address: &str) -> Settings {
    let values: [(_, Value); 9] = [
        (["node", "cluster"], cluster.into()),
        (["node", "id"], id.cast_signed().into()),
        (["node", "site"], site.into()),
        (["node", "data"], DATA.into()),
        (["node", "listen"], listen(address).into()),
        (["node", "advertise"], address.into()),
        (["tls", "ca"], format!("{ETC}/ca.crt").into()),
        (
            ["tls", "certificate"],
            format!("{ETC}/node-{id}.crt").into(),
        ),
        (["tls", "key"], format!("{ETC}/node-{id}.key").into()),
    ];
    Settings(values.map(|(key, value)| (Key::new(&key), value)).into())
}
