//! What forwarding costs nginx while it forwards nobody. A small file over plain, kept connections shows that most.

use std::process::Command;

use super::{Dns, Stage, addresses};
use crate::common::cluster::{Node, ZONE};
use crate::common::forwarding::Front;
use crate::table::Table;

/// The two servers take so many short turns in a round, which spreads the machine's moods over both.
const TURNS: u32 = 3;

fn rate(case: u8, path: &str) -> f64 {
    let (url, host) = (
        format!("http://{}{path}", addresses(case)[0]),
        format!("Host: app.{ZONE}"),
    );
    let output = Command::new("wrk")
        .args(["-t1", "-c32", "-d1s", "-H", &host, &url])
        .output();
    let text = String::from_utf8(output.expect("wrk").stdout).expect("text");
    assert!(!text.contains("Non-2xx"), "{text}");
    let figure = text
        .lines()
        .find_map(|line| line.strip_prefix("Requests/sec:"));
    figure.expect("a rate").trim().parse().expect("a number")
}

pub fn measure(table: &mut Table, rounds: u32) {
    let mut stage = Stage::start(&["app"]);
    let service = stage.service("app", Dns::Bind, 0);
    let _regions = [(0, Front::Nginx), (1, Front::Plain)]
        .map(|(case, front)| stage.regions(case, front, "", &service.1));
    stage.apply(&[service]);

    for nodes in ["the nodes answer", "no node answers"] {
        for _ in crate::each_round("wait", rounds) {
            for (path, what) in [("/static.txt", "a small file"), ("/", "PHP")] {
                let (mut with, mut without) = (0.0, 0.0);
                for _ in 0..TURNS {
                    with += rate(0, path);
                    without += rate(1, path);
                }
                table.add(
                    "nginx's requests with forwarding, in % of those without",
                    &format!("{what}, {nodes}"),
                    100.0 * with / without,
                );
            }
        }
        stage.cluster.nodes.iter_mut().for_each(Node::kill);
    }
}
