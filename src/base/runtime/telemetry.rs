//! Logs one line for each event to stderr, as text or JSON. Panics are logged too.
//!
//! Types that hold a secret redact it. The environment variable `RUST_LOG` overrides the configured level, also for single modules
//! (`quorate=debug,openraft=info`). There and in the log, a module is called `quorate::raft::store`, whichever crate has it.

use std::{backtrace::Backtrace, borrow::Cow, io, panic, panic::PanicHookInfo};
use std::{sync::OnceLock, sync::mpsc, thread, time::Duration};

use tracing::{Level, Metadata, error, info, warn};
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::filter::{FilterFn, LevelFilter, ParseError, Targets, filter_fn};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::{field::RecordFields, fmt, prelude::*};

use quorate_rules::{printable_json, printable_lines};

/// The environment variable with filter directives.
pub const ENVIRONMENT: &str = "RUST_LOG";
/// How long an ending process waits for its last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a thread that panics waits, so that its line is written even if the process aborts next.
const PANIC_DELAY: Duration = Duration::from_millis(100);
/// How many lines may wait for stderr. The queue allocates all its places at the start.
const QUEUED_LINES: usize = 20_000;

/// Without it, each event is written by the thread that logs it.
static QUEUE: OnceLock<NonBlocking> = OnceLock::new();

/// `[log]` in a node's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSection {
    /// The least severe level that is logged.
    pub level: Level,
    pub format: LogFormat,
}

impl Default for LogSection {
    fn default() -> Self {
        Self {
            level: Level::INFO,
            format: LogFormat::Text,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    Text,
    /// One JSON object a line.
    Json,
}

#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    #[error("{ENVIRONMENT}: {0}")]
    Filter(#[from] ParseError),
    #[error("logging is set up already")]
    Twice,
}

/// Starts logging, and logs the version.
pub fn init(log: &LogSection) -> Result<(), TelemetryError> {
    let filter = filter(std::env::var(ENVIRONMENT).ok().as_deref(), log.level)?;
    let lines = fmt::layer();
    let lines = match log.format {
        LogFormat::Json => lines
            .json()
            .flatten_event(true)
            .with_writer(Stderr(LogFormat::Json))
            .boxed(),
        // Colours are for terminals. A journal or a file gets plain text.
        LogFormat::Text => lines
            .fmt_fields(PrintableFields)
            .with_writer(Stderr(LogFormat::Text))
            .with_ansi(io::IsTerminal::is_terminal(&io::stderr()))
            .boxed(),
    };
    tracing_subscriber::registry()
        .with(by_public_name(filter))
        .with(lines)
        .try_init()
        .map_err(|_| TelemetryError::Twice)?;
    panic::set_hook(Box::new(log_panic));
    info!(version = env!("CARGO_PKG_VERSION"), "quorate is starting");
    Ok(())
}

/// Lets a thread write the log from here on, so that nothing else waits for stderr. To be called once.
pub fn write_in_background() -> FlushOnDrop {
    let (queue, worker) = NonBlockingBuilder::default()
        .buffered_lines_limit(QUEUED_LINES)
        .thread_name("quorate-stderr")
        .finish(QueueOutput { reported_losses: 0 });
    QUEUE.get_or_init(|| queue);
    FlushOnDrop(Some(worker))
}

/// Dropping it waits until the lines so far are written, and ends the log.
#[must_use]
pub struct FlushOnDrop(Option<WorkerGuard>);

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        // With a full queue, the guard complains on stdout. That may be the same stuck journal, so another thread drops it.
        let worker = self.0.take();
        let (flushing, flushed) = mpsc::channel::<()>();
        let _ = thread::Builder::new().spawn(|| drop((worker, flushing)));
        let _ = flushed.recv_timeout(FLUSH_TIMEOUT);
    }
}

/// Stderr, for the queue's thread.
struct QueueOutput {
    reported_losses: usize,
}

impl io::Write for QueueOutput {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        io::stderr().write(line)
    }

    /// The thread calls this when it has emptied the queue, so the warning finds room.
    fn flush(&mut self) -> io::Result<()> {
        let losses = QUEUE
            .get()
            .map_or(0, |queue| queue.error_counter().dropped_lines());
        let dropped = losses - self.reported_losses;
        self.reported_losses = losses;
        if dropped > 0 {
            warn!(
                dropped,
                "log lines are lost, because stderr was not read in time"
            );
        }
        Ok(())
    }
}

/// Writes message and fields of an event so that others' text in them cannot steer a terminal or forge an event.
struct PrintableFields;

impl<'w> FormatFields<'w> for PrintableFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'w>,
        fields: R,
    ) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        // Only an event begins in the first column.
        writer.write_str(&printable_lines(&text).replace('\n', "\n    "))
    }
}

/// The name of a module in `RUST_LOG` and in the log. Users rely on it, so it does not say how the code is split into crates.
fn public_name(target: &str) -> Cow<'_, str> {
    // The first two crates are collections of modules. Each other one is a module itself.
    ["quorate_base::", "quorate_stored::", "quorate_"]
        .iter()
        .find_map(|prefix| target.strip_prefix(prefix))
        .map_or(target.into(), |module| format!("quorate::{module}").into())
}

/// Applies directives to the names that users know.
fn by_public_name(targets: Targets) -> FilterFn<impl Fn(&Metadata<'_>) -> bool> {
    let levels = targets.iter().map(|(_, level)| level);
    let most_verbose = levels.chain(targets.default_level()).max();
    filter_fn(move |event| targets.would_enable(&public_name(event.target()), event.level()))
        .with_max_level_hint(most_verbose.unwrap_or(LevelFilter::OFF))
}

struct Stderr(LogFormat);

impl MakeWriter<'_> for Stderr {
    type Writer = EventWriter;

    fn make_writer(&self) -> EventWriter {
        EventWriter {
            format: self.0,
            target: String::new(),
        }
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> EventWriter {
        EventWriter {
            format: self.0,
            target: event.target().to_owned(),
        }
    }
}

/// Gets one whole event with each write.
struct EventWriter {
    format: LogFormat,
    target: String,
}

impl io::Write for EventWriter {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = String::from_utf8_lossy(event);
        let name = public_name(&self.target);
        let line = match self.format {
            // The target comes before the message.
            LogFormat::Text => line.replacen(&self.target, &name, 1),
            // A message cannot look like the field, because its quotes are escaped.
            LogFormat::Json => {
                let field = |target: &str| format!(r#""target":"{target}""#);
                printable_json(&line.replacen(&field(&self.target), &field(&name), 1))
            }
        };
        match QUEUE.get() {
            Some(queue) => queue.clone().write_all(line.as_bytes())?,
            None => io::stderr().write_all(line.as_bytes())?,
        }
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// The configured level is for Quorate alone. Dependencies log warnings, and openraft errors: it warns of an absent peer at every
/// heartbeat, and `raft/network.rs` logs that once. It also calls it an error when a call meets a node that stops in order.
/// The caller gets that error too, and a failure of consensus itself has a line of its own.
fn filter(environment: Option<&str>, level: Level) -> Result<Targets, ParseError> {
    match environment.filter(|directives| !directives.trim().is_empty()) {
        Some(directives) => directives.parse(),
        None => {
            let at_a_stop = "openraft::raft=off,openraft::core::heartbeat=off";
            format!("warn,openraft=error,{at_a_stop},quorate={level}").parse()
        }
    }
}

fn log_panic(panic: &PanicHookInfo<'_>) {
    let place = panic
        .location()
        .map(ToString::to_string)
        .unwrap_or_default();
    let message = panic.payload_as_str().unwrap_or("no message");
    error!(backtrace = %Backtrace::capture(), "panic at {place}: {message}");
    if QUEUE.get().is_some() {
        thread::sleep(PANIC_DELAY);
    }
}

#[cfg(test)]
mod tests;
