//! RFC 2136 dynamic updates, signed with TSIG, for BIND, Knot, `PowerDNS` and other servers. Grade A.
//!
//! One UPDATE message has the condition and the change. Its prerequisites name the whole old RRset of record and fence,
//! or demand that there is none. Its update section replaces both. The server applies all of it or nothing (RFC 2136
//! §3.4.2.7). So it refuses a late write itself (invariant 6), and nobody ever sees the record empty (invariant 5).
//!
//! Prerequisites compare values, never TTLs (§2.4.2), so a changed TTL alone does not make a write stale. They see only
//! the records of the zone, never a wildcard's answer. So a read must see the same: where only a wildcard answers, there is no
//! record and no fence (`dns::wildcard`).
//!
//! It never repeats a write that may have been applied, never tries another address once a byte was sent, and never accepts an unsigned
//! answer as success.

mod batch;
mod key_file;
mod kind;
mod permissions;
mod scratch;
mod spare;
mod zone_listing;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hickory_proto::op::{Message, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::tsig::TsigError;
use hickory_proto::rr::{
    DNSClass, Name, RData, Record as WireRecord, RecordType as WireType, rdata,
};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

pub(crate) use kind::KIND;
pub use permissions::policy;

use self::permissions::Controls;
use self::spare::SpareConnections;
use super::budget::CheckPrice;
use super::shared_calls::ZoneCalls;
use super::{
    ConditionalWrite, FenceReading, Finding, Grade, Grant, Provider, ProviderError, Reading,
    Receipt, Result, Scratch, ZoneListing,
};
use quorate_base::dns::tsig::{Algorithm, Key, KeyError, Reply};
use quorate_base::dns::wildcard;
use quorate_base::dns::wire::{self, Connection, LookupResult, ServerAddress, UnusableAnswer};
use quorate_base::secret::Secret;
use quorate_rules::{DomainName, FencingToken, Record, RecordType, RrSet, clock_difference};

/// How many connections wait for their first answer at once. BIND's queue has room for ten new ones. The kernel drops any more
/// and tries again after a second, which is long when many services leave a region.
const NEW_CONNECTIONS: usize = 8;
/// How often the record is read again because the fence changed meanwhile.
const READ_ROUNDS: usize = 3;
/// What to do when the server rejects or may soon reject the time of a signature.
const SET_BOTH_CLOCKS: &str = "set both clocks by NTP: TSIG allows 300 s";

/// How to reach a server.
#[derive(Debug, Clone)]
pub struct Rfc2136Config {
    /// The zone's primary server, for updates and reads.
    pub server: ServerAddress,
    /// The key's name, as the server knows it.
    pub key_name: DomainName,
    pub algorithm: Algorithm,
    /// The key's secret in base64.
    pub secret: Secret,
    /// How long one read or write may take in total.
    pub timeout: Duration,
}

impl Rfc2136Config {
    /// The default of `timeout`.
    pub const TIMEOUT: Duration = Duration::from_secs(5);
}

/// A server that accepts RFC 2136 updates.
#[derive(Debug)]
pub struct Rfc2136 {
    server: ServerAddress,
    key: Key,
    timeout: Duration,
    new_connections: Semaphore,
    batch_connections: Semaphore,
    /// Each write that is under way holds a clone.
    writers: Arc<()>,
    spare_connections: SpareConnections,
    waiting_writes: ZoneCalls<batch::Write, batch::Outcome>,
    controls: Controls,
}

impl Rfc2136 {
    /// Checks the key. Does not connect.
    pub fn new(config: &Rfc2136Config) -> Result<Self, KeyError> {
        let key = Key::new(&config.key_name, config.algorithm, &config.secret)?;
        let new_connections = Semaphore::new(NEW_CONNECTIONS);
        Ok(Self {
            server: config.server.clone(),
            key,
            timeout: config.timeout,
            new_connections,
            batch_connections: Semaphore::new(batch::CONNECTIONS),
            writers: Arc::default(),
            spare_connections: SpareConnections::default(),
            waiting_writes: ZoneCalls::new(batch::GATHERING),
            controls: Controls::default(),
        })
    }

    /// Signs a message. Returns its bytes and the MAC that the answer's signature covers.
    fn sign(&self, message: &mut Message) -> Result<(Vec<u8>, Vec<u8>)> {
        self.key.sign(message).map_err(ProviderError::bug)
    }

    /// Connects when it is this connection's turn. The caller keeps the permit until the first answer. An error means that
    /// nothing was sent.
    async fn connect(&self) -> Result<(SemaphorePermit<'_>, Connection)> {
        let deadline = Instant::now() + self.timeout;
        let permit = self.wait_for_turn(deadline).await?;
        Ok((permit, self.open(deadline).await?))
    }

    async fn wait_for_turn(&self, deadline: Instant) -> Result<SemaphorePermit<'_>> {
        let permit = timeout_at(deadline, self.new_connections.acquire()).await;
        let permit =
            permit.map_err(|_| self.transient("the connections before this one took too long"))?;
        Ok(permit.expect("nobody closes the semaphore"))
    }

    async fn open(&self, deadline: Instant) -> Result<Connection> {
        let opened = Connection::open(&self.server, deadline).await;
        opened.map_err(|error| self.transient(&error))
    }

    /// Whether another request would have to wait for its turn.
    fn is_busy(&self) -> bool {
        self.new_connections.available_permits() == 0
    }

    /// Asks one question. The answer may be a wildcard's.
    async fn look_up(
        &self,
        connection: &mut Connection,
        record: &Record,
        name: &Name,
        rtype: WireType,
    ) -> Result<LookupResult> {
        let mut question = wire::question(name.clone(), rtype, false);
        let (bytes, mac) = self.sign(&mut question)?;
        let answer = connection
            .ask(&bytes)
            .await
            .map_err(|error| self.transient(&error))?;
        let reply = self
            .key
            .verify(&answer, &mac)
            .map_err(|error| self.transient(&error))?;
        match wire::read_answer(&question, &reply.message, true) {
            Ok(_) if !reply.authentic => {
                Err(self.transient("the answer is not signed although the question was"))
            }
            Ok(answer) => Ok(answer),
            Err(UnusableAnswer::Code(_)) => Err(self.refusal(&reply, record)),
            Err(UnusableAnswer::NotAuthoritative) => Err(ProviderError::permanent(
                format!("{} is not an authority for {name}", self.server),
                format!(
                    "name the primary server of zone {} as `server`",
                    record.zone
                ),
            )),
            Err(UnusableAnswer::Mismatch(error)) => Err(self.transient(&error)),
            Err(UnusableAnswer::Truncated) => Err(self.transient("the answer was truncated")),
        }
    }

    /// Whether the answer for a name is a wildcard's.
    async fn is_from_wildcard(
        &self,
        connection: &mut Connection,
        record: &Record,
        (name, rtype): (&Name, WireType),
        answer: &LookupResult,
    ) -> Result<bool> {
        if *answer == LookupResult::Nothing {
            return Ok(false);
        }
        let Some(control) = wildcard::control_name(name) else {
            return Ok(false);
        };
        let control = self.look_up(connection, record, &control, rtype).await?;
        Ok(wildcard::is_from_wildcard(answer, &control))
    }

    async fn look_up_fence(
        &self,
        connection: &mut Connection,
        record: &Record,
    ) -> Result<FenceReading> {
        let name = wire::wire_name(&record.fence_name()).map_err(not_in_dns)?;
        let answer = self
            .look_up(connection, record, &name, WireType::TXT)
            .await?;
        let data = match &answer {
            LookupResult::Records { data, .. } => data.as_slice(),
            LookupResult::Alias(_) | LookupResult::Nothing => &[],
        };
        let texts: Result<Vec<_>, _> = data.iter().map(wire::read_text).collect();
        let fence = FenceReading::from_texts(texts.map_err(|error| self.transient(&error))?);

        // Nobody writes a fence into a wildcard, so the usual read needs no second question.
        if matches!(fence, FenceReading::Present(_)) {
            return Ok(fence);
        }
        let asked = (&name, WireType::TXT);
        if self
            .is_from_wildcard(connection, record, asked, &answer)
            .await?
        {
            return Ok(FenceReading::Absent);
        }
        match answer {
            LookupResult::Alias(target) => Err(ProviderError::permanent(
                format!("{name} is a CNAME to {target} at {}", self.server),
                format!(
                    "delete the CNAME: the marker of {} needs this name",
                    record.name
                ),
            )),
            LookupResult::Records { .. } | LookupResult::Nothing => Ok(fence),
        }
    }

    async fn look_up_rrset(
        &self,
        connection: &mut Connection,
        record: &Record,
        fence: &FenceReading,
    ) -> Result<Option<RrSet>> {
        let name = wire::wire_name(&record.name).map_err(not_in_dns)?;
        let rtype = wire::wire_type(record.rtype).map_err(not_in_dns)?;
        let answer = self.look_up(connection, record, &name, rtype).await?;

        // A name with a fence below it exists, so no wildcard answers for it (RFC 4592 §2.2.2).
        let exists = *fence != FenceReading::Absent && !record.name.is_wildcard();
        if !exists
            && self
                .is_from_wildcard(connection, record, (&name, rtype), &answer)
                .await?
        {
            return Ok(None);
        }
        let (ttl, data) = match answer {
            LookupResult::Records { ttl, data } => (ttl, data),
            LookupResult::Nothing => return Ok(None),
            LookupResult::Alias(target) => {
                return Err(ProviderError::permanent(
                    format!("{name} is a CNAME to {target} at {}", self.server),
                    format!(
                        "delete the CNAME, or make the record's type CNAME: a name with a CNAME cannot have {rtype} records"
                    ),
                ));
            }
        };
        let values: Result<_, _> = data.iter().map(wire::read_value).collect();
        let values = values.map_err(|error: String| ProviderError::unwritable(record, &error))?;
        Ok(Some(RrSet { ttl, values }))
    }

    /// Reads the fence before and after the record, which shows whether somebody wrote in between.
    async fn read_over(
        &self,
        mut connection: Connection,
        permit: SemaphorePermit<'_>,
        record: &Record,
    ) -> Result<Reading> {
        let mut before = self.look_up_fence(&mut connection, record).await?;
        drop(permit);
        for _ in 0..READ_ROUNDS {
            let rrset = self.look_up_rrset(&mut connection, record, &before).await?;
            let fence = self.look_up_fence(&mut connection, record).await?;
            if fence == before {
                self.spare_connections.offer(connection, self.is_busy());
                return Ok(Reading { rrset, fence });
            }
            before = fence;
        }
        Err(self.transient("the marker changes faster than the record can be read"))
    }

    /// Sends an UPDATE of this record once.
    async fn send_update(&self, message: Message, record: &Record) -> Result<Receipt> {
        let (_permit, connection) = self.connect().await?;
        self.send_over(connection, message, record).await
    }

    async fn send_over(
        &self,
        mut connection: Connection,
        mut message: Message,
        record: &Record,
    ) -> Result<Receipt> {
        let (bytes, mac) = self.sign(&mut message)?;
        // From here on the message may be on its way, so after any failure it may or may not have been applied.
        let indeterminate =
            |error: String| ProviderError::Indeterminate(format!("{}: {error}", self.server));
        let answer = connection.ask(&bytes).await.map_err(indeterminate)?;
        let reply = self.key.verify(&answer, &mac).map_err(indeterminate)?;
        if reply.message.metadata.id != message.metadata.id {
            return Err(indeterminate(
                "the answer belongs to another message".to_owned(),
            ));
        }
        match (reply.message.metadata.response_code, reply.authentic) {
            (ResponseCode::NoError, true) if reply.error.is_none() => Ok(Receipt(format!(
                "{} answered NOERROR, signed by {}",
                self.server,
                self.key.name()
            ))),
            (ResponseCode::NoError, _) => Err(indeterminate("the answer is not signed".to_owned())),
            _ => Err(self.refusal(&reply, record)),
        }
    }

    fn transient(&self, error: &str) -> ProviderError {
        ProviderError::transient(format!("{}: {error}", self.server))
    }

    fn permanent(&self, answer: &str, hint: impl Into<String>) -> ProviderError {
        ProviderError::permanent(format!("{} answered {answer}", self.server), hint)
    }

    /// Translates an answer other than success. RFC 2136 §2.2 and RFC 8945 §5.3 define the codes.
    pub fn refusal(&self, reply: &Reply, record: &Record) -> ProviderError {
        if let Some(error) = reply.error {
            return self.signature_error(error, reply.seconds_ahead, record);
        }
        let code = reply.message.metadata.response_code;
        let stale =
            |why: &str| ProviderError::Stale(format!("{} answered {code:?}: {why}", self.server));
        match code {
            // These codes are final for the write, so only a signed answer counts.
            ResponseCode::NXRRSet
            | ResponseCode::YXRRSet
            | ResponseCode::NXDomain
            | ResponseCode::YXDomain
                if !reply.authentic =>
            {
                ProviderError::Indeterminate(format!(
                    "{} answered {code:?} without a signature",
                    self.server
                ))
            }
            ResponseCode::NXRRSet | ResponseCode::NXDomain => {
                stale("the record or its marker is not what was read")
            }
            ResponseCode::YXRRSet => {
                stale("somebody created the record, its marker or a CNAME at their names")
            }
            ResponseCode::YXDomain => self.permanent(
                "YXDOMAIN",
                format!(
                    "delete the other records at {}: a CNAME must be alone",
                    record.name
                ),
            ),
            ResponseCode::Refused => self.permanent("REFUSED", self.grant(record)),
            ResponseCode::NotAuth => self.permanent(
                "NOTAUTH",
                format!(
                    "name the primary server of zone {} as `server`; or {}",
                    record.zone,
                    self.grant(record)
                ),
            ),
            ResponseCode::NotZone => {
                self.permanent("NOTZONE", format!("check that {} is the zone", record.zone))
            }
            ResponseCode::NotImp | ResponseCode::FormErr => self.permanent(
                &format!("{code:?}"),
                "the server must accept RFC 2136 updates with TSIG",
            ),
            other => self.transient(&format!("answered {other:?}")),
        }
    }

    fn signature_error(
        &self,
        error: TsigError,
        seconds_ahead: Option<i64>,
        record: &Record,
    ) -> ProviderError {
        let key = self.key.name();
        match error {
            // Knot also answers this if the key exists but its ACL does not name the record.
            TsigError::BadKey => self.permanent(
                "BADKEY",
                format!(
                    "give the server a key `{key}` with the same algorithm; and {}",
                    self.grant(record)
                ),
            ),
            TsigError::BadSig | TsigError::BadTrunc => self.permanent(
                "BADSIG",
                format!("the server has another secret for the key `{key}` than this node's file: make them equal"),
            ),
            TsigError::BadTime => {
                let difference = seconds_ahead
                    .map(|seconds| format!(" ({})", clock_difference("the server", seconds)));
                self.permanent(
                    &format!("BADTIME{}", difference.unwrap_or_default()),
                    SET_BOTH_CLOCKS,
                )
            }
            TsigError::Unknown(code) => self.permanent(
                &format!("TSIG error {code}"),
                format!("check the key `{key}` and its algorithm at the server"),
            ),
        }
    }

    /// What to add to the server's configuration.
    fn grant(&self, record: &Record) -> String {
        let (key, name, rtype, fence) = (
            self.key.name(),
            &record.name,
            record.rtype,
            record.fence_name(),
        );
        format!(
            "allow the key to query and update zone {}: BIND `update-policy {{ grant {key} name {name}. {rtype}; grant {key} name {fence}. TXT; }};`, \
             Knot an `acl` with `key: {key}`, `action: update`, `update-owner: name`, `update-owner-match: equal`, \
             `update-owner-name: [ {name}., {fence}. ]`, `update-type: [ {rtype}, TXT ]`",
            record.zone
        )
    }
}

#[async_trait]
impl Provider for Rfc2136 {
    fn kind(&self) -> &'static str {
        KIND.name
    }

    fn check_price(&self, _: &Record) -> CheckPrice {
        CheckPrice {
            read: 3,
            rights: 2,
            refused_writes: 1,
        }
    }

    fn grade(&self) -> Grade {
        Grade::A
    }

    fn writes_without_read(&self) -> bool {
        true
    }

    /// The server answers an update once it has applied it, and nothing is pending after that.
    /// The server answers what it has accepted.
    fn publication_time(&self, _: &Record) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    fn longest_request(&self) -> Duration {
        self.timeout
    }

    async fn list_zone(&self, zone: &DomainName) -> Result<ZoneListing> {
        self.list_names(zone).await
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        let deadline = Instant::now() + self.timeout;
        let permit = self.wait_for_turn(deadline).await?;
        let Some(spare) = self.spare_connections.take(deadline) else {
            let connection = self.open(deadline).await?;
            return self.read_over(connection, permit, record).await;
        };
        match self.read_over(spare, permit, record).await {
            // A server may limit the questions on one connection.
            Err(ProviderError::Transient { .. }) if Instant::now() < deadline => {
                let permit = self.wait_for_turn(deadline).await?;
                let connection = self.open(deadline).await?;
                self.read_over(connection, permit, record).await
            }
            read => read,
        }
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        self.permission_findings(record).await
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        policy(self.key.name(), records)
    }

    fn deletes_fence(&self, _: &Record) -> bool {
        true
    }

    /// A name that has become a CNAME still has its fence.
    async fn read_fence(&self, record: &Record) -> Result<FenceReading> {
        let (_permit, mut connection) = self.connect().await?;
        self.look_up_fence(&mut connection, record).await
    }

    async fn delete_fence(&self, record: &Record, expected: &FencingToken) -> Result<()> {
        let message = fence_deletion(record, expected).map_err(not_in_dns)?;
        self.send_update(message, record).await.map(drop)
    }

    fn scratch(self: Arc<Self>) -> Option<Arc<dyn Scratch>> {
        Some(self)
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        change.check()?;
        let writer = self.writers.clone();
        let under_way = Arc::strong_count(&writer) - 1;
        if (under_way > batch::LONE_WRITES || self.is_busy())
            && let Some(receipt) = self.send_with_others(change).await?
        {
            return Ok(receipt);
        }
        let message = update(change).map_err(not_in_dns)?;
        // Thousands of writes may wait for a batch, and they need no room for this.
        Box::pin(self.send_update(message, &change.record)).await
    }
}

/// DNS has no such record or value.
fn not_in_dns(error: String) -> ProviderError {
    ProviderError::permanent(
        error,
        "give the record a type of DNS, or a provider that switches pools",
    )
}

/// The UPDATE message of a write (RFC 2136 §2).
fn update(change: &ConditionalWrite) -> Result<Message, String> {
    let ConditionalWrite {
        record,
        rrset,
        fence,
        ..
    } = change;
    let mut message = conditional_update(record, change.condition())?;
    message.add_authorities(replace(
        &wire::wire_name(&record.name)?,
        wire::wire_type(record.rtype)?,
        rrset.ttl,
        wire_values(rrset)?,
    ));
    message.add_authorities(replace(
        &wire::wire_name(&record.fence_name())?,
        WireType::TXT,
        rrset.ttl,
        vec![short_text(fence.to_string())],
    ));
    Ok(message)
}

/// An UPDATE without changes, whose prerequisite is that the record and its fence are as in `condition`.
fn conditional_update(record: &Record, condition: Option<&Reading>) -> Result<Message, String> {
    // The zone section is the query section (§2.3), prerequisites are the answers, updates the authorities.
    let mut message = Message::query();
    message.metadata.id = rand::random();
    message.metadata.op_code = OpCode::Update;
    message.metadata.recursion_desired = false;
    message.add_query(Query::query(wire::wire_name(&record.zone)?, WireType::SOA));
    let Some(condition) = condition else {
        return Ok(message);
    };

    let name = wire::wire_name(&record.name)?;
    let rtype = wire::wire_type(record.rtype)?;
    message.add_answers(match &condition.rrset {
        Some(old) => equal_to(&name, wire_values(old)?),
        None => vacant(&name, rtype, record.rtype == RecordType::Cname),
    });
    let fence_name = wire::wire_name(&record.fence_name())?;
    message.add_answers(match &condition.fence {
        FenceReading::Present(old) => equal_to(&fence_name, vec![short_text(old.to_string())]),
        FenceReading::Absent => vacant(&fence_name, WireType::TXT, false),
        FenceReading::Unreadable(_) => return Err("the marker is unreadable".to_owned()),
    });
    Ok(message)
}

/// An UPDATE that deletes the fence if it is `expected`, whatever the record has.
fn fence_deletion(record: &Record, expected: &FencingToken) -> Result<Message, String> {
    let name = wire::wire_name(&record.fence_name())?;
    let mut message = conditional_update(record, None)?;
    message.add_answers(equal_to(&name, vec![short_text(expected.to_string())]));
    message.add_authorities([delete(&name, WireType::TXT)]);
    Ok(message)
}

fn wire_values(rrset: &RrSet) -> Result<Vec<RData>, String> {
    rrset.values.iter().map(wire::wire_value).collect()
}

/// A fence or a nonce.
fn short_text(text: String) -> RData {
    RData::TXT(rdata::TXT::try_from(text).expect("it has fewer than 256 bytes"))
}

/// "RRset exists (value dependent)", §2.4.2: exactly these values, whatever their TTL.
fn equal_to(name: &Name, data: Vec<RData>) -> Vec<WireRecord> {
    data.into_iter()
        .map(|data| WireRecord::from_rdata(name.clone(), 0, data))
        .collect()
}

/// "RRset does not exist", §2.4.3. A server silently ignores an update that conflicts with a CNAME (§3.4.2.2). So the
/// name must also have no CNAME or, if a CNAME is to be created, no records at all (§2.4.5).
fn vacant(name: &Name, rtype: WireType, alias: bool) -> Vec<WireRecord> {
    let other = if alias {
        WireType::ANY
    } else {
        WireType::CNAME
    };
    let none = |rtype| {
        let mut record = WireRecord::update0(name.clone(), 0, rtype);
        record.dns_class = DNSClass::NONE;
        record
    };
    vec![none(rtype), none(other)]
}

/// "Delete an RRset", §2.5.2.
fn delete(name: &Name, rtype: WireType) -> WireRecord {
    let mut delete = WireRecord::update0(name.clone(), 0, rtype);
    delete.dns_class = DNSClass::ANY;
    delete
}

/// Deletes the RRset, then "add to an RRset", §2.5.1, for each new value.
fn replace(name: &Name, rtype: WireType, ttl: u32, data: Vec<RData>) -> Vec<WireRecord> {
    let add = data
        .into_iter()
        .map(|data| WireRecord::from_rdata(name.clone(), ttl, data));
    std::iter::once(delete(name, rtype)).chain(add).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn provider() -> Rfc2136 {
        let config = Rfc2136Config {
            server: "192.0.2.53".parse().unwrap(),
            key_name: "quorate-key".parse().unwrap(),
            algorithm: Algorithm::HmacSha256,
            secret: Secret::new("MDEyMzQ1Njc4OWFiY2RlZg=="),
            timeout: Rfc2136Config::TIMEOUT,
        };
        Rfc2136::new(&config).unwrap()
    }

    fn record() -> Record {
        Record {
            provider: "main".parse().unwrap(),
            zone: "example.test".parse().unwrap(),
            name: "www.example.test".parse().unwrap(),
            rtype: RecordType::A,
            ttl: 60,
        }
    }

    fn reply(response_code: ResponseCode, authentic: bool) -> Reply {
        let mut message = Message::query();
        message.metadata.response_code = response_code;
        Reply {
            message,
            authentic,
            error: None,
            seconds_ahead: None,
        }
    }

    #[test]
    fn badtime_says_how_far_the_clocks_are_apart() {
        let error_text = |skew| {
            provider()
                .signature_error(TsigError::BadTime, skew, &record())
                .to_string()
        };
        assert!(
            error_text(Some(-301))
                .contains("(the server's clock is 301 s behind); set both clocks by NTP")
        );
        assert!(error_text(Some(400)).contains("400 s ahead"));
        assert!(error_text(None).contains("BADTIME; set both clocks"));
    }

    #[test]
    fn each_code_means_stale_wait_or_mend() {
        let meaning = |code, authentic| provider().refusal(&reply(code, authentic), &record());
        for code in [ResponseCode::NXRRSet, ResponseCode::YXRRSet] {
            assert!(matches!(meaning(code, true), ProviderError::Stale(_)));
            assert!(matches!(
                meaning(code, false),
                ProviderError::Indeterminate(_)
            ));
        }
        for code in [
            ResponseCode::Refused,
            ResponseCode::NotAuth,
            ResponseCode::NotZone,
            ResponseCode::NotImp,
        ] {
            assert!(matches!(
                meaning(code, false),
                ProviderError::Permanent { .. }
            ));
        }
        assert!(matches!(
            meaning(ResponseCode::ServFail, true),
            ProviderError::Transient { .. }
        ));
    }
}
