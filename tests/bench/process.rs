//! Child processes, and what they cost.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::time::ClockId;
use nix::unistd::Pid;

use crate::common::daemon::Daemon;

/// A measurement that includes the rare work of a node: a read of every record, and a hash of the state.
pub const LONG_WINDOW: Duration = Duration::from_secs(34);

/// A name in the table, and a process id.
pub type Program = (&'static str, u32);

/// Starts a program to measure.
pub fn start(command: &mut Command, log: &Path) -> Daemon {
    // It is meant for the compiler, and would make a peer with the same allocator use more memory.
    Daemon::spawn(command.env_remove("MALLOC_CONF"), log)
}

/// Stops it as systemd does, and waits until it has ended.
pub fn terminate(mut daemon: Daemon) {
    daemon.stop_with(Signal::SIGTERM);
}

/// User and system time of all threads, in seconds.
pub fn cpu_seconds(pid: u32) -> f64 {
    let clock = ClockId::pid_cpu_clock_id(to_pid(pid)).expect("its clock");
    Duration::from(clock.now().expect("its processor time")).as_secs_f64()
}

/// The most memory that was resident at one time, in MB of 10^6 bytes.
pub fn peak_memory(pid: u32) -> f64 {
    megabytes(pid, "VmHWM:")
}

/// The memory that is resident now, in MB.
pub fn memory(pid: u32) -> f64 {
    megabytes(pid, "VmRSS:")
}

/// The part of [`memory`] that is no file, and so not the program.
pub fn own_memory(pid: u32) -> f64 {
    megabytes(pid, "RssAnon:")
}

fn megabytes(pid: u32, key: &str) -> f64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("its status");
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix(key))
        .expect(key);
    let kib: f64 = line
        .trim()
        .trim_end_matches(" kB")
        .parse()
        .expect("a number");
    kib * 1024.0 / 1e6
}

fn to_pid(pid: u32) -> Pid {
    Pid::from_raw(pid.try_into().expect("a pid"))
}

/// Each program's share of a core during one window.
pub fn busy(programs: &[Program], window: Duration) -> Vec<f64> {
    let spent = || {
        programs
            .iter()
            .map(|(_, pid)| cpu_seconds(*pid))
            .collect::<Vec<_>>()
    };
    let (before, began) = (spent(), Instant::now());
    sleep(window);
    let elapsed = began.elapsed().as_secs_f64();
    spent()
        .into_iter()
        .zip(before)
        .map(|(after, before)| (after - before) / elapsed)
        .collect()
}
