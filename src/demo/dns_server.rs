//! A DNS server for one zone on loopback. It answers questions and accepts signed updates (RFC 2136, RFC 8945).
//!
//! The demo judges the cluster by this server's log of updates, not by what the nodes say. The server can also hold an update
//! back, as a slow provider does. It understands what Quorate sends and no more: no wildcards, zone transfers or DNSSEC.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use anyhow::Result;
use hickory_proto::op::{Message, OpCode, ResponseCode};
use hickory_proto::rr::rdata::SOA;
use hickory_proto::rr::rdata::tsig::TsigAlgorithm;
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType, TSigResponseContext, TSigner};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use quorate_base::dns::wire::read_text;
use quorate_base::runtime::unix_time;

/// The seconds by which the clocks of signer and server may differ (RFC 8945 §10).
const FUDGE: u16 = 300;

/// The records of the zone by name (lower case, no trailing dot) and type.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Zone(BTreeMap<(String, RecordType), Vec<Record>>);

fn key(name: &Name, rtype: RecordType) -> (String, RecordType) {
    (
        name.to_lowercase()
            .to_ascii()
            .trim_end_matches('.')
            .to_owned(),
        rtype,
    )
}

impl Zone {
    /// The values at a name, as text.
    pub fn values(&self, name: &str, rtype: RecordType) -> Vec<String> {
        let records = self.0.get(&(name.to_owned(), rtype)).into_iter().flatten();
        records
            .map(|record| read_text(&record.data).unwrap_or_else(|_| record.data.to_string()))
            .collect()
    }

    /// A zone with one record and its fence.
    #[cfg(test)]
    pub(super) fn of(record: &str, values: &[&str], fence: &str) -> Self {
        use hickory_proto::rr::rdata::{A, TXT};
        let mut zone = Self::default();
        let fence_name = format!("{}.{record}", quorate_rules::FENCE_LABEL);
        let records = values
            .iter()
            .map(|value| (record, RData::A(A(value.parse().unwrap()))));
        for (name, data) in records.chain([(
            fence_name.as_str(),
            RData::TXT(TXT::try_from(fence.to_owned()).unwrap()),
        )]) {
            let record = Record::from_rdata(Name::from_ascii(name).unwrap(), 5, data);
            assert_eq!(zone.update(&[], &[record]), ResponseCode::NoError);
        }
        zone
    }

    /// Applies all changes if every prerequisite holds, and none otherwise (RFC 2136 §3.2 and §3.4).
    fn update(&mut self, prerequisites: &[Record], changes: &[Record]) -> ResponseCode {
        let mut expected: BTreeMap<_, Vec<&RData>> = BTreeMap::new();
        for condition in prerequisites {
            let key = key(&condition.name, condition.record_type());
            let exists = self.0.contains_key(&key);
            match condition.dns_class {
                DNSClass::NONE if exists => return ResponseCode::YXRRSet,
                DNSClass::ANY if !exists => return ResponseCode::NXRRSet,
                // Prerequisites with data name the whole RRset together.
                DNSClass::IN => expected.entry(key).or_default().push(&condition.data),
                _ => {}
            }
        }
        for (key, expected) in expected {
            let found: Vec<_> = self
                .0
                .get(&key)
                .into_iter()
                .flatten()
                .map(|record| &record.data)
                .collect();
            if found.len() != expected.len() || !found.iter().all(|data| expected.contains(data)) {
                return ResponseCode::NXRRSet;
            }
        }
        for change in changes {
            let key = key(&change.name, change.record_type());
            let records = self.0.entry(key).or_default();
            match change.dns_class {
                DNSClass::ANY => records.clear(),
                DNSClass::NONE => records.retain(|record| record.data != change.data),
                _ if records.iter().any(|record| record.data == change.data) => {}
                _ => records.push(change.clone()),
            }
        }
        self.0.retain(|_, records| !records.is_empty());
        ResponseCode::NoError
    }
}

/// An update that the server accepted or refused.
#[derive(Debug, Clone)]
pub struct Update {
    /// When the server decided.
    pub at: Instant,
    /// `NOERROR` if it accepted the update.
    pub outcome: ResponseCode,
    /// The zone afterwards.
    pub zone: Zone,
}

/// The step at which an update is held back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HoldAt {
    /// The update has arrived and is not applied.
    BeforeApply,
    /// The update is applied and not answered.
    BeforeAnswer,
}

/// Holds back the next update. Dropping it lets the update go on.
#[derive(Debug)]
pub struct Hold {
    arrived: oneshot::Receiver<()>,
    _release: oneshot::Sender<()>,
}

impl Hold {
    /// Waits until an update is held back.
    pub async fn arrived(&mut self) {
        let _ = (&mut self.arrived).await;
    }
}

#[derive(Debug)]
struct Trap {
    at: HoldAt,
    arrived: oneshot::Sender<()>,
    released: oneshot::Receiver<()>,
}

impl Trap {
    async fn hold(self) {
        let _ = self.arrived.send(());
        let _ = self.released.await;
    }
}

/// The server. It stops when it is dropped.
pub struct DnsServer {
    address: SocketAddr,
    shared: Arc<Shared>,
    _listeners: JoinSet<()>,
}

struct Shared {
    signer: TSigner,
    zone: Mutex<Zone>,
    updates: watch::Sender<Vec<Update>>,
    trap: Mutex<Option<Trap>>,
}

impl DnsServer {
    /// Serves an empty zone on a free port of 127.0.0.1, over UDP and TCP. Updates must be signed with this key (HMAC-SHA-256).
    pub async fn start(origin: &str, key_name: &str, secret: &[u8]) -> Result<Self> {
        let origin = Name::from_ascii(format!("{origin}."))?;
        let key_name = Name::from_ascii(format!("{key_name}."))?;
        let signer = TSigner::new(secret.to_vec(), TsigAlgorithm::HmacSha256, key_name, FUDGE)?;
        let soa = RData::SOA(SOA::new(
            origin.clone(),
            origin.clone(),
            1,
            3600,
            600,
            86_400,
            1,
        ));
        let mut zone = Zone::default();
        zone.0.insert(
            key(&origin, RecordType::SOA),
            vec![Record::from_rdata(origin, 60, soa)],
        );

        let (udp, tcp) = bind_both().await?;
        let address = udp.local_addr()?;
        let updates = watch::Sender::new(vec![]);
        let shared = Arc::new(Shared {
            signer,
            zone: Mutex::new(zone),
            updates,
            trap: Mutex::default(),
        });
        let mut listeners = JoinSet::new();
        listeners.spawn(serve_udp(shared.clone(), udp));
        listeners.spawn(serve_tcp(shared.clone(), tcp));
        Ok(Self {
            address,
            shared,
            _listeners: listeners,
        })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Every update so far, with notice of each new one.
    pub fn updates(&self) -> watch::Receiver<Vec<Update>> {
        self.shared.updates.subscribe()
    }

    /// Holds back the next update at this step.
    pub fn hold_next(&self, at: HoldAt) -> Hold {
        let (arrived, on_arrival) = oneshot::channel();
        let (release, released) = oneshot::channel();
        *lock(&self.shared.trap) = Some(Trap {
            at,
            arrived,
            released,
        });
        Hold {
            arrived: on_arrival,
            _release: release,
        }
    }
}

/// No code panics half-way through a change under these locks, so the value of a poisoned one is whole.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The kernel picks a port for UDP, which may be in use for TCP.
async fn bind_both() -> io::Result<(UdpSocket, TcpListener)> {
    let mut attempts = 0;
    loop {
        let udp = UdpSocket::bind("127.0.0.1:0").await?;
        match TcpListener::bind(udp.local_addr()?).await {
            Ok(tcp) => return Ok((udp, tcp)),
            Err(error) if attempts == 16 => return Err(error),
            Err(_) => attempts += 1,
        }
    }
}

async fn serve_udp(server: Arc<Shared>, socket: UdpSocket) {
    let mut buffer = [0; 4096];
    while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
        if let Some(answer) = server.answer(&buffer[..length]).await {
            let _ = socket.send_to(&answer, client).await;
        }
    }
}

async fn serve_tcp(server: Arc<Shared>, listener: TcpListener) {
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(serve_connection(server.clone(), stream));
    }
}

/// Answers one message after the other until the client hangs up.
async fn serve_connection(server: Arc<Shared>, mut stream: TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    loop {
        let mut message = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut message).await?;
        let Some(answer) = server.answer(&message).await else {
            return Ok(());
        };
        let length = u16::try_from(answer.len()).map_err(io::Error::other)?;
        stream
            .write_all(&[&length.to_be_bytes(), answer.as_slice()].concat())
            .await?;
    }
}

impl Shared {
    /// The answer to a message; `None` if it is not a DNS message.
    async fn answer(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let request = Message::from_vec(bytes).ok()?;
        let (id, op_code) = (request.metadata.id, request.metadata.op_code);
        let is_signed = request.signature.is_some();
        let mac = if is_signed {
            self.signer.verify_message_byte(bytes, None, true).ok()
        } else {
            None
        };
        let mac = mac.map(|(mac, ..)| mac);

        let mut answers = vec![];
        let code = match op_code {
            _ if is_signed && mac.is_none() => ResponseCode::NotAuth,
            OpCode::Update if is_signed => self.update(&request).await,
            OpCode::Query => {
                for query in &request.queries {
                    let found = lock(&self.zone)
                        .0
                        .get(&key(query.name(), query.query_type()))
                        .cloned();
                    answers.extend(found.unwrap_or_default());
                }
                ResponseCode::NoError
            }
            _ => ResponseCode::Refused,
        };
        let mut response = Message::error_msg(id, op_code, code);
        response.metadata.authoritative = true;
        response.queries = request.queries;
        response.answers = answers;
        if is_signed {
            let now = unix_time().as_secs();
            let signer = self.signer.clone();
            let signature = match mac {
                Some(mac) => TSigResponseContext::new(id, now, signer, mac, None),
                None => TSigResponseContext::bad_signature(id, now, signer),
            };
            response.set_signature(signature.sign(&response.to_vec().ok()?).ok()?);
        }
        response.to_vec().ok()
    }

    async fn update(&self, request: &Message) -> ResponseCode {
        let (before_apply, before_answer) = match lock(&self.trap).take() {
            Some(trap) if trap.at == HoldAt::BeforeApply => (Some(trap), None),
            trap => (None, trap),
        };
        if let Some(trap) = before_apply {
            trap.hold().await;
        }
        let outcome = {
            let mut zone = lock(&self.zone);
            // The sections of an update are called prerequisites and updates, and are sent as answers and authorities.
            let outcome = zone.update(&request.answers, &request.authorities);
            let update = Update {
                at: Instant::now(),
                outcome,
                zone: zone.clone(),
            };
            self.updates.send_modify(|updates| updates.push(update));
            outcome
        };
        if let Some(trap) = before_answer {
            trap.hold().await;
        }
        outcome
    }
}
