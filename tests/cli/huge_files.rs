//! No command reads a huge or endless file to its end.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use crate::cli::fake::Pki;
use crate::cli::saved_files::{node_file, quorated};
use crate::cli::{quoratectl, said};

#[tokio::test]
async fn zeros_are_refused_by_every_reader() {
    let pki = Pki::new("test");
    let sparse = tempfile::NamedTempFile::new().unwrap();
    sparse.as_file().set_len(20 << 30).unwrap();
    for zeros in [sparse.path().to_str().unwrap(), "/dev/zero"] {
        let secret = format!("[notify.chat]\ntype = 'slack'\nurl_file = '{zeros}'");
        fs::write(pki.file("node.toml"), node_file(&pki, &secret)).unwrap();
        for (line, code, causes) in [
            ("history replay ZEROS", 8, "no record"),
            ("history replay /dev/urandom", 8, "no record"),
            ("history replay x --policy ZEROS", 2, "longer than"),
            ("history replay x --outages ZEROS", 2, "longer than"),
            ("history verify ZEROS", 2, "longer than|a device"),
            ("backup --check ZEROS", 2, "longer than|a device"),
            (
                "restore ZEROS --node-config node.toml",
                2,
                "longer than|a device",
            ),
            ("service check ZEROS", 2, "longer than"),
            ("--config ZEROS status", 2, "longer than"),
            (
                "--node 127.0.0.1:9 --ca ZEROS --cert ZEROS --key ZEROS status",
                2,
                "longer than",
            ),
            ("quorated check-config -c ZEROS", 1, "longer than"),
            (
                "quorated check-config -c node.toml",
                1,
                "longer than|not a file",
            ),
        ] {
            let line = line.replace("ZEROS", zeros);
            let words: Vec<_> = line.split(' ').collect();
            let mut command = match words[0] {
                "quorated" => Command::from(quorated(&words[1..])),
                _ => quoratectl(&words),
            };
            let output = command
                .current_dir(pki.file(""))
                .kill_on_drop(true)
                .output();
            let said = said(
                &timeout(Duration::from_secs(30), output)
                    .await
                    .expect(&line)
                    .unwrap(),
            );
            let has_cause = causes.split('|').any(|cause| said.err.contains(cause));
            assert!(said.code == code && has_cause, "{line}: {said:?}");
        }
    }
}

#[test]
fn a_file_of_another_kind_is_refused_by_its_first_bytes() {
    let dir = tempfile::tempdir().unwrap();
    fs::File::create(dir.path().join("zeros"))
        .unwrap()
        .set_len(400 << 20)
        .unwrap();
    fs::write(
        dir.path().join("json"),
        format!("[{}0]", r#"{"a":1},"#.repeat(1 << 20)),
    )
    .unwrap();
    for (line, cause) in [
        ("history verify json", "not an export of evidence"),
        ("history verify zeros", "not an export of evidence"),
        ("backup --check zeros", "not a backup"),
    ] {
        let output = std::process::Command::new("prlimit")
            .args([
                "--data=300000000",
                "--cpu=2",
                crate::common::programs::quoratectl(),
            ])
            .args(line.split(' '))
            .current_dir(&dir)
            .env("XDG_CONFIG_HOME", "/nonexistent")
            .output();
        said(&output.unwrap()).ends(8).complains(cause);
    }
}

#[test]
fn a_replay_refuses_a_pipe_because_it_reads_twice() {
    let mut command = quoratectl(&["history", "replay", "/dev/stdin"]).into_std();
    said(&command.stdin(Stdio::piped()).output().unwrap())
        .ends(2)
        .complains("save it to a file");
}
