//! What the status page needs of its node: its address, the certificates behind sign-ins, and a way to the leader.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::Node;
use quorate_api::cluster::{ClusterError, PageHost};
use quorate_rules::NodeId;

/// The leader may wait for reports, rehearse the change for all services, and then commit it.
const ERRAND_TIMEOUT: Duration = Duration::from_secs(30);

impl Node {
    /// Where people open the page of a member.
    pub(super) fn page_url_of(&self, id: NodeId) -> Option<String> {
        let member = self.raft.member(id)?;
        Some(
            self.page_url
                .as_ref()?
                .of_node(&member.site, &member.address),
        )
    }
}

impl PageHost for Node {
    fn page_urls(&self) -> Vec<String> {
        let members = self.raft.status().members.into_iter();
        let mut urls: Vec<_> = members.filter_map(|it| self.page_url_of(it.id)).collect();
        urls.sort();
        urls.dedup();
        urls
    }

    fn trusts(&self, certificate: &[u8]) -> bool {
        let chain = [CertificateDer::from(certificate)];
        self.tls.borrow().trusts(&chain, UnixTime::now()).is_ok()
    }

    fn relay_to_leader(&self, errand: Bytes) -> BoxFuture<'_, Result<Bytes, ClusterError>> {
        Box::pin(async move {
            let (id, member) = self.other_leader().ok_or_else(|| self.no_leader())?;
            let relayed = self
                .raft
                .peers()
                .relay_errand(id, &member, errand, ERRAND_TIMEOUT);
            relayed.await.map_err(|_| ClusterError::OutcomeUnknown)
        })
    }
}
