//! A child process with all its descendants, which may have process groups of their own.

use std::fs;
use std::process::Child;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Dropping it kills all of them, so that none can react to the death of another.
pub struct Family(pub Child);

impl Family {
    fn head(&self) -> Pid {
        Pid::from_raw(self.0.id().try_into().unwrap())
    }

    pub fn signal_head(&self, signal: Signal) {
        kill(self.head(), signal).unwrap();
    }

    /// Signals the descendant that has this last argument.
    pub fn signal_command(&self, last_argument: &str, signal: Signal) {
        let end = format!("\0{last_argument}\0");
        let mut found = children_of(self.head());
        let mut innermost = None;
        while let Some(process) = found.pop() {
            found.extend(children_of(process));
            if fs::read_to_string(format!("/proc/{process}/cmdline"))
                .is_ok_and(|line| line.ends_with(&end))
            {
                innermost = Some(process);
            }
        }
        kill(innermost.expect("the command runs"), signal).unwrap();
    }

    pub fn is_running(&mut self) -> bool {
        self.0.try_wait().unwrap().is_none()
    }

    /// Waits for the end of the head.
    #[track_caller]
    pub fn succeeds(&mut self) -> bool {
        super::await_that("the process ends", || !self.is_running());
        self.0.wait().unwrap().success()
    }

    pub fn signal_all(&self, signal: Signal) {
        // A stopped parent starts no more children and collects none, so their ids stay theirs.
        let mut members = vec![];
        let mut found = vec![self.head()];
        while let Some(process) = found.pop() {
            let _ = kill(process, Signal::SIGSTOP);
            found.extend(children_of(process));
            members.push(process);
        }
        for process in members.into_iter().rev() {
            let _ = kill(process, signal);
        }
    }
}

impl Drop for Family {
    fn drop(&mut self) {
        // The id of a head that was collected may be another's.
        if self.is_running() {
            self.signal_all(Signal::SIGKILL);
        }
        let _ = self.0.wait();
    }
}

fn children_of(parent: Pid) -> Vec<Pid> {
    let line = format!("\nPPid:\t{parent}\n");
    let as_child = |entry: fs::DirEntry| {
        let process = entry.file_name().to_str()?.parse().ok()?;
        let status = fs::read_to_string(entry.path().join("status")).ok()?;
        status.contains(&line).then_some(Pid::from_raw(process))
    };
    fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .filter_map(as_child)
        .collect()
}
