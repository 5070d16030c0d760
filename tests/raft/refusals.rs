//! Callers that a node's peer listener must refuse.

use quorate::proto::raft as pb;
use quorate::proto::raft::peer_service_client::PeerServiceClient;
use quorate::rules::NodeId;
use quorate::tls::{ANY_NODE, Identity, PeerTls, Role, node_name};
use tonic::transport::{Channel, ClientTlsConfig, Endpoint};
use tonic::{Code, Status};

use crate::common::pki::Pki;
use crate::raft::cluster::{Cluster, LIMIT};

type Client = PeerServiceClient<Channel>;

async fn connect(
    address: impl std::fmt::Display,
    tls: ClientTlsConfig,
) -> Result<Client, tonic::transport::Error> {
    let endpoint = Endpoint::from_shared(format!("https://{address}"))?
        .tls_config(tls)?
        .timeout(LIMIT);
    Ok(PeerServiceClient::new(endpoint.connect().await?))
}

fn vote(node: NodeId) -> pb::VoteRequest {
    // The term is so high that any node that accepted it would follow.
    let vote = pb::Vote {
        term: 1_000,
        node,
        committed: false,
    };
    let last = Some(pb::LogId {
        term: 999,
        index: 999,
    });
    pb::VoteRequest {
        vote: Some(vote),
        last,
        leadership_transfer: true,
    }
}

/// Sends a vote request. It may be refused by the connection or by the service.
async fn ask(cluster: &Cluster, tls: &PeerTls, node: NodeId) -> Result<pb::VoteResponse, Status> {
    let address = cluster.nodes[&1].address;
    let mut client = connect(address, tls.client(ANY_NODE))
        .await
        .map_err(|e| Status::unavailable(e.to_string()))?;
    client
        .vote(vote(node))
        .await
        .map(tonic::Response::into_inner)
}

/// Whether the connection was refused. The code depends on which side notices it first.
fn is_connection_refused(refused: &Status) -> bool {
    matches!(
        refused.code(),
        Code::Unavailable | Code::Unknown | Code::Cancelled
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_nodes_of_the_cluster_may_call_and_only_for_themselves() {
    let cluster = Cluster::new(1_000).await;
    let (leader, term) = cluster.leader(&[1, 2, 3]).await;
    let address = cluster.nodes[&1].address;
    let (pki, foreign) = (&cluster.pki, Pki::new("test"));

    // A certificate of another CA with the right names: the handshake fails.
    let stranger = Identity::Node {
        cluster: pki.cluster.clone(),
        id: 2,
    };
    let refused = ask(&cluster, &foreign.issue(&stranger, pki.ca()), 2)
        .await
        .unwrap_err();
    assert!(is_connection_refused(&refused), "{refused:?}");
    // No certificate at all.
    let bare = ClientTlsConfig::new()
        .ca_certificate(tonic::transport::Certificate::from_pem(pki.ca()))
        .domain_name(ANY_NODE);
    let refused = match connect(address, bare).await {
        Ok(mut client) => client.vote(vote(2)).await.unwrap_err(),
        Err(e) => Status::unavailable(e.to_string()),
    };
    assert!(is_connection_refused(&refused), "{refused:?}");
    // A person, in any role.
    for role in [Role::Viewer, Role::Operator, Role::Pipeline, Role::Admin] {
        let refused = ask(&cluster, &pki.person(role, "ada"), 2)
            .await
            .unwrap_err();
        assert_eq!(refused.code(), Code::PermissionDenied, "{refused:?}");
    }
    // A node that votes for another.
    let refused = ask(&cluster, &pki.node(3), 2).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "{refused:?}");
    // A node that was never a member may not report or read.
    let mut client = connect(address, pki.node(77).client(ANY_NODE))
        .await
        .unwrap();
    let refused = client
        .read_index(pb::ReadIndexRequest {})
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "{refused:?}");
    // The client refuses a listener with the certificate of another node.
    assert!(
        connect(address, pki.node(2).client(&node_name(3)))
            .await
            .is_err()
    );
    connect(address, pki.node(2).client(&node_name(1)))
        .await
        .unwrap();

    // Invalid messages of a node are refused.
    let mut client = connect(address, pki.node(2).client(ANY_NODE))
        .await
        .unwrap();
    let empty = pb::VoteRequest {
        vote: None,
        last: None,
        leadership_transfer: false,
    };
    assert_eq!(
        client.vote(empty).await.unwrap_err().code(),
        Code::InvalidArgument
    );
    let gap = pb::AppendEntriesRequest {
        vote: Some(pb::Vote {
            term: 1_000,
            node: 2,
            committed: true,
        }),
        prev: None,
        entries: vec![pb::Entry {
            log_id: Some(pb::LogId { term: 1, index: 7 }),
            payload: None,
        }],
        committed: None,
    };
    let mut answers = client
        .stream_append(tokio_stream::iter([gap]))
        .await
        .unwrap()
        .into_inner();
    assert_eq!(
        answers.message().await.unwrap_err().code(),
        Code::InvalidArgument
    );
    // Only the leader may send a snapshot, and it must be whole.
    let follower = if leader == 1 { 2 } else { 1 };
    for (sender, code) in [
        (leader, Code::DataLoss),
        (6 - leader - follower, Code::FailedPrecondition),
    ] {
        let mut client = connect(
            cluster.nodes[&follower].address,
            pki.node(sender).client(ANY_NODE),
        )
        .await
        .unwrap();
        let header = pb::SnapshotHeader {
            vote: Some(pb::Vote {
                term,
                node: sender,
                committed: true,
            }),
            length: 4,
        };
        let chunk = pb::SnapshotChunk {
            header: Some(header),
            data: b"nope".as_slice().into(),
        };
        let refused = client
            .install_snapshot(tokio_stream::iter([chunk]))
            .await
            .unwrap_err();
        assert_eq!(refused.code(), code, "{refused:?}");
    }

    assert_eq!(
        cluster.leader(&[1, 2, 3]).await,
        (leader, term),
        "no node changed its term"
    );
}
