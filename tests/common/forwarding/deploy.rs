//! A deploy of both regions as the guide has it, while visitors keep both addresses.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;

use super::{Certificates, Front, WebRegion, served};
use crate::common::cluster::Cluster;

/// For how long an application is away. That is enough for a verdict.
const DEPLOY_TIME: Duration = Duration::from_secs(8);

pub struct Deployed {
    pub requests: u32,
    pub failures: Vec<String>,
    /// Without the deploys themselves.
    pub took: Duration,
    /// The longest that a drain took.
    pub slowest_drain: Duration,
}

pub fn deploy_both(
    cluster: &Cluster,
    regions: &mut [WebRegion; 2],
    certificates: &Certificates,
    host: &str,
) -> Deployed {
    let (runtime, is_over) = (Handle::current(), AtomicBool::new(false));
    let visit = |address: std::net::SocketAddr| {
        let (visitor, url) = (
            certificates.visitor(host, address),
            format!("https://{host}:{}/order-form", address.port()),
        );
        let mut results = vec![];
        while !is_over.load(Ordering::Relaxed) {
            results.push(
                runtime
                    .block_on(served(visitor.post(&url).body("item=1")))
                    .err(),
            );
            std::thread::sleep(Duration::from_millis(10));
        }
        results
    };

    std::thread::scope(|scope| {
        let addresses = regions.each_ref().map(|region| region.design.address);
        let visitors: Vec<_> = addresses
            .repeat(2)
            .into_iter()
            .map(|address| scope.spawn(move || visit(address)))
            .collect();
        let times = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            deploy_in_turn(cluster, regions)
        }));
        is_over.store(true, Ordering::Relaxed);
        let (took, slowest_drain) = times.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let results: Vec<_> = visitors
            .into_iter()
            .flat_map(|visitor| visitor.join().unwrap())
            .collect();
        Deployed {
            requests: results.len().try_into().unwrap(),
            failures: results.into_iter().flatten().collect(),
            took,
            slowest_drain,
        }
    })
}

fn deploy_in_turn(cluster: &Cluster, regions: &mut [WebRegion; 2]) -> (Duration, Duration) {
    let (began, mut own_time, mut slowest_drain) = (Instant::now(), Duration::ZERO, Duration::ZERO);
    for region in regions {
        let name = region.design.name;
        let drained = cluster.ctl(&[
            "region",
            "drain",
            name,
            "--reason",
            "deploy",
            "--for",
            "15m",
            "--until-idle",
        ]);
        slowest_drain = slowest_drain.max(drained.took);
        assert_eq!(drained.ok()["drain"]["is_idle"], true);

        let deploy = Instant::now();
        region.stop_application();
        if region.design.front == Front::Nginx {
            region.reload_nginx();
        }
        std::thread::sleep(DEPLOY_TIME);
        region.start_application();
        own_time += deploy.elapsed();
        cluster.ctl(&["region", "undrain", name]).ok();
    }
    cluster.ctl(&["switch", "home", "--yes"]).ok();
    (began.elapsed().saturating_sub(own_time), slowest_drain)
}
