//! A file of evidence with each service still as text. Parsed JSON takes many times its length, so only one service at a time is parsed.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::Fault;

/// The longest part that is parsed at once, in bytes: one service, or another field of the document.
const PART_LIMIT: usize = 64 << 20;

pub(super) struct Outline<'t> {
    /// All fields of the document. If it has services, the object `services` is empty here.
    pub fields: Map<String, Value>,
    pub chains: BTreeMap<String, &'t RawValue>,
}

impl<'t> Outline<'t> {
    pub(super) fn parse(text: &'t str) -> Result<Self, Fault> {
        let raw: BTreeMap<String, &RawValue> = serde_json::from_str(text).map_err(|_| {
            let Err(error) = serde_json::from_str::<IgnoredAny>(text) else {
                return Fault::of_other_file();
            };
            let at = format!("line {}, column {}", error.line(), error.column());
            Fault::new(at, format!("not JSON: {error}"))
        })?;
        let mut outline = Self {
            fields: Map::new(),
            chains: BTreeMap::new(),
        };
        for (name, field) in raw {
            let chains = (name == "services").then(|| serde_json::from_str(field.get()).ok());
            let value = if let Some(chains) = chains.flatten() {
                outline.chains = chains;
                Value::Object(Map::new())
            } else {
                parse_part(&format!("/{name}"), field)?
            };
            outline.fields.insert(name, value);
        }
        Ok(outline)
    }
}

pub(super) fn parse_part(at: &str, part: &RawValue) -> Result<Value, Fault> {
    if part.get().len() > PART_LIMIT {
        return Err(Fault::new(
            at,
            format!("longer than {} MiB", PART_LIMIT >> 20),
        ));
    }
    serde_json::from_str(part.get()).map_err(|error| Fault::new(at, format!("not JSON: {error}")))
}

/// Compares a file with the [canonical text](super::canonical_text) of its content, piece by piece.
pub(super) struct Comparison<'t> {
    text: &'t [u8],
    /// How many bytes were equal.
    equal: usize,
    differs: bool,
    /// How many objects are open, and whether the innermost has a field yet.
    depth: usize,
    has_field: bool,
}

impl<'t> Comparison<'t> {
    pub(super) fn new(text: &'t [u8]) -> Self {
        Self {
            text,
            equal: 0,
            differs: false,
            depth: 0,
            has_field: false,
        }
    }

    pub(super) fn begin_object(&mut self) {
        self.expect("{");
        (self.depth, self.has_field) = (self.depth + 1, false);
    }

    pub(super) fn key(&mut self, name: &str) {
        let comma = if self.has_field { "," } else { "" };
        self.expect(&format!(
            "{comma}{}{}: ",
            self.line_break(),
            Value::from(name)
        ));
        self.has_field = true;
    }

    pub(super) fn value(&mut self, value: &Value) {
        let text = serde_json::to_string_pretty(value).unwrap_or_default();
        self.expect(&text.replace('\n', &self.line_break()));
    }

    pub(super) fn end_object(&mut self) {
        self.depth -= 1;
        if self.has_field {
            self.expect(&self.line_break());
        }
        self.expect("}");
        self.has_field = true;
    }

    /// The place of the first difference, in bytes.
    pub(super) fn finish(mut self) -> Option<usize> {
        self.expect("\n");
        (self.differs || self.equal < self.text.len()).then_some(self.equal)
    }

    fn line_break(&self) -> String {
        format!("\n{}", "  ".repeat(self.depth))
    }

    fn expect(&mut self, piece: &str) {
        let rest = &self.text[self.equal..];
        if self.differs {
            return;
        }
        if rest.starts_with(piece.as_bytes()) {
            self.equal += piece.len();
        } else {
            self.differs = true;
            self.equal += rest
                .iter()
                .zip(piece.as_bytes())
                .take_while(|(a, b)| a == b)
                .count();
        }
    }
}
