//! Accepts connections and limits their number, so that no client can exhaust a node.
//!
//! ```text
//! accept ─▶ a place among strangers, by address ─▶ TLS handshake ─▶ a place among callers, by identity ─▶ gRPC
//! ```
//! When all places are in use, the owner with the most connections loses its oldest one. So a client that opens thousands of
//! connections closes its own, and strangers never take a place from a caller with a certificate. Addresses from which a node has
//! connected before have places of their own for their next handshake.
//!
//! In a flood even the oldest connection is young. Then the newest one is closed before its handshake begins, which limits the work
//! for strangers and lets the handshakes under way end.
//!
//! Callers with a certificate may be idle for any time, because clients wait for changes. They cost only their places, and HTTP/2
//! pings end the connections of those that are gone.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use rustls_pki_types::{CertificateDer, UnixTime};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::{Connected, TcpConnectInfo, TlsConnectInfo};
use tracing::{debug, warn};

use quorate_base::runtime::{AcceptedConnection, Listener};
use quorate_base::tls::{Identity, PeerTls};

/// How long a TLS handshake may take.
const HANDSHAKE: Duration = Duration::from_secs(5);
/// TLS handshakes under way with addresses from which a node has connected before.
const PEER_HANDSHAKES: usize = 64;
/// How long a stranger keeps its place at least. This is enough for a TLS handshake with another continent.
const UNDISTURBED: Duration = Duration::from_millis(250);
/// How long to wait before accepting again after an error, such as a lack of descriptors.
const BACKOFF: Duration = Duration::from_millis(50);

/// How many connections of each kind may be open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// TLS handshakes under way.
    pub handshakes: usize,
    /// Connections with a verified certificate.
    pub callers: usize,
    /// Connections of plain HTTP.
    pub http: usize,
    /// Connections of the public port.
    pub public: usize,
}

impl Limits {
    /// For a process that may have so many files and sockets open. More than half of them stay free for the store, for probes and
    /// for providers.
    #[must_use]
    pub fn for_descriptors(descriptors: u64) -> Self {
        let share = |part: u64, most: usize| {
            usize::try_from(descriptors / part)
                .unwrap_or(most)
                .clamp(4, most)
        };
        Self {
            handshakes: share(8, 256),
            callers: share(4, 256),
            http: share(16, 256),
            public: share(32, 256),
        }
    }
}

/// A limited number of places for connections.
pub struct Places<K> {
    limit: usize,
    undisturbed: Duration,
    taken: Arc<Mutex<Taken<K>>>,
}

struct Taken<K> {
    next: u64,
    /// The connections of each owner, oldest first.
    by_owner: BTreeMap<K, BTreeMap<u64, OpenConnection>>,
}

struct OpenConnection {
    since: Instant,
    lost: CancellationToken,
}

/// One of the [`Places`]. It becomes free when it is dropped.
pub struct Place<K: Ord> {
    owner: K,
    number: u64,
    lost: CancellationToken,
    taken: Arc<Mutex<Taken<K>>>,
}

impl<K: Ord + Clone> Places<K> {
    /// For at most `limit` connections. Each keeps its place for the time `undisturbed` at least.
    #[must_use]
    pub fn new(limit: usize, undisturbed: Duration) -> Self {
        Self {
            limit,
            undisturbed,
            taken: Arc::new(Mutex::new(Taken {
                next: 0,
                by_owner: BTreeMap::new(),
            })),
        }
    }

    /// Takes a place. If none is free, the owner with the most connections loses one. In a flood that is the newest one, so the place
    /// may be [lost](Place::is_lost) at once.
    pub fn take(&self, owner: K) -> Place<K> {
        let mut taken = lock(&self.taken);
        let (number, lost) = (taken.next, CancellationToken::new());
        taken.next += 1;
        let connection = OpenConnection {
            since: Instant::now(),
            lost: lost.clone(),
        };
        taken
            .by_owner
            .entry(owner.clone())
            .or_default()
            .insert(number, connection);
        if taken.by_owner.values().map(BTreeMap::len).sum::<usize>() > self.limit {
            taken.end_one(self.undisturbed);
        }
        Place {
            owner,
            number,
            lost,
            taken: self.taken.clone(),
        }
    }
}

impl<K: Ord> Taken<K> {
    /// Ends a connection of the owner with the most: its oldest, or its newest if all are younger than `undisturbed`.
    fn end_one(&mut self, undisturbed: Duration) {
        let oldest = |own: &BTreeMap<u64, _>| own.keys().next().copied();
        let newest = |own: &BTreeMap<u64, _>| own.keys().next_back().copied();
        let most = self
            .by_owner
            .values_mut()
            .max_by_key(|own| (own.len(), Reverse(oldest(own))));
        let ended = match most {
            Some(own)
                if own
                    .values()
                    .next()
                    .is_some_and(|connection| connection.since.elapsed() < undisturbed) =>
            {
                let most = self
                    .by_owner
                    .values_mut()
                    .max_by_key(|own| (own.len(), newest(own)));
                most.and_then(BTreeMap::pop_last)
            }
            most => most.and_then(BTreeMap::pop_first),
        };
        if let Some((_, connection)) = ended {
            connection.lost.cancel();
        }
    }
}

impl<K: Ord> Place<K> {
    /// Whether another connection needed this place.
    pub fn is_lost(&self) -> bool {
        self.lost.is_cancelled()
    }

    /// Waits until another connection needs this place.
    pub async fn lost(&self) {
        self.lost.cancelled().await;
    }
}

impl<K: Ord> Drop for Place<K> {
    fn drop(&mut self) {
        let mut taken = lock(&self.taken);
        if let Some(own) = taken.by_owner.get_mut(&self.owner) {
            own.remove(&self.number);
            if own.is_empty() {
                taken.by_owner.remove(&self.owner);
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Accepts connections until it is dropped, and then drops those that `serve` still handles. Each may last for `lifetime`, and takes a
/// place for its address.
pub async fn accept<F: Future<Output = ()> + Send + 'static>(
    listener: Listener,
    lifetime: Duration,
    take_place: impl Fn(IpAddr) -> Place<IpAddr>,
    serve: impl Fn(AcceptedConnection) -> F,
) -> Infallible {
    let mut open = JoinSet::new();
    let mut fails = false;
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = open.join_next() => continue,
        };
        match accepted {
            Ok(connection) => {
                fails = false;
                let place = take_place(network(connection.from.ip()));
                if place.is_lost() {
                    continue;
                }
                let served = serve(connection);
                open.spawn(async move {
                    tokio::select! {
                        () = served => {}
                        () = place.lost() => debug!("closed a connection: another one needs its place"),
                        () = sleep(lifetime) => {}
                    }
                });
            }
            Err(error) => {
                if !fails {
                    warn!(%error, "cannot accept connections");
                }
                fails = true;
                sleep(BACKOFF).await;
            }
        }
    }
}

/// What counts as one address: a single client usually has a whole /64 of IPv6.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6((address.to_bits() >> 64 << 64).into()),
        v4 @ IpAddr::V4(_) => v4,
    }
}

/// The connections of a TLS listener whose clients have a certificate of the cluster. New connections use the newest `tls`.
pub fn verified(
    listener: Listener,
    tls: watch::Receiver<PeerTls>,
    limits: Limits,
) -> impl Stream<Item = io::Result<VerifiedConnection>> {
    let (sender, connections) = mpsc::channel(1);
    let callers = Arc::new(Places::new(limits.callers, Duration::ZERO));
    let (strangers, peers) = (
        Places::new(limits.handshakes, UNDISTURBED),
        Places::new(PEER_HANDSHAKES, UNDISTURBED),
    );
    let peer_addresses: Arc<Mutex<BTreeSet<IpAddr>>> = Arc::default();
    let known = peer_addresses.clone();
    let take_place = move |from| {
        if lock(&known).contains(&from) {
            peers.take(from)
        } else {
            strangers.take(from)
        }
    };
    let accepting = accept(listener, HANDSHAKE, take_place, move |connection| {
        let (sender, callers, tls, peer_addresses) = (
            sender.clone(),
            callers.clone(),
            tls.clone(),
            peer_addresses.clone(),
        );
        async move {
            let from = network(connection.from.ip());
            match VerifiedConnection::accept(connection, &callers, tls).await {
                Ok(connection) => {
                    if connection.is_peer {
                        remember(&mut lock(&peer_addresses), from);
                    }
                    // The server no longer receives when it stops.
                    let _ = sender.send(Ok(connection)).await;
                }
                Err(error) => debug!(%error, "refused a connection"),
            }
        }
    });
    stream::select(
        ReceiverStream::new(connections),
        stream::once(accepting).map(|never| match never {}),
    )
}

/// Remembers the address of a peer. Nodes rarely move, so too many addresses are a mistake or an attack.
fn remember(peer_addresses: &mut BTreeSet<IpAddr>, address: IpAddr) {
    if peer_addresses.len() >= PEER_HANDSHAKES {
        peer_addresses.clear();
    }
    peer_addresses.insert(address);
}

/// A connection whose client has proved its identity.
///
/// It ends when its place is needed, and when the CA is no longer trusted. Whether the certificate is still valid is checked at each
/// call. Connections between nodes stay open after a certificate expires, because closing them would stop failover.
pub struct VerifiedConnection {
    stream: TlsStream<AcceptedConnection>,
    is_peer: bool,
    ending: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl VerifiedConnection {
    /// Whether the client has the certificate of a node.
    pub(crate) fn is_peer(&self) -> bool {
        self.is_peer
    }

    pub(crate) fn socket(&mut self) -> &mut AcceptedConnection {
        self.stream.get_mut().0
    }

    async fn accept(
        connection: AcceptedConnection,
        callers: &Places<Option<Identity>>,
        mut tls: watch::Receiver<PeerTls>,
    ) -> io::Result<Self> {
        let acceptor = TlsAcceptor::from(tls.borrow_and_update().server());
        let stream = acceptor.accept(connection).await?;
        let chain = stream
            .get_ref()
            .1
            .peer_certificates()
            .unwrap_or_default()
            .to_vec();
        let leaf = chain
            .first()
            .ok_or_else(|| io::Error::other("no certificate"))?;
        // Without a valid identity each call is refused, with the reason.
        let identity = Identity::from_certificate(leaf).ok();
        let is_peer = matches!(identity, Some(Identity::Node { .. }));
        let place = callers.take(identity.clone());
        let ending = async move {
            let reason = tokio::select! {
                () = place.lost() => "another connection needs its place",
                () = distrusted(tls, &chain) => "its CA is no longer trusted",
            };
            debug!(?identity, "closed a connection: {reason}");
        };
        Ok(Self {
            stream,
            is_peer,
            ending: Some(Box::pin(ending)),
        })
    }
}

/// Waits until new settings no longer trust the CA of this certificate, which is valid now.
async fn distrusted(mut tls: watch::Receiver<PeerTls>, chain: &[CertificateDer<'_>]) {
    let now = UnixTime::now();
    while tls.changed().await.is_ok() {
        if tls.borrow_and_update().trusts(chain, now).is_err() {
            return;
        }
    }
    std::future::pending::<()>().await;
}

impl Connected for VerifiedConnection {
    type ConnectInfo = TlsConnectInfo<TcpConnectInfo>;

    fn connect_info(&self) -> Self::ConnectInfo {
        self.stream.connect_info()
    }
}

impl AsyncRead for VerifiedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self
            .ending
            .as_mut()
            .is_none_or(|ending| ending.as_mut().poll(cx).is_ready())
        {
            self.ending = None;
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for VerifiedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_owner_with_the_most_connections_loses_its_oldest() {
        let places = Places::new(4, UNDISTURBED);
        let peer = places.take("peer");
        let mut flood = vec![];
        for _ in 0..100 {
            flood.push(places.take("flood"));
            tokio::time::advance(UNDISTURBED).await;
        }
        let open = |flood: &[Place<_>]| flood.iter().filter(|place| !place.is_lost()).count();
        assert_eq!((peer.is_lost(), open(&flood)), (false, 3));
        assert!(!flood[99].is_lost(), "the newest stay");
        let others = [places.take("a"), places.take("b")];
        assert_eq!(open(&flood), 1);
        // With one connection each, the oldest makes room.
        let newest = places.take("c");
        assert!(peer.is_lost() && !newest.is_lost());
        flood.clear();
        drop((peer, others, newest));
        assert!(lock(&places.taken).by_owner.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn in_a_flood_the_handshakes_under_way_can_end() {
        let places = Places::new(4, UNDISTURBED);
        let flood: Vec<_> = (0..100).map(|_| places.take("flood")).collect();
        assert!(
            flood
                .iter()
                .map(Place::is_lost)
                .eq((0..100).map(|i| i >= 4)),
            "the first ones stay"
        );
        let person = places.take("person");
        assert!(
            !person.is_lost() && flood[3].is_lost(),
            "others still get in"
        );
        // From as many addresses as there are connections, too.
        let places = Places::new(4, UNDISTURBED);
        let flood: Vec<_> = (0..100).map(|i| places.take(i)).collect();
        assert!(
            flood
                .iter()
                .map(Place::is_lost)
                .eq((0..100).map(|i| i >= 4))
        );
    }

    #[test]
    fn most_descriptors_stay_free() {
        assert_eq!(
            Limits::for_descriptors(1_024),
            Limits {
                handshakes: 128,
                callers: 256,
                http: 64,
                public: 32
            }
        );
        assert_eq!(
            Limits::for_descriptors(u64::MAX),
            Limits {
                handshakes: 256,
                callers: 256,
                http: 256,
                public: 256
            }
        );
    }

    #[test]
    fn one_client_has_one_address() {
        let same = |a: &str, b: &str| network(a.parse().unwrap()) == network(b.parse().unwrap());
        assert!(same("2001:db8::1", "2001:db8::ffff:1") && !same("2001:db8::1", "2001:db8:0:1::1"));
        assert!(same("::ffff:192.0.2.1", "192.0.2.1") && !same("192.0.2.1", "192.0.2.2"));
    }
}
