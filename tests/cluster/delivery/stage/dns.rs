//! Real DNS servers: a provider that can fail, and a secondary that gets changes only when the test says so.

use std::net::SocketAddr;
use std::time::Duration;

use super::{PATIENCE, Provider, TTL, address_of, region_at};
use crate::cluster::failover::nsupdate;
use crate::common::cluster::{PROVIDER, RECORD, ZONE, rfc2136, until};
use crate::common::dns_fault_proxy::{DnsFaultProxy, Fault};
use crate::common::dns_server::DnsServer;

/// The response code of a server that does not permit an update (RFC 1035 §4.1.1).
const REFUSED: u8 = 5;

/// A BIND. Nodes read and write its record through a proxy, so it answers users also while the provider is down.
pub struct Dns {
    name: &'static str,
    server: DnsServer,
    proxy: DnsFaultProxy,
    secondary: Option<SocketAddr>,
}

impl Dns {
    /// `None` if BIND is missing.
    pub async fn start(name: &'static str) -> Option<Self> {
        let server = DnsServer::bind(ZONE, &["app"])?;
        Some(Self {
            name,
            proxy: DnsFaultProxy::start(server.address()).await,
            server,
            secondary: None,
        })
    }

    /// The providers `main` and `second`.
    pub async fn start_two() -> Option<(Self, Self)> {
        Some((Self::start("main").await?, Self::start("second").await?))
    }

    /// The provider `main`, and its second nameserver.
    pub async fn start_with_secondary() -> Option<(Self, Secondary)> {
        let mut dns = Self::start("main").await?;
        let secondary = Secondary::start()?;
        dns.secondary = Some(secondary.address());
        Some((dns, secondary))
    }

    /// Nothing can be read or written. A write begins with a read, so none is sent.
    pub fn go_down(&self) {
        let fault = Some(Fault::Drop { applied: false });
        self.proxy.fail_all(fault, fault);
    }

    pub fn refuse_writes(&self) {
        self.proxy.fail_all(None, Some(Fault::Rcode(REFUSED)));
    }

    pub fn recover(&self) {
        self.proxy.fail_all(None, None);
    }

    /// Changes the record as a person or Terraform would.
    pub fn set(&self, region: &str) {
        set_record(&self.server, region, TTL);
    }

    /// Adds an address to those of the record.
    pub fn add(&self, address: &str) {
        nsupdate(
            &self.server,
            &format!("update add {RECORD} {TTL} A {address}"),
        );
    }

    /// The regions that `dig` finds.
    pub fn answers(&self) -> Vec<String> {
        answers(&self.server)
    }

    #[track_caller]
    pub fn wait_for(&self, region: &str) {
        self.wait_longer_for(region, PATIENCE);
    }

    #[track_caller]
    pub fn wait_longer_for(&self, region: &str, within: Duration) {
        let what = format!("{} answers {region}", self.name);
        until(&what, within, || {
            if self.answers() == [region] {
                return Some(());
            }
            // Each look starts a process.
            std::thread::sleep(Duration::from_millis(200));
            None
        });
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
}

impl Provider for Dns {
    fn name(&self) -> &str {
        self.name
    }

    fn settings(&self) -> String {
        let primary = self.server.address();
        let settings = rfc2136(self.proxy.address, primary).replace(
            &format!("[provider.{PROVIDER}]"),
            &format!("[provider.{}]", self.name),
        );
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

    pub fn fall_silent(&self) {
        self.0.stand_still();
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
