//! Do the web servers of a region forward their visitors? They answer that at a path of their own, which takes the same hop.

use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, stream};

use crate::Checker;
use crate::site::http;
use crate::standby::visitor_names;
use quorate_probe::{ForwardingMarks, Visit};
use quorate_rules::{Check, HttpCheck, Probe, Region, Service, Target, Tls};

const PATH: &str = "/.well-known/quorate-forwarding";
const HTTPS_PORT: u16 = 443;
/// A web server gives the hop 2 s, and then says so.
const TIMEOUT: Duration = Duration::from_secs(3);
const HOPS_AT_ONCE: usize = 8;

/// What became of a request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum HopResult {
    Works,
    /// The other server does not know the sender's address, or lacks the configuration.
    Distrusted,
    /// The other server has answered with this status.
    Fails(u16),
    Unreachable,
    /// The server has no fresh answer of a node.
    NoAnswer,
    UnknownName,
    UnknownAddress,
    /// It could forward, and has no reason to.
    Stays,
    /// The server lacks the configuration.
    Absent,
    /// It did not answer, for this reason.
    Silent(String),
}

impl HopResult {
    /// Whether a visitor would be served by the other server.
    pub fn serves(&self) -> bool {
        matches!(self, Self::Works | Self::Distrusted)
    }

    /// Whether anything shows that somebody has set forwarding up.
    pub fn is_set_up(&self) -> bool {
        !matches!(self, Self::Absent | Self::Silent(_))
    }

    fn of(visit: Visit) -> Self {
        let Some(ForwardingMarks {
            status,
            is_forwarded,
            state,
        }) = visit.marks
        else {
            return Self::Silent(visit.failure);
        };
        match (is_forwarded, state.as_deref()) {
            (true, Some("peer")) => Self::Works,
            (true, _) if status.is_server_error() => Self::Fails(status.as_u16()),
            (true, _) => Self::Distrusted,
            (false, Some("unreachable")) => Self::Unreachable,
            (false, Some("no-answer")) => Self::NoAnswer,
            (false, Some("unknown-name")) => Self::UnknownName,
            (false, Some("unknown-address")) => Self::UnknownAddress,
            (false, Some(_)) => Self::Stays,
            (false, None) => Self::Absent,
        }
    }
}

/// A request for one name at one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hop {
    pub name: String,
    pub from: IpAddr,
    /// `None`: where the decision in effect sends it.
    pub to: Option<IpAddr>,
}

impl Hop {
    /// One for each name of the service, because each can have its own part of the web server's configuration.
    pub fn for_each_name(service: &Service, from: IpAddr, to: Option<IpAddr>) -> Vec<Self> {
        let hop = |name| Self { name, from, to };
        visitor_names(service).into_iter().map(hop).collect()
    }

    /// From each server of one region to each of another.
    pub fn between(service: &Service, from: &Region, to: &Region) -> Vec<Self> {
        let mut hops = vec![];
        for sender in from.addresses() {
            let is_alike = |other: &IpAddr| other.is_ipv4() == sender.is_ipv4();
            let has_alike = to.addresses().any(|other| is_alike(&other));
            for receiver in to.addresses().filter(|other| is_alike(other) || !has_alike) {
                hops.extend(Self::for_each_name(service, sender, Some(receiver)));
            }
        }
        hops
    }

    /// The requests that may reach the web server: that of an HTTPS probe, or else port 443 and that of a plain probe.
    fn requests(&self, service: &Service) -> Vec<HttpCheck> {
        let regions = service.regions.iter();
        let own = regions.filter(|region| region.has_address(self.from));
        let probes: Vec<_> = own
            .flat_map(|region| &region.probes)
            .filter_map(http)
            .collect();
        let request = |port: u16, tls: Option<Tls>| {
            let target = Target {
                host: self.from.to_string(),
                port,
            };
            let query = self.to.map(|to| format!("&to={to}")).unwrap_or_default();
            let tls = tls.map(|tls| Tls {
                server_name: self.name.clone(),
                ..tls
            });
            HttpCheck {
                tls,
                host: Some(self.name.clone()),
                ..HttpCheck::get(target, &format!("{PATH}?service={}{query}", service.name))
            }
        };

        if let Some(secure) = probes.iter().find(|probe| probe.tls.is_some()) {
            return vec![request(secure.target.port, secure.tls.clone())];
        }
        let public = Tls {
            server_name: String::new(),
            insecure: false,
            min_validity: Duration::ZERO,
            ca: None,
            client_certificate: None,
        };
        let plain = probes.first().map(|probe| request(probe.target.port, None));
        [request(HTTPS_PORT, Some(public))]
            .into_iter()
            .chain(plain)
            .collect()
    }
}

impl Checker {
    pub async fn try_hop(&self, service: &Service, hop: &Hop) -> HopResult {
        let visits = hop.requests(service).into_iter().map(async |request| {
            let probe = Probe::new(TIMEOUT * 2, TIMEOUT, Check::Http(request));
            HopResult::of(Box::pin(self.prober.visit(&probe)).await)
        });
        let best = join_all(visits).await.into_iter().min();
        best.unwrap_or(HopResult::Absent)
    }

    pub async fn try_hops(&self, service: &Service, hops: Vec<Hop>) -> Vec<(Hop, HopResult)> {
        let mut trials = vec![];
        for hop in hops {
            trials.push(async move {
                let result = self.try_hop(service, &hop).await;
                (hop, result)
            });
        }
        stream::iter(trials).buffered(HOPS_AT_ONCE).collect().await
    }
}
