//! `quoratectl history evidence` and `verify`: evidence in a file, which proves itself without a cluster.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;

use quorate_client::connect::{Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure};
use quorate_client::files;
use quorate_client::output::{LISTED_SERVICES, Screen, count_services, printable, some_of, table};
use quorate_history::evidence::{self, Fault, Summary};
use quorate_proto::errors::Violation;
use quorate_proto::v1;
use quorate_rules::ServiceName;
use quorate_stored::recording::{Decoder, Item};

/// The largest file that is read, in bytes.
const FILE_LIMIT: u64 = 512 << 20;
/// The first record of a recording ends within so many bytes.
const HEADER_LIMIT: u64 = 1 << 20;

/// What to export.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl history evidence --out all.json\n  \
    quoratectl history evidence app --epoch 7 --out app.json"
)]
pub struct Export {
    /// The service [default: all]
    service: Option<String>,
    /// The epoch of one switch [default: every finished switch that is still kept]
    #[arg(long, value_name = "N", requires = "service")]
    epoch: Option<u64>,
    /// The new file, or a directory for one file per service [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// What to verify, and against what.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  quoratectl history verify app.json\n  \
    quoratectl history verify today.json --previous yesterday.json\n\n\
    A chain of hashes proves that nothing changed after its last hash was seen. So compare that hash with another node's, or \
    with an earlier file. Exit code 8: something is wrong, and each fault is listed.")]
pub struct Verify {
    /// A file that `history evidence` wrote
    file: PathBuf,
    /// The hash that the chain must end with
    #[arg(long, value_name = "[SERVICE=]HASH")]
    expect_head: Vec<String>,
    /// An earlier file that the chains must continue
    #[arg(long, value_name = "FILE")]
    previous: Option<PathBuf>,
}

#[derive(Serialize)]
struct Written {
    file: String,
    #[serde(flatten)]
    summary: Summary,
}

pub async fn export(
    export: Export,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let Export {
        service,
        epoch,
        out,
    } = export;
    if let Some(directory) = out
        .as_deref()
        .filter(|out| out.is_dir() && service.is_none())
    {
        return export_each(directory, &session.keeping_connection(), screen).await;
    }
    let service = service.unwrap_or_default();
    let Some(out) = out else {
        let (text, _) = fetch(service, epoch, session).await?;
        screen.out.write_all(&text)?;
        screen.out.flush()?;
        return Ok(Exit::Done);
    };
    let written = save(service, epoch, &out, session).await?;
    screen.answer(&written, |written| {
        describe(&written.file, &written.summary)
    })
}

/// One file for each service. All of them together may be too long for `verify`.
async fn export_each(
    directory: &Path,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let request = v1::ListVerdictsRequest {
        consistency: session.consistency(),
    };
    let list = session
        .call(Kind::Read, request, Verdicts::list_verdicts)
        .await?;
    for v1::ServiceVerdict { service, .. } in list.verdicts {
        // The name becomes a part of a path.
        if service.parse::<ServiceName>().is_err() {
            let why = format!("the node sent {service:?}, which is no name of a service");
            return Err(Failure::new(Exit::Invalid, why));
        }
        let out = directory.join(format!("{service}.json"));
        let written = save(service, None, &out, session).await?;
        screen.event(&written, |written| {
            describe(&written.file, &written.summary)
        })?;
    }
    Ok(Exit::Done)
}

async fn save(
    service: String,
    epoch: Option<u64>,
    out: &Path,
    session: &Session,
) -> Result<Written, Failure> {
    let mut file = files::create(out)?;
    let (text, summary) = fetch(service, epoch, session).await?;
    file.write_all(&text)
        .map_err(|error| files::cannot("write", out, error))?;
    files::finish(file, out)?;
    Ok(Written {
        file: out.display().to_string(),
        summary,
    })
}

/// The verified evidence of one service, or of all if the name is empty.
async fn fetch(
    service: String,
    epoch: Option<u64>,
    session: &Session,
) -> Result<(Vec<u8>, Summary), Failure> {
    let request = v1::ExportEvidenceRequest {
        service,
        epoch: epoch.unwrap_or_default(),
        consistency: session.consistency(),
    };
    let mut stream = session.stream(request, Verdicts::export_evidence).await?;
    let mut text = vec![];
    while let Some(part) = stream
        .message()
        .await
        .map_err(|status| Failure::from_status(&status))?
    {
        text.extend_from_slice(&part.data);
        if text.len() as u64 > FILE_LIMIT {
            let why = format!("the evidence is longer than {} MiB", FILE_LIMIT >> 20);
            return Err(Failure::new(Exit::Invalid, why)
                .hint("with `--out DIRECTORY`, each service gets its own file"));
        }
    }
    // The node may be broken or lie.
    let summary = evidence::verify(&text).map_err(|faults| wrong("what the node sent", &faults))?;
    Ok((text, summary))
}

pub fn verify(verify: &Verify, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let Verify {
        file,
        expect_head,
        previous,
    } = verify;
    let summary = summary_of(file)?;
    let mut faults = vec![];
    for wanted in expect_head {
        let (service, hash) = wanted
            .split_once('=')
            .map_or((None, wanted.as_str()), |(service, hash)| {
                (Some(service), hash)
            });
        faults.extend(evidence::check_head(&summary, service, hash).err());
    }
    if let Some(previous) = previous {
        faults.extend(
            evidence::check_continuation(&summary, &summary_of(previous)?)
                .err()
                .into_iter()
                .flatten(),
        );
    }
    if !faults.is_empty() {
        return Err(wrong(&file.display().to_string(), &faults));
    }
    screen.answer(
        &Written {
            file: file.display().to_string(),
            summary,
        },
        |written| describe(&written.file, &written.summary),
    )
}

fn summary_of(file: &Path) -> Result<Summary, Failure> {
    let verified = files::read_if(file, FILE_LIMIT, evidence::begins).and_then(|bytes| {
        let verified = match bytes {
            Some(bytes) => evidence::verify(&bytes),
            None => Err(vec![Fault::of_other_file()]),
        };
        verified.map_err(|faults| wrong(&file.display().to_string(), &faults))
    });
    let hint = "this is a recording, for `history replay`: `quoratectl history evidence --out FILE` saves what can be verified";
    match verified {
        Err(failure) if is_recording(file) => Err(failure.hint(hint)),
        other => other,
    }
}

/// Looks at the beginning only: a recording can be larger than any evidence.
fn is_recording(path: &Path) -> bool {
    let mut bytes = vec![];
    let read = |file: File| file.take(HEADER_LIMIT).read_to_end(&mut bytes);
    // A pipe cannot be read again.
    if !path.is_file() || File::open(path).and_then(read).is_err() {
        return false;
    }
    let mut decoder = Decoder::new();
    decoder.push(&bytes);
    matches!(decoder.next_item(), Some(Item::Record(_) | Item::Newer(_)))
}

pub fn wrong(what: &str, faults: &[Fault]) -> Failure {
    let count = if faults.len() == 1 {
        "1 fault".to_owned()
    } else {
        format!("{} faults", faults.len())
    };
    let mut failure = Failure::new(Exit::Invalid, format!("{what} does not verify: {count}"));
    let violation = |fault: &Fault| Violation {
        field: fault.at.clone(),
        description: fault.what.clone(),
    };
    failure.more.violations = faults.iter().map(violation).collect();
    failure.reason("EVIDENCE")
}

pub fn describe(file: &str, summary: &Summary) -> String {
    let mut text = format!(
        "{}: verified, evidence of cluster {} from node {}\n\n",
        printable(file),
        printable(&summary.cluster),
        summary.node
    );
    let rows = summary.services.iter().map(|(name, service)| {
        let epochs = match service.epochs.as_slice() {
            [] => String::new(),
            [one] => one.to_string(),
            [first, .., last] => format!("{first} to {last}"),
        };
        [
            name.clone(),
            service.epochs.len().to_string(),
            epochs,
            service
                .open
                .map(|epoch| epoch.to_string())
                .unwrap_or_default(),
            service.head.clone().unwrap_or_default(),
        ]
    });
    if summary.services.len() <= LISTED_SERVICES {
        text += &table(["SERVICE", "SWITCHES", "EPOCHS", "OPEN", "HEAD"], rows);
    } else {
        let switches: usize = summary.services.values().map(|own| own.epochs.len()).sum();
        let _ = writeln!(
            text,
            "{switches} switches of {}; with `-o json`, `history verify` prints the head of each",
            count_services(summary.services.len())
        );
    }
    let (mut names, mut not_judged, mut switches) = (vec![], 0, 0);
    for (name, service) in &summary.services {
        if !service.not_judged.is_empty() {
            names.push(name.clone());
            not_judged += service.not_judged.len();
            switches += service.epochs.len();
        }
    }
    if !names.is_empty() {
        let _ = write!(
            text,
            "\n{}: {not_judged} of {switches} switches rest on the rules or files of another release. Their hashes are right; they were not judged",
            printable(&some_of(&names))
        );
    }
    if !text.ends_with('\n') {
        text.push('\n');
    }
    let _ = writeln!(text, "\nhash of the file's content: {}", summary.hash);
    text
}
