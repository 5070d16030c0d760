//! What the demo prints: lines for people, or one JSON object a line.

use std::io::{self, IsTerminal, Write};
use std::time::Instant;

use clap::ValueEnum;
use serde::Serialize;
use serde_json::Value;

use quorate_proto::v1;
use quorate_rules::millis;

/// How the demo prints events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people
    Text,
    /// One JSON object a line; the last one is the summary
    Json,
}

/// What an event is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A chapter of the demo begins.
    Step,
    /// A node started or was killed.
    Node,
    /// A node became leader.
    Leader,
    /// A service was applied.
    Service,
    /// A region was killed or revived.
    Region,
    /// A site changed its opinion.
    Vote,
    /// The verdict on a region changed.
    Verdict,
    /// A switch reached its next phase.
    Switch,
    /// The DNS server accepted or refused an update.
    Update,
    /// What the DNS server answers.
    Dns,
    /// The demo checked something.
    Check,
    /// The demo cannot go on.
    Failed,
    Summary,
}

impl Kind {
    /// The word in both formats.
    fn word(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// The ANSI colour.
    fn colour(self) -> u8 {
        match self {
            Self::Step => 1,
            Self::Node | Self::Leader | Self::Service => 2,
            Self::Failed => 31,
            Self::Update | Self::Dns | Self::Check | Self::Summary => 32,
            Self::Region => 33,
            Self::Switch => 35,
            Self::Vote | Self::Verdict => 36,
        }
    }
}

/// What the demo measured and concluded.
#[derive(Debug, Clone, Serialize)]
pub struct Summary {
    /// From the region's death to the verdict, in ms.
    pub outage_to_verdict_ms: u64,
    /// From the region's death until DNS answers the other region, in ms.
    pub outage_to_dns_ms: u64,
    /// The least that this policy allows, in ms: until the first probe fails, and `fall` − 1 intervals more.
    pub floor_ms: u64,
    /// `outage_to_dns_ms / floor_ms`.
    pub ratio: f64,
    /// The switches, the oldest first.
    pub switches: Vec<SwitchLine>,
    /// The violations of invariants.
    pub violations: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SwitchLine {
    pub epoch: u64,
    /// Empty for the adoption.
    pub from: String,
    /// The region that it made active.
    pub to: String,
    /// `adopt`, `failover` or `manual`.
    pub cause: String,
    /// `observed` when it is complete.
    pub status: String,
}

impl From<&v1::Switch> for SwitchLine {
    fn from(switch: &v1::Switch) -> Self {
        Self {
            epoch: switch.epoch,
            from: switch.from().to_owned(),
            to: switch.to.clone(),
            cause: switch.cause.clone(),
            status: switch.status().to_string(),
        }
    }
}

/// Standard output, and the demo's clock.
#[derive(Debug)]
pub struct Output {
    format: Format,
    has_colours: bool,
    start: Instant,
}

#[derive(Serialize)]
struct Event<'a, T> {
    event: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    at_ms: Option<u64>,
    #[serde(skip_serializing_if = "str::is_empty")]
    text: &'a str,
    #[serde(flatten)]
    fields: &'a T,
}

impl Output {
    /// Colours are for terminals, unless `NO_COLOR` is set (<https://no-color.org>).
    pub fn new(format: Format) -> Self {
        let no_color = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        Self {
            format,
            has_colours: io::stdout().is_terminal() && !no_color,
            start: Instant::now(),
        }
    }

    /// Prints an event that happened at this instant. `fields` is a JSON object for programs.
    pub fn event(&self, at: Instant, kind: Kind, text: &str, fields: &Value) -> io::Result<()> {
        let word = kind.word();
        let at = at.saturating_duration_since(self.start);
        print(&match self.format {
            Format::Json => serde_json::to_string(&Event {
                event: &word,
                at_ms: Some(millis(at)),
                text,
                fields,
            })?,
            Format::Text if kind == Kind::Step => format!("\n{}", self.paint(kind, text)),
            Format::Text => {
                format!(
                    "{:>8.3} s  {} {text}",
                    at.as_secs_f64(),
                    self.paint(kind, &format!("{word:<8}"))
                )
            }
        })
    }

    /// Prints text that is no event: among JSON it goes to standard error.
    pub fn note(&self, text: &str) -> io::Result<()> {
        match self.format {
            Format::Json => writeln!(io::stderr(), "{text}"),
            Format::Text => print(text),
        }
    }

    pub fn summary(&self, summary: &Summary) -> io::Result<()> {
        if self.format == Format::Json {
            let event = Event {
                event: &Kind::Summary.word(),
                at_ms: None,
                text: "",
                fields: summary,
            };
            return print(&serde_json::to_string(&event)?);
        }
        let Summary {
            outage_to_verdict_ms,
            outage_to_dns_ms,
            floor_ms,
            ratio,
            switches,
            violations,
        } = summary;
        let mut text = format!(
            "\n{}\n  outage to verdict  {outage_to_verdict_ms:>6} ms\n  outage to DNS      {outage_to_dns_ms:>6} ms  \
             ({ratio:.3} times the policy's floor of {floor_ms} ms)\n",
            self.paint(Kind::Step, "Summary")
        );
        for SwitchLine {
            epoch,
            from,
            to,
            cause,
            status,
        } in switches
        {
            let route = if from.is_empty() {
                to.clone()
            } else {
                format!("{from} → {to}")
            };
            text += &format!("  epoch {epoch}            {cause:<9} {route}, {status}\n");
        }
        for violation in violations {
            text += &format!("  {} {violation}\n", self.paint(Kind::Failed, "VIOLATION"));
        }
        if violations.is_empty() {
            text += &format!(
                "  violations         {}\n",
                self.paint(Kind::Summary, "none")
            );
        }
        print(text.trim_end())
    }

    fn paint(&self, kind: Kind, text: &str) -> String {
        if self.has_colours {
            format!("\x1b[{}m{text}\x1b[0m", kind.colour())
        } else {
            text.to_owned()
        }
    }
}

fn print(text: &str) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    writeln!(stdout, "{text}")?;
    stdout.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_event_has_its_fields_in_order() {
        let switch = SwitchLine {
            epoch: 1,
            from: String::new(),
            to: "eu-west-3".into(),
            cause: "adopt".into(),
            status: "observed".into(),
        };
        let summary = Summary {
            outage_to_verdict_ms: 2900,
            outage_to_dns_ms: 2950,
            floor_ms: 2600,
            ratio: 1.135,
            switches: vec![switch],
            violations: vec![],
        };
        let json = serde_json::to_string(&Event {
            event: "summary",
            at_ms: None,
            text: "",
            fields: &summary,
        })
        .unwrap();
        assert_eq!(
            json,
            "{\"event\":\"summary\",\"outage_to_verdict_ms\":2900,\"outage_to_dns_ms\":2950,\"floor_ms\":2600,\
             \"ratio\":1.135,\"switches\":[{\"epoch\":1,\"from\":\"\",\"to\":\"eu-west-3\",\"cause\":\"adopt\",\
             \"status\":\"observed\"}],\"violations\":[]}"
        );
    }
}
