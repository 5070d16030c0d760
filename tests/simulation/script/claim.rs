//! What a script can claim, such as `dns app is us`. A mistyped claim must be refused: `lacks` would hold for it.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, Error, Result, bail, ensure};
use quorate::rules::Cause;
use quorate::telling::NoticeTopic;

use super::{Action, App, Provider, Region, Seconds, Servers};

/// The value of a fact that is empty.
pub const NONE: &str = "none";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    pub fact: Fact,
    verb: Verb,
    value: String,
    /// As it was written.
    text: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    Answer,
    Members(String),
    Overview(String),
    Voters,
    NoticeTexts,
    /// `begins` or `ends` for each notice of a topic.
    Notices(String),
    Open(String),
    Pages,
    Alerts,
    PagerCalls,
    OpenPages,
    OwnersOpenPages,
    Service(App, ServiceFact),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceFact {
    /// Without a name, the provider is the service's first one.
    Dns(Option<Provider>),
    History(Option<Provider>),
    Fences,
    /// The servers that forward their visitors.
    Forwarded,
    Causes,
    Decisions,
    Status(String),
    Switch(String),
    Evidence(String),
    Verdict(Region),
    Loss,
    Holders,
    Writers,
    Promotions,
    Sent,
    Done,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verb {
    Is,
    Has,
    Lacks,
    Above,
    Below,
}

const VERBS: [(&str, Verb); 5] = [
    ("is", Verb::Is),
    ("has", Verb::Has),
    ("lacks", Verb::Lacks),
    ("above", Verb::Above),
    ("below", Verb::Below),
];

/// What the value of a fact consists of.
enum Form {
    Text,
    Numbers,
    /// Words from this list.
    Words(Vec<&'static str>),
    /// Words such as `80%eu+20%us1`.
    Traffic,
}

fn topic(word: &str) -> Result<String> {
    ensure!(
        NoticeTopic::words().contains(&word),
        "`{word}` is none of the topics {}",
        NoticeTopic::words().join(", ")
    );
    Ok(word.to_owned())
}

impl Fact {
    fn parse(words: &[&str]) -> Result<Self> {
        const UNKNOWN: &str = "no fact has these words: see tests/simulation/README.md";
        let provider = |name: Option<&&str>| name.map(|name| name.parse()).transpose();
        let (app, fact) = match *words {
            ["answer"] => return Ok(Self::Answer),
            ["members", path] => return Ok(Self::Members(path.to_owned())),
            ["overview", path] => return Ok(Self::Overview(path.to_owned())),
            ["voters"] => return Ok(Self::Voters),
            ["notices"] => return Ok(Self::NoticeTexts),
            ["notices", word] => return topic(word).map(Self::Notices),
            ["alerts"] => return Ok(Self::Alerts),
            ["pager", "calls"] => return Ok(Self::PagerCalls),
            ["pages"] => return Ok(Self::Pages),
            ["open", "pages"] => return Ok(Self::OpenPages),
            ["owner", "pages"] => return Ok(Self::OwnersOpenPages),
            ["open", word] => return topic(word).map(Self::Open),
            ["dns", app] | ["dns", app, _] => (app, ServiceFact::Dns(provider(words.get(2))?)),
            ["history", app] | ["history", app, _] => {
                (app, ServiceFact::History(provider(words.get(2))?))
            }
            ["fences", app] => (app, ServiceFact::Fences),
            ["forwarded", app] => (app, ServiceFact::Forwarded),
            ["causes", app] => (app, ServiceFact::Causes),
            ["decisions", app] => (app, ServiceFact::Decisions),
            ["status", app, path] => (app, ServiceFact::Status(path.to_owned())),
            ["switch", app, path] => (app, ServiceFact::Switch(path.to_owned())),
            ["evidence", app, path] => (app, ServiceFact::Evidence(path.to_owned())),
            ["verdict", app, region] => (app, ServiceFact::Verdict(region.parse()?)),
            ["loss", app] => (app, ServiceFact::Loss),
            ["holders", app] => (app, ServiceFact::Holders),
            ["writers", app] => (app, ServiceFact::Writers),
            ["promotions", app] => (app, ServiceFact::Promotions),
            ["sent", app] => (app, ServiceFact::Sent),
            ["done", app] => (app, ServiceFact::Done),
            _ => bail!(UNKNOWN),
        };
        Ok(Self::Service(app.parse()?, fact))
    }

    fn form(&self) -> Form {
        use ServiceFact::{
            Causes, Decisions, Dns, Done, Evidence, Fences, Forwarded, History, Holders, Loss,
            Promotions, Sent, Status, Switch, Verdict, Writers,
        };
        match self {
            Self::Answer
            | Self::Members(_)
            | Self::Overview(_)
            | Self::NoticeTexts
            | Self::Open(_)
            | Self::Pages
            | Self::Alerts
            | Self::OpenPages
            | Self::OwnersOpenPages => Form::Text,
            Self::Voters | Self::PagerCalls => Form::Numbers,
            Self::Notices(_) => Form::Words(vec!["begins", "ends"]),
            Self::Service(_, fact) => match fact {
                Dns(_) | History(_) | Forwarded => Form::Traffic,
                Status(_) | Switch(_) | Evidence(_) => Form::Text,
                Loss | Promotions | Fences => Form::Numbers,
                Causes => Form::Words(Cause::WORDS.into()),
                Decisions | Writers => Form::Words(Region::NAMES.into()),
                Holders => Form::Words([Region::NAMES, &["nobody"]].concat()),
                Verdict(_) => Form::Words(vec!["up", "down", "undecided"]),
                Sent | Done => Form::Words(Action::NAMES.into()),
            },
        }
    }
}

impl Form {
    fn check(&self, word: &str) -> Result<()> {
        match self {
            Self::Text => {}
            Self::Numbers => _ = word.parse::<Seconds>()?,
            Self::Words(known) => ensure!(
                known.contains(&word),
                "`{word}` is none of {}",
                known.join(", ")
            ),
            Self::Traffic => {
                for part in word.split('+').filter(|part| *part != "foreign") {
                    servers_of(part)?;
                }
            }
        }
        Ok(())
    }

    /// A text has each piece of itself. A list has whole words in a row.
    fn has(&self, found: &str, value: &str) -> bool {
        if matches!(self, Self::Text) {
            return found.contains(value);
        }
        let found: Vec<_> = found.split(' ').collect();
        let wanted: Vec<_> = value.split(' ').collect();
        let fits = |(found, wanted): (&&str, &&str)| {
            found == wanted || matches!(self, Self::Traffic) && sends_users_to(found, wanted)
        };
        found
            .windows(wanted.len())
            .any(|row| row.iter().zip(&wanted).all(fits))
    }
}

/// The servers in a part of a record, such as `20%us`.
fn servers_of(part: &str) -> Result<Servers> {
    match part.split_once('%') {
        Some((share, servers)) if share.parse::<u8>().is_ok() => servers.parse(),
        _ => part.parse(),
    }
}

/// Whether a record has some of each part: `us` has `us1`, and `us1` has `us`. A share must be the same.
fn sends_users_to(record: &str, wanted: &str) -> bool {
    let fits = |held: &str, part: &str| match (servers_of(held), part.parse::<Servers>()) {
        (Ok(held), Ok(servers)) => held.meets(servers),
        _ => held == part,
    };
    wanted
        .split('+')
        .all(|part| record.split('+').any(|held| fits(held, part)))
}

impl Claim {
    /// The regions and servers that its value names.
    pub fn servers(&self) -> impl Iterator<Item = Servers> {
        let names = match self.fact.form() {
            Form::Text => "",
            _ => &self.value,
        };
        let parts = names.split([' ', '+']);
        parts.filter_map(|part| servers_of(part).ok())
    }

    pub fn holds_for(&self, found: &str) -> bool {
        let order = || {
            let found = found.parse::<Seconds>().ok()?;
            Some(found.cmp(&self.value.parse().ok()?))
        };
        match self.verb {
            Verb::Is => found == self.value,
            Verb::Has => self.fact.form().has(found, &self.value),
            Verb::Lacks => !self.fact.form().has(found, &self.value),
            Verb::Above => order().is_some_and(std::cmp::Ordering::is_gt),
            Verb::Below => order().is_some_and(std::cmp::Ordering::is_lt),
        }
    }
}

impl FromStr for Claim {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let words: Vec<_> = text.split_whitespace().collect();
        let place_of = |(name, verb)| Some((words.iter().position(|word| *word == name)?, verb));
        let (place, verb) = VERBS
            .into_iter()
            .filter_map(place_of)
            .min()
            .context("a claim needs `is`, `has`, `lacks`, `above` or `below`")?;
        let fact = Fact::parse(&words[..place])?;

        let value = &words[place + 1..];
        ensure!(!value.is_empty(), "the claim lacks its value");
        if matches!(verb, Verb::Above | Verb::Below) {
            value.join(" ").parse::<Seconds>()?;
        } else if value != [NONE] {
            value.iter().try_for_each(|word| fact.form().check(word))?;
        }
        Ok(Self {
            fact,
            verb,
            value: value.join(" "),
            text: words.join(" "),
        })
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[test]
fn a_claim_matches_whole_words_and_sets_of_servers() {
    for (claim, found, holds) in [
        ("dns app lacks us1", "us", false),
        ("dns app lacks us", "eu+us2", false),
        ("dns app lacks us1", "eu+us2", true),
        ("dns app has us", "80%eu+20%us", true),
        ("dns app has 50%us", "80%eu+20%us", false),
        ("dns app is us", "us1", false),
        ("history app has us eu", "eu us2 eu", true),
        ("history app has eu ap", "eu us ap", false),
        ("voters lacks 1", "2 3 11", true),
        ("status app drift has 10.1.9", "it has 10.1.9.9", true),
        ("loss app below 5", NONE, false),
    ] {
        let parsed: Claim = claim.parse().unwrap();
        assert_eq!(parsed.holds_for(found), holds, "`{claim}` for `{found}`");
    }
}
