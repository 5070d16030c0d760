//! Today's programs have every command, flag, exit code and JSON key of the last release.

use std::path::Path;
use std::process::Command;

use super::facts::Facts;
use super::read_fixture;
use crate::common::dns_server::available;
use crate::common::seat::Seat;
use crate::released::LAST_RELEASE;

/// In a fixture by timing: a switch began before the one before it was observed.
const BY_CHANCE: &str =
    "$ quoratectl switch list wide -o json\nout.switches[].status = \"superseded\"";

/// The schema of 0.4.0 marks these keys of `[policy]` as deprecated.
const REMOVED_KEYS: &str = "$ quoratectl service schema -o json
describes budget
describes budget_window
describes cooldown
describes dwell";

/// 0.4.0 refuses a deploy beside a shorter freeze of somebody else. From cluster version 3 on, the deploy runs.
const REFUSED_DEPLOY: &str =
    "$ quoratectl freeze deployed --reason deploy --for 15m --cert job/pipeline-deploy.crt \
--key job/pipeline-deploy.key -o json -- /bin/true  # another freeze ends sooner
err.error.attempts: list
err.error.exit_code = 3
err.error.hint: null
err.error.leader: null
err.error.message: string
err.error.reason = \"FROZEN_BY_OTHER\"
err.error.violations: list
exit 3
$ quoratectl history audit deployed -o json  # with deploys
out.entries[].outcome = \"unchanged\"";

/// 0.4.0 doubts the name of a certificate that was issued into another directory. The CA now knows it.
const DOUBTED_NAME: &str =
    "$ quoratectl pki revoke --person bob --reason test -o json\nerr.warnings[]: string";

/// 0.4.0 prints a preview before it refuses an unknown provider. Now the preview is refused, with the same error.
const PREVIEW_OF_REFUSED_FILE: &str =
    "$ quoratectl service apply stranger.toml -o json  # its provider is unknown
out.applied = false
out.changes[].confirm: boolean
out.changes[].detail: string
out.changes[].hint: string
out.changes[].new: null
out.changes[].old: null
out.changes[].record: string
out.changes[].subject = \"probe\"
out.changes[].subject = \"record\"
out.changes[].unread: boolean
out.effect: string
out.failover_time.detail: string
out.failover_time.detection_ms: integer
out.failover_time.publication_ms: null
out.failover_time.ttl_ms: integer
out.file: string
out.result = \"created\"
out.service: string
out.settings: list
out.warnings[]: string";

/// What `capture.py` observes when today's programs get the command lines of the last release. `None` if it cannot run here.
fn observe(mode: &str) -> Option<Facts> {
    if !available("python3", "python3-venv") || !available("setpriv", "util-linux") {
        return None;
    }
    let _seat = (mode == "session").then(Seat::take);
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/cli/capture.py");
    let programs = crate::common::programs::directory();
    let output = Command::new("python3")
        .arg(script)
        .args([mode, LAST_RELEASE])
        .arg(programs)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Some(Facts::parse(&String::from_utf8(output.stdout).unwrap()))
}

fn released(mode: &str) -> Facts {
    let facts = Facts::parse(&read_fixture(LAST_RELEASE, &format!("{mode}.txt")));
    assert!(
        facts.commands().len() > 40,
        "the fixture has only {:?}",
        facts.commands()
    );
    facts
}

fn assert_kept(mode: &str, promised: &Facts) {
    let Some(today) = observe(mode) else { return };
    let broken = promised.missing_in(&today);
    assert!(
        broken.is_empty(),
        "programs that were written against {LAST_RELEASE} rely on this:\n{broken}"
    );
}

#[test]
fn commands_and_flags_of_the_last_release_are_accepted() {
    let commands = released("commands");
    // 0.4.0 answered `--version` after a command of quoratectl only with the warning that this is outdated.
    let outdated: String = commands
        .commands()
        .into_iter()
        .filter(|command| command.starts_with("quoratectl "))
        .flat_map(|command| ["$ ", command, "\nanswers --version\n"])
        .collect();
    assert_kept("commands", &commands.without(&Facts::parse(&outdated)));
}

#[test]
#[ignore = "tier: changed"]
fn exit_codes_and_json_of_the_last_release_are_kept() {
    let promised = released("session")
        .without(&Facts::parse(BY_CHANCE))
        .without(&Facts::parse(REMOVED_KEYS))
        .without(&Facts::parse(REFUSED_DEPLOY))
        .without(&Facts::parse(DOUBTED_NAME))
        .without(&Facts::parse(PREVIEW_OF_REFUSED_FILE));
    assert_kept("session", &promised);
}

#[test]
fn the_session_has_each_command() {
    let (commands, session) = (released("commands"), released("session"));
    let lines = session.commands();
    let mut untyped = commands.commands();
    untyped.retain(|command| {
        !lines
            .iter()
            .any(|line| line.starts_with(&format!("{command} ")))
    });
    assert!(untyped.is_empty(), "{untyped:?}");
}
