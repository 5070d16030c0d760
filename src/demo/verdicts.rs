//! Follows the verdicts on the demo's service, and prints what changes.

use std::io;
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::{sync::mpsc, task::JoinSet};
use tonic::transport::Channel;

use super::output::{Kind, Output};
use quorate_proto::v1::verdict_service_client::VerdictServiceClient;
use quorate_proto::v1::{
    Opinion, Phase, RegionVerdict, ServiceVerdict, Verdict, WatchVerdictsRequest,
};

/// How soon a lost stream is opened again.
const RETRY: Duration = Duration::from_millis(200);

/// The newest verdicts that any node reported.
///
/// All nodes are followed at once. Each answers from what it has applied, so the leader answers first, and a node may die.
pub struct VerdictWatch {
    messages: mpsc::Receiver<(u64, Instant, ServiceVerdict)>,
    index: u64,
    /// When the newest verdicts arrived.
    pub at: Instant,
    /// The newest verdicts; they name no service until the first ones arrive.
    pub now: ServiceVerdict,
    _followers: JoinSet<()>,
}

impl VerdictWatch {
    /// Follows `service` on every node.
    pub fn start(
        nodes: impl Iterator<Item = VerdictServiceClient<Channel>>,
        service: &str,
    ) -> Self {
        let (sender, messages) = mpsc::channel(256);
        let mut followers = JoinSet::new();
        for node in nodes {
            followers.spawn(follow(node, service.to_owned(), sender.clone()));
        }
        Self {
            messages,
            index: 0,
            at: Instant::now(),
            now: ServiceVerdict::default(),
            _followers: followers,
        }
    }

    /// Waits for newer verdicts, and returns the previous ones.
    pub async fn change(&mut self) -> ServiceVerdict {
        while let Some((index, at, verdict)) = self.messages.recv().await {
            if index > self.index || self.now.service.is_empty() {
                (self.index, self.at) = (index, at);
                return std::mem::replace(&mut self.now, verdict);
            }
        }
        unreachable!("the followers never end by themselves")
    }

    /// The verdict on one region.
    pub fn verdict(&self, region: &str) -> Verdict {
        find(&self.now, region).map_or(Verdict::Unspecified, RegionVerdict::verdict)
    }

    /// How many sites report the region up.
    pub fn sites_up(&self, region: &str) -> u32 {
        find(&self.now, region).map_or(0, |verdict| verdict.sites_up)
    }

    /// Whether `region` is active under this epoch, and no switch is open.
    pub fn is_serving(&self, region: &str, epoch: u64) -> bool {
        self.now.phase() == Phase::Serving
            && self.now.epoch == epoch
            && self.now.active_region() == region
    }
}

async fn follow(
    mut node: VerdictServiceClient<Channel>,
    service: String,
    sender: mpsc::Sender<(u64, Instant, ServiceVerdict)>,
) {
    loop {
        if let Ok(stream) = node
            .watch_verdicts(WatchVerdictsRequest {
                services: vec![service.clone()],
            })
            .await
        {
            let mut stream = stream.into_inner();
            while let Ok(Some(message)) = stream.message().await {
                let index = message.read.map_or(0, |read| read.applied_index);
                if !message.stale
                    && let Some(verdict) = message.verdict
                    && sender.send((index, Instant::now(), verdict)).await.is_err()
                {
                    return;
                }
            }
        }
        tokio::time::sleep(RETRY).await;
    }
}

fn find<'a>(verdict: &'a ServiceVerdict, region: &str) -> Option<&'a RegionVerdict> {
    verdict.regions.iter().find(|other| other.region == region)
}

/// Prints what differs between two states of the service.
pub fn print_changes(
    output: &Output,
    at: Instant,
    before: &ServiceVerdict,
    after: &ServiceVerdict,
) -> io::Result<()> {
    for region in &after.regions {
        let name = &region.region;
        let old = find(before, name);
        for vote in &region.opinions {
            let old = old.and_then(|old| old.opinions.iter().find(|other| other.site == vote.site));
            if old.map_or(Opinion::Unknown, quorate_proto::v1::SiteOpinion::opinion)
                == vote.opinion()
            {
                continue;
            }
            let opinion = vote.opinion();
            let reason = if vote.reason.is_empty() {
                String::new()
            } else {
                format!(" ({})", vote.reason)
            };
            let text = format!("{:<9} says {name} is {opinion}{reason}", vote.site);
            let fields = json!({ "site": vote.site, "region": name, "opinion": opinion, "reason": vote.reason });
            output.event(at, Kind::Vote, &text, &fields)?;
        }
        if old.map_or(Verdict::Undecided, RegionVerdict::verdict) == region.verdict() {
            continue;
        }
        let RegionVerdict {
            sites_up,
            sites_down,
            sites_total,
            sites_needed,
            ..
        } = region;
        let verdict = region.verdict();
        let text = match region.verdict() {
            Verdict::Up => format!(
                "{name} is up: {sites_up} of {sites_total} sites say so, {sites_needed} needed"
            ),
            Verdict::Down => {
                format!(
                    "{name} is down: {sites_down} of {sites_total} sites say so, {sites_needed} needed"
                )
            }
            _ => format!("{name} is {verdict}: no quorum of sites agrees"),
        };
        let fields = json!({
            "region": name, "verdict": verdict, "sites_up": sites_up, "sites_down": sites_down,
            "sites_total": sites_total, "sites_needed": sites_needed,
        });
        output.event(at, Kind::Verdict, &text, &fields)?;
    }

    let (epoch, region) = (after.epoch, after.active_region());
    if (before.phase, before.epoch) != (after.phase, after.epoch) {
        let text = match after.phase() {
            Phase::Authorised => {
                format!("epoch {epoch} to {region} is authorised: the switch is in the log")
            }
            Phase::Written => format!("epoch {epoch} is written: the DNS server accepted it"),
            Phase::Serving => {
                format!("epoch {epoch} is complete: every nameserver answers {region}")
            }
            Phase::Adopting | Phase::Observing | Phase::Answering | Phase::Unspecified => {
                "the cluster is about to adopt the record".to_owned()
            }
        };
        let fields = json!({ "epoch": epoch, "phase": after.phase(), "region": region });
        output.event(at, Kind::Switch, &text, &fields)?;
    }
    if before.stalled != after.stalled && after.stalled.is_some() {
        let fields = json!({ "epoch": epoch, "phase": "stalled", "region": region });
        output.event(
            at,
            Kind::Switch,
            &format!("epoch {epoch} is stuck: {}", after.stalled()),
            &fields,
        )?;
    }
    Ok(())
}
