//! Destroys the connections of clients. A dropped packet is only delayed, so an old answer would arrive when the port opens again.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};

use super::rules::Rules;
use super::tool;
use quorate_rules::join;

/// Orphans have these states too: the server has closed them, and the kernel still sends their data.
const STATES: [&str; 4] = ["state", "connected", "exclude", "time-wait"];
const PEERS_AT_ONCE: usize = 100;

#[derive(Debug, PartialEq, Eq)]
struct Socket {
    local: IpAddr,
    peer: IpAddr,
    /// Whether the kernel will send its data again. Before Linux 6.1.132, a destroyed orphan stays for good, without data or timer.
    has_unsent: bool,
}

impl Socket {
    fn parse(line: &str) -> Option<Self> {
        let address = |text: &str| {
            let (host, _) = text.rsplit_once(':')?;
            let ip: IpAddr = host
                .split('%')
                .next()?
                .trim_matches(['[', ']'])
                .parse()
                .ok()?;
            Some(ip.to_canonical())
        };
        let [_, _, unsent, local, peer, ..] = line.split_whitespace().collect::<Vec<_>>()[..]
        else {
            return None;
        };
        Some(Self {
            local: address(local)?,
            peer: address(peer)?,
            has_unsent: unsent != "0" && line.contains(" timer:("),
        })
    }
}

pub async fn destroy(rules: &Rules) -> Result<()> {
    let peers: BTreeSet<_> = of_clients(rules)
        .await?
        .iter()
        .map(|socket| socket.peer)
        .collect();
    if peers.is_empty() {
        return Ok(());
    }
    let conditions: Vec<_> = peers.iter().map(|peer| format!("dst [{peer}]")).collect();
    for some in conditions.chunks(PEERS_AT_ONCE) {
        ss(rules, "-KtnH", &format!("and ( {} )", some.join(" or "))).await?;
    }

    // A kernel that cannot destroy sockets resets them when they send again.
    let has_old_answers = of_clients(rules)
        .await?
        .iter()
        .any(|socket| socket.has_unsent);
    ensure!(
        !has_old_answers,
        "connections with unsent answers have outlasted `ss --kill`"
    );
    Ok(())
}

/// Whether a server listens on a guarded port. In doubt, one does.
pub async fn has_listener(rules: &Rules) -> bool {
    let listing = tool::run("ss", &["-tlnH", &of_ports(rules)]).await;
    !listing.is_ok_and(|listing| listing.trim().is_empty())
}

async fn of_clients(rules: &Rules) -> Result<Vec<Socket>> {
    let listing = ss(rules, "-tnHo", "").await?;
    let sockets: Option<Vec<_>> = listing.lines().map(Socket::parse).collect();
    let mut sockets = sockets.context("the output of ss cannot be read")?;
    sockets.retain(|socket| !rules.is_exempt(socket.local, socket.peer));
    Ok(sockets)
}

fn of_ports(rules: &Rules) -> String {
    let each = rules.ports().iter().map(|port| format!("sport = :{port}"));
    format!("( {} )", join(each, " or "))
}

async fn ss(rules: &Rules, options: &str, condition: &str) -> Result<String> {
    let filter = format!("{} {condition}", of_ports(rules));
    tool::run("ss", &[&[options][..], &STATES, &[filter.trim()]].concat()).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_an_address_is_read() {
        for (line, peer, has_unsent) in [
            (
                "ESTAB 0 0 192.0.2.1:5432 192.0.2.7:40000",
                "192.0.2.7",
                false,
            ),
            (
                "FIN-WAIT-1 0 19 [::ffff:192.0.2.1]:5432 [::ffff:192.0.2.7]:40000 timer:(on,2.504ms,4)",
                "192.0.2.7",
                true,
            ),
            (
                "FIN-WAIT-1 0 19 192.0.2.1:5432 192.0.2.7:40000",
                "192.0.2.7",
                false,
            ),
            (
                "ESTAB 3 0 [fe80::1]%eth0:5432 [fe80::7]:40000",
                "fe80::7",
                false,
            ),
        ] {
            let socket = Socket::parse(line).unwrap();
            assert_eq!(socket.peer.to_string(), peer);
            assert_eq!(socket.has_unsent, has_unsent);
        }
    }
}
