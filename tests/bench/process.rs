//! Child processes, and what they cost.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::time::ClockId;
use nix::unistd::Pid;

/// A measurement that includes the rare work of a node: a read of every record, and a hash of the state.
pub const LONG_WINDOW: Duration = Duration::from_secs(34);

/// A name in the table, and a process id.
pub type Program = (&'static str, u32);

/// A process that ends with this value.
pub struct Process(Child);

impl Process {
    pub fn start(command: &mut Command, log: &Path) -> Self {
        let log = fs::File::create(log).expect("a log");
        // It is meant for the compiler, and would make a peer with the same allocator use more memory.
        command.env_remove("MALLOC_CONF");
        let command = command
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log);
        Self(command.spawn().expect("the program to start"))
    }

    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    /// Stops it as systemd does, and waits until it has ended.
    pub fn terminate(mut self) {
        send(self.pid(), Signal::SIGTERM);
        self.0.wait().expect("a child to wait for");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Signals a child that was not waited for, so that its pid cannot belong to another process.
fn send(pid: u32, signal: Signal) {
    kill(to_pid(pid), signal).expect("to signal our own child");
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
