//! A script: a world and what happens in it, as text. `tests/simulation/README.md` has the grammar.

mod events;
pub mod file;
pub mod settings;
mod words;

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, Error, Result, bail, ensure};

pub use self::events::{Command, Deed, Fault};
pub use self::file::ServiceFile;
pub use self::settings::Settings;
pub use self::words::{Action, App, Provider, Region, Scope, Seat, Seconds, Servers};

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Script {
    /// Of the delays in network and providers.
    pub seed: u64,
    pub cluster: Settings,
    pub services: Vec<ServiceFile>,
    /// A rule of the product that is broken on purpose.
    pub broken: Option<String>,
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

/// Such as `dns app is us`. `facts.rs` has what a claim can be about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    pub fact: String,
    verb: &'static str,
    value: String,
}

impl Claim {
    pub fn holds_for(&self, found: &str) -> bool {
        let numbers = || {
            Option::zip(
                found.parse::<Seconds>().ok(),
                self.value.parse::<Seconds>().ok(),
            )
        };
        match self.verb {
            " is " => found == self.value,
            " has " => found.contains(&self.value),
            " lacks " => !found.contains(&self.value),
            " above " => numbers().is_some_and(|(found, limit)| found > limit),
            _ => numbers().is_some_and(|(found, limit)| found < limit),
        }
    }
}

impl FromStr for Claim {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let verbs = [" is ", " has ", " lacks ", " above ", " below "].into_iter();
        let first = verbs
            .filter_map(|verb| Some((text.find(verb)?, verb)))
            .min();
        let (at, verb) = first.context("a claim needs `is`, `has`, `lacks`, `above` or `below`")?;
        Ok(Self {
            fact: text[..at].to_owned(),
            verb,
            value: text[at + verb.len()..].to_owned(),
        })
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.fact, self.verb, self.value)
    }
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
            "heal" => Self::Heal,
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
                    bail!("no event is called `{word}`: see tests/simulation/script/events.rs")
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

impl Script {
    fn read_line(&mut self, line: &str) -> Result<()> {
        match first_word(line) {
            ("seed", rest) => self.seed = rest.parse()?,
            ("cluster", rest) => self.cluster = rest.parse()?,
            ("broken", rest) => self.broken = Some(rest.to_owned()),
            ("fails", rest) => self.fails = Some(rest.to_owned()),
            ("service", rest) => {
                let (app, settings) = first_word(rest);
                self.services
                    .push(ServiceFile::new(app.parse()?, settings.parse()?));
            }
            _ => self.lines.push(line.parse()?),
        }
        Ok(())
    }
}

impl FromStr for Script {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let mut script = Self::default();
        for line in text.trim_start_matches('\u{feff}').lines().map(str::trim) {
            if !line.is_empty() && !line.starts_with(['#', '=']) {
                script
                    .read_line(line)
                    .with_context(|| format!("in `{line}`"))?;
            }
        }
        ensure!(
            !script.services.is_empty(),
            "a script needs a line such as `service app`"
        );
        Ok(script)
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (word, value) in [("broken", &self.broken), ("fails", &self.fails)] {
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
