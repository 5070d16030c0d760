//! Whether a provider's health checks have enough nodes to ask about a service without records.

use super::NodeAnswer;
use quorate_providers::Finding;

const SUBJECT: &str = "public-port";

/// Fails unless a majority of the voters listens. Whether the provider reaches them cannot be seen from here.
pub fn finding(answers: &[NodeAnswer]) -> Finding {
    let voters: Vec<_> = answers.iter().filter(|answer| answer.voter).collect();
    let mut listening = vec![];
    for answer in &voters {
        if let Ok(found) = &answer.found
            && let Some(address) = found.public_port
        {
            listening.push(format!("node {} at {address}", answer.node));
        }
    }

    let needed = voters.len() / 2 + 1;
    let mut detail = format!(
        "{} of {} nodes listen for the provider's health checks, {needed} needed",
        listening.len(),
        voters.len()
    );
    if !listening.is_empty() {
        detail += &format!(": {}", listening.join(", "));
    }
    let hint =
        "set `public_http` under [node] in each node.toml, then restart the nodes one by one";
    if listening.len() < needed {
        Finding::fail(SUBJECT, detail, hint)
    } else if listening.len() < voters.len() {
        Finding::unknown(SUBJECT, detail, hint)
    } else {
        Finding::pass(SUBJECT, detail)
    }
}
