//! Filters, and the log of a whole process with readers that are slow or absent. Such a test runs itself again as that process.

use std::io::{BufRead, BufReader, Read};
use std::process::{self, Command, Stdio};
use std::time::Instant;

use super::*;

const CHILD: &str = "QUORATE_TEST_LOGGING_CHILD";
/// More than the queue and a pipe hold together.
const FLOOD: usize = 2 * QUEUED_LINES;

/// In the child, runs `work` with a log in the background, and exits. In the test, returns the command that starts the child.
fn logging_process(work: impl FnOnce()) -> Command {
    if std::env::var_os(CHILD).is_some() {
        init(&LogSection::default()).unwrap();
        let log = write_in_background();
        work();
        drop(log);
        process::exit(0);
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args([thread::current().name().unwrap(), "--exact", "--nocapture"])
        .env(CHILD, "1")
        .env_remove(ENVIRONMENT);
    command
}

fn log_lines(count: usize) {
    for number in 1..=count {
        info!("line {number}");
    }
}

#[test]
fn the_last_lines_are_written_at_exit() {
    let output = logging_process(|| log_lines(1000)).output().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    assert_eq!(log.matches(": line ").count(), 1000);
}

#[test]
fn a_journal_that_reads_nothing_stops_neither_the_work_nor_the_exit() {
    let mut command = logging_process(|| log_lines(FLOOD));
    let (_unread, journal) = io::pipe().unwrap();
    command.stdout(journal.try_clone().unwrap()).stderr(journal);
    let mut child = command.spawn().unwrap();

    let deadline = Instant::now() + Duration::from_mins(1);
    while child.try_wait().unwrap().is_none() && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(20));
    }
    child.kill().unwrap();
    assert!(child.wait().unwrap().success());
}

#[test]
fn a_late_reader_learns_how_many_lines_are_lost() {
    let mut command = logging_process(|| {
        log_lines(FLOOD);
        println!("flooded");
        io::stdin().read_to_end(&mut vec![]).unwrap();
    });
    command.stdin(Stdio::piped());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut said = BufReader::new(child.stdout.take().unwrap()).lines();
    assert!(said.any(|line| line.unwrap().ends_with("flooded")));

    let mut written = 0;
    let mut log = BufReader::new(child.stderr.take().unwrap()).lines();
    let warning = loop {
        match log.next().unwrap().unwrap() {
            line if line.contains("log lines are lost") => break line,
            line => written += usize::from(line.contains(": line ")),
        }
    };
    let count = format!("dropped={}", FLOOD - written);
    assert!(warning.ends_with(&count), "{warning}");
    assert!(child.wait().unwrap().success());
}

#[test]
fn a_module_has_its_released_name_in_every_crate() {
    for (target, name) in [
        ("quorate_raft", "quorate::raft"),
        ("quorate_providers::ovh", "quorate::providers::ovh"),
        ("quorate_base::runtime", "quorate::runtime"),
        ("quorate_stored::recording", "quorate::recording"),
        ("quorate::node::reporter", "quorate::node::reporter"),
        ("openraft::core", "openraft::core"),
    ] {
        assert_eq!(public_name(target), name);
    }
}

#[test]
fn the_environment_wins_and_is_checked() {
    let directives =
        |environment, level| filter(environment, level).map(|filter| filter.to_string());
    assert_eq!(
        directives(None, Level::INFO).unwrap(),
        "openraft::core::heartbeat=off,openraft::raft=off,openraft=error,quorate=info,warn"
    );
    assert_eq!(
        directives(Some(" "), Level::DEBUG).unwrap(),
        "openraft::core::heartbeat=off,openraft::raft=off,openraft=error,quorate=debug,warn"
    );
    assert_eq!(
        directives(Some("quorate=trace"), Level::INFO).unwrap(),
        "quorate=trace"
    );
    assert!(directives(Some("quorate=loud"), Level::INFO).is_err());
}
