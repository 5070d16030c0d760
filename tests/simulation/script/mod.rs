//! A script: a world and what happens in it, as text. `tests/simulation/README.md` has the grammar.

pub mod claim;
mod events;
pub mod file;
pub mod settings;
mod targets;
mod tests;
mod words;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use anyhow::{Context, Error, Result, bail, ensure};
use quorate::rules::Sabotage;

pub use self::claim::Claim;
pub use self::events::{Command, Deed, Fault};
pub use self::file::ServiceFile;
pub use self::settings::Settings;
use self::settings::{CLUSTER_KEYS, EDIT_KEYS, POLICY_KEYS, SERVICE_KEYS};
pub use self::words::{Action, App, Provider, Region, Scope, Seat, Seconds, Servers};

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Script {
    /// Of the delays in network and providers.
    pub seed: u64,
    pub cluster: Settings,
    pub services: Vec<ServiceFile>,
    /// A rule of the product that is broken on purpose.
    pub broken: Option<Sabotage>,
    /// The check or the known fault with which it must fail.
    pub fails: Option<String>,
    pub lines: Vec<Line>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// Without a time it follows the line before, and a command must be accepted before the script goes on.
    pub at: Option<Seconds>,
    pub event: Event,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    Fault(Fault, Option<Seconds>),
    End(Fault),
    /// All faults end.
    Heal,
    Command(Command),
    Refused(Command),
    Deed(Deed),
    Wait(Seconds),
    /// It must become true within this time.
    Within(Seconds, Claim),
    /// It must be true all this time.
    During(Seconds, Claim),
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text
        .trim()
        .split_once(char::is_whitespace)
        .unwrap_or((text.trim(), ""));
    (word, rest.trim())
}

impl FromStr for Event {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let (word, rest) = first_word(text);
        let (time, claim) = first_word(rest);
        Ok(match word {
            "heal" if rest.is_empty() => Self::Heal,
            "heal" => bail!("`heal` ends all faults, and `end FAULT` ends one"),
            "wait" => Self::Wait(rest.parse()?),
            "expect" => Self::Within(Seconds(0), rest.parse()?),
            "until" => Self::Within(Seconds(60_000), rest.parse()?),
            "within" => Self::Within(time.parse()?, claim.parse()?),
            "during" => Self::During(time.parse()?, claim.parse()?),
            "end" => Self::End(Fault::parse(rest)?.context("only a fault can end")?),
            "refused" => {
                Self::Refused(Command::parse(rest)?.context("only a command can be refused")?)
            }
            _ => {
                let (fault, lasts) = text.split_once(" for ").unzip();
                if let Some(fault) = Fault::parse(fault.unwrap_or(text))? {
                    Self::Fault(fault, lasts.map(|time| time.trim().parse()).transpose()?)
                } else if let Some(command) = Command::parse(text)? {
                    Self::Command(command)
                } else if let Some(deed) = Deed::parse(text)? {
                    Self::Deed(deed)
                } else {
                    bail!("no event is called `{word}`: see tests/simulation/README.md")
                }
            }
        })
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fault(fault, None) => fault.fmt(f),
            Self::Fault(fault, Some(time)) => write!(f, "{fault} for {time}"),
            Self::End(fault) => write!(f, "end {fault}"),
            Self::Heal => f.write_str("heal"),
            Self::Command(command) => command.fmt(f),
            Self::Refused(command) => write!(f, "refused {command}"),
            Self::Deed(deed) => deed.fmt(f),
            Self::Wait(time) => write!(f, "wait {time}"),
            Self::Within(time, claim) => write!(f, "within {time} {claim}"),
            Self::During(time, claim) => write!(f, "during {time} {claim}"),
        }
    }
}

impl FromStr for Line {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let (word, rest) = first_word(text);
        let at = word.parse().ok();
        Ok(Self {
            at,
            event: if at.is_some() { rest } else { text }.parse()?,
        })
    }
}

fn without_comment(line: &str) -> &str {
    line.split('#').next().unwrap_or_default().trim()
}

impl Script {
    pub fn voters(&self) -> usize {
        self.cluster.value("voters").unwrap_or(3)
    }

    fn read_line(&mut self, line: &str) -> Result<()> {
        match first_word(line) {
            ("==", _) => {}
            ("seed", rest) => self.seed = rest.parse().context("a seed is a whole number")?,
            ("cluster", rest) => {
                self.cluster = rest.parse()?;
                self.cluster.check_keys("a cluster", &[CLUSTER_KEYS])?;
            }
            ("broken", rest) => self.broken = Some(rest.parse()?),
            ("fails", rest) => self.fails = Some(rest.to_owned()),
            ("service", rest) => self.read_service(rest)?,
            _ => self.read_event(line.parse()?)?,
        }
        Ok(())
    }

    fn read_service(&mut self, text: &str) -> Result<()> {
        let (app, settings) = first_word(text);
        let settings: Settings = settings.parse()?;
        settings.check_keys("a service", &[SERVICE_KEYS, POLICY_KEYS])?;
        self.services.push(ServiceFile::new(app.parse()?, settings));
        Ok(())
    }

    fn read_event(&mut self, line: Line) -> Result<()> {
        if let (Some(at), Some(last)) = (line.at, self.lines.iter().rev().find_map(|line| line.at))
        {
            ensure!(at >= last, "the line before it has the time {last}");
        }
        if let Event::Command(command) | Event::Refused(command) = &line.event
            && let Command::Apply(_, change) | Command::ApplyUnconfirmed(_, change) = command
        {
            change.check_changes(&[SERVICE_KEYS, POLICY_KEYS, EDIT_KEYS])?;
        }
        ensure!(
            !matches!(
                line.event,
                Event::Fault(_, Some(Seconds(0)))
                    | Event::Fault(Fault::Lossy(_, _, 0), _)
                    | Event::During(Seconds(0), _)
            ),
            "with 0, it does nothing"
        );
        self.lines.push(line);
        Ok(())
    }
}

/// What a line says of the world, if it is no event. A script says each such thing once.
fn heading_of(line: &str) -> Option<(&str, &str)> {
    match first_word(line) {
        ("service", rest) => Some(("service", first_word(rest).0)),
        (word @ ("==" | "seed" | "cluster" | "broken" | "fails"), _) => Some((word, "")),
        _ => None,
    }
}

impl FromStr for Script {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let lines = text.trim_start_matches('\u{feff}').split(['\n', '\r']);
        let lines: Vec<_> = lines
            .map(without_comment)
            .filter(|line| !line.is_empty())
            .collect();

        let mut script = Self::default();
        let mut headings = BTreeSet::new();
        for line in &lines {
            ensure!(
                heading_of(line).is_none_or(|heading| headings.insert(heading)),
                "in `{line}`: an earlier line says that already. A file has one script"
            );
            script
                .read_line(line)
                .with_context(|| format!("in `{line}`"))?;
        }
        ensure!(
            !script.services.is_empty(),
            "a script needs a line such as `service app`"
        );

        let events = lines.iter().filter(|line| heading_of(line).is_none());
        for (text, line) in events.zip(&script.lines) {
            script
                .check_targets(&line.event)
                .with_context(|| format!("in `{text}`"))?;
        }
        if let Some(last) = script.lines.last()
            && matches!(last.event, Event::Fault(..) | Event::Deed(_))
        {
            bail!(
                "the run ends with `{}`, before that has any effect: add `wait` or a claim",
                last.event
            );
        }
        Ok(script)
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let broken = self.broken.map(Sabotage::as_str);
        for (word, value) in [("broken", broken), ("fails", self.fails.as_deref())] {
            if let Some(value) = value {
                writeln!(f, "{word} {value}")?;
            }
        }
        writeln!(f, "seed {}\ncluster {}", self.seed, self.cluster)?;
        for file in &self.services {
            writeln!(f, "service {} {}", file.app, file.settings)?;
        }
        self.lines.iter().try_for_each(|line| match line.at {
            Some(at) => writeln!(f, "{:<6} {}", at.to_string(), line.event),
            None => writeln!(f, "{}", line.event),
        })
    }
}
