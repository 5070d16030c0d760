//! Real DNS servers: a provider, and a secondary that gets changes only when the test says so.

use std::net::SocketAddr;

use super::{TTL, address_of, region_at};
use crate::cluster::failover::nsupdate;
use crate::common::cluster::{RECORD, ZONE, rfc2136};
use crate::common::dns_server::DnsServer;

/// A BIND.
pub struct Dns {
    server: DnsServer,
    secondary: Option<SocketAddr>,
}

impl Dns {
    /// `None` if BIND is missing.
    pub fn start() -> Option<Self> {
        let server = DnsServer::bind(ZONE, &["app"])?;
        Some(Self {
            server,
            secondary: None,
        })
    }

    /// The provider `main`, and its second nameserver.
    pub fn start_with_secondary() -> Option<(Self, Secondary)> {
        let mut dns = Self::start()?;
        let secondary = Secondary::start()?;
        dns.secondary = Some(secondary.address());
        Some((dns, secondary))
    }

    /// The regions that `dig` finds.
    pub fn answers(&self) -> Vec<String> {
        answers(&self.server)
    }

    /// Every region that the record has had, in order. BIND's log misses none, however soon the next one came.
    pub fn history(&self) -> Vec<String> {
        let added = format!("adding an RR at '{RECORD}' A ");
        let log = self.server.log();
        let lines = log.lines().filter_map(|line| line.split_once(&added));
        let mut regions: Vec<_> = lines.map(|(_, address)| region_at(address)).collect();
        regions.dedup();
        regions
    }

    /// `[provider.main]` of a node's configuration.
    pub fn settings(&self) -> String {
        let primary = self.server.address();
        let settings = rfc2136(primary, primary);
        match self.secondary {
            Some(secondary) => settings.replace(
                &format!("['{primary}']"),
                &format!("['{primary}', '{secondary}']"),
            ),
            None => settings,
        }
    }
}

/// A nameserver that no node writes to. It answers eu at first.
pub struct Secondary(DnsServer);

impl Secondary {
    /// `None` if BIND is missing.
    pub fn start() -> Option<Self> {
        let secondary = Self(DnsServer::bind(ZONE, &["app"])?);
        secondary.publish("eu", TTL);
        Some(secondary)
    }

    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// The provider's change arrives.
    pub fn publish(&self, region: &str, ttl: u32) {
        set_record(&self.0, region, ttl);
    }

    /// The regions that `dig` finds.
    pub fn answers(&self) -> Vec<String> {
        answers(&self.0)
    }
}

fn set_record(server: &DnsServer, region: &str, ttl: u32) {
    let address = address_of(region);
    nsupdate(
        server,
        &format!("update delete {RECORD} A\nupdate add {RECORD} {ttl} A {address}"),
    );
}

fn answers(server: &DnsServer) -> Vec<String> {
    let addresses = server.dig(RECORD, "A");
    addresses.iter().map(|address| region_at(address)).collect()
}
