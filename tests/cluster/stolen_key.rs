//! What somebody can do who took over one follower: send anything that the peers' protocol can say. A forged client does so with the
//! real certificate and the key of the store, while the node itself runs or after it was removed. A copied certificate is worth less.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use quorate::proto::raft as pb;
use quorate::proto::raft::peer_service_client::PeerServiceClient;
use quorate::rules::{
    Action, Actor, Cause, Command, EndpointId, Epoch, Freeze, Intent, LogTime, Outcome, Report, Run,
};
use quorate::tls::{ANY_NODE, PeerTls};
use serde::Serialize;
use serde_json::Value;
use tonic::metadata::BinaryMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use crate::cluster::stage::{POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, Node, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::DnsServer;

/// A connection to a node with the key of another one.
struct Thief {
    /// Whose certificate it has.
    id: u64,
    /// The key of that node's store, if it has that too.
    proof: Option<BinaryMetadataValue>,
    channel: Channel,
}

fn cbor(value: &impl Serialize) -> bytes::Bytes {
    let mut bytes = vec![];
    ciborium::into_writer(value, &mut bytes).unwrap();
    bytes.into()
}

impl Thief {
    async fn connect(cluster: &Cluster, id: u64, to: u64) -> Self {
        let file = |name: &str| cluster.pki().join(name);
        let (certificate, key) = (
            file(&format!("node-{id}.crt")),
            file(&format!("node-{id}.key")),
        );
        let tls = PeerTls::load(&file("ca.crt"), &certificate, &key)
            .unwrap()
            .client(ANY_NODE);
        let address = cluster
            .nodes
            .iter()
            .find(|node| node.id == to)
            .unwrap()
            .grpc;
        let endpoint = Endpoint::from_shared(format!("https://{address}"))
            .unwrap()
            .timeout(SOON);
        let proof = Some(
            cluster
                .nodes
                .iter()
                .find(|node| node.id == id)
                .unwrap()
                .proof(),
        );
        Self {
            id,
            proof,
            channel: endpoint.tls_config(tls).unwrap().connect().await.unwrap(),
        }
    }

    fn client(&self) -> PeerServiceClient<InterceptedService<Channel, impl Interceptor>> {
        let proof = self.proof.clone();
        PeerServiceClient::with_interceptor(self.channel.clone(), move |mut request: Request<()>| {
            if let Some(proof) = &proof {
                request
                    .metadata_mut()
                    .insert_bin("quorate-store-bin", proof.clone());
            }
            Ok(request)
        })
    }

    fn vote(&self, term: u64, committed: bool) -> pb::Vote {
        pb::Vote {
            term,
            node: self.id,
            committed,
        }
    }

    /// Says that this node saw every endpoint fail.
    async fn report(&self, about: u64, seq: u64) -> Result<pb::ReportResponse, Status> {
        let run = |endpoint| Run {
            endpoint: EndpointId(endpoint),
            outcome: Outcome::Fail,
            number: 1,
            count: 9,
            before: None,
            reason: "forged".into(),
            dependencies: vec![],
            recent: quorate::rules::Recent::default(),
            warnings: quorate::rules::Warnings::default(),
        };
        // The first region's only endpoint is 0.
        let report = Report {
            node: about,
            seq,
            runs: vec![run(0)],
            ..Report::default()
        };
        self.client()
            .report(pb::ReportRequest {
                report: cbor(&report),
            })
            .await
            .map(tonic::Response::into_inner)
    }

    /// Calls a method that the protocol had once. Its request was one field of bytes, as that of a report.
    async fn former_method(&self, method: &'static str, message: bytes::Bytes) -> Status {
        let mut grpc = tonic::client::Grpc::new(self.channel.clone());
        grpc.ready().await.unwrap();
        let codec = tonic_prost::ProstCodec::<pb::ReportRequest, pb::ReportResponse>::default();
        let path = http::uri::PathAndQuery::from_static(method);
        grpc.unary(
            Request::new(pb::ReportRequest { report: message }),
            path,
            codec,
        )
        .await
        .unwrap_err()
    }

    /// Asks for a vote, as if the leader had named this node, with a log that is longer than any.
    async fn stand_for_election(&self, term: u64) -> Result<pb::VoteResponse, Status> {
        let last = Some(pb::LogId {
            term: term.saturating_sub(1),
            index: u64::MAX - 1,
        });
        let request = pb::VoteRequest {
            vote: Some(self.vote(term, false)),
            last,
            leadership_transfer: true,
        };
        self.client()
            .vote(request)
            .await
            .map(tonic::Response::into_inner)
    }

    /// Sends a heartbeat as the leader of a term.
    async fn claim_leadership(
        &self,
        term: u64,
    ) -> Result<Option<pb::AppendEntriesResponse>, Status> {
        let heartbeat = pb::AppendEntriesRequest {
            vote: Some(self.vote(term, true)),
            prev: None,
            entries: vec![],
            committed: None,
        };
        self.client()
            .stream_append(tokio_stream::iter([heartbeat]))
            .await?
            .into_inner()
            .message()
            .await
    }

    /// Offers a snapshot as the leader of a term.
    async fn send_snapshot(&self, term: u64) -> Status {
        let header = pb::SnapshotHeader {
            vote: Some(self.vote(term, true)),
            length: 4,
        };
        let chunk = pb::SnapshotChunk {
            header: Some(header),
            data: b"nope".as_slice().into(),
        };
        self.client()
            .install_snapshot(tokio_stream::iter([chunk]))
            .await
            .unwrap_err()
    }
}

/// Three nodes that hold no election because this machine is busy: the tests compare terms.
fn patient_cluster(server: &DnsServer) -> Cluster {
    let timing = "[timing]\nround_trip = '600ms'\nreport = '300ms'";
    Cluster::start(vec![
        Place {
            timing,
            ..Place::local(rfc2136(server.address(), server.address()))
        };
        3
    ])
}

fn term(cluster: &Cluster) -> u64 {
    until("a node says its term", SOON, || {
        cluster
            .seen()
            .iter()
            .filter_map(|seen| seen["term"].as_u64())
            .max()
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_follower_moves_no_traffic_changes_nothing_and_takes_no_leadership() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = patient_cluster(&server);
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    let leader = cluster.leader();
    let (own, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let to_leader = Thief::connect(&cluster, own, leader).await;
    let to_follower = Thief::connect(&cluster, own, other).await;
    let members = |cluster: &Cluster| {
        cluster.ctl(&["member", "list"]).ok()["members"]
            .as_array()
            .unwrap()
            .len()
    };

    // Its own opinion counts as one of three. It cannot speak for the others.
    to_leader.report(own, 1 << 20).await.unwrap();
    // Nor can it use up the numbers of the node's own reports.
    let refused = to_leader.report(own, u64::MAX).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument, "{refused:?}");
    for about in [leader, other] {
        let refused = to_leader.report(about, 1 << 40).await.unwrap_err();
        assert_eq!(refused.code(), Code::PermissionDenied, "{refused:?}");
    }
    // It cannot have another node send notices, or call the dead man's switch.
    let request = pb::SendNoticesRequest::default();
    let refused = to_follower
        .client()
        .send_notices(request)
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "{refused:?}");
    // It cannot pass on what a person is said to want.
    let by = Actor {
        name: "e2e".to_owned(),
        role: "admin".to_owned(),
    };
    let freeze = Freeze {
        by: "e2e".to_owned(),
        reason: "forged".into(),
        until: None,
    };
    let freeze = Action::Audited {
        by,
        action: Box::new(Action::Freeze {
            service: None,
            freeze,
        }),
    };
    for method in [
        "/quorate.raft.v1.PeerService/Propose",
        "/quorate.raft.v1.PeerService/ChangeMembers",
    ] {
        let refused = to_leader.former_method(method, cbor(&freeze)).await;
        assert_eq!(refused.code(), Code::Unimplemented, "{refused:?}");
    }
    // While the leader is alive, nobody takes its place.
    let now = term(&cluster);
    for thief in [&to_leader, &to_follower] {
        assert!(!thief.stand_for_election(now + 1).await.unwrap().granted);
        for refused in [
            thief.claim_leadership(now + 1).await.unwrap_err(),
            thief.send_snapshot(now + 1).await,
        ] {
            assert_eq!(refused.code(), Code::FailedPrecondition, "{refused:?}");
        }
    }
    assert_eq!(
        (cluster.leader(), term(&cluster), members(&cluster)),
        (leader, now, 3)
    );
    let app = cluster.app().expect("the service");
    assert!(app["frozen"].is_null() && app["epoch"] == 1, "{app}");

    // Without a leader it can ask for votes, but it cannot use up the terms.
    cluster.node(leader).kill();
    for _ in 0..20 {
        for term in [u64::MAX, u64::MAX - 1, 1 << 63] {
            let refused = to_follower.stand_for_election(term).await.unwrap_err();
            assert_eq!(refused.code(), Code::FailedPrecondition, "{refused:?}");
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    cluster.leader();
    assert!(term(&cluster) < now + 1_000, "{}", term(&cluster));
    assert_eq!(watch.end(), [WEST], "the record never changed");
}

/// Raft trusts its leader. The security guide says what follows from that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn on_the_leaders_machine_one_can_act_in_any_name() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = patient_cluster(&server);
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    let leader = cluster.leader();
    // The attacker stops the node, and speaks in its place to the follower that will win the next election.
    cluster.node(leader).kill();
    let seen = cluster.seen();
    let number = |seen: &Value, field: &str| seen[field].as_u64().expect("a number");
    let next = seen
        .iter()
        .max_by_key(|seen| number(seen, "last_log_index"))
        .expect("a follower");
    let (term, last) = (number(next, "term"), number(next, "last_log_index"));
    let thief = Thief::connect(&cluster, leader, number(next, "answered_by")).await;

    let (by, reason) = ("ada".to_owned(), "forged".to_owned());
    let cause = Cause::Manual {
        by: by.clone(),
        reason: reason.clone(),
        overrides: BTreeSet::new(),
        is_outage: false,
    };
    let switch = Intent {
        service: "app".parse().unwrap(),
        epoch: Epoch(2),
        to: "east".parse().unwrap(),
        cause,
        found: None,
    };
    let freeze = Freeze {
        by: by.clone(),
        reason: reason.into(),
        until: None,
    };
    let by = Actor {
        name: by,
        role: "admin".to_owned(),
    };
    let actions = [
        Action::Authorise(switch),
        Action::Freeze {
            service: None,
            freeze,
        },
    ];
    let entries = (last + 1..).zip(actions).map(|(index, action)| {
        let action = Action::Audited {
            by: by.clone(),
            action: Box::new(action),
        };
        let command = cbor(&Command {
            at: LogTime(0),
            wall: 0,
            action,
        });
        let payload = Some(pb::entry::Payload::CommandV2(command));
        pb::Entry {
            log_id: Some(pb::LogId { term, index }),
            payload,
        }
    });
    let forged = pb::AppendEntriesRequest {
        vote: Some(thief.vote(term, true)),
        prev: Some(pb::LogId { term, index: last }),
        entries: entries.collect(),
        committed: None,
    };
    let mut answers = thief
        .client()
        .stream_append(tokio_stream::iter([forged]))
        .await
        .unwrap()
        .into_inner();
    answers.message().await.unwrap().expect("an answer");

    watch.until(EAST, SOON);
    cluster.leader();
    let audit = cluster.ctl(&["history", "audit"]).ok();
    let by_ada = audit["entries"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|entry| entry["by"] == "ada")
        .count();
    assert_eq!(by_ada, 2, "{audit}");
}

/// Whether a leader lives or not, and whether the certificate is that of the leader or of a follower.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_copied_certificate_is_useless_without_the_store() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let mut cluster = patient_cluster(&server);
    let leader = cluster.leader();
    let (follower, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    until("the nodes know each other's stores", SOON, || {
        let lists = [1, 2, 3].map(|asked| cluster.at(asked, &["member", "list"]).ok());
        let mut members = lists
            .iter()
            .flat_map(|list| list["members"].as_array().expect("members"));
        members
            .all(|member| member["applied_index"].is_u64())
            .then_some(())
    });
    let mut thieves = vec![];
    for (certificate, to) in [
        (leader, follower),
        (follower, other),
        (follower, follower),
        (follower, leader),
    ] {
        let thief = Thief::connect(&cluster, certificate, to).await;
        let others_proof = cluster
            .nodes
            .iter()
            .find(|node| node.id == to)
            .map(Node::proof);
        for proof in [None, others_proof.filter(|_| certificate != to)] {
            thieves.push((
                Thief {
                    id: thief.id,
                    proof,
                    channel: thief.channel.clone(),
                },
                to,
            ));
        }
    }
    let now = term(&cluster);
    for (thief, _) in &thieves {
        let refusals = [
            thief.stand_for_election(now + 1).await.unwrap_err(),
            thief.claim_leadership(now).await.unwrap_err(),
            thief.send_snapshot(now).await,
            thief.report(thief.id, 1 << 20).await.unwrap_err(),
            thief
                .client()
                .read_index(pb::ReadIndexRequest {})
                .await
                .unwrap_err(),
        ];
        for refused in refusals {
            assert!(
                refused.message().contains("but not its store"),
                "{refused:?}"
            );
        }
    }

    cluster.node(leader).kill();
    let died = Instant::now();
    // Every node may vote from now on, and the thieves ask faster than any candidate.
    while died.elapsed() < Duration::from_secs(4) {
        for (thief, _) in thieves.iter().filter(|(_, to)| *to != leader) {
            for term in [now + 1, now + 2] {
                thief.stand_for_election(term).await.unwrap_err();
                thief.claim_leadership(term).await.unwrap_err();
            }
        }
    }
    assert!([follower, other].contains(&cluster.leader()));
    assert!(term(&cluster) < now + 5, "{}", term(&cluster));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_removed_node_neither_votes_nor_leads_nor_reads() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let mut cluster = patient_cluster(&server);
    let leader = cluster.leader();
    let (gone, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let thieves = [
        Thief::connect(&cluster, gone, leader).await,
        Thief::connect(&cluster, gone, other).await,
    ];
    let as_member = cluster.node(gone).as_member();
    cluster.node(gone).kill();
    cluster.ctl(&["member", "remove", &gone.to_string()]).ok();
    let removed = cluster
        .seen()
        .iter()
        .filter_map(|seen| seen["applied_index"].as_u64())
        .max()
        .unwrap();
    until("both nodes have applied the removal", SOON, || {
        let mut applied = cluster
            .seen()
            .into_iter()
            .filter_map(|seen| seen["applied_index"].as_u64());
        applied.all(|index| index >= removed).then_some(())
    });

    let now = term(&cluster);
    for thief in &thieves {
        let read = thief
            .client()
            .read_index(pb::ReadIndexRequest {})
            .await
            .unwrap_err();
        let refusals = [
            thief.stand_for_election(now + 1).await.unwrap_err(),
            thief.claim_leadership(now + 1).await.unwrap_err(),
            thief.claim_leadership(now).await.unwrap_err(),
            thief.send_snapshot(now + 1).await,
            thief.report(gone, 1 << 40).await.unwrap_err(),
            read,
        ];
        for refused in refusals {
            let why = "was removed from this cluster";
            assert!(
                refused.code() == Code::PermissionDenied && refused.message().contains(why),
                "{refused:?}"
            );
        }
        let mut verdicts = quorate::proto::v1::verdict_service_client::VerdictServiceClient::new(
            thief.channel.clone(),
        );
        let refused = verdicts
            .list_verdicts(quorate::proto::v1::ListVerdictsRequest::default())
            .await
            .unwrap_err();
        assert_eq!(refused.code(), Code::Unauthenticated, "{refused:?}");
    }
    // The old certificate would be valid again.
    assert_eq!(
        cluster.ctl(&["member", "add", &as_member]).refused(3)["reason"],
        "MEMBERSHIP"
    );
    assert_eq!((cluster.leader(), term(&cluster)), (leader, now));
}
