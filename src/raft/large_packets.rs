//! Tests each link with a message that needs a full packet. Calm nodes send none, so a wrong MTU would show only in an outage.
//!
//! The test has a connection of its own, because a lost packet stops all that follows it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::links::Delivered;
use super::peers::PeerStub;
use super::{ANSWER_TIMEOUT, Member, Raft};
use quorate_proto::raft as pb;
use quorate_rules::NodeId;

/// It fills an Ethernet packet. The peer's own test covers the way back.
static PADDING: [u8; 1_500] = [0; 1_500];
/// How often the node looks which links are due.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// A new connection needs so many round trips for its first answer, with room to spare.
const ROUND_TRIPS: u32 = 8;

impl Raft {
    /// Never returns.
    pub async fn check_large_packets(self) {
        let mut clients: BTreeMap<NodeId, PeerStub> = BTreeMap::new();
        loop {
            sleep(LOOK_INTERVAL).await;
            let membership = self.membership();
            clients.retain(|id, _| membership.get_node(id).is_some());
            let links = self.peers().statuses().links();
            let due = membership
                .nodes()
                .filter(|(id, _)| links.is_check_due(**id));
            let checks = due.map(|(id, member)| self.check_link(*id, member, clients.remove(id)));
            let kept = join_all(checks).await;
            clients.extend(kept.into_iter().flatten());
        }
    }

    /// Returns the client if its connection can serve the next check.
    async fn check_link(
        &self,
        id: NodeId,
        member: &Member,
        kept: Option<PeerStub>,
    ) -> Option<(NodeId, PeerStub)> {
        let began = Instant::now();
        let mut client = kept.or_else(|| self.peers().separate_client(id, member).ok())?;
        let delivered = match self.send_padded(id, &mut client, &[]).await {
            Sent::Answered => match self.send_padded(id, &mut client, &PADDING).await {
                Sent::Answered => Delivered::Both,
                Sent::Lost => Delivered::OnlySmall,
                Sent::Refused => Delivered::Neither,
            },
            Sent::Lost | Sent::Refused => Delivered::Neither,
        };
        let links = self.peers().statuses().links();
        links.note_check(id, began, delivered);
        (delivered == Delivered::Both).then_some((id, client))
    }

    async fn send_padded(&self, id: NodeId, client: &mut PeerStub, padding: &'static [u8]) -> Sent {
        let statuses = self.peers().statuses();
        let request = pb::GetStatusRequest {
            padding: Bytes::from_static(padding),
            hashes_after: u64::MAX,
        };
        let limit = ANSWER_TIMEOUT.max(statuses.pace(id).round_trip * ROUND_TRIPS);
        match timeout(limit, client.get_status(request)).await {
            Ok(Ok(answer)) => {
                // The usual connection may be stuck behind a large entry.
                let states = answer.into_inner().links.into_iter();
                statuses.links().note_report(id, states);
                Sent::Answered
            }
            Ok(Err(_)) => Sent::Refused,
            Err(_) => Sent::Lost,
        }
    }
}

enum Sent {
    Answered,
    Refused,
    Lost,
}
