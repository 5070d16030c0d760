//! The process that starts and stops the command. It uses no network, and needs no message to stop in time.
//!
//! ```text
//! Idle ─▶ Running ─▶ Terminating ─▶ Killing ─▶ OnLossDue ◀─▶ OnLoss ─▶ Idle
//! ```

use std::ffi::CString;
use std::io;
use std::os::fd::AsFd as _;
use std::time::Duration;

use futures::FutureExt as _;
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, setsid};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::signal::unix::{SignalKind, signal};

use super::clock::{SignalTimer, Uptime};
use super::deadline_file::DeadlineFile;
use super::notes::Notes;
use super::orders::{Job, Lease};
use super::sentinel::{Duty, Sentinel};
use super::tree::{Tree, own_children};
use super::{launch, on_loss};
use quorate_client::failure::Exit;
use quorate_client::linux::{set_child_subreaper, set_name};

/// The name under which this program is a keeper.
pub const NAME: &str = "quorate-keeper";
/// A keeper that somebody has paused continues after this time at the latest.
const LONGEST_SLEEP: Duration = Duration::from_secs(1);
/// The least time between two starts of the command.
const RESTART_INTERVAL: Duration = Duration::from_millis(500);
/// The pause after a failure of `--on-loss` doubles from the first to the longest.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(100);
const LONGEST_RETRY_DELAY: Duration = Duration::from_secs(2);
/// For one run of `--on-loss`, and for all its repetitions before an exit.
const ON_LOSS_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy)]
enum Phase {
    /// The nodes have not answered yet.
    New,
    /// They have answered for the first time.
    Answered,
    Idle,
    Running(Lease),
    Terminating {
        until: Uptime,
        margin: Duration,
    },
    Killing {
        until: Uptime,
    },
    OnLossDue {
        at: Uptime,
    },
    OnLoss {
        pid: Pid,
        until: Uptime,
    },
}

/// The keeper exits once the command has stopped and `--on-loss` has run.
#[derive(Debug, Clone, Copy)]
struct Ending {
    code: u8,
    /// After this, a failed `--on-loss` is not repeated.
    retry_until: Uptime,
}

struct Keeper {
    job: Job,
    phase: Phase,
    /// The newest answer of the nodes.
    lease: Option<Lease>,
    last_lease_ends: Uptime,
    command: Option<Tree>,
    next_start: Uptime,
    retry_delay: Duration,
    ending: Option<Ending>,
    deadline_file: DeadlineFile,
    sentinel: Sentinel,
    /// Kills this process if it has not stopped the command in time.
    kill_timer: SignalTimer,
    notes: Notes,
}

/// Follows the orders on standard input, and returns the exit code of `lease run`. After an error the sentinel takes over.
pub async fn run() -> io::Result<u8> {
    // Signals for the terminal or for the group of quoratectl must not reach this process.
    setsid()?;
    set_child_subreaper(true)?;
    set_name(&CString::new(NAME)?)?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut child_ended = signal(SignalKind::child())?;
    // SIGCONT ends a sleep and a pause alike.
    let mut woken = signal(SignalKind::from_raw(Signal::SIGCONT as i32))?;
    let mut wake_timer = SignalTimer::new(Signal::SIGCONT)?;

    let socket = std::os::unix::net::UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    socket.set_nonblocking(true)?;
    let mut orders = BufReader::new(UnixStream::from_std(socket)?).lines();
    let Some(job) = orders.next_line().await? else {
        return Ok(Exit::Done as u8);
    };
    let mut keeper = Keeper::new(serde_json::from_str(&job)?)?;

    loop {
        // After a pause, only the newest order counts.
        while keeper.ending.is_none()
            && let Some(order) = orders.next_line().now_or_never()
        {
            keeper.take_order(order);
        }
        keeper.collect_children()?;
        while let Some(next) = keeper.advance(Uptime::now())? {
            keeper.phase = next;
        }
        keeper.sentinel.assign(keeper.duty());
        if let (Phase::New | Phase::Idle, Some(ending)) = (keeper.phase, keeper.ending) {
            keeper.notes.flush().await;
            return Ok(ending.code);
        }

        wake_timer.set(keeper.next_deadline(Uptime::now()))?;
        tokio::select! {
            order = orders.next_line(), if keeper.ending.is_none() => keeper.take_order(order),
            _ = terminate.recv() => keeper.interrupt(),
            _ = child_ended.recv() => {}
            _ = woken.recv() => {}
        }
    }
}

impl Keeper {
    fn new(job: Job) -> io::Result<Self> {
        let deadline_file = DeadlineFile::new()?;
        Ok(Self {
            phase: Phase::New,
            lease: None,
            last_lease_ends: Uptime::now(),
            command: None,
            next_start: Uptime::now(),
            retry_delay: FIRST_RETRY_DELAY,
            ending: None,
            sentinel: Sentinel::start(&job, &deadline_file)?,
            deadline_file,
            kill_timer: SignalTimer::new(Signal::SIGKILL)?,
            notes: Notes::start("lease"),
            job,
        })
    }

    fn take_order(&mut self, line: io::Result<Option<String>>) {
        let line = line.ok().flatten().unwrap_or_default();
        let Ok(lease) = serde_json::from_str::<Option<Lease>>(&line) else {
            // quoratectl has ended, or wants to.
            return self.interrupt();
        };
        self.lease = lease;
        if let Phase::New = self.phase {
            self.phase = Phase::Answered;
        }
        if let Some(lease) = lease {
            self.last_lease_ends = lease.ends;
        }
    }

    fn interrupt(&mut self) {
        let exit = if self.job.no_wait {
            Exit::OutcomeUnknown
        } else {
            Exit::Done
        };
        self.end_with(exit as u8);
    }

    /// The first reason to end decides the code.
    fn end_with(&mut self, code: u8) {
        let retry_until = self
            .last_lease_ends
            .min(Uptime::now().after(ON_LOSS_TIMEOUT));
        self.ending.get_or_insert(Ending { code, retry_until });
    }

    /// The lease under which the command may run now.
    fn usable_lease(&self, now: Uptime) -> Option<Lease> {
        if self.ending.is_some() {
            return None;
        }
        self.lease.filter(|lease| now < lease.terminate_at())
    }

    /// Does what is due. Returns the next phase if this one is over.
    fn advance(&mut self, now: Uptime) -> io::Result<Option<Phase>> {
        let is_gone = || self.command.as_ref().is_none_or(Tree::is_gone);
        Ok(match (self.phase, self.usable_lease(now)) {
            (Phase::Answered, Some(lease)) => Some(self.start_command(lease, now)?),
            // An earlier run may have ended without its `--on-loss`.
            (Phase::Answered, None) => {
                if self.job.no_wait {
                    self.end_with(Exit::Refused as u8);
                }
                Some(Phase::OnLossDue { at: now })
            }
            (Phase::OnLossDue { at }, _) if now >= at => Some(self.start_on_loss(now)?),
            // A new lease makes the repetition of a failed `--on-loss` needless.
            (Phase::Idle | Phase::OnLossDue { .. }, Some(lease)) if now >= self.next_start => {
                Some(self.start_command(lease, now)?)
            }
            (Phase::Running(_), Some(renewed)) => {
                self.set_deadlines(renewed)?;
                self.phase = Phase::Running(renewed);
                None
            }
            (Phase::Running(held), None) => {
                self.notes.say(match (self.ending, self.lease) {
                    (Some(_), _) => "stopping: quoratectl ends",
                    (None, Some(_)) => "stopping: the lease was not renewed in time",
                    (None, None) => "stopping: the region has lost the lease",
                });
                if self.job.no_wait {
                    self.interrupt();
                }
                Some(self.terminate(held, now))
            }
            (Phase::Terminating { .. } | Phase::Killing { .. }, _) if is_gone() => {
                Some(Phase::OnLossDue { at: now })
            }
            (Phase::Terminating { until, margin }, _) if now >= until => {
                self.notes
                    .say("the command has not ended after SIGTERM: killing it");
                Some(Phase::Killing {
                    until: until.after(margin / 8),
                })
            }
            (Phase::Killing { until }, _) => {
                self.signal_command(Signal::SIGKILL);
                // A process that cannot be killed must not keep `--on-loss` from running.
                (now >= until).then_some(Phase::OnLossDue { at: now })
            }
            (Phase::OnLoss { pid, until }, _) if now >= until => {
                let _ = killpg(pid, Signal::SIGKILL);
                Some(self.retry_on_loss("it took too long", now))
            }
            _ => None,
        })
    }

    fn next_deadline(&self, now: Uptime) -> Uptime {
        let latest = now.after(LONGEST_SLEEP);
        latest.min(match self.phase {
            Phase::Idle if self.usable_lease(now).is_some() => self.next_start,
            Phase::New | Phase::Answered | Phase::Idle => latest,
            Phase::Running(lease) => lease.terminate_at(),
            Phase::OnLossDue { at } => at,
            Phase::Terminating { until, .. }
            | Phase::Killing { until }
            | Phase::OnLoss { until, .. } => until,
        })
    }

    fn duty(&self) -> Duty {
        match (&self.command, self.phase) {
            (Some(command), _) => Duty::KillThenOnLoss(command.root),
            (None, Phase::New | Phase::Idle) => Duty::Nothing,
            (None, _) => Duty::OnLoss,
        }
    }

    fn set_deadlines(&mut self, lease: Lease) -> io::Result<()> {
        self.kill_timer.set(lease.hung_at())?;
        // The file keeps an earlier lease, which is safe. Most commands do not read it.
        if let Err(error) = self.deadline_file.write(lease.terminate_at()) {
            let path = self.deadline_file.path();
            self.notes
                .say(format!("cannot write {}: {error}", path.display()));
        }
        Ok(())
    }

    fn start_command(&mut self, lease: Lease, now: Uptime) -> io::Result<Phase> {
        self.set_deadlines(lease)?;
        self.next_start = now.after(RESTART_INTERVAL);
        self.retry_delay = FIRST_RETRY_DELAY;
        if !self.job.command.is_empty() {
            let spared = own_children();
            let root = launch::start_command(
                &self.job,
                lease.epoch,
                &self.deadline_file,
                self.sentinel.input()?,
            )?;
            self.command = Some(Tree { root, spared });
        }
        Ok(Phase::Running(lease))
    }

    fn signal_command(&self, signal: Signal) {
        if let Some(command) = &self.command {
            command.signal(signal);
        }
    }

    fn terminate(&self, held: Lease, now: Uptime) -> Phase {
        self.signal_command(Signal::SIGTERM);
        // A paused command can clean up only if it runs.
        self.signal_command(Signal::SIGCONT);
        Phase::Terminating {
            until: held.kill_at(now),
            margin: held.margin,
        }
    }

    fn start_on_loss(&mut self, now: Uptime) -> io::Result<Phase> {
        self.command = None;
        let started = self.job.on_loss.as_ref().map(|script| {
            on_loss::start(script, &self.job, self.lease.is_none(), self.notes.clone())
        });
        self.kill_timer.cancel()?;
        Ok(match started {
            None => Phase::Idle,
            Some(Ok(pid)) => Phase::OnLoss {
                pid,
                until: now.after(ON_LOSS_TIMEOUT),
            },
            Some(Err(error)) => self.retry_on_loss(&error.to_string(), now),
        })
    }

    fn retry_on_loss(&mut self, why: &str, now: Uptime) -> Phase {
        if let Some(ending) = &mut self.ending
            && now >= ending.retry_until
        {
            self.notes.say(format!(
                "--on-loss failed ({why}): giving up, so run it yourself"
            ));
            ending.code = Exit::Unexpected as u8;
            return Phase::Idle;
        }
        self.notes
            .say(format!("--on-loss failed ({why}): trying again"));
        let at = now.after(self.retry_delay);
        self.retry_delay = LONGEST_RETRY_DELAY.min(self.retry_delay * 2);
        Phase::OnLossDue { at }
    }

    fn collect_children(&mut self) -> io::Result<()> {
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG | WaitPidFlag::WUNTRACED)) {
                Ok(WaitStatus::Exited(pid, code)) => self.note_end(pid, code)?,
                Ok(WaitStatus::Signaled(pid, signal, _)) => {
                    self.note_end(pid, 128 + signal as i32)?
                }
                Ok(WaitStatus::Stopped(pid, _)) if pid == self.sentinel.pid => {
                    kill(pid, Signal::SIGCONT)?
                }
                Ok(WaitStatus::StillAlive) => return Ok(()),
                Ok(_) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn note_end(&mut self, ended: Pid, code: i32) -> io::Result<()> {
        if ended == self.sentinel.pid {
            self.sentinel = Sentinel::start(&self.job, &self.deadline_file)?;
        }
        if let Some(command) = &mut self.command {
            command.spared.remove(&ended);
            command.spared.insert(self.sentinel.pid);
        }

        let now = Uptime::now();
        let is_command = self.command.as_ref().is_some_and(|it| it.root == ended);
        match self.phase {
            Phase::Running(held) if is_command => {
                if self.job.watchdog {
                    self.notes
                        .say(format!("the command ended with exit code {code}"));
                } else {
                    self.end_with(u8::try_from(code).unwrap_or(u8::MAX));
                }
                // Its children may live on.
                self.phase = self.terminate(held, now);
            }
            Phase::OnLoss { pid, .. } if pid == ended && code == 0 => {
                self.notes.say("--on-loss succeeded");
                self.phase = Phase::Idle;
            }
            Phase::OnLoss { pid, .. } if pid == ended => {
                self.phase = self.retry_on_loss(&format!("exit code {code}"), now);
            }
            _ => {}
        }
        Ok(())
    }
}
