//! The settings of a node as a flat list of keys, in which they are merged and compared.

use std::collections::{BTreeMap, BTreeSet};

use toml::{Table, Value};

use quorate_base::headers::is_secret_header;
use quorate_base::problem::{Path, Problem, Segment};
use quorate_base::settings::{diagnostic::Problems, plain_table};
use quorate_base::url;

/// The keys of `[node]` that belong to the machine, as `[tls]` does. The cluster file has none of them.
const IDENTITY: [&str; 6] = ["cluster", "id", "site", "data", "listen", "advertise"];

/// Such as `provider.main.type`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(pub Vec<String>);

impl Key {
    pub fn new(words: &[&str]) -> Self {
        Self(words.iter().map(|word| (*word).to_owned()).collect())
    }

    pub fn words(&self) -> Vec<&str> {
        self.0.iter().map(String::as_str).collect()
    }

    pub fn path(&self) -> Path {
        Path(self.0.iter().cloned().map(Segment::Key).collect())
    }

    pub fn last(&self) -> &str {
        self.0.last().map_or("", String::as_str)
    }

    pub fn is_in(&self, table: &[&str]) -> bool {
        self.words().starts_with(table)
    }

    pub fn is_identity(&self) -> bool {
        self.is_in(&["tls"]) || IDENTITY.iter().any(|key| self.is_in(&["node", key]))
    }

    /// Whether its value is the path of a file that the node reads or runs.
    pub fn names_file(&self) -> bool {
        match self.words()[..] {
            ["node", "http_certificate" | "http_key"]
            | ["provider" | "notify" | "action", _, "program"]
            | ["notify" | "action", _, "ca"]
            | ["action", _, "region", _, "ca"]
            | ["probes", "ca", _, "file"]
            | ["probes", "client_certificate", _, "certificate" | "key"] => true,
            // In an action's other tables, the user chooses the keys.
            ["action", .., table, _] if table != "secrets" => false,
            _ => self.last().ends_with("_file"),
        }
    }

    /// Whether its value is the path of a secret.
    pub fn names_secret(&self) -> bool {
        self.names_file() && (self.last().ends_with("_file") || self.last().ends_with("key"))
    }

    /// The other key of a certificate and its private key.
    pub(super) fn partner(&self) -> Option<Self> {
        let last = match self.last() {
            "certificate" => "key",
            "key" => "certificate",
            "http_certificate" => "http_key",
            "http_key" => "http_certificate",
            _ => return None,
        };
        let mut partner = self.clone();
        partner.0.pop();
        partner.0.push(last.to_owned());
        Some(partner)
    }

    pub(super) fn problem(&self, message: impl Into<String>) -> Problem {
        Problem {
            path: self.path(),
            message: message.into(),
            hint: None,
            because: vec![],
        }
    }

    /// The value for a plan, which may end up in the log of a pipeline.
    pub fn show(&self, value: &Value) -> String {
        let text = value.to_string();
        let is_free_text =
            |word: &&str| ["url", "arguments", "environment", "headers", "body"].contains(word);
        let is_hidden = if self.names_file() {
            !["\"/etc/", "\"/usr/", "\"/run/", "\"/opt/", "\"/var/"]
                .iter()
                .any(|start| text.starts_with(start))
        } else {
            self.words().iter().skip(2).any(is_free_text)
                || self.is_in(&["action"]) && value.is_array() && self.last() != "status"
                || self.last().ends_with("key")
                || is_secret_header(self.last(), value.as_str().unwrap_or_default())
                || url::has_secret_url(&text)
        };
        if is_hidden {
            "(not shown)".to_owned()
        } else {
            text
        }
    }
}

/// A list is one value.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Settings(pub BTreeMap<Key, Value>);

impl Settings {
    pub fn parse(text: &str) -> Result<Self, Problems> {
        let table = plain_table(text)?;
        let mut settings = Self::default();
        settings.add_table(&[], table);
        Ok(settings)
    }

    fn add_table(&mut self, outer: &[String], table: Table) {
        for (word, value) in table {
            let key = [outer, &[word]].concat();
            match value {
                // An empty `[log]` says nothing, but an empty `[notify.chat]` is a channel without a type.
                Value::Table(inner) if !inner.is_empty() || outer.is_empty() => {
                    self.add_table(&key, inner)
                }
                value => drop(self.0.insert(Key(key), value)),
            }
        }
    }

    pub(super) fn filter(&self, is_kept: impl Fn(&Key) -> bool) -> Self {
        let mut kept = self.clone();
        kept.0.retain(|key, _| is_kept(key));
        kept
    }

    /// The keys in a table, without that table's name.
    pub(super) fn within(&self, table: &[&str]) -> Self {
        let inner = self.filter(|key| key.is_in(table)).0.into_iter();
        Self(
            inner
                .map(|(key, value)| (Key(key.0[table.len()..].to_vec()), value))
                .collect(),
        )
    }

    /// These settings, with each key of `other` in the place of its own.
    pub(super) fn with(mut self, other: &Self) -> Self {
        for (key, value) in other.0.iter().filter(|(_, value)| !value.is_table()) {
            self.0
                .retain(|own, _| !own.0.starts_with(&key.0) && !key.0.starts_with(&own.0));
            self.0.insert(key.clone(), value.clone());
        }
        for (key, empty) in other.0.iter().filter(|(key, _)| key.0.len() > 1) {
            if !self.has(&key.words()) {
                self.0.insert(key.clone(), empty.clone());
            }
        }
        self
    }

    pub fn text_of(&self, key: &[&str]) -> Option<&str> {
        self.0.get(&Key::new(key))?.as_str().map(str::trim)
    }

    pub fn set(&mut self, key: &[&str], text: &str) {
        self.0.insert(Key::new(key), text.into());
    }

    pub fn has(&self, table: &[&str]) -> bool {
        self.0.keys().any(|key| key.is_in(table))
    }

    /// The keys that only one side has, or that have different values.
    pub fn differences<'s>(&'s self, other: &'s Self) -> BTreeSet<&'s Key> {
        let keys = self.0.keys().chain(other.0.keys());
        keys.filter(|key| self.0.get(key) != other.0.get(key))
            .collect()
    }

    /// The paths that the settings name.
    pub fn files(&self) -> impl Iterator<Item = (&Key, &str)> {
        let named = self.0.iter().filter(|(key, _)| key.names_file());
        named.filter_map(|(key, value)| Some((key, value.as_str()?.trim())))
    }

    /// As TOML, within the table `outer`.
    pub fn text(&self, outer: &[&str]) -> String {
        let mut entries: Vec<_> = self.0.iter().collect();
        entries.sort_by_key(|(key, _)| {
            (
                !key.is_identity(),
                key.0.first().cloned(),
                !["type", "ssh"].contains(&key.last()),
            )
        });
        let mut table = Table::new();
        for (key, value) in entries {
            insert(&mut table, &[outer, &key.words()].concat(), value);
        }
        table.to_string()
    }
}

fn insert(table: &mut Table, words: &[&str], value: &Value) {
    match words {
        [] => {}
        [last] => drop(table.insert((*last).to_owned(), value.clone())),
        [first, rest @ ..] => {
            if let Value::Table(inner) = table.entry(*first).or_insert_with(|| Table::new().into())
            {
                insert(inner, rest, value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_file_keeps_its_meaning() {
        let example = include_str!("../../deploy/node.toml.example");
        let written = Settings::parse(example).unwrap().text(&[]);
        assert_eq!(
            written.parse::<Table>().unwrap(),
            example.parse::<Table>().unwrap()
        );
    }

    #[test]
    fn only_paths_count_as_files() {
        let text = "[action.a]\nprogram = '1'\nsecrets.T_file = '2'\nenvironment.log_file = 'no'\n\
                    [probes.secret.s]\nca = 'no'\nvalue_file = '3'";
        let settings = Settings::parse(text).unwrap();
        let paths: Vec<_> = settings.files().map(|(_, path)| path).collect();
        assert_eq!(paths, ["1", "2", "3"]);
    }

    #[test]
    fn a_file_of_a_machine_has_the_limit_of_depth() {
        let level = format!("{{{}a=", "a.".repeat(70));
        let text = format!("a = {}1{}", level.repeat(70), "}".repeat(70));
        let problems = Settings::parse(&text).unwrap_err();
        assert!(
            problems
                .iter()
                .any(|problem| problem.description().contains("32 deep"))
        );
    }
}
