//! Connects along a route: to the first address that accepts or through a proxy, and then through TLS.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::sleep;

use super::answer::{Failure, Progress, Stage};
use super::route::Route;
use super::{own_trouble, tls};
use quorate_base::runtime::{self, Connection, FirstSender};
use quorate_rules::{Target, Tls};

/// How long an attempt runs alone before the next address is tried in parallel (RFC 8305 §5, "Connection Attempt Delay").
const HEAD_START: Duration = Duration::from_millis(250);
/// Each read counts as at least this many bytes, because many small reads cost as much as a few large ones.
const READ_COST: usize = 512;

/// A [`Bounded`] connection to the target.
pub(super) async fn connect(
    route: &Route,
    target: &Target,
    tls: Option<&Tls>,
    first: FirstSender,
    progress: &Progress,
) -> Result<Connection, Failure> {
    let stream = if route.proxy.is_some() {
        Box::pin(tunnel(route, target, progress)).await?
    } else {
        progress.enter(Stage::Connecting);
        let (stream, address) = connect_first(&route.addresses, first).await?;
        progress.reach(address.ip());
        stream
    };
    let stream = bounded(stream, progress);
    match tls.zip(route.tls.clone()) {
        // Boxed, or every probe would need as much memory as a handshake.
        Some((tls, config)) => Box::pin(tls::secure(stream, config, tls, progress)).await,
        None if tls.is_some() => Err(Failure::Unsendable("the route has no TLS".to_owned())),
        None => Ok(stream),
    }
}

/// Tries one address after the other, as long as the proxy says that it cannot reach them.
async fn tunnel(
    route: &Route,
    target: &Target,
    progress: &Progress,
) -> Result<Connection, Failure> {
    let Some(proxy) = &route.proxy else {
        return Err(Failure::Unsendable("the route has no proxy".to_owned()));
    };
    let Some((last, others)) = route.addresses.split_last() else {
        return proxy.tunnel(&target.to_string(), progress).await;
    };
    for address in others {
        match proxy.tunnel(&address.to_string(), progress).await {
            Err(Failure::BeyondProxy(_)) => {}
            other => return other.inspect(|_| progress.reach(address.ip())),
        }
    }
    let stream = proxy.tunnel(&last.to_string(), progress).await?;
    progress.reach(last.ip());
    Ok(stream)
}

/// The next address is tried after [`HEAD_START`], or at once after a refusal (RFC 8305, simplified). The node is at fault only if
/// it is for every address: one without IPv6 must still see a region die.
pub(super) async fn connect_first(
    addresses: &[SocketAddr],
    first: FirstSender,
) -> Result<(Connection, SocketAddr), Failure> {
    if let [only] = addresses {
        return attempt(*only, first).await;
    }
    let mut addresses = addresses.iter().copied();
    let mut attempts = FuturesUnordered::new();
    let mut failure = Failure::NodeAtFault("there is no address".to_owned());
    loop {
        let next = addresses.next();
        let may_have_more = next.is_some();
        attempts.extend(next.map(|address| attempt(address, first)));
        tokio::select! {
            Some(ended) = attempts.next() => match ended {
                Ok(connected) => return Ok(connected),
                Err(new) if matches!(failure, Failure::NodeAtFault(_)) => failure = new,
                Err(_) => {}
            },
            () = sleep(HEAD_START), if may_have_more => {}
            else => return Err(failure),
        }
    }
}

async fn attempt(
    address: SocketAddr,
    first: FirstSender,
) -> Result<(Connection, SocketAddr), Failure> {
    match runtime::connect(address, first).await {
        Ok(stream) => Ok((stream, address)),
        Err(error) => Err(refusal(address, error)),
    }
}

/// The failure for an error while connecting.
pub(super) fn refusal(address: SocketAddr, error: io::Error) -> Failure {
    match own_trouble::of_attempt(address, &error) {
        Some(why) => Failure::NodeAtFault(why),
        None => Failure::Connect(address.ip(), error),
    }
}

pub(super) fn bounded(stream: Connection, progress: &Progress) -> Connection {
    Box::new(Bounded {
        stream,
        progress: progress.clone(),
    })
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
            let connected = timeout(
                Duration::from_secs(10),
                connect_first(&addresses, FirstSender::Either),
            )
            .await;
            let (mut stream, _) = connected
                .unwrap_or_else(|_| panic!("no connection: {addresses:?}"))
                .unwrap();
            let (accepted, _) = timeout(Duration::from_secs(10), listener.accept())
                .await
                .unwrap()
                .unwrap();
            stream.shutdown().await.unwrap();
            drop(accepted);
        }
        let refused = connect_first(&[vacant, vacant], FirstSender::Client)
            .await
            .err()
            .unwrap();
        assert_eq!(refused.to_string(), "cannot connect: connection refused");
        assert!(connect_first(&[], FirstSender::Client).await.is_err());
    }
}
