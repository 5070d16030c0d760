//! The processes of the command. The keeper adopts orphans, so also a daemon in a session of its own stays below it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read as _;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

#[derive(Debug, PartialEq, Eq)]
struct Process {
    pid: Pid,
    parent: Pid,
    group: Pid,
}

impl Process {
    /// Reads a line of `/proc/PID/stat`. The name in it may contain anything.
    fn parse(stat: &str) -> Option<Self> {
        let pid = |text: &str| text.parse().ok().map(Pid::from_raw);
        let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(1);
        Some(Self {
            pid: pid(stat.split_once(' ')?.0)?,
            parent: pid(fields.next()?)?,
            group: pid(fields.next()?)?,
        })
    }

    fn all() -> Vec<Self> {
        let read = |entry: fs::DirEntry| {
            entry.file_name().to_str()?.parse::<u32>().ok()?;
            let mut stat = vec![];
            File::open(entry.path().join("stat"))
                .ok()?
                .read_to_end(&mut stat)
                .ok()?;
            Self::parse(&String::from_utf8_lossy(&stat))
        };
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(read).collect()
    }
}

pub struct Tree {
    /// The command, which leads a process group.
    pub root: Pid,
    /// The keeper's other children: the sentinel, and servers that `--on-loss` has started.
    pub spared: BTreeSet<Pid>,
}

impl Tree {
    pub fn signal(&self, signal: Signal) {
        // An error means that the process has ended, or is another user's. `is_gone` tells which.
        let _ = killpg(self.root, signal);
        for process in self.members() {
            // Many programs take a second SIGTERM as the order to stop without cleaning up.
            if process.group != self.root {
                let _ = kill(process.pid, signal);
            }
        }
    }

    pub fn is_gone(&self) -> bool {
        killpg(self.root, None).is_err() && self.members().is_empty()
    }

    fn members(&self) -> Vec<Process> {
        let mut others = Process::all();
        others.retain(|process| !self.spared.contains(&process.pid));
        let mut members = vec![];
        let mut parents = vec![Pid::this()];
        while let Some(parent) = parents.pop() {
            for child in others.extract_if(.., |process| process.parent == parent) {
                parents.push(child.pid);
                members.push(child);
            }
        }
        members
    }
}

pub fn own_children() -> BTreeSet<Pid> {
    let this = Pid::this();
    let children = Process::all().into_iter().filter(|it| it.parent == this);
    children.map(|child| child.pid).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_hide_a_process() {
        let [pid, parent, group] = [70, 60, 50].map(Pid::from_raw);
        assert_eq!(
            Process::parse("70 (a) S 1 1 (b) S 60 50 40 0"),
            Some(Process { pid, parent, group })
        );
    }
}
