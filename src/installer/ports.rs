//! Checks that the nodes reach each other, and measures how far apart they are.

use std::time::Duration;

use futures::future::try_join_all;

use super::host::Host;
use super::inventory::Node;
use crate::reach;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_proto::errors::Violation;
use quorate_rules::{human_duration, millis};

/// The shortest `round_trip` that is set, in ms. Below it, disks and busy machines take longer than the network.
const SHORTEST_MS: u64 = 50;
/// The longest that a node accepts, in ms.
const LONGEST_MS: u64 = 5_000;

/// Connects from each machine, and from this one, to every node. Returns the longest round trip between two of them.
pub(super) async fn check(
    machines: &[(&Node, &Host)],
    screen: &mut Screen<'_>,
) -> Result<Duration, Failure> {
    screen.progress("checking the ports from every node")?;
    let addresses: Vec<_> = machines
        .iter()
        .map(|(node, _)| node.address.clone())
        .collect();
    let from_nodes = machines.iter().map(async |(node, host)| {
        let others: Vec<_> = addresses
            .iter()
            .filter(|it| **it != node.address)
            .cloned()
            .collect();
        Ok::<_, Failure>((node.site.as_str(), host.reach(&others).await?))
    });
    let (from_nodes, from_here) = tokio::join!(try_join_all(from_nodes), reach::all(&addresses));
    let mut results = from_nodes?;
    let between_nodes = results.iter().flat_map(|(_, all)| all);
    let longest = between_nodes
        .filter_map(|reached| reached.round_trip.clone().ok())
        .max();
    results.push(("this machine", from_here));

    let mut failure = Failure::new(Exit::Unreachable, "not every node can be reached");
    for (from, all) in &results {
        for reached in all {
            failure
                .more
                .violations
                .extend(reached.round_trip.as_ref().err().map(|why| Violation {
                    field: format!("from {from} to {}", reached.address),
                    description: why.clone(),
                }));
        }
    }
    if failure.more.violations.is_empty() {
        return Ok(longest.unwrap_or_default());
    }
    for (_, host) in machines {
        // A node that cannot start says why only in its log.
        if host.step(&["is_alive"]).await.is_err() {
            failure = host.with_lines(failure, &host.text(&["log"]).await.unwrap_or_default());
        }
    }
    Err(failure.hint("open these TCP ports in the firewalls, or say with --address where a node is reached; then run the command again"))
}

/// Warns of the controls that a node cannot reach. With most of them missing, it would call itself blind.
pub(super) async fn check_controls(
    hosts: &[Host],
    controls: &[String],
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let results = try_join_all(hosts.iter().map(|host| host.reach(controls))).await?;
    for (host, all) in hosts.iter().zip(results) {
        for reached in all {
            if let Err(why) = reached.round_trip {
                let (site, control) = (&host.site, reached.address);
                screen.warn(format!("{site} cannot reach the control {control} ({why}): choose others with --control"));
            }
        }
    }
    Ok(())
}

/// The `round_trip` for sites that are this far apart, in ms: half as much again, for the bad moments.
pub(super) fn setting_for(measured: Duration, screen: &mut Screen<'_>) -> Result<u64, Failure> {
    let setting = setting_ms(measured);
    screen.progress(&format!(
        "the longest round trip takes {}, so `round_trip` is {setting} ms",
        human_duration(measured)
    ))?;
    Ok(setting)
}

fn setting_ms(measured: Duration) -> u64 {
    millis(measured * 3 / 2)
        .next_multiple_of(10)
        .clamp(SHORTEST_MS, LONGEST_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_has_room_above_what_was_measured() {
        let settings = [0, 33, 41, 180, 4_000].map(|ms| setting_ms(Duration::from_millis(ms)));
        assert_eq!(settings, [50, 50, 70, 270, 5_000]);
    }
}
