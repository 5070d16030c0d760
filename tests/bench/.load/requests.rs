//! The least that a program can do to probe: connect, ask, read.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// Sends `count` requests in every interval until one fails. Those of a group begin together.
pub async fn repeat(
    address: SocketAddr,
    path: &str,
    count: u32,
    seconds: u32,
    group: u32,
) -> io::Result<()> {
    let interval = Duration::from_secs(seconds.into());
    let request: &str = format!("GET {path} HTTP/1.0\r\nHost: app.example.com\r\n\r\n").leak();
    let mut loops = JoinSet::new();
    for i in 0..count {
        loops.spawn(async move {
            tokio::time::sleep(interval * (i - i % group) / count).await;
            let mut ticks = tokio::time::interval(interval);
            loop {
                ticks.tick().await;
                ask(address, request).await?;
            }
        });
    }
    loops.join_next().await.expect("a loop")?
}

async fn ask(address: SocketAddr, request: &str) -> io::Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut answer = Vec::with_capacity(512);
    stream.read_to_end(&mut answer).await?;
    if answer.starts_with(b"HTTP/1.1 200") || answer.starts_with(b"HTTP/1.0 200") {
        Ok(())
    } else {
        Err(io::Error::other("no good answer"))
    }
}
