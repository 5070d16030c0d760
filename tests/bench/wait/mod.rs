//! What users wait, and what forwarding costs: nginx, HAProxy and PHP-FPM, with visitors behind Unbound and in Chromium.
//!
//! It needs root, for the ports 53, 80 and 443 at loopback addresses of its own.

mod outages;
mod resolver;
mod throughput;

use std::net::Ipv4Addr;
use std::time::Duration;

use crate::common::cluster::{Cluster, Place, SOON, ZONE, ovh, rfc2136, until};
use crate::common::dns_server::{DnsServer, update_zone};
use crate::common::fake_ovh::{FakeOvh, Habits};
use crate::common::forwarding::deploy::deploy_both;
use crate::common::forwarding::{Certificates, Design, Front, WebRegion, are_programs_there};
use crate::table::Table;

const SLOW_ZONE: &str = "ovh.test";
const GDNSD_ZONE: &str = "gdnsd.test";
const PUBLICATION: Duration = Duration::from_secs(110);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Dns {
    Bind,
    Ovh,
    Gdnsd,
}

impl Dns {
    fn zone(self) -> &'static str {
        match self {
            Self::Bind => ZONE,
            Self::Ovh => SLOW_ZONE,
            Self::Gdnsd => GDNSD_ZONE,
        }
    }
}

/// The addresses of eu and us. Each case has its own.
fn addresses(case: u8) -> [Ipv4Addr; 2] {
    [1, 2].map(|region| Ipv4Addr::new(127, 71, case, region))
}

struct Stage {
    cluster: Cluster,
    bind: DnsServer,
    ovh: FakeOvh,
    certificates: Certificates,
}

impl Stage {
    /// BIND lets the nodes change these names.
    fn start(labels: &[&str]) -> Self {
        let bind = DnsServer::bind(ZONE, labels).expect("BIND");
        let fake = crate::block_on(FakeOvh::start(SLOW_ZONE));
        let slow = ovh(&fake).replace("provider.main", "provider.ovh");
        let place = Place {
            timing: "",
            has_https: true,
            ..Place::local(rfc2136(bind.address(), bind.address()) + &slow)
        };
        let hosts = [ZONE, SLOW_ZONE, GDNSD_ZONE].map(|zone| format!("*.{zone}"));
        Self {
            cluster: Cluster::start(vec![place; 3]),
            certificates: Certificates::new(&hosts.each_ref().map(String::as_str)),
            bind,
            ovh: fake,
        }
    }

    /// Creates the record, and returns the service's file. Its probes are those of gdnsd.
    fn service(&self, label: &str, dns: Dns, case: u8) -> (String, String) {
        let ([eu, us], zone) = (addresses(case), dns.zone());
        let (provider, ttl) = if dns == Dns::Ovh {
            self.ovh.seed(zone, label, "A", &eu.to_string(), 60);
            ("ovh", 60)
        } else {
            update_zone(
                self.bind.address(),
                zone,
                &format!("update delete {label}.{zone} A\nupdate add {label}.{zone} 5 A {eu}"),
            );
            ("main", 5)
        };
        let region = |name, address| {
            format!(
                "[[region]]\nname = '{name}'\nvalues = {{ A = ['{address}'] }}\n\
                 probe = {{ http = 'http://{address}/health', host = '{label}.{zone}', interval = '2s', timeout = '1s' }}\n"
            )
        };
        let name = format!("{provider}-{label}");
        let text = format!(
            "name = '{name}'\n[[record]]\nprovider = '{provider}'\nzone = '{zone}'\nname = '{label}'\ntype = 'A'\nttl = {ttl}\n{}{}\
             [policy]\nfall = 3\n",
            region("eu", eu),
            region("us", us)
        );
        (name, text)
    }

    fn regions(&self, case: u8, front: Front, lines: &str, file: &str) -> [WebRegion; 2] {
        let file = self.cluster.file("printed.toml", file);
        [("eu", 0), ("us", 1)].map(|(name, place)| {
            let design = Design {
                name,
                front,
                address: (addresses(case)[place], 443).into(),
                plain_port: 80,
                lines: lines.to_owned(),
                hop_ca: None,
            };
            WebRegion::start(design, &self.certificates, &self.cluster, &file)
        })
    }

    /// Waits until all are protected. From then on OVH is slow.
    fn apply(&self, services: &[(String, String)]) {
        let directory = self.cluster.dir().join("services");
        std::fs::create_dir(&directory).expect("a directory");
        for (name, text) in services {
            std::fs::write(directory.join(format!("{name}.toml")), text).expect("a file");
        }
        self.cluster
            .ctl(&[
                "service",
                "apply",
                "--yes",
                directory.to_str().expect("text"),
            ])
            .ok();
        for (name, _) in services {
            until("the service is ready", SOON * 6, || {
                let verdict = &self.cluster.ctl(&["verdict", "get", name]).json["verdict"];
                let are_up = verdict["regions"]
                    .as_array()?
                    .iter()
                    .all(|region| region["verdict"] == "up");
                (are_up && verdict["phase"] == "serving").then_some(())
            });
        }
        self.ovh.set_habits(Habits {
            publication: PUBLICATION,
            ..Habits::default()
        });
    }
}

pub fn measure(table: &mut Table, rounds: u32) {
    assert!(
        nix::unistd::geteuid().is_root() && are_programs_there(),
        "`wait` needs root, and its programs"
    );
    outages::measure(table, rounds);
    throughput::measure(table, rounds);
    for (front, name) in [(Front::Nginx, "nginx"), (Front::Haproxy, "HAProxy")] {
        let stage = Stage::start(&[]);
        let service = stage.service("app", Dns::Ovh, 0);
        let mut regions = stage.regions(0, front, "", &service.1);
        stage.apply(&[service]);
        let deployed = deploy_both(
            &stage.cluster,
            &mut regions,
            &stage.certificates,
            &format!("app.{SLOW_ZONE}"),
        );
        let rows = [
            ("requests", deployed.requests.into()),
            (
                "failed requests",
                crate::table::figure(deployed.failures.len()),
            ),
            (
                "seconds of the slowest drain",
                deployed.slowest_drain.as_secs_f64(),
            ),
            ("seconds beside the deploys", deployed.took.as_secs_f64()),
        ];
        for (what, figure) in rows {
            table.add(
                &format!("a deploy of both regions at OVH, and the way home: {what}"),
                name,
                figure,
            );
        }
    }
}
