//! What a package needs besides the programs: manual pages and completion scripts, made from the command line itself.

use std::{io, path::Path};

use clap::Command;
use clap_complete::Shell;

/// Writes the documents into a directory.
pub fn write(program: Command, directory: &Path) -> io::Result<()> {
    let mut program = without_help(program);
    let name = program.get_name().to_owned();
    for shell in [Shell::Bash, Shell::Fish, Shell::Zsh] {
        clap_complete::generate_to(shell, &mut program, &name, directory)?;
    }
    clap_mangen::generate_to(program, directory)
}

/// `help` would have a page for each command again.
fn without_help(command: Command) -> Command {
    command
        .disable_help_subcommand(true)
        .mut_subcommands(without_help)
}
