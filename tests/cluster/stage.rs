//! What every test here needs besides the cluster: two regions that can be killed, a service file, and a watch on the record.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use aws_smithy_types::DateTime;
use hickory_proto::op::{Message, MessageType, Query};
use hickory_proto::rr::RecordType;
pub use quorate::demo::region::{Health, Region};

use crate::common::cluster::{EAST, PROVIDER, RECORD, SOON, WEST, ZONE, until};

/// The interval between two probes of a site.
pub const INTERVAL: Duration = Duration::from_millis(500);
/// A policy that makes tests short: `fall` and `rise` 2, and a region that came back may take over soon.
pub const POLICY: &str =
    "fall = 2\nrise = 2\nsteady = '100ms'\nreconcile = '5s'\nopinion_ttl = '4s'\n";

/// The default policy and the default probes. Only outages that take long show a difference.
pub fn with_defaults(service: &str) -> String {
    let (service, _) = service.split_once("[policy]").expect("a policy");
    service.replace(
        &format!(
            "interval = '{}ms', timeout = '300ms', ",
            INTERVAL.as_millis()
        ),
        "",
    )
}

/// The service's two regions, `west` preferred.
pub struct Regions {
    pub west: Region,
    pub east: Region,
}

impl Regions {
    pub async fn start() -> Self {
        Self::on(Ipv4Addr::LOCALHOST).await
    }

    /// On an address that nodes in other namespaces reach.
    pub async fn on(ip: Ipv4Addr) -> Self {
        let region = async |name| Region::start(name, ip).await.expect("a region");
        Self {
            west: region("west").await,
            east: region("east").await,
        }
    }

    /// A service file with this policy.
    pub fn service(&self, policy: &str) -> String {
        let region = |region: &Region, value: &str| {
            format!(
                "[[region]]\nname = '{}'\nvalues = {{ A = ['{value}'] }}\nprobe = {{ http = 'http://{}/health', \
                 interval = '{}ms', timeout = '300ms', json = {{ '/status' = 'UP' }} }}\n",
                region.name(),
                region.address(),
                INTERVAL.as_millis(),
            )
        };
        format!(
            "name = 'app'\n[[record]]\nprovider = '{PROVIDER}'\nzone = '{ZONE}'\nname = 'app'\ntype = 'A'\nttl = 30\n\
             {}{}[policy]\n{policy}",
            region(&self.west, WEST),
            region(&self.east, EAST)
        )
    }
}

/// Asks a DNS server for the record again and again, with `dig`.
///
/// At its end it checks that the record was never empty, and always held a region's value (invariant 5).
pub struct Watch {
    seen: Arc<Mutex<Seen>>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Seen {
    over: bool,
    answers: u64,
    /// Each change of the answer: when, and to what.
    changes: Vec<(Instant, Vec<String>)>,
}

impl Watch {
    /// Begins, and returns with the first answer, so that the watch cannot miss what the record held. The record must exist.
    pub fn begin(server: SocketAddr) -> Self {
        let seen = Arc::new(Mutex::new(Seen::default()));
        let shared = Arc::clone(&seen);
        let thread = std::thread::spawn(move || {
            while !lock(&shared).over {
                if let Some(answer) = ask(server, RECORD) {
                    let mut seen = lock(&shared);
                    seen.answers += 1;
                    if seen.changes.last().is_none_or(|(_, last)| *last != answer) {
                        println!("{} {RECORD} answers {answer:?}", log_time());
                        seen.changes.push((Instant::now(), answer));
                    }
                }
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        let watch = Self {
            seen,
            thread: Some(thread),
        };
        until("the server answers", SOON, || {
            (lock(&watch.seen).answers > 0).then_some(())
        });
        watch
    }

    /// Waits until the record answers this value alone; returns since when it does.
    #[track_caller]
    pub fn until(&self, value: &str, within: Duration) -> Instant {
        until(&format!("{RECORD} answers {value}"), within, || {
            let seen = lock(&self.seen);
            seen.changes
                .last()
                .filter(|(_, answer)| *answer == [value])
                .map(|(at, _)| *at)
        })
    }

    /// Ends the watch; returns every value that the record had, in order.
    #[track_caller]
    pub fn end(mut self) -> Vec<String> {
        self.join();
        let seen = lock(&self.seen);
        let one = |(_, answer): &(Instant, Vec<String>)| {
            assert!(
                *answer == [WEST] || *answer == [EAST],
                "the record was {answer:?}: empty, or no region's (5)"
            );
            answer[0].clone()
        };
        seen.changes.iter().map(one).collect()
    }

    fn join(&mut self) {
        lock(&self.seen).over = true;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.join();
    }
}

/// The time, as the logs of the nodes write it.
pub fn log_time() -> String {
    DateTime::from(SystemTime::now()).to_string()
}

fn lock(seen: &Mutex<Seen>) -> MutexGuard<'_, Seen> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The addresses that the server answers for a name, sorted; `None` without an answer. Fifty runs of `dig` a second would starve the nodes.
pub fn ask(server: SocketAddr, name: &str) -> Option<Vec<String>> {
    let mut question = Message::query();
    question.add_query(Query::query(
        format!("{name}.").parse().expect("a name"),
        RecordType::A,
    ));
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).expect("a port");
    socket
        .set_read_timeout(Some(Duration::from_secs(2)))
        .expect("a timeout");
    socket.connect(server).ok()?;
    socket.send(&question.to_vec().expect("a question")).ok()?;
    let mut bytes = [0; 512];
    let length = socket.recv(&mut bytes).ok()?;
    let answer = Message::from_vec(&bytes[..length]).expect("a message");
    let mut values: Vec<_> = answer
        .answers
        .iter()
        .map(|record| record.data.to_string())
        .collect();
    values.sort();
    // With the port of a server that has stopped, the socket reads its own question.
    (answer.metadata.message_type == MessageType::Response).then_some(values)
}
