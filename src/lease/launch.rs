//! Starts processes. The command begins as a copy of this program, because only a process itself can set its parent-death signal.

use std::ffi::{OsStr, OsString};
use std::os::unix::process::{CommandExt as _, parent_id};
use std::path::Path;
use std::process::{self, Command, Stdio};
use std::{env, io};

use nix::sys::signal::Signal;
use nix::unistd::{AccessFlags, Pid, access, write};

use super::deadline_file::{self, DeadlineFile};
use super::orders::Job;
use quorate_client::linux::set_pdeathsig;

/// The name under which this program becomes the command.
pub const NAME: &str = "quorate-launch";

/// This program under another name. It is the same release, also after an upgrade has replaced the file.
pub fn own_program(name: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0(name);
    command
}

/// Starts the leader of a new process group. The keeper collects its exit status.
pub fn spawn_group(command: &mut Command) -> io::Result<Pid> {
    let child = command.process_group(0).spawn()?;
    Ok(Pid::from_raw(child.id().cast_signed()))
}

/// Starts the command. It reports its group to the sentinel before it does anything else.
pub fn start_command(
    job: &Job,
    epoch: u64,
    deadline: &DeadlineFile,
    sentinel: Stdio,
) -> io::Result<Pid> {
    spawn_group(
        own_program(NAME)
            .arg(process::id().to_string())
            .args(&job.command)
            .envs(job.environment())
            .env("QUORATE_EPOCH", epoch.to_string())
            .env(deadline_file::VARIABLE, deadline.path())
            .stdin(sentinel),
    )
}

/// The other side of [`start_command`]. It returns only if it fails.
pub fn become_command(mut args: impl Iterator<Item = OsString>) -> io::Result<u8> {
    set_pdeathsig(Signal::SIGKILL)?;
    // No signal comes for a parent that died before this line.
    if args.next() != Some(parent_id().to_string().into()) {
        return Err(io::Error::other("its keeper has ended"));
    }
    write(io::stdin(), format!("{}\n", process::id()).as_bytes())?;

    let program = args.next().unwrap_or_default();
    Err(Command::new(program).args(args).stdin(Stdio::null()).exec())
}

pub fn is_executable(program: &OsStr) -> bool {
    let can_run = |file: &Path| file.is_file() && access(file, AccessFlags::X_OK).is_ok();
    if program.as_encoded_bytes().contains(&b'/') {
        return can_run(Path::new(program));
    }
    let path = env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    env::split_paths(&path).any(|directory| can_run(&directory.join(program)))
}
