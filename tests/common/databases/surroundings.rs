//! What the nodes of a deployment reach beside its databases: the applications, and a pager.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::common::fake_channels::FakeChannels;
use crate::common::netns::Net;

/// Listens at the gateway for as long as the runtime lives.
fn serve<F>(
    runtime: &Runtime,
    net: &Net,
    answer: impl Fn(TcpStream) -> F + Send + 'static,
) -> SocketAddr
where
    F: Future<Output = std::io::Result<()>> + Send + 'static,
{
    let listener = runtime
        .block_on(TcpListener::bind((net.gateway(), 0)))
        .unwrap();
    let address = listener.local_addr().unwrap();
    runtime.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(stream));
        }
    });
    address
}

/// It accepts every connection, and answers a request with the state of its database's port.
pub fn start_application(runtime: &Runtime, net: &Net, database: SocketAddr) -> SocketAddr {
    serve(runtime, net, move |mut stream| async move {
        if stream.read(&mut [0; 4_096]).await? == 0 {
            return Ok(());
        }
        let reached = timeout(Duration::from_millis(400), TcpStream::connect(database)).await;
        let status = if matches!(reached, Ok(Ok(_))) {
            200
        } else {
            503
        };
        let head = format!("HTTP/1.1 {status} \r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        stream.write_all(head.as_bytes()).await
    })
}

/// These sites reach it on their own loopback.
pub fn start_pager(runtime: &Runtime, net: &Net, sites: Range<u8>) -> FakeChannels {
    let channels = runtime.block_on(FakeChannels::start());
    let target = channels.address();
    let relay = serve(runtime, net, move |mut stream| async move {
        let mut pager = TcpStream::connect(target).await?;
        copy_bidirectional(&mut stream, &mut pager).await.map(drop)
    });
    for site in sites {
        net.lead_loopback(site, target.port(), relay);
    }
    channels
}
