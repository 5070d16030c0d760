//! Finds the commands that a text advises, and gives them to the parser of `quoratectl`.

use clap::Parser;
use clap::error::ErrorKind;
use quorate::cli::Cli;

/// The commands between backticks. One that a limit on the length has cut off is none.
pub fn commands_in(text: &str) -> impl Iterator<Item = &str> {
    let starts = text.match_indices("`quoratectl ");
    let commands = starts.filter_map(|(start, _)| Some(text[start + 1..].split_once('`')?.0));
    commands.filter(|command| !command.contains('"') && !command.contains("…;"))
}

/// Splits as a shell does, as far as advice needs it.
pub fn words_of(line: &str) -> Vec<&str> {
    let command = line.split(" > ").next().unwrap_or(line);
    let mut words = vec![];
    for (place, part) in command.split('\'').enumerate() {
        if place % 2 == 1 {
            words.push(part);
        } else {
            words.extend(part.split_whitespace());
        }
    }
    words
}

/// What a reader would type for a word in capitals.
fn fill_in(word: &str) -> String {
    match word {
        "ID" | "EPOCH" => "1".to_owned(),
        "ADDRESS" => "192.0.2.1".to_owned(),
        "PORT" => "5432".to_owned(),
        "TIME" => "1h".to_owned(),
        "PROVIDER" => "route53".to_owned(),
        "HOST:PORT" => "node.example.net:7702".to_owned(),
        "SITE=SSH" => "rome=root@192.0.2.4".to_owned(),
        "ROLE" => "operator".to_owned(),
        "NAME:TYPE" => "app:A".to_owned(),
        "TYPE" => "ovh".to_owned(),
        "ID=SITE@HOST:PORT" | "NEW_ID=SITE@HOST:PORT" => "4=rome@192.0.2.4:7700".to_owned(),
        _ => match word.split_once(':') {
            Some((name, kind)) => format!("{}:{kind}", name.to_lowercase()),
            None => word.to_lowercase(),
        },
    }
}

/// Why `quoratectl` would exit with 2.
pub fn usage_error(command: &str) -> Option<String> {
    let words = words_of(command).into_iter().map(fill_in);
    let error = Cli::try_parse_from(words).err()?;
    let complaint = error.to_string();
    let reason = complaint.split("\n\n").next().unwrap_or_default();
    (error.kind() != ErrorKind::DisplayHelp).then(|| reason.replace('\n', " "))
}
