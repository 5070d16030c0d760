//! A person who compares what one node says to `quoratectl`, on its page and in its metrics.

use std::rc::Rc;

use data_encoding::BASE64;
use quorate::proto::v1 as pb;
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tonic::Status;
use turmoil::net::TcpStream;

use super::seen::News;
use super::{Clients, Reply, pause, within};
use crate::simulation::clock::now;
use crate::simulation::judges::agreement;
use crate::simulation::node::{self, HTTP_PORT, PAGE_PASSWORD};

/// A look is costly. The pause is short only if the findings have changed, or the cluster does not answer.
const SHORT_PAUSE: u64 = 10_000;
const LONG_PAUSE: u64 = 90_000;
/// The page may be a second old.
const PAGE_DELAY: u64 = 1_100;
/// The answers of one look come from different moments, so a difference counts only if it stays.
const LOOKS: usize = 5;

pub struct Outputs {
    pub status: pb::GetStatusResponse,
    pub verdicts: pb::ListVerdictsResponse,
    pub page: Value,
    pub metrics: String,
}

impl Clients {
    pub(super) async fn compare_outputs(self: Rc<Self>) {
        let mut node = 0;
        let mut compared = None;
        let mut compared_at = 0;
        loop {
            pause(SHORT_PAUSE).await;
            let keys = self.keys_of_findings();
            if keys == compared && now() < compared_at + LONG_PAUSE {
                continue;
            }
            node = self.node_after(node);
            if let Ok(looks) = self.look_until_agreed(node).await {
                self.seen.borrow_mut().news.push(News::Outputs(looks));
                compared = keys;
                compared_at = now();
            }
        }
    }

    /// `None` while the cluster does not answer.
    fn keys_of_findings(&self) -> Option<Vec<String>> {
        let seen = self.seen.borrow();
        let findings = seen
            .services
            .values()
            .flat_map(|service| &service.verdict.findings);
        (now() < seen.read_at + 3_000)
            .then(|| findings.map(|finding| finding.key.clone()).collect())
    }

    async fn look_until_agreed(&self, node: u64) -> Reply<Vec<Outputs>> {
        let mut looks = vec![];
        loop {
            let outputs = within(3_000, self.read_outputs(node)).await?;
            let is_agreed = agreement::is_agreed(&outputs);
            looks.push(outputs);
            if is_agreed || looks.len() == LOOKS {
                return Ok(looks);
            }
            // Equal pauses can keep step with a finding that comes and goes with the reports.
            pause(PAGE_DELAY + 150 * looks.len() as u64).await;
        }
    }

    async fn read_outputs(&self, node: u64) -> Reply<Outputs> {
        let consistency = pb::Consistency::Stale.into();
        let mut client = VerdictServiceClient::new(self.channel(node));
        let verdicts = client
            .list_verdicts(pb::ListVerdictsRequest { consistency })
            .await?;
        let (status, page, metrics) = tokio::try_join!(
            client.get_status(pb::GetStatusRequest { consistency }),
            get(node, "/overview"),
            get(node, "/metrics"),
        )?;
        Ok(Outputs {
            status: status.into_inner(),
            verdicts: verdicts.into_inner(),
            page: serde_json::from_str(&page)
                .map_err(|_| Status::unavailable("the page broke off"))?,
            metrics,
        })
    }
}

/// The first event of a stream, or else the whole answer. HTTP/1.0 has no chunks.
async fn get(node: u64, path: &str) -> Reply<String> {
    let mut stream = BufReader::new(TcpStream::connect((node::ip(node), HTTP_PORT)).await?);
    let password = BASE64.encode(format!(":{PAGE_PASSWORD}").as_bytes());
    let request = format!("GET {path} HTTP/1.0\r\nAuthorization: Basic {password}\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;

    let mut text = String::new();
    while let length @ 1.. = stream.read_line(&mut text).await? {
        assert!(text.starts_with("HTTP/1.0 200"), "{path}: {text}");
        if let Some(event) = text[text.len() - length..].strip_prefix("data: ") {
            return Ok(event.to_owned());
        }
    }
    if text.is_empty() {
        return Err(Status::unavailable("the tunnel reaches no node"));
    }
    Ok(text)
}
