//! The protocol of programs.

use std::fs;
use std::time::Duration;

use quorate::actions::Definitions;
use quorate::rules::ActionCall;
use quorate::rules::RuleOutcome::{Fail, Pass, Unknown};
use serde_json::{Value, json};

use super::{ask, check, expect, has_ended, parse, run, shell_action};
use crate::common::{cluster::SOON, eventually};

fn shell(script: &str) -> Definitions {
    parse(&(shell_action("a", script) + "secrets.PW_env = 'PASSWORD'\nenvironment.MODE = 'quick'"))
        .unwrap()
}

#[tokio::test]
async fn a_program_gets_the_question_twice_and_nothing_of_the_node() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let actions = shell(&format!(
        "cat > {}; echo $QUORATE_CALL $QUORATE_KEY $QUORATE_PLANNED $MODE ${{#PW}} $HOME",
        file.path().display()
    ));
    assert_eq!(
        expect(&actions, run("a"), Pass).await,
        "run prod/app/7/database false quick 10"
    );
    assert_eq!(
        serde_json::from_reader::<_, Value>(file).unwrap(),
        json!({
            "call": "run", "cluster": "prod", "service": "app", "phase": "promote", "step": "database", "from": "west", "to": "east",
            "epoch": 7, "cause": "failover", "planned": false, "timeout_ms": 120_000, "key": "prod/app/7/database",
        })
    );
    assert_eq!(
        expect(&actions, run("b"), Unknown).await,
        "the node file has no [action.b]"
    );
}

#[tokio::test]
async fn exit_code_and_output_make_the_answer() {
    for (script, outcome, detail, lag) in [
        ("true", Pass, "exit code 0", None),
        ("echo a; echo b >&2; exit 1", Fail, "a b", None),
        ("echo soon; exit 75", Unknown, "soon", None),
        ("echo odd; exit 2", Unknown, "exit code 2: odd", None),
        ("kill $$", Unknown, "ended by a signal", None),
        (
            r#"echo '{"detail": "fine", "lag_ms": 119.2}'"#,
            Pass,
            "fine",
            Some(120),
        ),
        (r#"echo '{"lag_ms": 0}'"#, Pass, "exit code 0", Some(0)),
        (
            r#"echo '{"lag_ms": 0}'; exit 3"#,
            Unknown,
            "exit code 3",
            None,
        ),
        (
            r#"echo '{"lag_ms": -1}'"#,
            Unknown,
            "`lag_ms` is no number of milliseconds: -1",
            None,
        ),
        (
            "yes",
            Unknown,
            "/bin/sh: the answer is longer than 65536 bytes",
            None,
        ),
    ] {
        let answer = ask(&shell(script), check("a")).await;
        assert_eq!(
            (answer.outcome, answer.detail.as_str(), answer.lag),
            (outcome, detail, lag.map(Duration::from_millis)),
            "{script}"
        );
    }
}

#[tokio::test]
async fn no_part_of_a_secret_is_in_an_answer() {
    for script in [
        "echo $PW >&2",
        "printf %s $PW | base64",
        "echo hunter2%2F%22x",
        r#"printf %s '{"detail": "\u0068unter2/\"x"}'"#,
        r#"printf %s '{"lag_ms": "hunter2/\"x"}'"#,
        // The text is cut within the secret.
        "printf '%0189d%s%0300d' 0 $PW 0",
    ] {
        let actions = shell(script);
        let detail = ask(&actions, run("a")).await.detail;
        assert!(
            detail.contains("[secret]") && !detail.contains("hunt") && detail.len() <= 400,
            "{script}: {detail}"
        );
    }
    assert!(!format!("{:?}", shell("true")).contains("hunter2"));
}

#[tokio::test]
async fn a_run_is_repeated_with_the_time_that_is_left() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().display();
    let actions = shell(&format!(
        "echo $QUORATE_TIMEOUT_MS >> {path}; [ $(wc -l < {path}) = 3 ] || exit 75"
    ));
    expect(&actions, run("a"), Pass).await;
    let times: Vec<u64> = fs::read_to_string(&file)
        .unwrap()
        .lines()
        .map(|line| line.parse().unwrap())
        .collect();
    assert!(
        times.len() == 3 && times.is_sorted_by(|a, b| a > b),
        "{times:?}"
    );
}

#[tokio::test]
async fn the_timeout_kills_the_children_too_and_keeps_the_last_word() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().display();
    let actions = shell(&format!(
        "[ -s {path} ] || {{ echo > {path}; echo 2 of 3; exit 75; }}; sleep 600 & echo $! > {path}; wait"
    ));
    let child = || fs::read_to_string(&file).unwrap().trim().to_owned();
    let timeout = Duration::from_secs(50);
    let let_time_pass = async {
        eventually("the second attempt hangs", SOON, || !child().is_empty()).await;
        tokio::time::pause();
        tokio::time::advance(timeout).await;
        tokio::time::resume();
    };
    let (detail, ()) = tokio::join!(
        expect(
            &actions,
            ActionCall {
                timeout,
                ..run("a")
            },
            Unknown
        ),
        let_time_pass
    );
    assert!(
        detail.starts_with("not done within 50") && detail.ends_with(": 2 of 3"),
        "{detail}"
    );
    eventually("the child has ended", SOON, || has_ended(&child())).await;
}
