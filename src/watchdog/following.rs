//! The loop of `--follow`: it runs the `rejoin` of the agent's program when the server is an old primary.
//!
//! That command discards nothing unless a person agrees. It runs as root, because it may have to restart the server's unit.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use super::Arguments;
use super::daemon::{Daemon, Status, now};
use quorate_rules::{Stoppage, WatchdogRole, clip};

/// The new primary may not be ready at the first attempt. After a refusal, only a person's work can change the answer.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);
const LONGEST_RETRY_DELAY: Duration = Duration::from_mins(10);
const TEXT_LIMIT: usize = 250;

fn is_old_primary(status: &Status) -> bool {
    status.watchdog.role() == Some(WatchdogRole::Standby)
        && status
            .watchdog
            .report(now())
            .is_some_and(|report| report.stoppage == Some(Stoppage::InForce))
}

pub async fn keep_following(daemon: &Daemon, arguments: &Arguments) -> Infallible {
    let (Some(program), [_, ..]) = (arguments.agent.first(), &arguments.follow[..]) else {
        return std::future::pending().await;
    };
    loop {
        daemon.wait_until(is_old_primary).await;
        daemon.say("follow", "the server is an old primary: it tries to rejoin");
        let mut delay = FIRST_RETRY_DELAY;
        while daemon.read(is_old_primary) {
            let outcome = rejoin(program, &arguments.follow).await;
            let failure = outcome.as_ref().err().cloned();
            daemon.say("follow", outcome.unwrap_or_else(|why| why));
            daemon.update(|status| status.unfollowed = failure);

            let _ = timeout(delay, daemon.wait_until(|status| !is_old_primary(status))).await;
            delay = LONGEST_RETRY_DELAY.min(delay * 2);
        }
        daemon.update(|status| status.unfollowed = None);
    }
}

/// Both results have the last line that the command has printed.
async fn rejoin(program: &OsStr, servers: &[String]) -> Result<String, String> {
    let last_line = |printed: &[u8]| {
        let text = String::from_utf8_lossy(printed);
        clip(text.lines().next_back().unwrap_or_default(), TEXT_LIMIT)
    };
    let mut command = Command::new(program);
    command.arg("rejoin").args(servers).stdin(Stdio::null());
    let why = match command.output().await {
        Ok(output) if output.status.success() => return Ok(last_line(&output.stdout)),
        Ok(output) => last_line(&output.stderr),
        Err(error) => error.to_string(),
    };
    Err(format!("it cannot follow by itself: {why}"))
}
