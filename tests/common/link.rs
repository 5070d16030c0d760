//! A TCP relay that can be cut: existing connections break, new ones are closed at once. It can have latency.

use std::{io, net::SocketAddr, time::Duration};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

/// One direction between two nodes.
pub struct Link {
    pub address: SocketAddr,
    up: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Link {
    pub async fn to(target: SocketAddr) -> Self {
        Self::slow(target, Duration::ZERO).await
    }

    /// Each byte arrives after about this time, in both directions.
    pub async fn slow(target: SocketAddr, latency: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (up, state) = watch::channel(true);
        let task = tokio::spawn(async move {
            while let Ok((mut inbound, _)) = listener.accept().await {
                let mut state = state.clone();
                tokio::spawn(async move {
                    if !*state.borrow() {
                        return;
                    }
                    let relay = async {
                        let mut outbound = TcpStream::connect(target).await?;
                        // Only the latency delays a small message.
                        inbound.set_nodelay(true)?;
                        outbound.set_nodelay(true)?;
                        let (from, to) = inbound.split();
                        let (back, there) = outbound.split();
                        tokio::try_join!(
                            copy_late(from, there, latency),
                            copy_late(back, to, latency)
                        )
                    };
                    tokio::select! {
                        _ = relay => {}
                        _ = state.wait_for(|up| !up) => {}
                    }
                });
            }
        });
        Self { address, up, task }
    }

    pub fn set(&self, up: bool) {
        self.up.send_replace(up);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Later bytes need not wait for earlier ones, so the link is slow and still takes as much as any.
async fn copy_late(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    latency: Duration,
) -> io::Result<()> {
    let (sender, mut under_way) = mpsc::unbounded_channel();
    let read = async move {
        let mut bytes = [0; 16 * 1024];
        loop {
            let length = from.read(&mut bytes).await?;
            if length == 0 {
                return Ok(());
            }
            // The other half ended, and says why.
            let _ = sender.send((
                Instant::now() + latency.mul_f64(rand::random_range(0.8..1.2)),
                bytes[..length].to_vec(),
            ));
        }
    };
    let write = async {
        while let Some((at, bytes)) = under_way.recv().await {
            // A timer waits for the next full millisecond, even if its time has come.
            if at > Instant::now() {
                sleep_until(at).await;
            }
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}
