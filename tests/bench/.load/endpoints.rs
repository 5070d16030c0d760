//! The server behind `../endpoints.rs`.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

/// Connections that may wait to be accepted. A dropped one would look like a failed probe.
const BACKLOG: u32 = 4096;

#[derive(Clone, Copy)]
enum Failure {
    Answers503,
    Hangs,
    Grey,
    Reversed,
}

#[derive(Default)]
struct State {
    failure: Option<Failure>,
    requests: u32,
    dice: RandomState,
}

/// Prints the port on the first line of stdout and serves until stdin closes, so that it never outlives its parent.
pub async fn serve(healthy: &[&str]) -> io::Result<()> {
    std::thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(0);
    });
    let healthy: Vec<IpAddr> = healthy
        .iter()
        .map(|it| it.parse().expect("an address"))
        .collect();
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::UNSPECIFIED, 0).into())?;
    let listener = socket.listen(BACKLOG)?;
    println!("{}", listener.local_addr()?.port());
    let state = Arc::new(Mutex::new(State::default()));
    loop {
        let (stream, _) = listener.accept().await?;
        let address = stream.local_addr()?.ip();
        let is_standby = matches!(address, IpAddr::V4(it) if it.octets()[1] == 2);
        let may_fail = !is_standby && !healthy.contains(&address);
        tokio::spawn(answer(stream, may_fail, Arc::clone(&state)));
    }
}

async fn answer(mut stream: TcpStream, may_fail: bool, state: Arc<Mutex<State>>) -> io::Result<()> {
    let mut buffer = [0; 2048];
    let mut length = 0;
    // A request fits one buffer; what does not is cut off.
    while !buffer[..length].windows(4).any(|end| end == b"\r\n\r\n") {
        let read = stream.read(&mut buffer[length..]).await?;
        if read == 0 {
            return Ok(());
        }
        length += read;
    }
    let response = state
        .lock()
        .unwrap()
        .respond(&String::from_utf8_lossy(&buffer[..length]), may_fail);
    let Some(response) = response else {
        // Until the client gives up.
        return stream.read(&mut buffer).await.map(drop);
    };
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await
}

impl State {
    fn respond(&mut self, request: &str, may_fail: bool) -> Option<String> {
        let path = request.split(' ').nth(1).unwrap_or_default();
        match path {
            "/requests" => return Some(self.requests.to_string()),
            "/Answers503" => self.failure = Some(Failure::Answers503),
            "/recover" => self.failure = None,
            "/Reversed" => self.failure = Some(Failure::Reversed),
            "/Grey" => self.failure = Some(Failure::Grey),
            "/Hangs" => self.failure = Some(Failure::Hangs),
            _ => self.requests += 1,
        }
        let region = path.trim_matches('/').split('/').next().unwrap_or_default();
        let strikes = |failure: &Failure| may_fail != matches!(failure, Failure::Reversed);
        let (status, word) = match self.failure.filter(strikes) {
            None => ("200 OK", "UP"),
            Some(Failure::Grey) if self.dice.hash_one(self.requests) % 10 < 7 => ("200 OK", "UP"),
            Some(Failure::Answers503 | Failure::Grey | Failure::Reversed) => {
                ("503 Service Unavailable", "DOWN")
            }
            Some(Failure::Hangs) => return None,
        };
        let body = format!(r#"{{"status":"{word}","region":"{region}"}}"#);
        let head = "content-type: application/json\r\nconnection: close";
        Some(format!(
            "HTTP/1.1 {status}\r\n{head}\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        ))
    }
}
