//! The commands, their options and the exit codes, from the command line itself.

use clap::{Arg, Command, CommandFactory as _};
use quorate::cli::{Cli, Exit};

use super::table;

pub fn page() -> String {
    let cli = Cli::command();
    let codes = Exit::all().map(|(code, meaning)| [code.to_string(), meaning]);
    let daemon = std::process::Command::new(crate::common::programs::quorated())
        .arg("--help")
        .output()
        .unwrap();
    [
        "\n## Exit codes\n",
        &table(["code", "meaning"], codes),
        "\n## Options of every command\n",
        &options(cli.find_subcommand("options").unwrap()),
        "\n## `quoratectl`\n",
        &below(&cli, "quoratectl"),
        "\n## `quorated`\n\n```text\n",
        &String::from_utf8(daemon.stdout).unwrap(),
        "```\n",
    ]
    .concat()
}

fn below(parent: &Command, path: &str) -> String {
    let describe = |command: &Command| {
        let path = format!("{path} {}", command.get_name());
        if command.has_subcommands() {
            return below(command, &path);
        }
        let about = command.get_long_about().or(command.get_about()).unwrap();
        let about = about.to_string();
        let about = about.trim_end_matches('.');
        format!("\n### `{path}`\n\n{about}.\n{}", options(command))
    };
    let shown = parent.get_subcommands().filter(|it| !it.is_hide_set());
    shown.map(describe).collect()
}

fn options(command: &Command) -> String {
    let shown = command.get_arguments().filter(|it| !it.is_hide_set());
    let rows: Vec<_> = shown.map(option).collect();
    if rows.is_empty() {
        return String::new();
    }
    table(["argument", "meaning"], rows)
}

fn option(argument: &Arg) -> [String; 2] {
    let takes_value = argument.get_action().takes_values();
    let value = argument.get_value_names().filter(|_| takes_value);
    let value = value.map(|names| names.join(" "));
    let long = argument.get_long().map(|long| format!("--{long}"));
    let words: Vec<_> = match (long, value) {
        (Some(long), Some(value)) if argument.is_require_equals_set() => {
            vec![format!("{long}[={value}]")]
        }
        (long, value) => long.into_iter().chain(value).collect(),
    };

    let help = argument.get_long_help().or(argument.get_help());
    let mut meaning = help.map(ToString::to_string).unwrap_or_default();
    let defaults = argument.get_default_values();
    if takes_value && !defaults.is_empty() {
        let defaults = quorate::rules::join(defaults.iter().map(|it| it.display()), ", ");
        meaning = format!("{meaning} [default: {defaults}]");
    }
    if let Some(variable) = argument.get_env() {
        meaning = format!("{meaning} [environment: `{}`]", variable.display());
    }
    [format!("`{}`", words.join(" ")), meaning]
}
