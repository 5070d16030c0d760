//! The way through an HTTP proxy.
//!
//! The proxy belongs to the node. If it cannot be reached or refuses this node, the probe does not count. If it cannot reach the endpoint, the
//! probe fails.

use std::net::SocketAddr;

use http::HeaderValue;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::answer::{Failure, Progress, Stage};
use super::connect::connect_first;
use quorate_base::runtime::{Connection, FirstSender};
use quorate_rules::AccessName;

/// The longest answer to `CONNECT` that is read, in bytes.
const HEAD_LIMIT: usize = 8 * 1024;

#[derive(Debug)]
pub struct ProxyRoute {
    pub name: AccessName,
    pub addresses: Vec<SocketAddr>,
    pub authorization: Option<HeaderValue>,
}

impl ProxyRoute {
    pub async fn connect(&self, progress: &Progress) -> Result<Connection, Failure> {
        progress.enter(Stage::ReachingProxy);
        let connected = connect_first(&self.addresses, FirstSender::Client).await;
        let (stream, _) = connected.map_err(|why| self.trouble(&why.to_string()))?;
        Ok(stream)
    }

    /// Opens a tunnel to `host:port` (RFC 9110 §9.3.6).
    pub async fn tunnel(&self, to: &str, progress: &Progress) -> Result<Connection, Failure> {
        let stream = self.connect(progress).await?;
        progress.enter(Stage::Tunnelling);
        self.ask_for_tunnel(stream, to).await
    }

    pub async fn ask_for_tunnel(
        &self,
        mut stream: Connection,
        to: &str,
    ) -> Result<Connection, Failure> {
        let mut request = format!("CONNECT {to} HTTP/1.1\r\nHost: {to}\r\n").into_bytes();
        if let Some(value) = &self.authorization {
            request.extend([b"Proxy-Authorization: ", value.as_bytes(), b"\r\n"].concat());
        }
        request.extend(b"\r\n");
        stream
            .write_all(&request)
            .await
            .map_err(|_| self.trouble("it closes the connection"))?;

        // One byte at a time, because the endpoint's own bytes may follow at once.
        let mut head = Vec::new();
        while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") && head.len() < HEAD_LIMIT {
            // Some proxies say no more than this when the endpoint refuses.
            head.push(stream.read_u8().await.map_err(Failure::Broken)?);
        }
        match status(&head) {
            Some(200..=299) if head.len() < HEAD_LIMIT => Ok(stream),
            Some(status @ 500..=599) => Err(Failure::BeyondProxy(status)),
            Some(status @ 300..=499) => Err(self.refusal(status)),
            _ => Err(self.trouble("it does not answer as an HTTP proxy")),
        }
    }

    pub fn refusal(&self, status: u16) -> Failure {
        self.trouble(&format!("it refuses this node with status {status}"))
    }

    pub fn trouble(&self, why: &str) -> Failure {
        Failure::NodeAtFault(format!("the proxy `{}`: {why}", self.name))
    }
}

fn status(head: &[u8]) -> Option<u16> {
    let mut words = head.strip_prefix(b"HTTP/")?.split(u8::is_ascii_whitespace);
    std::str::from_utf8(words.nth(1)?).ok()?.parse().ok()
}
