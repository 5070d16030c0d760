//! The whole command that a wrong command line probably meant. It is only printed: a guess must never move traffic.

mod habits;

use std::ffi::OsString;
use std::net::IpAddr;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command};

use quorate_base::shell;
use quorate_rules::is_unprintable;

/// clap's complaint about these words, program name first, with a hint if there is one.
pub fn complaint(mut error: clap::Error, words: &[OsString], program: Command) -> String {
    let words: Vec<_> = words
        .iter()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    let is_about_form = matches!(
        error.kind(),
        ErrorKind::InvalidSubcommand
            | ErrorKind::UnknownArgument
            | ErrorKind::MissingRequiredArgument
    );
    // A provider's settings and another program's arguments may be secrets.
    let can_repeat = |word: &String| {
        word != "--"
            && !word.contains(is_unprintable)
            && !word.contains("-----BEGIN")
            && (word.starts_with("--") || !word.contains('='))
    };
    if is_about_form
        && words.iter().all(can_repeat)
        && let Some(hint) = hint(&words, program)
    {
        // clap goes by spelling, and takes `switch app` for `switch approve`.
        for guess in [
            ContextKind::SuggestedSubcommand,
            ContextKind::SuggestedArg,
            ContextKind::Suggested,
        ] {
            error.remove(guess);
        }
        return format!("{}\nhint: {hint}\n", error.render());
    }
    error.render().to_string()
}

fn hint(words: &[String], mut program: Command) -> Option<String> {
    program.build();
    let mut line = Line::split(words, &program);
    let (name, is_as_typed) = line.take_command(&program)?;
    let name = line.refine(&name);
    let command = name.split(' ').fold(&program, |above, word| {
        above.find_subcommand(word).unwrap_or(above)
    });
    let left_out = line.fit(command);
    // clap says more about a misspelt flag of the right command.
    if is_as_typed && !left_out.is_empty() {
        return None;
    }

    let mut whole = vec!["quoratectl".to_owned()];
    whole.extend(name.split(' ').map(str::to_owned));
    whole.extend(line.arguments);
    whole.extend(line.flags.into_iter().flat_map(|flag| flag.words));
    // A placeholder need not be a valid value.
    let parsed = program
        .try_get_matches_from(&whole)
        .map_err(|error| error.kind());
    if !matches!(
        parsed,
        Ok(_)
            | Err(ErrorKind::ValueValidation
                | ErrorKind::InvalidValue
                | ErrorKind::DisplayVersion
                | ErrorKind::DisplayHelp)
    ) {
        return None;
    }

    let whole: Vec<_> = whole.iter().map(|word| shell::quote(word)).collect();
    let mut hint = format!("did you mean `{}`?", whole.join(" "));
    if !left_out.is_empty() {
        hint += &format!(" It does not take {}.", left_out.join(", "));
    }
    Some(hint)
}

struct Flag {
    name: String,
    value: Option<String>,
    /// Both, as they are typed.
    words: Vec<String>,
}

impl Flag {
    fn new(name: &str, value: String) -> Self {
        Self {
            name: name.to_owned(),
            words: vec![name.to_owned(), value.clone()],
            value: Some(value),
        }
    }
}

#[derive(Default)]
struct Line {
    arguments: Vec<String>,
    flags: Vec<Flag>,
}

impl Line {
    fn split(words: &[String], program: &Command) -> Self {
        let foreign = [
            &habits::TARGET_FLAGS[..],
            &habits::ARGUMENT_FLAGS,
            &habits::FLAGS_WITH_VALUE,
        ]
        .concat();
        let is_flag = |word: &str| word.starts_with('-') && word != "-";
        let mut line = Self::default();
        let mut words = words.iter().peekable();
        while let Some(word) = words.next() {
            if !is_flag(word) {
                line.arguments.push(word.clone());
            } else if (foreign.contains(&word.as_str()) || takes_value(program, word))
                && let Some(value) = words.next_if(|next| !is_flag(next))
            {
                line.flags.push(Flag::new(word, value.clone()));
            } else {
                let (name, value) = word.split_once('=').unzip();
                line.flags.push(Flag {
                    name: name.unwrap_or(word).to_owned(),
                    value: value.map(str::to_owned),
                    words: vec![word.clone()],
                });
            }
        }
        line
    }

    fn has(&self, name: &str) -> bool {
        self.flags.iter().any(|flag| flag.name == name)
    }

    /// Removes the words that stand for a command. Returns that command, and whether those words were its name.
    fn take_command(&mut self, program: &Command) -> Option<(String, bool)> {
        if self.arguments.first()? == "route53" {
            self.arguments.remove(0);
        }
        let words = &self.arguments;
        let group = program.find_subcommand(words.first()?);
        let below = group
            .zip(words.get(1))
            .and_then(|(group, word)| group.find_subcommand(word));
        let (name, length) = if below.is_some() {
            (words[..2].join(" "), 2)
        } else if group.is_some()
            && words.len() == 1
            && self.flags.iter().all(|flag| flag.name != "--to")
        {
            (words[0].clone(), 1)
        } else if let Some((name, length)) = habits::find(words) {
            (name.to_owned(), length)
        } else if group?.has_subcommands() {
            let is_misspelt = |command: &Command| {
                words
                    .get(1)
                    .is_some_and(|word| strsim::osa_distance(word, command.get_name()) <= 1)
            };
            // `shop` is a service in `switch shop --to us`, although it is close to `show`.
            let is_complete = self.has("--to") && words.len() == 2;
            if !is_complete && group?.get_subcommands().any(is_misspelt) {
                return None;
            }
            let (_, name) = habits::USUAL_COMMANDS
                .into_iter()
                .find(|(group, _)| *group == words[0])?;
            (name.to_owned(), 1)
        } else {
            (words[0].clone(), 1)
        };
        let typed: Vec<_> = self.arguments.drain(..length).collect();
        let is_as_typed = typed.join(" ") == name;
        Some((name, is_as_typed))
    }

    /// The related command that suits the arguments better, or else the same.
    fn refine<'n>(&mut self, name: &'n str) -> &'n str {
        let flag = self
            .flags
            .iter()
            .find(|flag| habits::ARGUMENT_FLAGS.contains(&flag.name.as_str()));
        let subject = self
            .arguments
            .first()
            .or(flag.and_then(|flag| flag.value.as_ref()));
        let is_address = subject.is_some_and(|word| word.parse::<IpAddr>().is_ok());
        let is_cluster = subject.is_some_and(|word| word.ends_with("cluster.toml"));
        match name {
            "region drain" if is_address => "server drain",
            "region undrain" if is_address => "server undrain",
            "service apply" if is_cluster => "cluster apply",
            "service apply --dry-run" if is_cluster => "cluster apply --dry-run",
            "verdict get" if subject.is_none() => "verdict list",
            "explain" if subject.is_none() => "status",
            // Who asks for a rehearsal must not be handed the real thing.
            "switch start" | "rollout start" if self.has("--dry-run") => {
                self.flags.retain(|flag| flag.name != "--dry-run");
                if name == "switch start" {
                    "switch drill"
                } else {
                    "rollout plan"
                }
            }
            _ => name,
        }
    }

    /// Gives the line the form that the command takes, with placeholders for what is missing. Returns what has no place.
    fn fit(&mut self, command: &Command) -> Vec<String> {
        let has_target = find_flag(command, "--to").is_some();
        let mut left_out = vec![];
        for flag in std::mem::take(&mut self.flags) {
            let name = flag.name.as_str();
            match flag.value.clone() {
                _ if find_flag(command, name).is_some() => self.flags.push(flag),
                Some(value) if has_target && habits::TARGET_FLAGS.contains(&name) => {
                    self.flags.push(Flag::new("--to", value))
                }
                Some(value) if habits::ARGUMENT_FLAGS.contains(&name) => self.arguments.push(value),
                _ => left_out.push(flag.name),
            }
        }

        let places: Vec<_> = command.get_positionals().collect();
        let takes_many = places
            .iter()
            .any(|place| matches!(place.get_action(), clap::ArgAction::Append));
        if !takes_many && self.arguments.len() > places.len() {
            let mut surplus = self.arguments.split_off(places.len());
            surplus.retain(|word| word != "to");
            if has_target && !self.has("--to") && surplus.len() == 1 {
                self.flags.insert(0, Flag::new("--to", surplus.remove(0)));
            }
            left_out.extend(surplus);
        }

        let empty = places.into_iter().skip(self.arguments.len());
        self.arguments.extend(
            empty
                .filter(|place| place.is_required_set())
                .map(placeholder),
        );
        for required in command.get_arguments().filter(|arg| arg.is_required_set()) {
            if let Some(name) = required.get_long().map(|long| format!("--{long}"))
                && !self.has(&name)
            {
                self.flags.push(Flag::new(&name, placeholder(required)));
            }
        }
        left_out
    }
}

fn placeholder(arg: &Arg) -> String {
    match arg.get_value_names() {
        Some([name, ..]) => name.to_string(),
        _ => arg.get_id().as_str().to_uppercase(),
    }
}

fn find_flag<'c>(command: &'c Command, name: &str) -> Option<&'c Arg> {
    command.get_arguments().find(|arg| {
        arg.get_long()
            .is_some_and(|long| name == format!("--{long}"))
            || arg
                .get_short()
                .is_some_and(|short| name == format!("-{short}"))
    })
}

/// Whether any command takes the word after this flag as its value.
fn takes_value(command: &Command, name: &str) -> bool {
    find_flag(command, name)
        .is_some_and(|arg| arg.get_action().takes_values() && !arg.is_require_equals_set())
        || command
            .get_subcommands()
            .any(|below| takes_value(below, name))
}
