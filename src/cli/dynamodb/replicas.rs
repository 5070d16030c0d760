//! `quoratectl dynamodb replicas`: every replica as one region sees it, and as it sees itself.

use std::fmt::Write as _;

use clap::Args;
use futures::future::join_all;
use serde::Serialize;

use super::{At, failure};
use quorate_aws::dynamodb::status::explain_status;
use quorate_aws::dynamodb::{Description, DynamoDb, Tables};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, printable, table};
use quorate_rules::Table;

/// Which table.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    at: At,
}

#[derive(Serialize)]
struct Answered {
    table: String,
    asked_region: String,
    billing: String,
    stream: Option<String>,
    global_version: Option<String>,
    replicas: Vec<Line>,
}

#[derive(Clone, Serialize)]
struct Line {
    region: String,
    /// As the region that was asked sees it.
    status: String,
    percent: Option<String>,
    aws_message: Option<String>,
    /// As the region itself sees it; `null` when it does not answer.
    own_status: Option<String>,
    /// Why the region itself does not answer.
    own_error: Option<String>,
    usable: bool,
    meaning: String,
    advice: Option<String>,
}

pub(super) async fn run(arguments: Arguments, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let (dynamodb, at) = arguments.at.open();
    let seen = dynamodb
        .describe(&at)
        .await
        .map_err(|fault| failure(&dynamodb, &at, &fault))?;
    let lines = lines(&dynamodb, &at, &seen).await;
    let answered = Answered {
        table: at.table,
        asked_region: at.region,
        billing: seen.billing,
        stream: seen.stream,
        global_version: seen.global_version,
        replicas: lines,
    };
    screen.answer(&answered, describe)
}

/// The region that was asked comes first: it is a replica like the others.
async fn lines(dynamodb: &DynamoDb, at: &Table, seen: &Description) -> Vec<Line> {
    let others = seen.replicas.keys().filter(|region| **region != at.region);
    let of_other = |region: &String| {
        let other = Table {
            table: at.table.clone(),
            region: region.clone(),
        };
        let line = &seen.replicas[region];
        async move {
            let itself = dynamodb
                .describe(&other)
                .await
                .map(|seen| seen.status)
                .map_err(|fault| fault.to_string());
            let percent = line.progress.clone();
            self::line(
                &other.region,
                &line.status,
                itself,
                percent,
                line.description.clone(),
            )
        }
    };
    let own = seen.replicas.get(&at.region);
    let status = own.map_or(&seen.status, |line| &line.status);
    let description = own.and_then(|line| line.description.clone());
    let own = line(
        &at.region,
        status,
        Ok(seen.status.clone()),
        None,
        description,
    );
    [vec![own], join_all(others.map(of_other)).await].concat()
}

fn line(
    region: &str,
    status: &str,
    own_status: Result<String, String>,
    percent: Option<String>,
    aws_message: Option<String>,
) -> Line {
    let explained = explain_status(status);
    Line {
        region: region.to_owned(),
        status: status.to_owned(),
        percent,
        aws_message,
        usable: explained.usable
            && own_status
                .as_deref()
                .is_ok_and(|status| explain_status(status).usable),
        own_status: own_status.clone().ok(),
        own_error: own_status.err(),
        meaning: explained.means.to_owned(),
        advice: Some(explained.advice.to_owned()).filter(|advice| !advice.is_empty()),
    }
}

fn describe(answer: &Answered) -> String {
    let row = |line: &Line| {
        let percent = line
            .percent
            .as_ref()
            .map(|percent| format!(" {percent} %"))
            .unwrap_or_default();
        let own_status = match (&line.own_status, &line.own_error) {
            (Some(status), _) => status.clone(),
            (None, error) => format!("no answer: {}", error.as_deref().unwrap_or_default()),
        };
        let usable = if line.usable { "yes" } else { "no" };
        [
            line.region.clone(),
            format!("{}{percent}", line.status),
            own_status,
            usable.to_owned(),
            line.meaning.clone(),
        ]
    };
    let seen_by = format!("SEEN BY {}", answer.asked_region.to_uppercase());
    let mut text = table(
        ["REGION", &seen_by, "SEEN BY ITSELF", "USABLE", "MEANING"],
        answer.replicas.iter().map(row),
    );
    for line in &answer.replicas {
        if let Some(message) = &line.aws_message {
            let _ = writeln!(text, "{}: AWS says: {}", line.region, printable(message));
        }
        if let Some(advice) = &line.advice {
            let _ = writeln!(text, "{}: {advice}", line.region);
        }
    }
    if answer.replicas.len() == 1 {
        let way = format!(
            "quoratectl dynamodb replicate {} --region {} --to REGION",
            answer.table, answer.asked_region
        );
        let _ = writeln!(text, "no replicas: `{way}` creates one");
    }
    text
}
