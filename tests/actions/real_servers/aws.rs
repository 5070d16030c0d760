//! RDS and Auto Scaling, as moto plays them. `aws_states.py` has the states that moto lacks.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use quorate::rules::RuleOutcome::{Fail, Pass};

use super::{output, run_cases, shell};
use crate::actions::{EXAMPLES, back, check, expect, gate, parse, run, snippet};
use crate::common::cluster::write_secret;
use crate::common::daemon::{Daemon, http_status};
use crate::common::{python, servers::vacant};

/// moto goes on naming the source of a replica that it has promoted. RDS names one only for a replica.
/// moto also lacks the status of the replication.
const MOTO: &str = r#"
from moto import server
from moto.rds.models import DBInstance
DBInstance.read_replica_source_db_instance_identifier = property(lambda it: it.source_db_instance_identifier if it.is_replica else None)
DBInstance.status_infos = property(lambda it: [dict(StatusType="read replication", Normal=True, Status="replicating")] if it.is_replica else None)
server.main()"#;

const PACKAGES: [&str; 4] = [
    "moto==5.2.1",
    "awscli==1.45.11",
    "flask==3.1.3",
    "flask-cors==6.0.5",
];

#[test]
#[ignore = "tier: release"]
fn only_a_replica_that_replicates_and_instances_that_serve_pass() {
    if let Some(bin) = python::environment(&PACKAGES) {
        run_cases("aws_states.py", &bin);
    }
}

#[tokio::test]
#[ignore = "tier: release"]
async fn a_replica_is_promoted_and_a_group_only_grows() {
    let Some(bin) = python::environment(&PACKAGES) else {
        return;
    };
    let home = tempfile::tempdir().unwrap();
    let dir = home.path();
    let address = vacant();
    // For RDS in us-east-1, the CLI ignores `AWS_ENDPOINT_URL`. It obeys the option, and the proxy keeps any other call on this machine.
    let wrapper = format!(
        "#!/bin/sh\nexec {}/aws --endpoint-url http://{address} \"$@\"",
        bin.display()
    );
    fs::write(dir.join("aws"), wrapper).unwrap();
    fs::set_permissions(dir.join("aws"), fs::Permissions::from_mode(0o700)).unwrap();
    let settings = [
        ("HTTPS_PROXY", format!("http://{address}")),
        ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
        ("STATE_DIRECTORY", dir.display().to_string()),
        ("HOME", dir.display().to_string()),
        ("PATH", format!("{}:{}", dir.display(), bin.display())),
    ];
    let command = |script: &str| {
        let mut command = shell(dir, &bin, script);
        command.envs(settings.clone()).envs([
            ("AWS_ACCESS_KEY_ID", "testing"),
            ("AWS_SECRET_ACCESS_KEY", "testing"),
            ("AWS_DEFAULT_REGION", "us-east-1"),
        ]);
        command
    };
    let script = format!("exec python -c '{MOTO}' -H 127.0.0.1 -p {}", address.port());
    let mut moto = Daemon::spawn(&mut command(&script), &dir.join("moto.log"));
    moto.await_answer(|| http_status(address, "GET /moto-api/") == Some(200));
    let aws = |arguments: &str| output(command(&format!("aws --output text {arguments}")));

    write_secret(&dir.join("aws-access-key-id"), "testing");
    write_secret(&dir.join("aws-secret-access-key"), "testing");
    let load = |name| {
        let mut text = snippet(name, "In node.toml:")
            .replace("/usr/local/lib/quorate", EXAMPLES)
            .replace("/etc/quorate", dir.to_str().unwrap());
        for (name, value) in &settings {
            text += &format!("\nenvironment.{name} = '{value}'");
        }
        parse(&text).unwrap()
    };

    let actions = load("rds");
    let primary = aws(
        "rds create-db-instance --region eu-west-1 --db-instance-identifier app-west --engine postgres --db-instance-class db.t3.micro \
         --query DBInstance.DBInstanceArn",
    );
    aws(&format!(
        "rds create-db-instance-read-replica --db-instance-identifier app-east --source-db-instance-identifier {primary}"
    ));
    expect(&actions, check("rds"), Pass).await;
    expect(&actions, gate("rds"), Pass).await;
    for _ in 0..2 {
        assert_eq!(
            expect(&actions, run("rds"), Pass).await,
            "us-east-1/app-east is a primary"
        );
    }
    expect(&actions, gate("rds"), Fail).await;
    assert_eq!(
        expect(&actions, back(gate("rds")), Fail).await,
        "eu-west-1/app-west is no replica of us-east-1/app-east"
    );

    let actions = load("auto-scaling");
    assert_eq!(
        expect(&actions, check("auto-scaling"), Fail).await,
        "us-east-1 has no group app"
    );
    aws(
        "autoscaling create-launch-configuration --launch-configuration-name app --image-id ami-12c6146b --instance-type t3.micro",
    );
    let group = |verb: &str, more: &str| {
        aws(&format!(
            "autoscaling {verb}-auto-scaling-group --auto-scaling-group-name app {more}"
        ))
    };
    let sizes = || {
        aws(
            "autoscaling describe-auto-scaling-groups --query 'AutoScalingGroups[0].[MinSize, DesiredCapacity]'",
        )
    };
    group(
        "create",
        "--launch-configuration-name app --min-size 1 --max-size 3 --availability-zones us-east-1a",
    );
    expect(&actions, check("auto-scaling"), Fail).await;
    group("update", "--max-size 9");
    expect(&actions, check("auto-scaling"), Pass).await;
    assert_eq!(sizes(), "1\t1");
    for (minimum, desired, after) in [(1, 1, "4\t4"), (1, 7, "4\t7"), (5, 6, "5\t6")] {
        group(
            "update",
            &format!("--min-size {minimum} --desired-capacity {desired}"),
        );
        expect(&actions, run("auto-scaling"), Pass).await;
        assert_eq!(sizes(), after);
    }
}
