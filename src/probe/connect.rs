//! Resolves a target and connects to the first address that accepts.
//!
//! Every probe passes [`Resolver::resolve`], which refuses addresses that probes may not reach. Probes connect to exactly the
//! addresses that it returns, so a name cannot point elsewhere after the check.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::{BoxFuture, Shared};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::answer::{Failure, Progress, Stage};
use crate::config::networks::Networks;
use crate::core::Target;
use crate::runtime::{self, Connection};

/// How long an attempt runs alone before the next address is tried in parallel (RFC 8305 §5, "Connection Attempt Delay").
const HEAD_START: Duration = Duration::from_millis(250);
/// How long addresses are cached. Short, because a probe must reach what users reach now.
const CACHED: Duration = Duration::from_secs(5);
/// How many names are resolved at once. The system's resolver blocks a thread without a time limit.
const LOOKUPS: usize = 32;
/// How many names are cached before old ones are removed.
const NAMES: usize = 4096;
/// How many addresses of one name are tried.
const ADDRESSES: usize = 16;
/// Each read counts as at least this many bytes, because many small reads cost as much as a few large ones.
const READ_COST: usize = 512;

/// The system's resolver with a short cache. Many endpoints under one name cost one lookup, and a name that hangs one
/// thread.
#[derive(Debug)]
pub struct Resolver {
    networks: Networks,
    names: Mutex<HashMap<String, Lookup>>,
    threads: Arc<Semaphore>,
}

#[derive(Debug, Clone)]
struct Lookup {
    since: Instant,
    result: Shared<BoxFuture<'static, Result<Vec<IpAddr>, String>>>,
}

impl Lookup {
    /// Whether it is still running or recent. A failure is never reused: one bad moment of the resolver must not count as
    /// several observations.
    fn is_fresh(&self, now: Instant) -> bool {
        match self.result.peek() {
            None => true,
            Some(Ok(_)) => now.duration_since(self.since) < CACHED,
            Some(Err(_)) => false,
        }
    }
}

impl Resolver {
    /// A resolver whose answers lie in these networks.
    pub(super) fn new(networks: Networks) -> Self {
        Self {
            networks,
            names: Mutex::default(),
            threads: Arc::new(Semaphore::new(LOOKUPS)),
        }
    }

    /// The addresses of a target that probes may reach, in the system's order of preference; at least one.
    pub(super) async fn resolve(&self, target: &Target) -> Result<Vec<SocketAddr>, Failure> {
        let addresses: &[IpAddr] = match target.host.parse() {
            Ok(address) => &[address],
            Err(_) => &self
                .look_up(&target.host)
                .result
                .await
                .map_err(Failure::Resolve)?,
        };
        // A lookup without addresses has failed, so there is a refusal if none is allowed.
        let (mut allowed, mut refusal) = (Vec::new(), String::new());
        for &address in addresses {
            match self.networks.check(address) {
                Ok(()) => allowed.push(SocketAddr::new(address, target.port)),
                Err(why) => refusal = why,
            }
        }
        if allowed.is_empty() {
            Err(Failure::NodeAtFault(refusal))
        } else {
            Ok(allowed)
        }
    }

    /// The running or recent lookup of this name, or a new one.
    fn look_up(&self, host: &str) -> Lookup {
        let now = Instant::now();
        let mut names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() >= NAMES {
            names.retain(|_, lookup| lookup.is_fresh(now));
        }
        if let Some(lookup) = names.get(host).filter(|lookup| lookup.is_fresh(now)) {
            return lookup.clone();
        }
        // A separate task, so that the next probe can use the result even if this one times out.
        let task = tokio::spawn(resolve_by_system(
            Arc::clone(&self.threads),
            host.to_owned(),
        ));
        let result =
            task.map(|done| done.unwrap_or_else(|_| Err("the resolver failed".to_owned())));
        let lookup = Lookup {
            since: now,
            result: result.boxed().shared(),
        };
        names.insert(host.to_owned(), lookup.clone());
        lookup
    }
}

async fn resolve_by_system(threads: Arc<Semaphore>, host: String) -> Result<Vec<IpAddr>, String> {
    let permit = threads
        .acquire_owned()
        .await
        .map_err(|error| error.to_string())?;
    let lookup = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let found = (host.as_str(), 0)
            .to_socket_addrs()
            .map_err(|_| "not found".to_owned())?;
        let mut addresses: Vec<IpAddr> = Vec::new();
        for address in found.map(|found| found.ip()).take(ADDRESSES) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        if addresses.is_empty() {
            Err("it has no address".to_owned())
        } else {
            Ok(addresses)
        }
    });
    lookup
        .await
        .unwrap_or_else(|_| Err("the resolver failed".to_owned()))
}

/// Connects to the first address that accepts. The next address is tried after [`HEAD_START`], or at once after a refusal
/// (RFC 8305, simplified). The connection is a [`Bounded`] one.
pub(super) async fn connect(
    resolver: &Resolver,
    target: &Target,
    progress: &Progress,
) -> Result<Connection, Failure> {
    progress.enter(Stage::Resolving);
    let addresses = resolver.resolve(target).await?;
    progress.enter(Stage::Connecting);
    let stream = connect_first(addresses).await.map_err(Failure::Connect)?;
    Ok(Box::new(Bounded {
        stream,
        progress: progress.clone(),
    }))
}

async fn connect_first(addresses: Vec<SocketAddr>) -> io::Result<Connection> {
    if let [only] = addresses[..] {
        return runtime::connect(only).await;
    }
    let mut addresses = addresses.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut refusal = io::Error::from(io::ErrorKind::AddrNotAvailable);
    loop {
        let next = addresses.next();
        let may_have_more = next.is_some();
        attempts.extend(next.map(runtime::connect));
        tokio::select! {
            Some(attempt) = attempts.next() => match attempt {
                Ok(stream) => return Ok(stream),
                Err(error) => refusal = error,
            },
            () = sleep(HEAD_START), if may_have_more => {}
            else => return Err(refusal),
        }
    }
}

/// A connection that breaks once the probe has received too much, so that an endpoint that sends without end costs little.
struct Bounded {
    stream: Connection,
    progress: Progress,
}

impl AsyncRead for Bounded {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.progress.is_flooded() {
            return Poll::Ready(Err(io::Error::other("the endpoint sends without end")));
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.progress
            .receive((buffer.filled().len() - before).max(READ_COST));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Bounded {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    /// Does nothing: dropping the connection closes it.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpSocket, TcpStream};
    use tokio::time::timeout;

    /// A listener with a full queue, which never accepts another connection, and the connections that fill it.
    async fn full_listener() -> (TcpListener, Vec<TcpStream>) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(1).unwrap();
        let address = listener.local_addr().unwrap();
        let mut queue = Vec::new();
        while let Ok(stream) = timeout(HEAD_START, TcpStream::connect(address)).await {
            queue.push(stream.unwrap());
        }
        (listener, queue)
    }

    #[tokio::test]
    async fn every_address_is_tried() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let open = listener.local_addr().unwrap();
        let vacant = TcpListener::bind("127.0.0.1:0")
            .await
            .unwrap()
            .local_addr()
            .unwrap();
        let (silent, _queue) = full_listener().await;
        let silent = silent.local_addr().unwrap();
        for addresses in [
            vec![open],
            vec![vacant, open],
            vec![silent, open],
            vec![silent, vacant, silent, open],
        ] {
            let connected =
                timeout(Duration::from_secs(10), connect_first(addresses.clone())).await;
            let mut stream = connected
                .unwrap_or_else(|_| panic!("no connection: {addresses:?}"))
                .unwrap();
            let (accepted, _) = timeout(Duration::from_secs(10), listener.accept())
                .await
                .unwrap()
                .unwrap();
            stream.shutdown().await.unwrap();
            drop(accepted);
        }
        let refused = connect_first(vec![vacant, vacant]).await.err().unwrap();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        assert!(connect_first(vec![]).await.is_err());
    }
}
