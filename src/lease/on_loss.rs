//! Starts `--on-loss`. Its output goes through [`Notes`], so that a full stderr cannot hold it.

use std::ffi::OsStr;
use std::io::{self, BufRead as _, BufReader, PipeReader, Read as _};
use std::process::{Command, Stdio};
use std::thread;

use nix::unistd::Pid;

use super::launch::spawn_group;
use super::notes::Notes;
use super::orders::Job;

/// A longer line of its output is split, in bytes.
const LINE_LIMIT: u64 = 4_096;

pub fn start(script: &OsStr, job: &Job, is_refused: bool, notes: Notes) -> io::Result<Pid> {
    let (lines, output) = io::pipe()?;
    thread::Builder::new().spawn(move || relay(lines, &notes))?;
    spawn_group(
        Command::new("/bin/sh")
            .arg("-c")
            .arg(script)
            .envs(job.environment())
            .env(
                "QUORATE_LOSS",
                if is_refused { "refused" } else { "unrenewed" },
            )
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output),
    )
}

fn relay(lines: PipeReader, notes: &Notes) -> io::Result<()> {
    let mut lines = BufReader::new(lines);
    let mut line = vec![];
    while lines
        .by_ref()
        .take(LINE_LIMIT)
        .read_until(b'\n', &mut line)?
        > 0
    {
        notes.say(format!(
            "--on-loss: {}",
            String::from_utf8_lossy(&line).trim_end()
        ));
        line.clear();
    }
    Ok(())
}
