//! A nameserver that publishes late: it answers what BIND answers, but can stay behind with one service's record.
//!
//! The history gets each new answer before any client does. So the checkers know all that the cluster can have heard from it.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hickory_proto::op::Message;
use hickory_proto::rr::{Record, RecordType};
use tokio::net::UdpSocket;

use crate::common::dns_frame;
use crate::torture::edn::{map, vector};
use crate::torture::history::History;
use crate::torture::witness::ZONE;

pub struct LateNameserver {
    pub address: SocketAddr,
    primary: SocketAddr,
    service: &'static str,
    history: Arc<History>,
    is_behind: AtomicBool,
}

impl LateNameserver {
    /// Listens on UDP only: no answer is long enough for a client to need TCP.
    pub async fn start(
        ip: Ipv4Addr,
        primary: SocketAddr,
        service: &'static str,
        history: Arc<History>,
    ) -> Arc<Self> {
        let socket = UdpSocket::bind((ip, 0)).await.expect("a port");
        let nameserver = Arc::new(Self {
            address: socket.local_addr().expect("its address"),
            primary,
            service,
            history,
            is_behind: AtomicBool::new(false),
        });
        let serving = Arc::clone(&nameserver);
        tokio::spawn(async move {
            let mut buffer = [0; 4096];
            let mut published = vec![];
            while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
                if let Some(answer) = serving.answer(&buffer[..length], &mut published).await {
                    let _ = socket.send_to(&answer, client).await;
                }
            }
        });
        nameserver
    }

    /// While it is behind, it repeats its last answer.
    pub fn set_behind(&self, is_behind: bool) {
        self.is_behind.store(is_behind, Ordering::Relaxed);
    }

    /// `published` is the last answer for the service's record.
    async fn answer(&self, question: &[u8], published: &mut Vec<Record>) -> Option<Vec<u8>> {
        let bytes = dns_frame::deliver(self.primary, question).await?;
        let mut answer = Message::from_vec(&bytes).ok()?;
        let query = answer.queries.first()?;
        let name = format!("{}.{ZONE}.", self.service);
        if query.query_type() != RecordType::A
            || !query.name().to_ascii().eq_ignore_ascii_case(&name)
        {
            return Some(bytes);
        }

        if self.is_behind.load(Ordering::Relaxed) {
            answer.answers.clone_from(published);
            return answer.to_vec().ok();
        }
        if values(published) != values(&answer.answers) {
            let value = map([
                ("service", self.service.into()),
                ("values", vector(values(&answer.answers))),
            ]);
            self.history.witness("late-answer", value);
            published.clone_from(&answer.answers);
        }
        Some(bytes)
    }
}

fn values(records: &[Record]) -> Vec<String> {
    records
        .iter()
        .map(|record| record.data.to_string())
        .collect()
}
