//! The oldest and the newest servers and Pythons that the registries have, and those that are too old.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::programs::run_cases_with;
use crate::common::conda;
use crate::common::databases::Kind;
use crate::common::dns_server::available;

/// Together they have switches, outages and rejoins under each fence.
const CASES: [(&str, &str); 6] = [
    ("agents", "port"),
    ("rejoins", "port"),
    ("half_alive", "port"),
    ("standbys", "port"),
    ("other_systems", "port"),
    ("other_systems", "commit"),
];

fn python(version: &str) -> Option<PathBuf> {
    Some(conda::program_of("python", "python3", version)?.join("python3"))
}

fn with_postgresql(python: &Path, version: &str) -> Option<Command> {
    let mut command = Command::new(python);
    command.env(
        "POSTGRESQL_PROGRAMS",
        conda::program("postgresql", version)?,
    );
    Some(command)
}

fn play_postgresql(server: &str, python_version: &str) -> Option<()> {
    let python = python(python_version)?;
    for (script, fence) in CASES {
        let mut command = with_postgresql(&python, server)?;
        run_cases_with(&mut command, script, Kind::PostgreSql, fence);
    }
    Some(())
}

/// conda-forge has no server of `MariaDB`, so it runs in a release of Debian, with that one's Python.
fn play_mariadb(release: &str) {
    if !available("mmdebstrap", "mmdebstrap") {
        return;
    }
    let debian = tempfile::tempdir().unwrap();
    let output = Command::new("mmdebstrap")
        .args([
            "--quiet",
            "--variant=essential",
            "--include=mariadb-server,python3",
            release,
        ])
        .arg(debian.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");

    let enter = r#"for place in /proc /dev "$2"; do mkdir -p "$1$place"; mount --rbind "$place" "$1$place"; done
        exec chroot "$1" env -i PATH=/usr/bin:/bin:/usr/sbin python3 "${@:3}""#;
    for (script, fence) in CASES {
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "bash", "-euc", enter, "bash"])
            .arg(debian.path())
            .arg(env!("CARGO_MANIFEST_DIR"));
        run_cases_with(&mut command, script, Kind::MariaDb, fence);
    }
}

#[test]
#[ignore = "tier: release"]
fn postgresql_14_switches_with_python_3_9() {
    play_postgresql("14.23", "3.9.23");
}

#[test]
#[ignore = "tier: release"]
fn postgresql_18_switches_with_python_3_15() {
    play_postgresql("18.6", "3.15.1");
}

#[test]
#[ignore = "tier: release"]
fn mariadb_10_5_switches_with_python_3_9() {
    play_mariadb("bullseye");
}

#[test]
#[ignore = "tier: release"]
fn mariadb_11_8_switches_with_python_3_13() {
    play_mariadb("trixie");
}

#[test]
#[ignore = "tier: release"]
fn postgresql_13_and_python_3_8_are_refused_by_name() {
    let Some(old_python) = python("3.8.20") else {
        return;
    };
    for program in ["postgresql", "mariadb", "patroni"] {
        let program = format!("{}/deploy/actions/{program}", env!("CARGO_MANIFEST_DIR"));
        let mut command = Command::new(&old_python);
        let output = command.args(["-B", &program, "alive"]).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains("needs Python 3.9 or later"), "{said}");
        assert_eq!(output.status.code(), Some(70));
    }
    if let Some(mut command) = with_postgresql(Path::new("/usr/bin/python3"), "13.23") {
        run_cases_with(&mut command, "too_old", Kind::PostgreSql, "port");
    }
}
