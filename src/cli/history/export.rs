//! `quoratectl history export`: what a node recorded, as a file.

use std::fmt::Write as _;
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;

use super::Bounds;
use quorate_client::connect::{Histories, Session};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::files;
use quorate_client::output::Screen;
use quorate_proto::v1;
use quorate_stored::recording::{Decoder, Item, Record, Trimmer, encode};

/// How often progress is shown.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// What to export.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl history export --since 24h --out day.qh\n  \
    quoratectl history export --since 2026-11-23T00:00 --until 2026-11-23T06:00 --out night.qh"
)]
pub struct Arguments {
    #[command(flatten)]
    bounds: Bounds,
    /// The new file
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

#[derive(Debug, Default, Serialize)]
struct Exported {
    file: String,
    bytes: u64,
    entries: u64,
    /// The first and the last entry; `null` when there is none.
    first_index: Option<u64>,
    last_index: Option<u64>,
    /// Damaged parts, which are left out.
    damage: Vec<String>,
    answered_by: u64,
}

pub(super) async fn run(
    arguments: Arguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let Arguments { bounds, out } = arguments;
    let mut file = BufWriter::new(files::create(&out)?);
    let mut exported = Exported {
        file: out.display().to_string(),
        ..Exported::default()
    };
    fetch(session, screen, bounds, &mut exported, &mut file).await?;
    let file = file
        .into_inner()
        .map_err(|error| files::cannot("write", &out, error))?;
    files::finish(file, &out)?;
    screen.answer(&exported, |exported| {
        let mut text = format!(
            "{}: {} entries, {}, from node {}\n",
            exported.file,
            exported.entries,
            size(exported.bytes),
            exported.answered_by
        );
        for damage in &exported.damage {
            let _ = writeln!(text, "damaged and left out: {damage}");
        }
        text
    })
}

/// A node's recording in memory.
pub(super) async fn in_memory(
    session: &Session,
    screen: &mut Screen<'_>,
    bounds: Bounds,
) -> Result<Vec<u8>, Failure> {
    let (mut bytes, mut exported) = (Vec::<u8>::new(), Exported::default());
    fetch(session, screen, bounds, &mut exported, &mut bytes).await?;
    for damage in exported.damage {
        screen.progress(&format!("damaged and left out: {damage}"))?;
    }
    Ok(bytes)
}

/// Streams a recording, trimmed to the bounds, and shows the progress.
async fn fetch(
    session: &Session,
    screen: &mut Screen<'_>,
    bounds: Bounds,
    exported: &mut Exported,
    out: &mut (dyn Write + Send),
) -> Result<(), Failure> {
    let request = v1::ExportHistoryRequest {
        from_wall_ms: bounds.since.unwrap_or(0),
        to_wall_ms: bounds.until.unwrap_or(0),
    };
    let mut stream = session.stream(request, Histories::export_history).await?;
    let (mut decoder, mut trimmer) = (Decoder::new(), Trimmer::new(bounds.since, bounds.until));
    let (mut read, mut next) = (0, Instant::now() + PROGRESS_INTERVAL);
    let mut keep = |decoder: &mut Decoder, exported: &mut Exported| -> Result<(), Failure> {
        while let Some(item) = decoder.next_item() {
            match item {
                Item::Damage(damage) => exported.damage.push(damage.to_string()),
                Item::Newer(format) => {
                    return Err(Failure::new(
                        Exit::Invalid,
                        format!("cannot read the recording: {format}"),
                    ));
                }
                Item::Record(record) => {
                    for record in trimmer.push(*record) {
                        count(exported, &record);
                        let bytes = encode(&record);
                        exported.bytes += bytes.len() as u64;
                        out.write_all(&bytes)
                            .map_err(|error| usage(format!("cannot write: {error}")))?;
                    }
                }
            }
        }
        Ok(())
    };
    while let Some(part) = stream
        .message()
        .await
        .map_err(|status| Failure::from_status(&status))?
    {
        exported.answered_by = part.answered_by;
        read += part.data.len() as u64;
        decoder.push(&part.data);
        keep(&mut decoder, exported)?;
        if Instant::now() >= next {
            next += PROGRESS_INTERVAL;
            screen.progress(&format!("{} of {}", size(read), size(part.total_bytes)))?;
        }
    }
    decoder.end();
    keep(&mut decoder, exported)
}

fn count(exported: &mut Exported, record: &Record) {
    if let Some(position) = record.position()
        && !matches!(record, Record::State { .. })
    {
        exported.entries += 1;
        exported.first_index.get_or_insert(position.index);
        exported.last_index = Some(position.index);
    }
}

/// Bytes for people.
fn size(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} bytes"),
        10_000..1_000_000 => format!("{} kB", bytes / 1_000),
        _ => format!("{}.{} MB", bytes / 1_000_000, bytes / 100_000 % 10),
    }
}
