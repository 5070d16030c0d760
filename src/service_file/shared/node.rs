//! TOML values that remember where they were written.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use serde::Deserialize;
use toml::de::{DeTable, DeValue, ValueDeserializer};
use toml::{Spanned, Value};

use super::SharedFile;
use quorate_base::problem::{Path, Segment};
use quorate_base::settings::diagnostic::{Diagnostic, Problems};

#[derive(Debug, Clone)]
pub(super) struct Node {
    origin: Arc<Origin>,
    content: Content,
}

#[derive(Debug)]
struct Origin {
    file: Arc<SharedFile>,
    span: Range<usize>,
    path: Path,
}

#[derive(Debug, Clone)]
enum Content {
    Scalar(Value),
    List(Vec<Node>),
    Table(Vec<(String, Node)>),
}

/// A problem of a value.
pub(super) struct Mistake {
    node: Box<Node>,
    message: String,
    hint: Option<String>,
    /// A service in which it shows, if the value is a shared one.
    service: Option<String>,
}

impl Node {
    pub fn of_file(file: &Arc<SharedFile>, root: &DeTable<'_>) -> Self {
        let path = Path::default();
        let content = Self::table_content(file, root, &path);
        Self::new(file, 0..0, path, content)
    }

    fn of(file: &Arc<SharedFile>, written: &Spanned<DeValue<'_>>, path: Path) -> Self {
        let content = match written.get_ref() {
            DeValue::Table(table) => Self::table_content(file, table, &path),
            DeValue::Array(items) => {
                let item = |(i, item)| Self::of(file, item, path.index(i));
                Content::List(items.iter().enumerate().map(item).collect())
            }
            _ => {
                let value = Value::deserialize(ValueDeserializer::from(written.clone()));
                Content::Scalar(value.expect("the whole file was read as plain values"))
            }
        };
        Self::new(file, written.span(), path, content)
    }

    fn table_content(file: &Arc<SharedFile>, table: &DeTable<'_>, path: &Path) -> Content {
        let entries = table.iter().map(|(key, value)| {
            let key = key.get_ref().to_string();
            let node = Self::of(file, value, path.key(&key));
            (key, node)
        });
        Content::Table(entries.collect())
    }

    fn new(file: &Arc<SharedFile>, span: Range<usize>, path: Path, content: Content) -> Self {
        let file = file.clone();
        let origin = Arc::new(Origin { file, span, path });
        Self { origin, content }
    }

    fn with(&self, content: Content) -> Self {
        let origin = self.origin.clone();
        Self { origin, content }
    }

    /// A value that follows from this one, and has its place. So have the results of the next two methods.
    pub fn derive(&self, value: impl Into<Value>) -> Self {
        self.with(Content::Scalar(value.into()))
    }

    pub fn derive_list(&self, items: Vec<Self>) -> Self {
        self.with(Content::List(items))
    }

    pub fn derive_table<'k>(&self, entries: impl IntoIterator<Item = (&'k str, Self)>) -> Self {
        let entries = entries.into_iter();
        let entries = entries.map(|(key, node)| (key.to_owned(), node));
        self.with(Content::Table(entries.collect()))
    }

    pub fn file(&self) -> &str {
        &self.origin.file.name
    }

    /// The key under which it was written.
    pub fn key(&self) -> Option<&str> {
        match self.origin.path.0.last()? {
            Segment::Key(key) => Some(key),
            Segment::Index(_) => None,
        }
    }

    pub fn is_within(&self, outer: &Self) -> bool {
        self.file() == outer.file() && self.origin.path.is_within(&outer.origin.path)
    }

    pub fn is_table(&self) -> bool {
        matches!(self.content, Content::Table(_))
    }

    /// Without blanks around it.
    pub fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Scalar(value) => value.as_str().map(str::trim),
            _ => None,
        }
    }

    /// Empty unless it is a table.
    pub fn entries(&self) -> &[(String, Self)] {
        match &self.content {
            Content::Table(entries) => entries,
            _ => &[],
        }
    }

    /// Anything but a list counts as a list of one.
    pub fn items(&self) -> &[Self] {
        match &self.content {
            Content::List(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    pub fn get(&self, key: &str) -> Option<&Self> {
        let (_, node) = self.entries().iter().find(|(known, _)| known == key)?;
        Some(node)
    }

    pub fn entries_of(&self, key: &str) -> &[(String, Self)] {
        self.get(key).map_or(&[], Self::entries)
    }

    pub fn items_of(&self, key: &str) -> &[Self] {
        self.get(key).map_or(&[], Self::items)
    }

    /// Does nothing unless it is a table.
    pub fn set(&mut self, key: &str, node: Self) {
        let Content::Table(entries) = &mut self.content else {
            return;
        };
        match entries.iter_mut().find(|(known, _)| known == key) {
            Some((_, old)) => *old = node,
            None => entries.push((key.to_owned(), node)),
        }
    }

    /// This table with the keys of `later`.
    pub fn overlaid(mut self, later: &Self) -> Self {
        for (key, node) in later.entries() {
            self.set(key, node.clone());
        }
        self
    }

    /// A copy in which `change` has rewritten each text.
    pub fn with_texts(&self, change: &dyn Fn(&str) -> String) -> Self {
        self.with(match &self.content {
            Content::Scalar(Value::String(text)) => Content::Scalar(change(text).into()),
            Content::Scalar(_) => self.content.clone(),
            Content::List(items) => {
                Content::List(items.iter().map(|item| item.with_texts(change)).collect())
            }
            Content::Table(entries) => {
                let entry = |(key, node): &(String, Self)| (key.clone(), node.with_texts(change));
                Content::Table(entries.iter().map(entry).collect())
            }
        })
    }

    pub fn to_table(&self) -> toml::Table {
        let entries = self.entries().iter();
        entries
            .map(|(key, node)| (key.clone(), node.to_value()))
            .collect()
    }

    fn to_value(&self) -> Value {
        match &self.content {
            Content::Scalar(value) => value.clone(),
            Content::List(items) => Value::Array(items.iter().map(Self::to_value).collect()),
            Content::Table(_) => Value::Table(self.to_table()),
        }
    }

    /// The value at this path. If it is missing, the innermost one that should have it.
    pub fn find(&self, path: &Path) -> &Self {
        let mut node = self;
        for segment in &path.0 {
            let next = match segment {
                Segment::Key(key) => node.get(key),
                Segment::Index(index) => node.items().get(*index),
            };
            let Some(next) = next else { break };
            node = next;
        }
        node
    }

    pub fn diagnostic(&self, message: String, hint: Option<String>) -> Diagnostic {
        let Origin { file, span, path } = &*self.origin;
        let finding = Diagnostic::at(&file.text, span.clone(), path.clone(), message, hint);
        without_excerpt(finding)
    }

    pub fn mistake(&self, message: impl Into<String>, hint: impl Into<String>) -> Mistake {
        Mistake {
            node: Box::new(self.clone()),
            message: message.into(),
            hint: Some(hint.into()),
            service: None,
        }
    }

    /// What the ordinary reader has found in this value.
    pub fn mistake_of(&self, problem: &Diagnostic, service: Option<&str>) -> Mistake {
        Mistake {
            node: Box::new(self.clone()),
            message: problem.message.clone(),
            hint: problem.hint.clone(),
            service: service.map(str::to_owned),
        }
    }
}

/// One line can hold a whole service, and so also a secret that somebody has pasted into its probe.
pub(super) fn without_excerpt(finding: Diagnostic) -> Diagnostic {
    Diagnostic {
        excerpt: String::new(),
        ..finding
    }
}

/// Fails with the mistakes of each file, each once.
pub(super) fn require_none(mistakes: Vec<Mistake>) -> Result<(), Vec<Problems>> {
    let mut seen = BTreeSet::new();
    let mut by_file: BTreeMap<&str, Vec<Diagnostic>> = BTreeMap::new();
    for mistake in &mistakes {
        let Mistake { node, message, .. } = mistake;
        if !seen.insert((node.file(), node.origin.span.start, message)) {
            continue;
        }
        let message = match &mistake.service {
            Some(service) => format!("{message} (for the service `{service}`)"),
            None => message.clone(),
        };
        let finding = node.diagnostic(message, mistake.hint.clone());
        by_file.entry(node.file()).or_default().push(finding);
    }
    if by_file.is_empty() {
        return Ok(());
    }
    let of_file = |(file, findings): (&str, _)| Some(Problems::new(findings, 0)?.in_file(file));
    Err(by_file.into_iter().filter_map(of_file).collect())
}
