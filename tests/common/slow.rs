//! Makes a running program slow, until the value is dropped.

use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::cluster::{SOON, until};

/// Each sync of the process waits first. strace does that for any program.
pub struct SlowDisk(Child);

impl SlowDisk {
    pub fn of(pid: u32, sync: Duration) -> Self {
        let delay = format!("inject=fsync,fdatasync:delay_enter={}", sync.as_micros());
        let strace = Command::new("strace")
            .args([
                "-qq",
                "-f",
                "-o",
                "/dev/null",
                "-e",
                "trace=fsync,fdatasync",
            ])
            .args(["-e", &delay, "-p", &pid.to_string()])
            .stdin(Stdio::null())
            .spawn()
            .expect("strace");
        let tracer = format!("TracerPid:\t{}\n", strace.id());
        until("strace is attached", SOON, || {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
            status.contains(&tracer).then_some(())
        });
        Self(strace)
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The process runs for 5 ms in each 100 ms, as under a quota of a twentieth of a core.
pub struct Starved(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl Starved {
    pub fn of(pid: u32) -> Self {
        let pid = Pid::from_raw(pid.cast_signed());
        let (running, ended) = mpsc::channel();
        let thread = thread::spawn(move || {
            while ended.recv_timeout(Duration::from_millis(5)) == Err(RecvTimeoutError::Timeout) {
                let _ = kill(pid, Signal::SIGSTOP);
                thread::sleep(Duration::from_millis(95));
                let _ = kill(pid, Signal::SIGCONT);
            }
        });
        Self(Some((running, thread)))
    }
}

impl Drop for Starved {
    fn drop(&mut self) {
        if let Some((running, thread)) = self.0.take() {
            drop(running);
            let _ = thread.join();
        }
    }
}
