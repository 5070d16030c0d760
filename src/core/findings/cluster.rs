//! The findings of the whole cluster that the log knows.

use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::model::names::NodeId;
use crate::state::State;
use crate::status::topic::Topic;

impl State {
    /// The worst first.
    pub fn cluster_findings(&self) -> Vec<Finding> {
        let mut findings: Vec<_> = self.holds().map(|it| it.planned_if(true)).collect();
        findings.extend(self.blind_nodes());
        findings.extend(self.few_sites());
        Finding::sort(&mut findings);
        findings
    }

    /// What only the leader can find. Every node has that from its notices.
    pub fn findings_of_leader(&self) -> impl Iterator<Item = Finding> {
        self.notices.open().filter_map(|topic| match topic {
            Topic::Channel(name) => Some(Finding::of_failing_channel(name)),
            &Topic::VERSION => {
                let finding = Finding::about(Topic::VERSION, "the cluster will take a new version");
                Some(finding.with_command("cluster version").planned_if(true))
            }
            _ => None,
        })
    }

    fn holds(&self) -> impl Iterator<Item = Finding> {
        let freeze = self.freeze.iter().map(|freeze| {
            let text = format!("all automatic switches are stopped by {}", freeze.by);
            Finding::about(Topic::Frozen(None), text)
                .because(freeze.reason.to_string())
                .with_command("unfreeze")
        });
        let regions = self.drains.iter().map(|(region, drain)| {
            Finding::about(
                Topic::Drain(region.clone()),
                drain.describe(region).to_string(),
            )
            .with_command("region list")
        });
        let servers = self.server_drains.iter().map(|(address, drain)| {
            Finding::about(
                Topic::ServerDrain(*address),
                drain.describe_server(*address).to_string(),
            )
            .with_command("server list")
        });
        freeze.chain(regions).chain(servers)
    }

    fn blind_nodes(&self) -> impl Iterator<Item = Finding> {
        self.self_checks().into_iter().filter_map(|(id, check)| {
            let cause = format!(
                "{}; repair its network, or name other controls",
                check.blind?
            );
            let finding = Finding::about(
                Topic::Node(id),
                format!("node {id} ({}) is blind", check.site),
            );
            Some(finding.because(cause).with_command("member list"))
        })
    }

    fn few_sites(&self) -> Option<Finding> {
        let (text, cause) = match self.sites().len() {
            1 => (
                "one site is no quorum",
                "a fault of its own network looks like an outage",
            ),
            2 => (
                "two sites are too few",
                "nothing switches when one of them is lost",
            ),
            _ => return None,
        };
        let finding = Finding::new(FindingKind::FewSites, None, "", text);
        Some(finding.because(format!("{cause}, so a cluster needs three")))
    }

    pub(super) fn has_few_sites(&self) -> bool {
        self.few_sites().is_some()
    }

    pub(crate) fn all_nodes_see(&self) -> bool {
        let sees = |node: &NodeId| {
            self.live_observations(*node)
                .is_some_and(|it| it.blind.is_none())
        };
        self.voters.keys().all(sees)
    }
}

impl Finding {
    pub fn of_failing_channel(name: &str) -> Self {
        let text =
            format!("no node can send to the channel `{name}`: see `quoratectl notify test`");
        Self::about(Topic::Channel(name.to_owned()), text).with_command("notify test")
    }
}
