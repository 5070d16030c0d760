//! Answers as tables for people, which are never cut, or as JSON for programs.

use std::fmt::Write as _;
use std::io::{self, Write};
use std::time::Duration;

use comfy_table::{Table, presets};
use serde::Serialize;

use super::consequences;
use super::failure::{Exit, Failure};
use quorate_proto::v1::Consequences;
pub use quorate_rules::printable;
use quorate_rules::{human_duration, name_some, printable_json, printable_lines};

/// How many services get a line of their own in a report.
pub const LISTED_SERVICES: usize = 20;

/// The format of an answer.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Output {
    /// For people
    #[default]
    Table,
    /// For programs: one document, or one on each line of a stream
    Json,
}

/// How JSON is divided into lines.
#[derive(Debug, Clone, Copy)]
enum Layout {
    Indented,
    OneLine,
}

impl Layout {
    fn render(self, value: &impl Serialize) -> serde_json::Result<String> {
        let json = match self {
            Self::Indented => serde_json::to_string_pretty(value),
            Self::OneLine => serde_json::to_string(value),
        }?;
        Ok(printable_json(&json))
    }
}

/// Where a command writes.
pub struct Screen<'a> {
    /// The format of the answer.
    pub format: Output,
    /// The answer.
    pub out: &'a mut (dyn Write + Send),
    /// Progress and warnings.
    pub err: &'a mut (dyn Write + Send),
    /// The warnings so far.
    warnings: Vec<String>,
    /// What the JSON of the answer must name.
    consequences: Option<Consequences>,
    /// The same for people, until it is printed.
    report: String,
}

#[derive(Serialize)]
struct WithConsequences<'a, T> {
    #[serde(flatten)]
    answer: &'a T,
    consequences: Consequences,
}

impl<'a> Screen<'a> {
    pub fn new(
        format: Output,
        out: &'a mut (dyn Write + Send),
        err: &'a mut (dyn Write + Send),
    ) -> Self {
        Self {
            format,
            out,
            err,
            warnings: Vec::new(),
            consequences: None,
            report: String::new(),
        }
    }

    /// Prints the answer, with which most commands end: `value` for programs, `text` for people.
    pub fn answer<T: Serialize>(
        &mut self,
        value: &T,
        text: impl FnOnce(&T) -> String,
    ) -> Result<Exit, Failure> {
        match self.consequences.take() {
            None => self.print(value, Layout::Indented, text)?,
            Some(consequences) => {
                let text = text(value) + &self.take_report();
                let answer = WithConsequences {
                    answer: value,
                    consequences,
                };
                self.print(&answer, Layout::Indented, |_| text)?;
            }
        }
        Ok(Exit::Done)
    }

    /// Adds the consequences of a change to the answer, or to the failure. A person who waits gets them with the first progress.
    pub fn report(&mut self, consequences: Option<Consequences>) {
        self.report_only(consequences, |_| {});
    }

    /// As [`Self::report`]. `trim` spares people what the command says in its own words; programs get everything.
    pub fn report_only(
        &mut self,
        consequences: Option<Consequences>,
        trim: impl FnOnce(&mut Consequences),
    ) {
        let mut shown = consequences.clone().unwrap_or_default();
        trim(&mut shown);
        self.report = consequences::describe(&shown);
        self.consequences = consequences;
    }

    /// The lines of the report that are not printed yet.
    pub fn take_report(&mut self) -> String {
        std::mem::take(&mut self.report)
    }

    /// Prints one of a stream of answers, on one line.
    pub fn event<T: Serialize>(
        &mut self,
        value: &T,
        text: impl FnOnce(&T) -> String,
    ) -> io::Result<()> {
        self.print(value, Layout::OneLine, text)
    }

    fn print<T: Serialize>(
        &mut self,
        value: &T,
        layout: Layout,
        text: impl FnOnce(&T) -> String,
    ) -> io::Result<()> {
        match self.format {
            Output::Table => self
                .out
                .write_all(printable_lines(&text(value)).as_bytes())?,
            Output::Json => writeln!(self.out, "{}", layout.render(value)?)?,
        }
        self.out.flush()
    }

    /// Warns on stderr, once for each text. A program gets the warnings when the command [ends](Self::end).
    pub fn warn(&mut self, warning: String) {
        if self.warnings.contains(&warning) {
            return;
        }
        if self.format == Output::Table {
            // A warning that stderr does not accept must not stop the command.
            let _ = writeln!(self.err, "warning: {}", printable(&warning));
        }
        self.warnings.push(warning);
    }

    /// Prints the failure, if there is one. For a program, stderr is one document, so the warnings go into the same one.
    pub fn end(self, failure: Option<&Failure>) -> io::Result<()> {
        if self.format == Output::Table {
            self.err.write_all(self.report.as_bytes())?;
        }
        if self.format == Output::Table || self.warnings.is_empty() && self.consequences.is_none() {
            return failure.map_or(Ok(()), |failure| failure.print(self.format, self.err));
        }
        let mut document = serde_json::json!({ "warnings": self.warnings });
        if let Some(consequences) = &self.consequences {
            document["consequences"] = serde_json::to_value(consequences)?;
        }
        if let Some(failure) = failure {
            document["error"] = failure.json();
        }
        writeln!(self.err, "{}", printable_json(&document.to_string()))?;
        self.err.flush()
    }

    /// Tells a person who waits how far the command is.
    pub fn progress(&mut self, line: &str) -> io::Result<()> {
        match self.format {
            Output::Table => {
                let report = self.take_report();
                write!(self.err, "{}\n{report}", printable(line))
            }
            Output::Json => Ok(()),
        }
    }
}

/// A table whose lines are as long as they must be. Empty without rows.
pub fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .force_no_tty()
        .set_header(header);
    for row in rows {
        table.add_row(row.map(|cell| printable(if cell.is_empty() { "-" } else { &cell })));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    let mut text = String::new();
    if !table.is_empty() {
        for line in table.lines() {
            let _ = writeln!(text, "{}", line.trim_end());
        }
    }
    text
}

/// Milliseconds for people.
pub fn ms(ms: u64) -> String {
    human_duration(Duration::from_millis(ms))
}

/// The first few names, and how many follow.
pub fn some_of(services: &[String]) -> String {
    name_some(services, quorate_previews::NAMED_SERVICES)
}

pub fn count_services(services: usize) -> String {
    format!("{services} service{}", if services == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_gets_warnings_and_failure_as_one_document() {
        let (mut out, mut err) = (vec![], vec![]);
        let mut screen = Screen::new(Output::Json, &mut out, &mut err);
        screen.warn("the disk is full".to_owned());
        screen.warn("the disk is full".to_owned());
        let failure = Failure::new(Exit::NotFound, "no such service");
        screen.end(Some(&failure)).unwrap();

        assert_eq!(
            serde_json::from_slice::<serde_json::Value>(&err).unwrap(),
            serde_json::json!({ "warnings": ["the disk is full"], "error": failure.json() })
        );
    }

    #[test]
    fn tables_are_plain_and_whole() {
        let long = "x".repeat(300);
        let text = table(
            ["NAME", "WHY"],
            [
                ["app".into(), long.clone()],
                [String::new(), "a\nb\u{1b}[2J".into()],
            ],
        );
        assert_eq!(
            text,
            format!("NAME  WHY\napp   {long}\n-     a\u{fffd}b\u{fffd}[2J\n")
        );
        assert_eq!(table(["NAME"], []), "");
    }
}
