//! The programs of `deploy/actions` without nodes. The Python scripts beside this file have the cases.

use std::process::Command;

use crate::common::databases::Kind;
use crate::common::dns_server::free_port;

fn run_cases(script: &str, kind: Kind, fence: &str) {
    if !kind.is_installed() {
        return;
    }
    let output = Command::new("/usr/bin/python3")
        .arg("-B")
        .arg(format!(
            "{}/tests/databases/{script}.py",
            env!("CARGO_MANIFEST_DIR")
        ))
        .args([kind.name(), fence])
        .args([(); 3].map(|()| free_port().to_string()))
        .output()
        .unwrap();
    println!("{}", String::from_utf8_lossy(&output.stdout));
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
#[ignore = "slow: tests/run.sh --long runs it"]
fn postgresql_refuses_what_is_late_or_has_no_lease() {
    run_cases("programs", Kind::PostgreSql, "commit");
}

#[test]
fn mariadb_refuses_what_is_late_or_has_no_lease() {
    run_cases("programs", Kind::MariaDb, "commit");
}
