//! Wall time, connections and listeners: the system's, or those of a simulation.
//!
//! A release has the system's alone. With the feature `testing`, a node that runs inside turmoil uses turmoil's network and
//! clock. A whole cluster then runs in one thread, and does the same again from the same seed.

#[cfg(feature = "testing")]
pub mod simulated;
pub mod telemetry;
mod threads;
mod wall_clock;

use std::{
    io,
    net::{IpAddr, SocketAddr},
    os::fd::AsFd,
    path::Path,
    time::Duration,
};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::statvfs::statvfs;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpSocket;
use tokio::runtime::Handle;
use tonic::transport::{Channel, Endpoint};

pub use self::threads::{run_blocking, run_blocking_in_turn, run_on};
pub use self::wall_clock::{ClockError, WallClock};

/// The common trait of both kinds of connection.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// A connection of either kind.
pub type Connection = Box<dyn Io>;

/// The time since 1970 by the system's clock, also in a simulation.
pub fn unix_time() -> Duration {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Lets this process open as many files and sockets as the system allows, and returns the number.
pub fn raise_descriptor_limit() -> u64 {
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else {
        return 1_024;
    };
    if setrlimit(Resource::RLIMIT_NOFILE, hard, hard).is_ok() {
        hard
    } else {
        soft
    }
}

/// The space of a disk, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct DiskSpace {
    pub free: u64,
    pub total: u64,
}

/// The space of the disk that has this directory.
pub fn disk_space(dir: &Path) -> io::Result<DiskSpace> {
    let disk = statvfs(dir)?;
    #[allow(clippy::useless_conversion, reason = "they have 32 bits on macOS")]
    let [free, total] = [disk.blocks_available(), disk.blocks()]
        .map(|blocks| u64::from(blocks).saturating_mul(disk.fragment_size()));
    Ok(DiskSpace { free, total })
}

/// Who sends first on a new connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirstSender {
    Client,
    Either,
}

/// Connects to one address.
pub async fn connect(address: SocketAddr, first: FirstSender) -> io::Result<Connection> {
    #[cfg(feature = "testing")]
    if let Some(internet) = simulated::INTERNET.get() {
        return internet.connect(address);
    }
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };
    // Messages are small and single: waiting to fill a segment would only delay them.
    socket.set_nodelay(true)?;
    if first == FirstSender::Client {
        // Acknowledgements then travel with the request and with the close. A server that greets would wait for the first one.
        #[cfg(target_os = "linux")]
        socket2::SockRef::from(&socket).set_tcp_quickack(false)?;
    }
    Ok(Box::new(socket.connect(address).await?))
}

/// Asks the kernel from which address it would reach this one. Nothing is sent.
pub fn source_address(to: SocketAddr) -> io::Result<IpAddr> {
    #[cfg(feature = "testing")]
    if turmoil::in_simulation() {
        return Ok(to.ip());
    }
    let any = if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = std::net::UdpSocket::bind(any)?;
    socket.connect(to)?;
    Ok(socket.local_addr()?.ip())
}

/// A gRPC channel that connects when it is first used.
pub fn channel(endpoint: &Endpoint) -> Channel {
    #[cfg(feature = "testing")]
    if turmoil::in_simulation() {
        return endpoint.connect_with_connector_lazy(tower::service_fn(simulated::dial));
    }
    endpoint.connect_lazy()
}

pub enum Listener {
    System(tokio::net::TcpListener),
    #[cfg(feature = "testing")]
    Simulated(turmoil::net::TcpListener),
}

impl Listener {
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        #[cfg(feature = "testing")]
        if turmoil::in_simulation() {
            return Ok(Self::Simulated(
                turmoil::net::TcpListener::bind(address).await?,
            ));
        }
        Ok(Self::System(tokio::net::TcpListener::bind(address).await?))
    }

    pub async fn accept(&self) -> io::Result<AcceptedConnection> {
        match self {
            Self::System(listener) => {
                let (stream, from) = listener.accept().await?;
                // Without this each answer, and so each commit, would wait some 40 ms for a delayed acknowledgement.
                stream.set_nodelay(true)?;
                Ok(AcceptedConnection {
                    from,
                    stream: Box::new(stream),
                })
            }
            #[cfg(feature = "testing")]
            Self::Simulated(listener) => {
                let (stream, from) = listener.accept().await?;
                Ok(AcceptedConnection {
                    from,
                    stream: Box::new(stream),
                })
            }
        }
    }
}

pub struct AcceptedConnection {
    /// The client's address.
    pub from: SocketAddr,
    stream: Box<dyn Socket>,
}

impl AcceptedConnection {
    /// Lets another runtime watch the socket. Its reader then wakes even while the runtime that accepted it is busy.
    pub fn move_to(&mut self, runtime: &Handle) -> io::Result<()> {
        let _there = runtime.enter();
        self.stream.register_again()
    }
}

trait Socket: Io {
    fn register_again(&mut self) -> io::Result<()>;
}

impl Socket for tokio::net::TcpStream {
    fn register_again(&mut self) -> io::Result<()> {
        *self = Self::from_std(self.as_fd().try_clone_to_owned()?.into())?;
        Ok(())
    }
}

#[cfg(feature = "testing")]
impl Socket for turmoil::net::TcpStream {
    /// A simulated node has one runtime.
    fn register_again(&mut self) -> io::Result<()> {
        Ok(())
    }
}

mod accepted {
    use std::io::{self, IoSlice};
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
    use tonic::transport::server::{Connected, TcpConnectInfo};

    use super::AcceptedConnection;

    impl Connected for AcceptedConnection {
        /// Tonic provides the caller's certificate only with this type.
        type ConnectInfo = TcpConnectInfo;
        fn connect_info(&self) -> TcpConnectInfo {
            TcpConnectInfo {
                local_addr: None,
                remote_addr: Some(self.from),
            }
        }
    }

    impl AsyncRead for AcceptedConnection {
        fn poll_read(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            buf: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            Pin::new(&mut self.stream).poll_read(cx, buf)
        }
    }

    impl AsyncWrite for AcceptedConnection {
        fn poll_write(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            buf: &[u8],
        ) -> Poll<io::Result<usize>> {
            Pin::new(&mut self.stream).poll_write(cx, buf)
        }

        // Without these two, hyper would keep a copy of the largest answer for each connection.
        fn poll_write_vectored(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            bufs: &[IoSlice<'_>],
        ) -> Poll<io::Result<usize>> {
            Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
        }

        fn is_write_vectored(&self) -> bool {
            self.stream.is_write_vectored()
        }

        fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.stream).poll_flush(cx)
        }

        fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.stream).poll_shutdown(cx)
        }
    }
}
