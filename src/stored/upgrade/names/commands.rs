//! Commands and flags of earlier releases of `quoratectl`.
//!
//! A command line is translated before clap reads it. So clap knows nothing of them, and neither do help, completion scripts and
//! manual pages. Whatever is wrong with a line stays in it, so that clap reports it.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use super::json::OutdatedKeys;

/// A command with a new name.
struct RenamedCommand {
    outdated: &'static str,
    current: &'static str,
    /// The flag whose values the current command takes as arguments.
    argument_flag: Option<&'static str>,
    /// How the warning shows these arguments.
    arguments: &'static str,
}

const fn renamed(outdated: &'static str, current: &'static str) -> RenamedCommand {
    RenamedCommand {
        outdated,
        current,
        argument_flag: None,
        arguments: "",
    }
}

impl RenamedCommand {
    const fn with_arguments(self, flag: &'static str, arguments: &'static str) -> Self {
        Self {
            argument_flag: Some(flag),
            arguments,
            ..self
        }
    }
}

const RENAMED_COMMANDS: [RenamedCommand; 8] = [
    renamed("cluster init", "member init").with_arguments("--member", " ID=SITE@HOST:PORT…"),
    renamed("leader transfer", "member lead").with_arguments("--to", " ID"),
    renamed("drill", "switch drill"),
    renamed("evidence get", "switch show"),
    renamed("evidence export", "history evidence"),
    renamed("evidence verify", "history verify"),
    renamed("audit list", "history audit").with_arguments("--service", " [SERVICE]"),
    renamed("replay", "history replay").with_arguments("--from", " [FILE]"),
];

/// Groups of commands, for people who ask for their help.
const RENAMED_GROUPS: [RenamedCommand; 3] = [
    renamed("leader", "member"),
    renamed("evidence", "history"),
    renamed("audit", "history"),
];

/// The command, the outdated flag and the current one.
const RENAMED_FLAGS: [(&str, &str, &str); 2] = [
    ("history export", "--from", "--since"),
    ("history export", "--to", "--until"),
];

/// `replay --from cluster` reads what `history replay` reads without an argument.
const DEFAULT_RECORDING: (&str, &str) = ("replay", "cluster");

/// The command and its flag that did not ask the provider about the records.
const SKIP_PROVIDER_CHECK: (&str, &str) = ("service apply", "--skip-provider-check");

/// Every command had these flags. Today only the program has them.
const VERSION_FLAGS: [&str; 2] = ["--version", "-V"];

/// A command line in today's words, and what else follows from the words in which it was typed.
#[derive(Debug, Default)]
pub struct Translation {
    /// The program's name comes first.
    pub words: Vec<OsString>,
    /// One for each outdated command or flag.
    pub warnings: Vec<String>,
    pub outdated_keys: OutdatedKeys,
    /// The person accepts records that no node can read. That confirms no other change.
    pub accepts_unread_records: bool,
}

/// Translates a command line, program name first. `program` says which global flags take a value.
pub fn translate(words: Vec<OsString>, program: &clap::Command) -> Translation {
    let mut line = Line::new(words);
    let mut translation = Translation::default();

    let places = line.command_places(program);
    let names: Vec<_> = places
        .iter()
        .map(|place| line.words[*place].to_string_lossy().into_owned())
        .collect();
    let command = typed_command(&names, program);
    if line.asks_command_for_version(&places, program) {
        line.words.splice(1.., ["--version".into()]);
        translation.words = line.words;
        translation
            .warnings
            .push("`--version` after a command is outdated: use `quoratectl --version`".to_owned());
        return translation;
    }

    let is_dry_run = line.words.iter().any(|word| word == "--dry-run");
    translation.outdated_keys = OutdatedKeys::of_command(&command, is_dry_run);

    if let Some(renamed) = RENAMED_COMMANDS
        .iter()
        .chain(&RENAMED_GROUPS)
        .find(|renamed| renamed.outdated == command)
    {
        line.rename_command(&places, renamed);
        let RenamedCommand {
            current, arguments, ..
        } = renamed;
        translation.warnings.push(format!(
            "`{command}` is outdated: use `quoratectl {current}{arguments}`"
        ));
    }
    for (_, outdated, current) in RENAMED_FLAGS.iter().filter(|(name, ..)| *name == command) {
        if line.rename_flag(outdated, current) {
            translation.warnings.push(format!(
                "`{command} {outdated}` is outdated: use `{current}`"
            ));
        }
    }
    let (apply, skip) = SKIP_PROVIDER_CHECK;
    if command == apply && line.remove_word(skip) {
        translation.accepts_unread_records = true;
        translation.warnings.push(format!(
            "`{skip}` is outdated: look at the changes with `--dry-run`, then use `--yes`"
        ));
    }

    translation.words = line.into_words();
    translation
}

/// The command that these words name, such as `audit list`. After `explain`, the second word is an argument.
fn typed_command(names: &[String], program: &clap::Command) -> String {
    let Some(first) = names.first() else {
        return String::new();
    };
    let is_group = program
        .find_subcommand(first)
        .is_some_and(clap::Command::has_subcommands)
        || RENAMED_GROUPS.iter().any(|group| group.outdated == first);
    if is_group {
        names.join(" ")
    } else {
        first.clone()
    }
}

/// A command line while it is translated.
struct Line {
    /// The words before `--`. clap takes each of them that begins with `--` for a flag, and never for a value.
    words: Vec<OsString>,
    /// The words after `--`, which are arguments.
    arguments: Vec<OsString>,
}

impl Line {
    fn new(mut words: Vec<OsString>) -> Self {
        let mut arguments = Vec::new();
        if let Some(end) = words.iter().position(|word| word == "--") {
            arguments = words.split_off(end + 1);
            words.pop();
        }
        Self { words, arguments }
    }

    fn into_words(mut self) -> Vec<OsString> {
        if !self.arguments.is_empty() {
            self.words.push("--".into());
            self.words.append(&mut self.arguments);
        }
        self.words
    }

    /// The places of the first two words that may name a command. Global flags may stand before and between them, and so may `help`.
    fn command_places(&self, program: &clap::Command) -> Vec<usize> {
        let mut places = Vec::new();
        let mut words = self.words.iter().enumerate().skip(1);
        while places.len() < 2
            && let Some((place, word)) = words.next()
        {
            if takes_next_word(word, program) {
                words.next();
            } else if !word.as_bytes().starts_with(b"-") && word != "help" {
                places.push(place);
            }
        }
        places
    }

    fn asks_command_for_version(&self, places: &[usize], program: &clap::Command) -> bool {
        let Some([name, rest @ ..]) = places.first().map(|place| &self.words[*place..]) else {
            return false;
        };
        let mut renamed = RENAMED_COMMANDS.iter().chain(&RENAMED_GROUPS);
        let is_command = program.find_subcommand(name).is_some()
            || renamed.any(|renamed| name == renamed.outdated);
        is_command
            && rest
                .iter()
                .any(|word| VERSION_FLAGS.iter().any(|flag| word == flag))
    }

    fn rename_command(&mut self, places: &[usize], renamed: &RenamedCommand) {
        // Each word keeps its place, because clap prefers a global flag that follows more words of the command.
        let mut names = renamed.current.split(' ').map(OsString::from);
        let places = &places[..renamed.outdated.split(' ').count()];
        for (place, name) in places.iter().zip(&mut names) {
            self.words[*place] = name;
        }
        if let (Some(last), Some(name)) = (places.last(), names.next()) {
            self.words.insert(last + 1, name);
        }

        let Some(flag) = renamed.argument_flag else {
            return;
        };
        let (replay, default_recording) = DEFAULT_RECORDING;
        while let Some(value) = self.take_value(flag) {
            if renamed.outdated != replay || value != default_recording {
                self.arguments.push(value);
            }
        }
    }

    /// Removes the first `--flag VALUE` or `--flag=VALUE`, and returns the value.
    fn take_value(&mut self, flag: &str) -> Option<OsString> {
        let (place, rest) = self
            .words
            .iter()
            .enumerate()
            .find_map(|(i, word)| Some((i, after_flag(word, flag)?)))?;
        if let Some(value) = rest.strip_prefix(b"=") {
            let value = OsStr::from_bytes(value).to_owned();
            self.words.remove(place);
            return Some(value);
        }
        let next = self.words.get(place + 1)?;
        if next != "-" && next.as_bytes().starts_with(b"-") {
            return None;
        }
        self.words.remove(place);
        Some(self.words.remove(place))
    }

    /// Returns whether the line had the flag.
    fn rename_flag(&mut self, outdated: &str, current: &str) -> bool {
        let mut was_there = false;
        for word in &mut self.words {
            if let Some(rest) = after_flag(word, outdated) {
                *word = OsStr::from_bytes(&[current.as_bytes(), rest].concat()).to_owned();
                was_there = true;
            }
        }
        was_there
    }

    /// Returns whether the line had the word.
    fn remove_word(&mut self, unwanted: &str) -> bool {
        let count = self.words.len();
        self.words.retain(|word| word != unwanted);
        self.words.len() < count
    }
}

/// If the word is this flag, what follows its name: nothing, or `=VALUE`.
fn after_flag<'w>(word: &'w OsStr, flag: &str) -> Option<&'w [u8]> {
    word.as_bytes()
        .strip_prefix(flag.as_bytes())
        .filter(|rest| rest.is_empty() || rest.starts_with(b"="))
}

/// Whether the word is a global flag whose value is the next word.
fn takes_next_word(word: &OsStr, program: &clap::Command) -> bool {
    program
        .get_arguments()
        .filter(|flag| flag.get_action().takes_values())
        .any(|flag| {
            let long = flag.get_long().map(|long| format!("--{long}"));
            let short = flag.get_short().map(|short| format!("-{short}"));
            long.iter().chain(&short).any(|name| word == name.as_str())
        })
}
