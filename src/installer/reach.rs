//! Whether this machine can connect to a port, and how long a round trip there takes.

use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use quorate_rules::human_duration;

/// How many connections are timed.
const SAMPLES: usize = 5;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a node that was just started may refuse connections.
const START: Duration = Duration::from_secs(10);

#[derive(Debug, Serialize, Deserialize)]
pub struct Reached {
    pub address: String,
    /// The median, or why there is no connection.
    pub round_trip: Result<Duration, String>,
}

pub async fn all(addresses: &[String]) -> Vec<Reached> {
    let reach = async |address: &String| Reached {
        address: address.clone(),
        round_trip: measure(address).await,
    };
    join_all(addresses.iter().map(reach)).await
}

async fn measure(address: &str) -> Result<Duration, String> {
    let silent = |_| format!("no answer within {}", human_duration(CONNECT_TIMEOUT));
    let give_up_at = Instant::now() + START;
    // The first connection also looks up the name, so it is not timed.
    let peer = loop {
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
            .await
            .map_err(silent)?
        {
            Err(error)
                if error.kind() == std::io::ErrorKind::ConnectionRefused
                    && Instant::now() < give_up_at =>
            {
                sleep(START / 100).await;
            }
            connected => {
                break connected
                    .and_then(|it| it.peer_addr())
                    .map_err(|error| error.to_string())?;
            }
        }
    };

    let mut samples = vec![];
    for _ in 0..SAMPLES {
        let began = Instant::now();
        let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(peer))
            .await
            .map_err(silent)?;
        connected.map_err(|error| error.to_string())?;
        samples.push(began.elapsed());
    }
    samples.sort_unstable();
    Ok(samples[SAMPLES / 2])
}
