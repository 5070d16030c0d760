//! Actions of the node file: programs, HTTP calls, what a node makes of their checks, and the examples.

mod database_probe;
mod file;
mod http;
mod node;
mod programs;
mod real_servers;

use std::time::Duration;

use quorate::actions::Definitions;
use quorate::rules::{ActionAnswer, ActionCall, Epoch, RuleOutcome};

const NODE: &str = "[node]\ncluster = 'prod'\nid = 1\nsite = 'a'\ndata = '/data'\nlisten = '127.0.0.1:7700'\n\
                    [tls]\nca = '/ca'\ncertificate = '/certificate'\nkey = '/key'\n";

/// The actions of a node file that ends with this text, or its mistakes.
fn parse(text: &str) -> Result<Definitions, String> {
    let environment = |name: &str| match name {
        "PASSWORD" => Some("hunter2/\"x".to_owned()),
        "WEST" | "EAST" => Some(format!("Bearer hunter2-{name}")),
        _ => None,
    };
    let parsed = quorate::config::parse(&format!("{NODE}{text}"), &environment);
    parsed
        .map(|(config, _)| config.actions)
        .map_err(|problems| problems.to_string())
}

/// The run of a step from west to east.
fn run(action: &str) -> ActionCall {
    ActionCall {
        action: action.parse().unwrap(),
        is_run: true,
        service: "app".parse().unwrap(),
        phase: "promote",
        step: "database".to_owned(),
        from: "west".parse().unwrap(),
        to: "east".parse().unwrap(),
        epoch: Epoch(7),
        cause: "failover".to_owned(),
        is_planned: false,
        timeout: Duration::from_secs(120),
    }
}

fn check(action: &str) -> ActionCall {
    ActionCall {
        is_run: false,
        ..run(action)
    }
}

fn gate(action: &str) -> ActionCall {
    ActionCall {
        phase: "gate",
        ..check(action)
    }
}

/// The same from east to west.
fn back(call: ActionCall) -> ActionCall {
    ActionCall {
        from: call.to.clone(),
        to: call.from.clone(),
        ..call
    }
}

async fn ask(actions: &Definitions, call: ActionCall) -> ActionAnswer {
    actions.call(&"prod".parse().unwrap(), &call).await
}

/// Returns the detail.
async fn expect(actions: &Definitions, call: ActionCall, outcome: RuleOutcome) -> String {
    let answer = ask(actions, call.clone()).await;
    assert_eq!(answer.outcome, outcome, "{call:?}: {answer:?}");
    answer.detail
}

fn shell_action(name: &str, script: &str) -> String {
    format!("[action.{name}]\nprogram = '/bin/sh'\narguments = ['-c', '''{script} ''']\n")
}

/// Whether the process is gone, or only waits to be reaped.
fn has_ended(pid: &str) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", pid.trim()));
    stat.ok().is_none_or(|stat| stat.contains(") Z "))
}

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/actions/examples");

fn example(name: &str) -> String {
    std::fs::read_to_string(format!("{EXAMPLES}/{name}")).unwrap()
}

/// The indented part of an example's comment that follows this heading.
fn snippet(name: &str, heading: &str) -> String {
    let text = example(name);
    let lines = text.split_once(heading).unwrap().1.lines().skip(1);
    let lines = lines
        .filter(|line| *line != "#")
        .map_while(|line| line.strip_prefix("#   "));
    lines.collect::<Vec<_>>().join("\n")
}
