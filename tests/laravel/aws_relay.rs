//! One address for all of AWS, as the endpoint setting of a client has it. A dead region takes along every request that was signed
//! for it, from wherever it comes.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The relay; its tasks end with the runtime.
pub struct AwsRelay {
    address: SocketAddr,
    dead: watch::Sender<Option<&'static str>>,
}

impl AwsRelay {
    pub async fn to(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("its address");
        let (dead, now) = watch::channel(None);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(carry(client, target, *now.borrow()));
            }
        });
        Self { address, dead }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// From now on the region closes every connection.
    pub fn kill(&self, region: &'static str) {
        self.dead.send_replace(Some(region));
    }
}

/// A client signs for one region, so the head of its first request speaks for the connection.
async fn carry(mut client: TcpStream, target: SocketAddr, dead: Option<&'static str>) {
    let mut head = Vec::new();
    while !head.windows(4).any(|end| end == b"\r\n\r\n") {
        if !client.read_buf(&mut head).await.is_ok_and(|read| read > 0) {
            return;
        }
    }
    let signed_for = |region: &str| {
        String::from_utf8_lossy(&head).contains(&format!("/{region}/dynamodb/aws4_request"))
    };
    if dead.is_some_and(signed_for) {
        return;
    }
    if let Ok(mut server) = TcpStream::connect(target).await {
        // Either side may go away at any time.
        if server.write_all(&head).await.is_ok() {
            let _ = copy_bidirectional(&mut client, &mut server).await;
        }
    }
}
