//! The part of quoratectl itself: it renews the lease, passes each answer to the keeper, and says what it waits for.

use std::convert::Infallible;
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use serde::Serialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};

use super::clock::Uptime;
use super::nodes::{Answer, LEAST_RENEWAL_INTERVAL, Nodes, RETRY_DELAY, renewal_interval};
use super::notes::Notes;
use super::orders::{Job, Lease, fit_margin};
use super::witness::{self, Witness};
use super::{keeper, launch};
use crate::reporting::default_name;
use quorate_client::connect::Options;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_proto::v1;
use quorate_rules::human_duration;

/// Runs the job until it ends or a signal arrives. Returns the exit code.
pub async fn run(job: &Job, margin: Option<Duration>, options: Options) -> Result<u8, Failure> {
    let request = v1::GetLeaseRequest {
        service: job.service.clone(),
        region: job.region.clone(),
        watchdog: job.watchdog,
        watchdog_name: if job.watchdog {
            job.name.clone().unwrap_or_else(default_name).into()
        } else {
            String::new()
        },
        report: None,
    };
    let mut renewal = Renewal {
        job,
        margin,
        nodes: Nodes::new(request, options)?,
        was_answered: false,
        last_report: String::new(),
        notes: Notes::start("lease"),
        witness: job.watchdog.then(Witness::new).transpose()?,
    };
    let ended = renewal.supervise().await;
    renewal.notes.flush().await;
    ended
}

struct Renewal<'a> {
    job: &'a Job,
    margin: Option<Duration>,
    nodes: Nodes,
    /// After the first answer no error is a mistake in the command line, so none ends the program.
    was_answered: bool,
    last_report: String,
    notes: Notes,
    /// `None` for jobs.
    witness: Option<Witness>,
}

impl Renewal<'_> {
    async fn supervise(&mut self) -> Result<u8, Failure> {
        let broken = |error: io::Error| {
            Failure::new(
                Exit::Unexpected,
                format!("cannot run {}: {error}", keeper::NAME),
            )
        };
        let mut terminate = signal(SignalKind::terminate()).map_err(broken)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(broken)?;
        loop {
            let (mut keeper, mut orders) = start_keeper(self.witness.as_ref()).map_err(broken)?;
            send(&mut orders, self.job).await;
            let may_go_on = tokio::select! {
                Err(failure) = self.renew(&mut orders) => Err(failure),
                _ = terminate.recv() => Ok(false),
                _ = interrupt.recv() => Ok(false),
                _ = keeper.wait() => Ok(!self.job.no_wait),
            };

            // The socket closes when both the keeper and its sentinel have done their work.
            let _ = orders.shutdown().await;
            let _ = orders.read_to_end(&mut vec![]).await;
            let status = keeper.wait().await.map_err(broken)?;
            let may_go_on = may_go_on?;
            if let Some(code) = status.code() {
                return Ok(u8::try_from(code).unwrap_or(u8::MAX));
            }

            self.notes.say(format!(
                "{} was killed, and the command with it",
                keeper::NAME
            ));
            if !may_go_on {
                return Ok(Exit::OutcomeUnknown as u8);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn renew(&mut self, orders: &mut UnixStream) -> Result<Infallible, Failure> {
        let began = Instant::now();
        let mut next_warning = began;
        loop {
            // cron sends a mail for any output.
            if !self.job.no_wait && Instant::now() >= next_warning {
                next_warning += Duration::from_hours(24);
                self.warn_of_certificate();
            }
            match self.ask(orders).await {
                Ok(answer) => {
                    let length = Duration::from_millis(answer.lease.length_ms);
                    let lease = self.accept(&answer, length)?;
                    if let Some(witness) = &mut self.witness {
                        witness.hear(&answer, lease);
                    }
                    // An answer that came too late adds nothing to the lease before it.
                    if lease.is_none_or(|lease| Uptime::now() < lease.terminate_at()) {
                        send(orders, &lease).await;
                    }

                    sleep(LEAST_RENEWAL_INTERVAL).await;
                    self.update_report();
                    let _ = timeout(
                        renewal_interval(length),
                        self.nodes.wait_for_change(&answer.lease),
                    )
                    .await;
                }
                Err(failure) => {
                    let is_time_up = self.job.no_wait && began.elapsed() >= self.nodes.timeout();
                    if !self.was_answered && (failure.exit != Exit::Unreachable || is_time_up) {
                        return Err(failure);
                    }
                    // Silence takes no lease away: the keeper lets it run out.
                    if failure.exit == Exit::NotFound {
                        self.witness.iter_mut().for_each(Witness::hear_of_removal);
                        send(orders, &None::<Lease>).await;
                    } else if !self.was_answered && !self.job.no_wait {
                        send(orders, &Lease::expired()).await;
                    } else {
                        extend_pause(self.witness.as_mut(), orders).await;
                    }
                    self.report_failure(&failure);
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Nodes that hang must not end a pause either.
    async fn ask(&mut self, orders: &mut UnixStream) -> Result<Answer, Failure> {
        self.update_report();
        let mut asking = std::pin::pin!(self.nodes.ask());
        loop {
            match timeout(RETRY_DELAY * 2, &mut asking).await {
                Ok(answer) => return answer,
                Err(_) => extend_pause(self.witness.as_mut(), orders).await,
            }
        }
    }

    fn update_report(&mut self) {
        self.nodes
            .set_report(self.witness.as_ref().and_then(Witness::report));
    }

    /// Reports an answer, and returns the lease in it.
    fn accept(&mut self, answer: &Answer, length: Duration) -> Result<Option<Lease>, Failure> {
        let Job {
            service, region, ..
        } = self.job;
        let margin = fit_margin(self.margin, length);
        let [length_text, margin_text] = [length, margin].map(human_duration);
        if !self.was_answered && self.margin.is_some_and(|wanted| wanted != margin) {
            return Err(usage(format!(
                "--margin is more than half of the lease of {service}, which lasts {length_text}"
            ))
            .hint(format!(
                "give at most {margin_text}, or raise `lease` in the service's policy"
            )));
        }
        self.was_answered = true;

        let Some(epoch) = answer.lease.epoch else {
            let verb = if self.job.no_wait {
                "does not have"
            } else {
                "waits for"
            };
            let text = format!(
                "{region} {verb} the lease of {service}: {}",
                answer.lease.refusal
            );
            // A countdown is said once.
            self.report(
                text.replace(|c: char| c.is_ascii_digit() || c == '.', ""),
                &text,
            );
            return Ok(None);
        };
        // cron sends a mail for any output.
        if !self.job.no_wait {
            let text = format!(
                "{region} holds the lease of {service}: epoch {epoch}, length {length_text}, margin {margin_text}"
            );
            self.report(text.clone(), &text);
        }
        Ok(Some(Lease {
            epoch,
            ends: answer.asked.after(length),
            margin,
        }))
    }

    fn warn_of_certificate(&self) {
        if let Some(ends) = self.nodes.certificate_ends_soon() {
            self.notes.say(format!("warning: the certificate ends at {}, and the lease with it: run `quoratectl cluster apply`, with this server under `jobs` or `watchdogs`", humantime::format_rfc3339_seconds(ends)));
        }
    }

    fn report_failure(&mut self, failure: &Failure) {
        let mut text = failure.message.clone();
        for attempt in &failure.more.attempts {
            text += &format!("; {}: {}", attempt.node, attempt.error);
        }
        self.report(failure.message.clone(), &text);
    }

    /// Says the text, unless the last one had the same gist.
    fn report(&mut self, gist: String, text: &str) {
        if gist != self.last_report {
            self.notes.say(text);
            self.last_report = gist;
        }
    }
}

async fn extend_pause(witness: Option<&mut Witness>, orders: &mut UnixStream) {
    if let Some(lease) = witness.and_then(Witness::extend) {
        send(orders, &lease).await;
    }
}

fn start_keeper(witness: Option<&Witness>) -> io::Result<(Child, UnixStream)> {
    let (orders, input) = UnixStream::pair()?;
    let keeper = Command::from(launch::own_program(keeper::NAME))
        .envs(witness.map(|witness| (witness::VARIABLE, witness.commit_file())))
        .stdin(OwnedFd::from(input.into_std()?))
        .spawn()?;
    Ok((keeper, orders))
}

async fn send(orders: &mut UnixStream, order: &impl Serialize) {
    let line = serde_json::to_string(order).expect("an order is plain data") + "\n";
    // This fails only if the keeper has ended, which `supervise` notices.
    let _ = orders.write_all(line.as_bytes()).await;
}
