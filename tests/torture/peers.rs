//! Somebody who took over a follower sends the other nodes whatever it likes: valid messages of Raft with wrong numbers,
//! reports, snapshots, and noise. The cluster must not notice.

use std::fs;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use prost::Message;
use quorate::demo::region::Region;
use quorate::proto::raft as pb;
use quorate::rules::{EndpointId, NodeId, Outcome, Report, Run};
use quorate::tls::{ANY_NODE, PeerTls};
use rand::rngs::StdRng;
use rand::seq::{IndexedMutRandom, IndexedRandom};
use rand::{Rng, SeedableRng};
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::BinaryMetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use crate::common::cluster::{Cluster, EAST, PROVIDER, Place, WEST, ZONE, rfc2136};
use crate::common::dns_server::DnsServer;
use crate::torture::exclusive;

/// How long one call may take.
const CALL: Duration = Duration::from_secs(2);
/// How many calls run at once.
const SENDERS: u64 = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_follower_that_was_taken_over_disturbs_nothing() {
    attack(Duration::from_secs(15)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_follower_that_was_taken_over_disturbs_nothing_for_ten_minutes() {
    attack(Duration::from_mins(10)).await;
}

async fn attack(length: Duration) {
    let _running = exclusive();
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = [("west", WEST), ("east", EAST)].map(|(name, value)| async move {
        (
            Region::start(name, Ipv4Addr::LOCALHOST)
                .await
                .expect("a region"),
            value,
        )
    });
    let regions = futures::future::join_all(regions).await;
    let place = Place {
        // A node that has missed its leader for 4.5 round trips believes the attacker. No stall of the machine may last that long.
        timing: "[timing]\nround_trip = '1s'",
        ..Place::local(rfc2136(server.address(), server.address()))
    };
    let mut cluster = Cluster::start(vec![place; 3]);
    cluster.apply(&service(&regions));
    let status = |cluster: &Cluster| cluster.seen().first().cloned().expect("an answer");
    let before = status(&cluster);
    let (leader, term) = (
        before["leader"].as_u64().expect("a leader"),
        before["term"].as_u64().expect("a term"),
    );
    let stolen = (1..=3).find(|id| *id != leader).expect("a follower");
    let soa = server.dig(ZONE, "SOA");
    let memory = largest_rss_mb(&cluster);

    let seed = u64::from(rand::random::<u32>());
    println!("the key of node {stolen} is stolen, node {leader} leads; seed {seed}");
    let until = Instant::now() + length;
    let senders = (0..SENDERS).map(|number| {
        let to = cluster
            .nodes
            .iter()
            .filter(|node| node.id != stolen)
            .map(|node| (node.id, node.grpc))
            .collect();
        let (tls, random) = (
            cluster.node_tls(stolen),
            StdRng::seed_from_u64(seed + number),
        );
        let proof = cluster
            .nodes
            .iter()
            .find(|node| node.id == stolen)
            .expect("the node")
            .proof();
        let index = before["applied_index"].as_u64().expect("an index");
        tokio::spawn(
            Sender {
                stolen,
                proof,
                term,
                index,
                random,
                calls: 0,
                accepted: 0,
            }
            .run(tls, to, until),
        )
    });
    let mut sent = (0, 0);
    for sender in futures::future::join_all(senders).await {
        let Sender {
            calls, accepted, ..
        } = sender.expect("the sender does not panic");
        sent = (sent.0 + calls, sent.1 + accepted);
    }
    let panics = cluster.nodes.iter().flat_map(|node| {
        node.log()
            .lines()
            .filter(|line| line.contains("panic"))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    });
    assert_eq!(panics.collect::<Vec<_>>(), [""; 0], "a node panicked");
    assert!(
        cluster.nodes.iter_mut().all(|node| node.ended().is_none()),
        "a node ended"
    );
    let (after, grown) = (status(&cluster), largest_rss_mb(&cluster));
    println!(
        "MEASURED {} calls, {} accepted; largest node: {memory} MB before, {grown} MB after",
        sent.0, sent.1
    );
    assert!(sent.0 > 100, "hardly anything was sent");
    assert_eq!(
        (after["leader"].as_u64(), after["term"].as_u64()),
        (Some(leader), Some(term)),
        "the leader was lost"
    );
    assert_eq!(server.dig(ZONE, "SOA"), soa, "the zone was written");
    cluster.check_switches(&["adopt"]);
    cluster.check_hashes();
    assert!(
        grown < 150 && grown < memory + 50,
        "memory grew from {memory} to {grown} MB"
    );
}

fn service(regions: &[(Region, &str)]) -> String {
    let region = |(region, value): &(Region, &str)| {
        let url = format!("http://{}/health", region.address());
        format!(
            "[[region]]\nname = '{}'\nvalues = {{ A = ['{value}'] }}\nprobe = {{ http = '{url}' }}\n",
            region.name()
        )
    };
    let record =
        format!("provider = '{PROVIDER}'\nzone = '{ZONE}'\nname = 'app'\ntype = 'A'\nttl = 30\n");
    format!(
        "name = 'app'\n[[record]]\n{record}{}",
        regions.iter().map(region).collect::<String>()
    )
}

fn largest_rss_mb(cluster: &Cluster) -> u64 {
    let rss = |pid| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the node runs");
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:"))
            .expect("VmRSS");
        line.trim()
            .trim_end_matches(" kB")
            .parse::<u64>()
            .expect("a number")
            / 1000
    };
    cluster
        .nodes
        .iter()
        .map(|node| rss(node.pid().expect("it runs")))
        .max()
        .expect("nodes")
}

/// Sends one call after the other.
struct Sender {
    stolen: NodeId,
    /// Proves that its calls come from that node.
    proof: BinaryMetadataValue,
    /// The cluster's term and last entry when the attack began.
    term: u64,
    index: u64,
    random: StdRng,
    calls: u64,
    accepted: u64,
}

impl Sender {
    async fn run(
        mut self,
        tls: PeerTls,
        to: Vec<(NodeId, std::net::SocketAddr)>,
        until: Instant,
    ) -> Self {
        let connect = |(_, address)| {
            let endpoint = Endpoint::from_shared(format!("https://{address}")).expect("an address");
            endpoint
                .tls_config(tls.client(ANY_NODE))
                .expect("certificates")
                .timeout(CALL)
                .connect_lazy()
        };
        let nodes: Vec<Channel> = to.into_iter().map(connect).collect();
        while Instant::now() < until {
            let node = nodes.choose(&mut self.random).expect("nodes").clone();
            let (method, messages) = self.call();
            self.calls += 1;
            self.accepted += u64::from(
                send(node, method, messages, self.proof.clone())
                    .await
                    .is_ok(),
            );
        }
        self
    }

    /// A method and its messages, encoded.
    fn call(&mut self) -> (&'static str, Vec<Vec<u8>>) {
        let (method, mut messages) = match self.random.random_range(0..8) {
            0 => ("Vote", vec![self.vote_request().encode_to_vec()]),
            1 => ("PreVote", vec![self.vote_request().encode_to_vec()]),
            2 => {
                let (to, last) = (self.node(), self.log_id());
                (
                    "TransferLeader",
                    vec![
                        pb::TransferLeaderRequest {
                            from: self.vote(),
                            to,
                            last,
                        }
                        .encode_to_vec(),
                    ],
                )
            }
            3 => ("InstallSnapshot", self.snapshot()),
            4 => (
                "Report",
                vec![
                    pb::ReportRequest {
                        report: self.report().into(),
                    }
                    .encode_to_vec(),
                ],
            ),
            5 => ("ReadIndex", vec![vec![]]),
            6 => (
                "Inspect",
                vec![
                    pb::InspectRequest {
                        inspection: self.noise().into(),
                    }
                    .encode_to_vec(),
                ],
            ),
            _ => {
                let count = self.random.random_range(1..4);
                (
                    "StreamAppend",
                    (0..count).map(|_| self.append().encode_to_vec()).collect(),
                )
            }
        };
        if self.random.random_ratio(1, 10) {
            let noise = self.noise();
            let message = messages.choose_mut(&mut self.random).expect("a message");
            let at = self.random.random_range(0..=message.len());
            message.splice(at.., noise);
        }
        (method, messages)
    }

    fn noise(&mut self) -> Vec<u8> {
        (0..self.random.random_range(0..256))
            .map(|_| self.random.random())
            .collect()
    }

    /// A number around this one, or at an end of its range.
    fn number(&mut self, near: u64) -> u64 {
        let numbers = [
            0,
            near - 1,
            near,
            near,
            near + 1,
            near + 2,
            near + 1_000,
            near + 1_000_000,
            u64::MAX - 1,
            u64::MAX,
        ];
        *numbers.choose(&mut self.random).expect("numbers")
    }

    /// Mostly the node whose key it has.
    fn node(&mut self) -> NodeId {
        if self.random.random_ratio(4, 5) {
            self.stolen
        } else {
            self.random.random_range(0..5)
        }
    }

    fn vote(&mut self) -> Option<pb::Vote> {
        let (term, node, committed) = (self.number(self.term), self.node(), self.random.random());
        self.random.random_ratio(19, 20).then_some(pb::Vote {
            term,
            node,
            committed,
        })
    }

    fn log_id(&mut self) -> Option<pb::LogId> {
        let (term, index) = (self.number(self.term), self.number(self.index));
        self.random
            .random_ratio(9, 10)
            .then_some(pb::LogId { term, index })
    }

    fn vote_request(&mut self) -> pb::VoteRequest {
        pb::VoteRequest {
            vote: self.vote(),
            last: self.log_id(),
            leadership_transfer: self.random.random(),
        }
    }

    /// Entries that follow each other, as a leader would send them.
    fn append(&mut self) -> pb::AppendEntriesRequest {
        let (vote, prev, committed) = (self.vote(), self.log_id(), self.log_id());
        let term = vote.map_or(0, |vote| vote.term);
        let first = prev.map_or(0, |prev| prev.index.wrapping_add(1));
        let entries = (0..self.random.random_range(0..4)).map(|i| {
            let payload = match self.random.random_range(0..3) {
                0 => pb::entry::Payload::Blank(pb::Blank {}),
                1 => pb::entry::Payload::CommandV2(self.noise().into()),
                _ => pb::entry::Payload::Membership(pb::Membership {
                    configs: vec![pb::VoterSet {
                        ids: vec![self.stolen],
                    }],
                    members: vec![pb::Member {
                        id: self.stolen,
                        site: "x".into(),
                        address: "127.0.0.1:1".into(),
                    }],
                }),
            };
            let log_id = Some(pb::LogId {
                term,
                index: first.wrapping_add(i),
            });
            pb::Entry {
                log_id,
                payload: Some(payload),
            }
        });
        pb::AppendEntriesRequest {
            vote,
            prev,
            entries: entries.collect(),
            committed,
        }
    }

    fn snapshot(&mut self) -> Vec<Vec<u8>> {
        let data = self.noise();
        let length = if self.random.random() {
            data.len() as u64
        } else {
            self.number(1 << 20)
        };
        let header = Some(pb::SnapshotHeader {
            vote: self.vote(),
            length,
        });
        vec![
            pb::SnapshotChunk {
                header,
                data: data.into(),
            }
            .encode_to_vec(),
        ]
    }

    /// A report that calls every region dead, with numbers as a node might send them, or with any.
    fn report(&mut self) -> Vec<u8> {
        let runs = (0..self.random.random_range(0..6)).map(|_| Run {
            endpoint: EndpointId(self.random.random_range(0..8)),
            outcome: if self.random.random_ratio(3, 4) {
                Outcome::Fail
            } else {
                Outcome::Pass
            },
            number: self.random.random_range(0..u32::MAX),
            count: self.random.random(),
            before: Some(self.random.random()),
            reason: "x".repeat(self.random.random_range(0..2_000)),
            dependencies: vec![
                "x".repeat(self.random.random_range(0..2_000));
                self.random.random_range(0..50)
            ],
            recent: quorate::rules::Recent::default(),
            warnings: quorate::rules::Warnings::default(),
        });
        let report = Report {
            runs: runs.collect(),
            ..Report::default()
        };
        let seq = self.number(1 << 20);
        let base = self
            .random
            .random_ratio(1, 2)
            .then_some(seq.wrapping_sub(1));
        let mut bytes = Vec::new();
        let report = Report {
            node: self.node(),
            seq,
            base,
            unchanged: self.random.random_range(0..3),
            ..report
        };
        ciborium::into_writer(&report, &mut bytes).expect("a report serialises");
        bytes
    }
}

/// Makes one call and reads all its answers. The wire has one form for every kind of call.
async fn send(
    node: Channel,
    method: &str,
    messages: Vec<Vec<u8>>,
    proof: BinaryMetadataValue,
) -> Result<(), Status> {
    let mut client = tonic::client::Grpc::new(node);
    client
        .ready()
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    let path = format!("/quorate.raft.v1.PeerService/{method}")
        .parse()
        .expect("a path");
    let call = async {
        let mut request = Request::new(futures::stream::iter(messages));
        request
            .metadata_mut()
            .insert_bin("quorate-store-bin", proof);
        let mut answers = client.streaming(request, path, Encoded).await?.into_inner();
        while answers.message().await?.is_some() {}
        Ok(())
    };
    tokio::time::timeout(CALL, call)
        .await
        .unwrap_or_else(|_| Err(Status::deadline_exceeded("no end")))
}

/// Messages that are encoded already.
#[derive(Default)]
struct Encoded;

impl Codec for Encoded {
    type Encode = Vec<u8>;
    type Decode = ();
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Encoded {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        bytes::BufMut::put_slice(buffer, &item);
        Ok(())
    }
}

impl Decoder for Encoded {
    type Item = ();
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<()>, Status> {
        bytes::Buf::advance(buffer, bytes::Buf::remaining(buffer));
        Ok(Some(()))
    }
}
