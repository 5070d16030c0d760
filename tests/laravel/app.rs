//! A Laravel application with the package in it, one process group for each region.

use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::common::cluster::{SOON, until};
use crate::common::ports::free_port;

/// For tests in which no dependency is slow. On a busy machine, the stand-in for `DynamoDB` can miss the package's time limits.
pub const PATIENT: (&str, &str) = ("TEST_PATIENT", "1");

/// Makes the application, with the package installed by Composer.
pub fn make(directory: &Path) {
    let script = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/deploy/laravel/tests/make-app.sh"
    );
    let output = Command::new(script)
        .arg(directory)
        .output()
        .expect("make-app.sh to run");
    assert!(
        output.status.success(),
        "the application could not be made: {output:?}"
    );
}

/// Runs one of its commands to the end.
pub fn artisan(directory: &Path, command: &[&str], env: &[(&str, &str)]) {
    let mut artisan = Command::new("php");
    artisan
        .arg("artisan")
        .args(command)
        .current_dir(directory)
        .envs(env.iter().copied());
    let output = artisan.output().expect("php to run");
    assert!(
        output.status.success(),
        "artisan {command:?} failed: {output:?}"
    );
}

/// The application as one region runs it; gone when dropped.
pub struct App {
    pub address: SocketAddr,
    server: Child,
    log: PathBuf,
}

impl App {
    /// Starts it for a region, with `env` besides the region's name.
    pub fn start(directory: &Path, region: &str, env: &[(&str, &str)]) -> Self {
        let port = free_port();
        let server = Command::new("php")
            .args([
                "-S",
                &format!("127.0.0.1:{port}"),
                "-t",
                "public",
                "public/index.php",
            ])
            .current_dir(directory)
            .env("QUORATE_REGION", region)
            .envs(env.iter().copied())
            // Three sites ask at a time, and one answer may wait for DynamoDB.
            .env("PHP_CLI_SERVER_WORKERS", "6")
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // The workers are children of the server's, so the group is what must be killed.
            .process_group(0)
            .spawn()
            .expect("php to run");
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let log = directory.join("storage/logs/laravel.log");
        let app = Self {
            address,
            server,
            log,
        };
        until("the application listens", SOON, || {
            TcpStream::connect(address).ok()
        });
        app
    }

    /// The last entries of Laravel's log, without stack traces. Regions that run in one directory share it.
    fn log(&self) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        let entries: Vec<_> = log.lines().filter(|line| line.starts_with("[2")).collect();
        entries[entries.len().saturating_sub(12)..].join("\n")
    }
}

impl Drop for App {
    fn drop(&mut self) {
        if let Ok(group) = i32::try_from(self.server.id()) {
            let _ = killpg(Pid::from_raw(group), Signal::SIGKILL);
        }
        let _ = self.server.wait();
        if std::thread::panicking() {
            eprintln!(
                "--- the application at {}, the end of its log:\n{}",
                self.address,
                self.log()
            );
        }
    }
}
