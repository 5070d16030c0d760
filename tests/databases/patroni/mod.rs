//! Patroni in each region, and Quorate between them.

mod deployment;
mod machine;
mod region;
mod switches;

use std::process::Command;

use crate::common::databases::Kind;
use crate::common::netns::Net;
use crate::common::{conda, python};

const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/databases/patroni");

/// A `PATH` with Patroni and etcd.
fn search_path() -> Option<String> {
    if !Kind::PostgreSql.is_installed() {
        return None;
    }
    let patroni = python::environment(&[
        "patroni==4.1.5",
        "python-etcd==0.4.5",
        "psycopg2-binary==2.9.13",
    ])?;
    let etcd = conda::program("etcd", "3.4.16")?;
    Some(format!(
        "{}:{}:/usr/sbin:/usr/bin:/sbin:/bin",
        patroni.display(),
        etcd.display()
    ))
}

#[test]
#[ignore = "tier: changed"]
fn the_program_refuses_what_is_late_or_would_leave_no_writer() {
    let (Some(search_path), Some(net)) = (search_path(), Net::build(1)) else {
        return;
    };
    let output = Command::new("nsenter")
        .arg(format!("--net=/run/netns/{}", net.space(1)))
        .args(["/usr/bin/python3", &format!("{HERE}/program.py")])
        .env_clear()
        .env("PATH", search_path)
        .output()
        .unwrap();
    println!("{}", String::from_utf8_lossy(&output.stdout));
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
