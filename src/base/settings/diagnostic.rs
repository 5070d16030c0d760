//! Problems in a text file, for its author: file, line, column, excerpt and hint.

use std::{fmt, ops::Range};

use serde::{Serialize, Serializer};

use crate::problem::Path;
use quorate_rules::{is_unprintable, printable};

/// Further problems are only counted.
const MAX_LISTED: usize = 100;
/// In characters.
const MAX_EXCERPT: usize = 120;

/// One finding and its place in the text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Diagnostic {
    /// From 1.
    pub line: usize,
    /// In characters, from 1.
    pub column: usize,
    /// The field, as in `record[0].ttl`; empty when the text is not TOML.
    #[serde(rename = "field", serialize_with = "as_text")]
    pub path: Path,
    pub message: String,
    pub hint: Option<String>,
    /// The line, truncated.
    #[serde(skip)]
    pub excerpt: String,
    /// How many characters to underline, at least 1.
    #[serde(skip)]
    pub width: usize,
}

fn as_text<S: Serializer>(path: &Path, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(path)
}

/// All problems of one text; at least one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problems {
    file: String,
    listed: Vec<Diagnostic>,
    unlisted: usize,
}

impl Diagnostic {
    /// A finding at `span` (bytes) of `text`.
    #[must_use]
    pub fn at(
        text: &str,
        span: Range<usize>,
        path: Path,
        message: String,
        hint: Option<String>,
    ) -> Self {
        let start = text.floor_char_boundary(span.start);
        let line_start = text[..start].rfind('\n').map_or(0, |newline| newline + 1);
        let line_end = text[start..]
            .find('\n')
            .map_or(text.len(), |length| start + length);
        let line = text[line_start..line_end].trim_end_matches('\r');
        let end =
            text.floor_char_boundary(span.end.clamp(start, start.max(line_start + line.len())));
        Self {
            line: text[..line_start].matches('\n').count() + 1,
            column: text[line_start..start].chars().count() + 1,
            path,
            message,
            hint,
            excerpt: line.chars().take(MAX_EXCERPT).collect(),
            width: text[start..end].chars().count().max(1),
        }
    }

    /// `line 3, column 7 (record[0].ttl)`
    pub fn place(&self) -> String {
        let Self {
            line, column, path, ..
        } = self;
        if path.0.is_empty() {
            format!("line {line}, column {column}")
        } else {
            format!("line {line}, column {column} ({path})")
        }
    }

    /// The message and its hint in one line.
    pub fn description(&self) -> String {
        match &self.hint {
            Some(hint) => format!("{}; hint: {hint}", self.message),
            None => self.message.clone(),
        }
    }

    fn render(&self, f: &mut fmt::Formatter<'_>, file: &str, severity: &str) -> fmt::Result {
        let Self {
            line,
            column,
            message,
            ..
        } = self;
        let (file, message) = (printable(file), printable(message));
        writeln!(f, "{file}:{line}:{column}: {severity}: {message}")?;
        let gutter = line.to_string();
        let blank = " ".repeat(gutter.len());
        if *column <= MAX_EXCERPT && !self.excerpt.trim().is_empty() {
            // Tabs are kept, so that the marks are below the marked text.
            let indent: String = self
                .excerpt
                .chars()
                .take(column - 1)
                .map(|c| if c == '\t' { c } else { ' ' })
                .collect();
            let shown: String = self
                .excerpt
                .chars()
                .map(|c| {
                    if is_unprintable(c) && c != '\t' {
                        '\u{fffd}'
                    } else {
                        c
                    }
                })
                .collect();
            let marks = "^".repeat(self.width.min(MAX_EXCERPT + 1 - column));
            writeln!(f, "{gutter} | {shown}\n{blank} | {indent}{marks}")?;
        }
        match &self.hint {
            Some(hint) => writeln!(f, "{blank} = hint: {}", printable(hint)),
            None => Ok(()),
        }
    }

    /// The finding as a warning about `file`.
    pub fn as_warning<'a>(&'a self, file: &'a str) -> impl fmt::Display + 'a {
        fmt::from_fn(move |f| self.render(f, file, "warning"))
    }
}

impl Problems {
    /// Sorts the problems by their place. `more` were found but not kept. `None` if there are none.
    pub fn new(mut all: Vec<Diagnostic>, more: usize) -> Option<Self> {
        if all.is_empty() {
            return None;
        }
        all.sort_by_key(|problem| (problem.line, problem.column));
        let unlisted = all.len().saturating_sub(MAX_LISTED) + more;
        all.truncate(MAX_LISTED);
        Some(Self {
            file: "input".to_owned(),
            listed: all,
            unlisted,
        })
    }

    #[must_use]
    pub fn one(problem: Diagnostic) -> Self {
        Self {
            file: "input".to_owned(),
            listed: vec![problem],
            unlisted: 0,
        }
    }

    #[must_use]
    pub fn in_file(self, file: impl Into<String>) -> Self {
        Self {
            file: file.into(),
            ..self
        }
    }

    pub fn file(&self) -> &str {
        &self.file
    }

    /// In the order of the text, at most 100.
    pub fn iter(&self) -> std::slice::Iter<'_, Diagnostic> {
        self.listed.iter()
    }

    /// How many there are, with those that are not listed.
    pub fn count(&self) -> usize {
        self.listed.len() + self.unlisted
    }
}

impl<'a> IntoIterator for &'a Problems {
    type Item = &'a Diagnostic;
    type IntoIter = std::slice::Iter<'a, Diagnostic>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl std::error::Error for Problems {}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for problem in &self.listed {
            problem.render(f, &self.file, "error")?;
        }
        let count = self.count();
        write!(
            f,
            "{}: {count} {}",
            printable(&self.file),
            if count == 1 { "error" } else { "errors" }
        )?;
        if self.unlisted > 0 {
            write!(f, ", the first {MAX_LISTED} shown")
        } else {
            Ok(())
        }
    }
}
