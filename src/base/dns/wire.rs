//! DNS messages over TCP and UDP: one question, one answer, and a limit for every wait.
//!
//! hickory-proto encodes and decodes; this module sends and receives. A writer must know whether a failure came before
//! the first byte was sent, when nothing can have happened, or after it. Nothing here retries.

use std::{fmt, net::SocketAddr, str::FromStr, time::Duration};

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{DNSClass, Name, RData, RecordType as WireType, rdata};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket, lookup_host};
use tokio::time::{Instant, timeout_at};

use super::stagger::first_success;
use quorate_rules::{DomainName, RecordType, RecordValue, clip, stored_as_text};

/// The most addresses of one server name that are tried.
const ADDRESSES_LIMIT: usize = 8;
/// How long a connection to one address has before the next address is tried too (RFC 8305 §5).
const CONNECTION_HEAD_START: Duration = Duration::from_millis(250);
/// The most records that an answer may have; a record that fails over has a handful.
const RECORDS_LIMIT: usize = 512;

/// A configured DNS server: `host:port`, where the port defaults to 53.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ServerAddress {
    host: String,
    port: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a DNS server: use an address or host name, with a port if it is not 53: 192.0.2.53:5300, [2001:db8::53]:53, ns1.example.net"
)]
pub struct ServerAddressError(String);

impl ServerAddress {
    pub(super) fn is_loopback(&self) -> bool {
        let address = self.host.parse::<std::net::IpAddr>();
        address.is_ok_and(|address| address.is_loopback())
    }

    /// The first few addresses of the name, resolved by the system unless it is an address itself.
    async fn resolve(&self) -> Result<Vec<SocketAddr>, String> {
        let found = lookup_host((self.host.as_str(), self.port)).await;
        let addresses: Vec<_> = found
            .map_err(|error| format!("{self}: {error}"))?
            .take(ADDRESSES_LIMIT)
            .collect();
        if addresses.is_empty() {
            Err(format!("{self} has no address"))
        } else {
            Ok(addresses)
        }
    }

    /// As `resolve`, until `deadline`.
    pub async fn addresses(&self, deadline: Instant) -> Result<Vec<SocketAddr>, String> {
        timeout_at(deadline, self.resolve())
            .await
            .unwrap_or_else(|_| Err(format!("{self}: its name was not resolved in time")))
    }
}

impl FromStr for ServerAddress {
    type Err = ServerAddressError;

    fn from_str(text: &str) -> Result<Self, ServerAddressError> {
        let wrong = || ServerAddressError(clip(text, 80));
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Ok(Self {
                host: address.ip().to_string(),
                port: address.port(),
            });
        }
        let bare = text
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
            .unwrap_or(text);
        if let Ok(address) = bare.parse::<std::net::IpAddr>() {
            return Ok(Self {
                host: address.to_string(),
                port: 53,
            });
        }
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) => (
                host,
                port.parse()
                    .ok()
                    .filter(|_| port.bytes().all(|c| c.is_ascii_digit()))
                    .ok_or_else(wrong)?,
            ),
            None => (text, 53),
        };
        // A last label of digits is a mistyped address: there is no such top level domain (RFC 3696 §2).
        let host: DomainName = host.parse().map_err(|_| wrong())?;
        let last = host.as_str().rsplit('.').next().unwrap_or_default();
        if last.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(wrong());
        }
        Ok(Self {
            host: host.to_string(),
            port,
        })
    }
}

stored_as_text!(ServerAddress, ServerAddressError);

impl From<SocketAddr> for ServerAddress {
    fn from(address: SocketAddr) -> Self {
        Self {
            host: address.ip().to_string(),
            port: address.port(),
        }
    }
}

impl fmt::Display for ServerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A TCP connection to a DNS server, for a few messages in sequence (RFC 7766).
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    /// When every wait ends.
    deadline: Instant,
}

impl Connection {
    /// Connects to the first address of `server` that accepts. An error means that nothing was sent.
    pub async fn open(server: &ServerAddress, deadline: Instant) -> Result<Self, String> {
        let addresses = server.addresses(deadline).await?.into_iter();
        let attempts = addresses.map(|address| Self::open_at(address, deadline));
        first_success(attempts.collect(), CONNECTION_HEAD_START).await
    }

    /// Connects to exactly this address.
    pub async fn open_at(address: SocketAddr, deadline: Instant) -> Result<Self, String> {
        match timeout_at(deadline, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                // Without this option small messages may wait for acknowledgements, which only takes longer.
                let _ = stream.set_nodelay(true);
                Ok(Self { stream, deadline })
            }
            Ok(Err(error)) => Err(format!("no connection: {error}")),
            Err(_) => Err("no connection in time".to_owned()),
        }
    }

    /// The same connection for more messages.
    #[must_use]
    pub fn until(self, deadline: Instant) -> Self {
        Self { deadline, ..self }
    }

    /// Sends one message and waits for its answer. After an error the message may or may not have arrived.
    pub async fn ask(&mut self, message: &[u8]) -> Result<Vec<u8>, String> {
        let length = u16::try_from(message.len())
            .map_err(|_| "the message is longer than DNS allows".to_owned())?;
        let framed = [&length.to_be_bytes()[..], message].concat();
        self.exchange(&framed).await
    }

    /// Waits for a further message of an answer that has several.
    pub async fn receive(&mut self) -> Result<Vec<u8>, String> {
        self.exchange(&[]).await
    }

    async fn exchange(&mut self, framed: &[u8]) -> Result<Vec<u8>, String> {
        let exchange = async {
            let broken = |error: std::io::Error| format!("the connection broke: {error}");
            self.stream.write_all(framed).await.map_err(broken)?;
            let length = self.stream.read_u16().await.map_err(broken)?;
            let mut answer = vec![0; usize::from(length)];
            self.stream.read_exact(&mut answer).await.map_err(broken)?;
            Ok(answer)
        };
        timeout_at(self.deadline, exchange)
            .await
            .unwrap_or_else(|_| Err("no answer in time".to_owned()))
    }
}

/// The local address that leaves it to the kernel how to reach `server`.
fn any_address_for(server: SocketAddr) -> SocketAddr {
    if server.is_ipv4() {
        ([0, 0, 0, 0], 0).into()
    } else {
        ([0u16; 8], 0).into()
    }
}

/// Whether this machine has a route to `server`. Connecting a UDP socket only looks that up: it sends nothing and does not wait.
pub(super) fn has_route(server: SocketAddr) -> bool {
    let socket = std::net::UdpSocket::bind(any_address_for(server));
    socket.and_then(|socket| socket.connect(server)).is_ok()
}

/// Sends one datagram and waits for one from the same address with the same id.
pub async fn ask_udp(
    server: SocketAddr,
    message: &[u8],
    deadline: Instant,
) -> Result<Vec<u8>, String> {
    let exchange = async {
        let socket = UdpSocket::bind(any_address_for(server))
            .await
            .map_err(|error| error.to_string())?;
        socket
            .connect(server)
            .await
            .map_err(|error| error.to_string())?;
        socket
            .send(message)
            .await
            .map_err(|error| error.to_string())?;
        let mut buffer = vec![0; 4096];
        loop {
            let length = socket
                .recv(&mut buffer)
                .await
                .map_err(|error| error.to_string())?;
            if length >= 12 && buffer[..2] == message[..2] {
                buffer.truncate(length);
                return Ok(buffer);
            }
        }
    };
    timeout_at(deadline, exchange)
        .await
        .unwrap_or_else(|_| Err("no answer in time".to_owned()))
}

pub fn wire_name(name: &DomainName) -> Result<Name, String> {
    let mut wire = Name::from_ascii(name.as_str()).map_err(|error| format!("{name}: {error}"))?;
    wire.set_fqdn(true);
    Ok(wire)
}

/// The record type in hickory's type. Pools have none.
pub fn wire_type(rtype: RecordType) -> Result<WireType, String> {
    match rtype {
        RecordType::A => Ok(WireType::A),
        RecordType::Aaaa => Ok(WireType::AAAA),
        RecordType::Cname => Ok(WireType::CNAME),
        RecordType::Pool => Err("a POOL is no DNS record".to_owned()),
    }
}

pub fn wire_value(value: &RecordValue) -> Result<RData, String> {
    Ok(match value {
        RecordValue::A(address) => RData::A(rdata::A(*address)),
        RecordValue::Aaaa(address) => RData::AAAA(rdata::AAAA(*address)),
        RecordValue::Cname(name) => RData::CNAME(rdata::CNAME(wire_name(name)?)),
        other => return Err(format!("DNS has no value like {other}")),
    })
}

/// A value from an answer, or an error for a type that Quorate does not write.
pub fn read_value(data: &RData) -> Result<RecordValue, String> {
    match data {
        RData::A(rdata::A(address)) => Ok(RecordValue::A(*address)),
        RData::AAAA(rdata::AAAA(address)) => Ok(RecordValue::Aaaa(*address)),
        RData::CNAME(rdata::CNAME(name)) => name
            .to_ascii()
            .parse()
            .map(RecordValue::Cname)
            .map_err(|error| error.to_string()),
        other => Err(format!("an answer of type {} instead", other.record_type())),
    }
}

/// The strings of a TXT record, joined without spaces (RFC 7208 §3.3).
pub fn read_text(data: &RData) -> Result<String, String> {
    match data {
        RData::TXT(text) => Ok(String::from_utf8_lossy(&text.txt_data.concat()).into_owned()),
        other => Err(format!("an answer of type {} instead", other.record_type())),
    }
}

/// A question; authoritative servers are asked without recursion.
pub fn question(name: Name, rtype: WireType, recursion: bool) -> Message {
    let mut message = Message::query();
    message.metadata.id = rand::random();
    message.metadata.recursion_desired = recursion;
    message.add_query(Query::query(name, rtype));
    message
}

/// What an answer says about the requested name and type.
#[derive(Debug, Clone, PartialEq)]
pub enum LookupResult {
    /// The RRset, with the smallest TTL among its records.
    Records {
        ttl: u32,
        /// At least one.
        data: Vec<RData>,
    },
    /// The name has a CNAME to this target, and therefore nothing else (RFC 1034 §3.6.2).
    Alias(String),
    /// The name does not exist, or has no record of this type.
    Nothing,
}

/// Why an answer says nothing about the name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnusableAnswer {
    /// It answers another question.
    Mismatch(String),
    /// The server answered with an error code.
    Code(ResponseCode),
    /// The server is no authority for the name.
    NotAuthoritative,
    /// The answer did not fit.
    Truncated,
}

/// Reads the answer to `asked`, without following aliases. `authority` requires the AA bit.
pub fn read_answer(
    asked: &Message,
    answer: &Message,
    authority: bool,
) -> Result<LookupResult, UnusableAnswer> {
    let mismatch = |text: &str| UnusableAnswer::Mismatch(text.to_owned());
    let [query] = asked.queries.as_slice() else {
        return Err(mismatch("more than one question was asked"));
    };
    if answer.metadata.id != asked.metadata.id
        || answer.metadata.message_type != hickory_proto::op::MessageType::Response
    {
        return Err(mismatch("the answer is to another question"));
    }
    if !matches!(
        answer.metadata.response_code,
        ResponseCode::NoError | ResponseCode::NXDomain
    ) {
        return Err(UnusableAnswer::Code(answer.metadata.response_code));
    }
    match answer.queries.as_slice() {
        [echo] if echo.name() == query.name() && echo.query_type() == query.query_type() => {}
        _ => return Err(mismatch("the answer repeats another question")),
    }
    if answer.metadata.truncation {
        return Err(UnusableAnswer::Truncated);
    }
    if authority && !answer.metadata.authoritative {
        return Err(UnusableAnswer::NotAuthoritative);
    }
    if answer.answers.len() > RECORDS_LIMIT {
        return Err(mismatch(
            "the answer has more records than a switch could handle",
        ));
    }
    let own = answer
        .answers
        .iter()
        .filter(|record| record.name == *query.name() && record.dns_class == DNSClass::IN);
    let (wanted, others): (Vec<_>, Vec<_>) =
        own.partition(|record| record.record_type() == query.query_type());
    if let Some(ttl) = wanted.iter().map(|record| record.ttl).min() {
        return Ok(LookupResult::Records {
            ttl,
            data: wanted
                .into_iter()
                .map(|record| record.data.clone())
                .collect(),
        });
    }
    let alias = others.iter().find_map(|record| match &record.data {
        RData::CNAME(rdata::CNAME(target)) => Some(target.to_ascii()),
        _ => None,
    });
    Ok(alias.map_or(LookupResult::Nothing, LookupResult::Alias))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_addresses_or_names_with_port_53_unless_said() {
        for (text, shown) in [
            ("192.0.2.53:5300", "192.0.2.53:5300"),
            ("192.0.2.53", "192.0.2.53:53"),
            ("[2001:db8::53]:5300", "[2001:db8::53]:5300"),
            ("2001:db8::53", "[2001:db8::53]:53"),
            ("NS1.example.net.", "ns1.example.net:53"),
            ("ns1.example.net:5300", "ns1.example.net:5300"),
        ] {
            assert_eq!(
                text.parse::<ServerAddress>()
                    .map(|server| server.to_string()),
                Ok(shown.to_owned())
            );
        }
        for bad in [
            "",
            ":53",
            "192.0.2.300:53",
            "ns1:x",
            "ns1:70000",
            "a b:53",
            "192.0.2.53:53:53",
        ] {
            assert!(bad.parse::<ServerAddress>().is_err(), "{bad}");
        }
    }
}
