//! The process that kills the command's group and runs `--on-loss` if the keeper dies.
//!
//! It is a shell, so it outlives what kills every process of this program by name or by file.

use std::io::{self, PipeWriter, Write as _};
use std::os::fd::AsFd as _;
use std::process::{Command, Stdio};

use nix::unistd::Pid;

use super::deadline_file::{self, DeadlineFile};
use super::launch::spawn_group;
use super::orders::Job;

/// What remains to do if the keeper dies now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    Nothing,
    OnLoss,
    KillThenOnLoss(Pid),
}

pub struct Sentinel {
    pub pid: Pid,
    input: PipeWriter,
    duty: Duty,
}

impl Sentinel {
    pub fn start(job: &Job, deadline: &DeadlineFile) -> io::Result<Self> {
        let (lines, input) = io::pipe()?;
        // While it holds the keeper's socket open, quoratectl starts no other keeper.
        let socket = io::stdin().as_fd().try_clone_to_owned()?;
        let pid = spawn_group(
            Command::new("/bin/sh")
                .args(["-c", r#"eval "$QUORATE_SENTINEL""#, "lease-sentinel"])
                .env("QUORATE_SENTINEL", include_str!("sentinel.sh"))
                .env("QUORATE_ON_LOSS", job.on_loss.clone().unwrap_or_default())
                .envs(job.environment())
                .env(deadline_file::VARIABLE, deadline.path())
                .stdin(lines)
                .stdout(socket)
                .stderr(Stdio::null()),
        )?;
        Ok(Self {
            pid,
            input,
            duty: Duty::Nothing,
        })
    }

    pub fn input(&self) -> io::Result<Stdio> {
        Ok(self.input.try_clone()?.into())
    }

    pub fn assign(&mut self, duty: Duty) {
        if duty == self.duty {
            return;
        }
        self.duty = duty;
        let line = match duty {
            Duty::Nothing => "idle\n".to_owned(),
            Duty::OnLoss => "armed\n".to_owned(),
            Duty::KillThenOnLoss(group) => format!("{group}\n"),
        };
        // If the sentinel has died, the keeper is about to start another.
        let _ = self.input.write_all(line.as_bytes());
    }
}
