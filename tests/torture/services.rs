//! The services under torture, and what the checkers must know about them.
//!
//! | service | regions | providers | faults |
//! |---|---|---|---|
//! | `app` | 3 | RFC 2136, grade A | its active region dies again and again, sometimes the next one too |
//! | `shop` | 2 | OVH, grade C | its active region dies again and again |
//! | `reg` | 2 | RFC 2136 | none: operators switch it, and it serves as the register |
//! | `wide` | 4 | RFC 2136 and OVH | [`incidents`](super::incidents) |
//!
//! The providers of `wide` are its own, so that their long outages excuse no delay of the other services.

use std::fmt::Write as _;
use std::time::Duration;

use quorate::demo::region::Region;
use quorate::providers::CALL_TIMEOUT;

use crate::torture::edn::{Edn, key, map, vector};
use crate::torture::fleet::{CLUSTER, LEASE_MS, SITES};
use crate::torture::witness::ZONE;

/// The interval between two probes of a site.
pub const INTERVAL: Duration = Duration::from_millis(1000);
pub const TIMEOUT: Duration = Duration::from_millis(600);
pub const FALL: u32 = 3;
const TTL: Duration = Duration::from_secs(5);
const RECONCILE: Duration = Duration::from_secs(5);
/// How long a region that came back must stay up at least; 4 times as long at most.
pub const STEADY: Duration = Duration::from_millis(100);
/// The fastest possible detection: all but the first of `fall` intervals, and the timeout of the last probe.
pub const FLOOR: Duration = Duration::from_millis(2 * 1000 + 600);

/// The `max_publication` of a service with a late nameserver.
const MAX_PUBLICATION: Duration = Duration::from_secs(4);
/// How long after a decision a record must be written, or the alarm about a late nameserver be on. Faults do not count.
pub const DEADLINE: Duration = Duration::from_secs(10);
/// The longest pause of the leader between two attempts to write.
const LONGEST_PAUSE: Duration = Duration::from_secs(15);

/// A provider, by its name in the nodes' configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Provider {
    Dns,
    Ovh,
    WideDns,
    WideOvh,
}

impl Provider {
    pub fn name(self) -> &'static str {
        match self {
            Self::Dns => "dns",
            Self::Ovh => "ovh",
            Self::WideDns => "wide-dns",
            Self::WideOvh => "wide-ovh",
        }
    }

    fn grade(self) -> &'static str {
        match self {
            Self::Dns | Self::WideDns => "A",
            Self::Ovh | Self::WideOvh => "C",
        }
    }
}

/// One service.
pub struct Service {
    pub name: &'static str,
    /// It has one record at each.
    pub providers: &'static [Provider],
    /// Names and values, in order of preference.
    pub regions: &'static [(&'static str, &'static str)],
}

pub const APP: Service = Service {
    name: "app",
    providers: &[Provider::Dns],
    regions: &[
        ("west", "192.0.2.10"),
        ("east", "192.0.2.20"),
        ("far", "192.0.2.25"),
    ],
};
pub const SHOP: Service = Service {
    name: "shop",
    providers: &[Provider::Ovh],
    regions: &[("west", "192.0.2.50"), ("east", "192.0.2.60")],
};
pub const REG: Service = Service {
    name: "reg",
    providers: &[Provider::Dns],
    regions: &[("north", "192.0.2.30"), ("south", "192.0.2.40")],
};
pub const WIDE: Service = Service {
    name: "wide",
    providers: &[Provider::WideDns, Provider::WideOvh],
    regions: &[
        ("eu", "192.0.2.71"),
        ("us", "192.0.2.72"),
        ("ap", "192.0.2.73"),
        ("sa", "192.0.2.74"),
    ],
};
pub const ALL: [&Service; 4] = [&APP, &SHOP, &REG, &WIDE];

/// Every record, as its service and its provider.
pub fn records() -> impl Iterator<Item = (&'static Service, Provider)> {
    ALL.into_iter().flat_map(|service| {
        service
            .providers
            .iter()
            .map(move |provider| (service, *provider))
    })
}

impl Service {
    /// The region that has these values.
    pub fn region_of(&self, values: &[String]) -> Option<usize> {
        self.regions
            .iter()
            .position(|(_, value)| values == [*value])
    }

    /// The region of this name.
    pub fn region_named(&self, wanted: &str) -> Option<usize> {
        self.regions.iter().position(|(name, _)| *name == wanted)
    }

    /// The service file, with regions at these addresses.
    pub fn file(&self, servers: &[Region]) -> String {
        let name = self.name;
        let mut text = format!("name = '{name}'\n");
        for provider in self.providers {
            let _ = write!(
                text,
                "[[record]]\nprovider = '{}'\nzone = '{ZONE}'\nname = '{name}'\ntype = 'A'\nttl = 60\n",
                provider.name()
            );
        }
        for ((region, value), server) in self.regions.iter().zip(servers) {
            let _ = write!(
                text,
                "[[region]]\nname = '{region}'\nvalues = {{ A = ['{value}'] }}\nprobe = {{ http = 'http://{}/health', \
                 interval = '{}ms', timeout = '{}ms', json = {{ '/status' = 'UP' }} }}\n",
                server.address(),
                INTERVAL.as_millis(),
                TIMEOUT.as_millis()
            );
        }
        let _ = write!(
            text,
            "[policy]\nfall = {FALL}\nrise = 2\nsteady = '{}ms'\nreconcile = '{}s'\nopinion_ttl = '{}s'\n",
            STEADY.as_millis(),
            RECONCILE.as_secs(),
            TTL.as_secs(),
        );
        if name == WIDE.name {
            let _ = writeln!(text, "max_publication = '{}s'", MAX_PUBLICATION.as_secs());
        }
        text
    }

    fn setup(&self, register: Option<(u64, &str)>) -> (Edn, Edn) {
        let ms = |span: Duration| Edn::Int(u64::try_from(span.as_millis()).expect("a short span"));
        let values = self
            .regions
            .iter()
            .map(|(name, value)| (Edn::from(*name), vector([*value])));
        let records = self
            .providers
            .iter()
            .map(|provider| (provider.name().into(), key(provider.grade())));
        // The nemesis lets a fault count until the services are stalled no more, except for `wide`, which has incidents of its own.
        // A call to OVH that hangs outlasts the fault without stalling anything.
        let retry = if self.name == WIDE.name {
            LONGEST_PAUSE + CALL_TIMEOUT
        } else if self.providers.contains(&Provider::Ovh) {
            CALL_TIMEOUT
        } else {
            Duration::ZERO
        };
        let settings = map([
            ("records", Edn::Map(records.collect())),
            ("values", Edn::Map(values.collect())),
            ("steady-ms", ms(STEADY)),
            ("ttl-ms", ms(TTL)),
            ("reconcile-ms", ms(RECONCILE)),
            // From the first failure to the write, with the time that elections and faults may add.
            ("window-ms", 60_000_u64.into()),
            (
                "least-dead-ms",
                ms((INTERVAL * (FALL - 1)).saturating_sub(Duration::from_millis(500))),
            ),
            ("bound-ms", ms(FLOOR * 2 + Duration::from_secs(3))),
            ("delivery-ms", ms(DEADLINE)),
            ("retry-ms", ms(retry)),
            ("alarm-ms", ms(DEADLINE)),
            (
                "register",
                register.map_or(Edn::Nil, |(epoch, to)| {
                    Edn::Vector(vec![epoch.into(), to.into()])
                }),
            ),
        ]);
        (self.name.into(), settings)
    }
}

/// The setup, for the checkers.
pub fn setup(slack: Duration, register: (u64, &str)) -> Edn {
    let services = ALL.map(|service| service.setup((service.name == REG.name).then_some(register)));
    let sites = (1_u64..)
        .zip(SITES)
        .take(3)
        .map(|(id, site)| (id.into(), site.into()));
    map([
        ("cluster", CLUSTER.into()),
        ("sites", Edn::Map(sites.collect())),
        ("lease-ms", LEASE_MS.into()),
        (
            "slack-ms",
            u64::try_from(slack.as_millis())
                .expect("a short span")
                .into(),
        ),
        // How long a fault has effects after the cluster recovered.
        ("grace-ms", 2_000_u64.into()),
        ("services", Edn::Map(services.into())),
    ])
}
