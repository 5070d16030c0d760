//! Input past a stated limit is refused, while the command and the node have a cap on memory, and the command one on processor time.

use std::fs;
use std::process::{Command, Stdio};

use crate::cluster::stage::{POLICY, Regions, with_defaults};
use crate::common::cluster::{Cluster, Place, ZONE, rfc2136};
use crate::common::dns_server::DnsServer;
use crate::common::programs;

/// That of the node's unit.
const MEMORY_CAP: &str = "--data=536870912";

/// The exit code and all output of a capped command.
fn capped(cluster: &Cluster, seconds: u32, line: &str) -> (i32, String) {
    let node = cluster.nodes[0].grpc.to_string();
    let output = Command::new("prlimit")
        .args([MEMORY_CAP, &format!("--cpu={seconds}")])
        .arg(programs::quoratectl())
        .args(cluster.admin.connection(&node))
        .args(line.split(' '))
        .current_dir(cluster.dir())
        .env("XDG_CONFIG_HOME", "/nonexistent")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = [output.stdout, output.stderr].concat();
    let code = output.status.code().unwrap_or(-1);
    (code, String::from_utf8_lossy(&text).into_owned())
}

#[track_caller]
fn expect_refusal(cluster: &Cluster, seconds: u32, line: &str, cause: &str) {
    let (code, text) = capped(cluster, seconds, line);
    assert!(code > 0 && text.contains(cause), "{line}: {code} {text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn each_limit_refuses_within_a_cap_and_the_node_goes_on() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::single(Place::local(rfc2136(server.address(), server.address())));
    let pid = cluster.nodes[0].pid().unwrap().to_string();
    let mut cap = Command::new("prlimit");
    assert!(
        cap.args(["--pid", &pid, MEMORY_CAP])
            .status()
            .unwrap()
            .success()
    );
    let app = regions.service(POLICY);
    cluster.apply(&app);

    let padding = |bytes: usize| format!("#{}\n", "x".repeat(98)).repeat(bytes / 100);
    cluster.file("long.toml", &(app.clone() + &padding(257 << 10)));
    let region = |number| format!("[[region]]\nname = 'r{number}'\n");
    cluster.file("wide.toml", &(0..5_000).map(region).collect::<String>());
    let machine = |number| format!("[machine.m{number}]\nssh = 'm{number}'\n");
    let machines: String = (0..1_000).map(machine).collect();
    cluster.file("cluster.toml", &format!("name = 'prod'\n{machines}"));
    let huge = fs::File::create(cluster.dir().join("huge")).unwrap();
    huge.set_len((512 << 20) + 1).unwrap();
    let long_reason = format!("freeze app --reason {}", "x".repeat(501));
    for (line, cause) in [
        ("service apply long.toml", "longer than 262144 bytes"),
        ("service apply wide.toml", "16"),
        ("cluster apply cluster.toml --dry-run", "this file has 1000"),
        ("history verify huge", "longer than"),
        ("backup --check huge", "longer than"),
        (&long_reason, "500"),
    ] {
        expect_refusal(&cluster, 3, line, cause);
    }

    // 130 such files fit, and 135 do not.
    fs::create_dir(cluster.dir().join("large")).unwrap();
    let write = |number: usize, bytes: usize| {
        let file = format!("mode = 'observe'\n{}", with_defaults(&regions.service("")));
        let file = file.replace("name = 'app'", &format!("name = 's{number:03}'"));
        cluster.file(
            &format!("large/s{number:03}.toml"),
            &(file + &padding(bytes)),
        );
    };
    (0..135).for_each(|number| write(number, 250_000));
    let apply = "service apply large --yes";
    expect_refusal(&cluster, 120, apply, "more than 32 MiB");
    (130..135).for_each(|number| write(number, 0));
    assert_eq!(capped(&cluster, 120, apply).0, 0);
    let (code, one) = capped(&cluster, 3, "service show s007");
    assert!(code == 0 && one.len() < 260_000, "{code}");

    cluster.serves("west", 1);
}
