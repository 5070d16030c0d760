//! Servers in processes of their own, and the wait for their first answer.
//!
//! An open port does not make a server ready. The kernel accepts connections for a server that still starts, or that is
//! about to fail. Only an answer in the server's own protocol counts.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// How long a server may take to start on a busy machine.
pub const START_TIMEOUT: Duration = Duration::from_mins(3);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(50);
const LOG_TAIL_BYTES: usize = 3000;

/// It gets its signal when it is dropped, and shows the end of its log if the test fails.
#[derive(Debug)]
pub struct Daemon {
    child: Child,
    log: PathBuf,
    stop: Signal,
}

impl Daemon {
    /// Starts the command, and appends its output to `log`. Call [`Self::await_answer`] before a test uses it.
    pub fn spawn(command: &mut Command, log: &Path) -> Self {
        Self {
            child: spawn_logged(command, log),
            log: log.to_owned(),
            stop: Signal::SIGKILL,
        }
    }

    /// For a server that must stop its own children.
    pub fn stop_with(&mut self, signal: Signal) {
        self.stop = signal;
    }

    /// See [`await_answer`].
    #[track_caller]
    pub fn await_answer(&mut self, answers: impl FnMut() -> bool) {
        await_answer(&mut self.child, &self.log, answers);
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", tail(&self.log));
        }
        // The id of a child that was collected may be another's.
        if matches!(self.child.try_wait(), Ok(None)) {
            let _ = kill(Pid::from_raw(self.pid().cast_signed()), self.stop);
            let _ = self.child.wait();
        }
    }
}

/// Starts the command, and appends its output to `log`.
pub fn spawn_logged(command: &mut Command, log: &Path) -> Child {
    let log = File::options().create(true).append(true).open(log);
    let log = log.expect("a log");
    command
        .stdin(Stdio::null())
        .stdout(log.try_clone().expect("a second handle"))
        .stderr(log)
        .spawn()
        .unwrap_or_else(|error| panic!("{command:?} does not start: {error}"))
}

/// Waits until the server answers. If it ends, this fails at once with its log.
#[track_caller]
pub fn await_answer(server: &mut Child, log: &Path, mut answers: impl FnMut() -> bool) {
    let began = Instant::now();
    loop {
        // The question comes first: if the server has ended by now, the answer may be another program's.
        let has_answered = answers();
        if let Some(status) = server.try_wait().expect("a child to ask") {
            panic!("the server has ended ({status})\n{}", tail(log));
        }
        if has_answered {
            return;
        }
        assert!(
            began.elapsed() < START_TIMEOUT,
            "the server gave no answer within {START_TIMEOUT:?}\n{}",
            tail(log)
        );
        std::thread::sleep(RETRY_DELAY);
    }
}

/// The first line of the answer to `request`. `None` if the port refuses, closes or stays silent.
pub fn first_line(server: SocketAddr, request: &str) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&server, ANSWER_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(ANSWER_TIMEOUT)).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    BufReader::new(stream).lines().next()?.ok()
}

/// The status of the answer to a request such as `GET /health`.
pub fn http_status(server: SocketAddr, request: &str) -> Option<u16> {
    let request = format!("{request} HTTP/1.0\r\nHost: {server}\r\n\r\n");
    let line = first_line(server, &request)?;
    line.strip_prefix("HTTP/")?.split(' ').nth(1)?.parse().ok()
}

fn tail(log: &Path) -> String {
    let bytes = fs::read(log).unwrap_or_default();
    let end = String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(LOG_TAIL_BYTES)..]);
    format!("--- the end of {}:\n{end}", log.display())
}
