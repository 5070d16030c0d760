//! Every command that a message names is one that `quoratectl` accepts.

use std::path::Path;

use crate::common::advice::{commands_in, usage_error};
use crate::tidy::{code, collect};

/// What a `{name}` in a format string stands for. `None` if it is a part of the command itself.
fn value_of(name: &str) -> Option<&'static str> {
    match name {
        "noun" | "command" | "whose" => None,
        "gates" => Some(" --override gate:action"),
        "rule" => Some("drift"),
        "provider" => Some("ovh"),
        "key" => Some("app:A"),
        "id" => Some("1"),
        "role" => Some("viewer"),
        _ => Some("app"),
    }
}

fn fill_in(command: &str) -> Option<String> {
    let mut filled = String::new();
    let mut rest = command;
    while let Some((before, after)) = rest.split_once('{') {
        let (name, after) = after.split_once('}')?;
        let takes_number = ["member ", "incidents "]
            .iter()
            .any(|word| before.contains(word));
        filled += before;
        filled += if takes_number { "1" } else { value_of(name)? };
        rest = after;
    }
    Some(filled + rest)
}

#[test]
fn each_command_in_a_message_parses() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = vec![];
    collect(&root.join("src"), &mut files);
    // The words of earlier formats are frozen, and the firewall's file only names its author.
    files.retain(|file| {
        file.extension().is_some_and(|extension| extension == "rs")
            && !file.starts_with(root.join("src/legacy_formats"))
            && !file.ends_with("src/watchdog/rules.rs")
    });

    let mut count = 0;
    let mut mistakes = vec![];
    for file in files {
        let name = file.strip_prefix(root).unwrap().to_str().unwrap();
        let text = std::fs::read_to_string(&file).unwrap();
        // A backslash continues a string in the next line.
        let joined: String = code(name, &text)
            .into_iter()
            .map(|(_, line)| line.trim_start().trim_end_matches('\\'))
            .collect();
        for command in commands_in(&joined).filter_map(fill_in) {
            count += 1;
            mistakes.extend(usage_error(&command).map(|why| format!("{name}: `{command}`: {why}")));
        }
    }
    assert!(count > 200, "only {count} commands were found");
    assert!(mistakes.is_empty(), "\n{}", mistakes.join("\n"));
}
