//! The calls of a node's checks, counted at the server. The tests of `node::record_checks` count the checks of a day.

use quorate::inspect::write_check::{Cause, check_in_full};
use quorate::providers::Providers;
use quorate::providers::inspect::{Inspectors, read_only};
use quorate::rules::Record;

use super::contract::{Bench, Handle, Operation, Outcome, Trouble};

const NODES: usize = 3;

fn inspectors(record: &Record, provider: Handle) -> Inspectors {
    read_only(&Providers::new([(record.provider.clone(), provider)]))
}

/// AWS's JSON APIs and webhooks read with POST too.
fn is_write(call: &str) -> bool {
    let reads = ["GET ", "QUERY", "read", ".Describe", ".List"];
    !reads.iter().any(|word| call.contains(word))
}

pub async fn is_as_printed(bench: &Bench<'_>) -> Outcome {
    bench.fresh().await;
    let (subject, record) = (bench.subject, bench.subject.record());
    let all = inspectors(&record, subject.provider());
    let inspector = all.get(&record.provider).unwrap();
    let standbys = [("us".parse().unwrap(), bench.rrset(&[subject.values()[1]]))];
    // The first check fetches tokens and ids.
    check_in_full(&inspector, &record, &standbys).await.unwrap();
    subject.take_calls();

    inspector.read(&record).await.unwrap();
    let read = subject.take_calls().len();
    check_in_full(&inspector, &record, &standbys).await.unwrap();
    let full = subject.take_calls();
    let rights = &full[read..];
    let refused = rights.iter().filter(|it| is_write(it)).count();

    // The records, the checks of a day, and those of them that are full.
    let days = match refused {
        0 => [(1, 1_440, 1_440), (100, 1_440, 1_440)],
        _ => [(1, 1_440, 96), (100, 1_600, 400)],
    };
    for (records, checks, in_full) in days {
        let calls = NODES * (checks * read + in_full * rights.len());
        let failed = NODES * in_full * refused;
        println!(
            "TABLE: {}, checks of {records} records: {calls} calls a day, {failed} failed writes",
            subject.name()
        );
        // Quorate sees the runs of a program, and not the calls that it makes.
        let seen = if inspector.kind() == "exec" {
            calls / read
        } else {
            calls
        };
        let printed = all.check_cost(&record.provider, &vec![&record; records], NODES);
        let printed = printed.unwrap().detail;
        let counted = format!("about {seen} calls a day from all nodes, of which {failed} are");
        assert!(
            printed.starts_with(&counted),
            "{printed}; but a read takes {read} of {full:?}"
        );
    }
    Outcome::Ok
}

/// The read passes, and the write that must fail gets an error of the server.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_of_rights_without_a_conclusive_answer_is_no_pass() {
    let subject = super::cloudflare::subject().await.unwrap();
    let record = subject.record();
    for trouble in [Trouble::ServerError { applied: false }, Trouble::TooMany] {
        let provider = subject.arm(Operation::Write, trouble).await.unwrap();
        let inspector = inspectors(&record, provider).get(&record.provider).unwrap();
        let failure = check_in_full(&inspector, &record, &[]).await.unwrap_err();
        assert_eq!(failure.cause, Cause::NoAnswer, "{failure:?}");
    }
}
