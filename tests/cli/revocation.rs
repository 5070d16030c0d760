//! Certificates that become void while a connection is open.

use std::time::Duration;

use quorate::proto::v1;
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;
use quorate::tls::{ANY_NODE, Identity, PeerTls, Role};
use serde_json::json;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

use crate::cli::World;

async fn connect(world: &World, tls: &PeerTls) -> VerdictServiceClient<Channel> {
    let endpoint = Endpoint::from_shared(format!("https://{}", world.server.address)).unwrap();
    VerdictServiceClient::new(
        endpoint
            .tls_config(tls.client(ANY_NODE))
            .unwrap()
            .connect()
            .await
            .unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_person_is_refused_at_once_and_can_be_reinstated() {
    let world = World::new().await;
    let cluster = || "test".parse().unwrap();
    world.pki.issue(&Identity::Person {
        cluster: cluster(),
        role: Role::Admin,
        name: "eve".into(),
    });
    let mut ada = connect(&world, &world.pki.tls("viewer-ada")).await;
    let mut watch = ada
        .watch_verdicts(v1::WatchVerdictsRequest::default())
        .await
        .unwrap()
        .into_inner();
    watch.message().await.unwrap().unwrap();

    let said = world
        .run_as(
            "admin-eve",
            &[
                "pki",
                "revoke",
                "--person",
                "ada",
                "--reason",
                "laptop stolen",
            ],
        )
        .await
        .ends(0);
    assert_eq!(said.out, "no node accepts a certificate of ada any more\n");
    let refused = ada
        .list_verdicts(v1::ListVerdictsRequest::default())
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::Unauthenticated, "{refused:?}");
    // The open stream ends too.
    let end = loop {
        match watch.message().await {
            Ok(Some(_)) => {}
            end => break end,
        }
    };
    assert_eq!(end.unwrap_err().code(), Code::Unauthenticated);
    // In every role.
    world
        .run(&["unfreeze"])
        .await
        .ends(7)
        .complains("quorate://test/admin/ada: its certificates are revoked");

    let listed = world
        .run_as("admin-eve", &["pki", "revocations", "-o", "json"])
        .await
        .ends(0)
        .json();
    assert_eq!(
        (
            &listed["revocations"][0]["holder"]["person"],
            &listed["revocations"][0]["by"]
        ),
        (&json!("ada"), &json!("eve"))
    );
    let listed = world
        .run_as("admin-eve", &["history", "audit", "-o", "json"])
        .await
        .ends(0)
        .json();
    let entry = &listed["entries"][0];
    assert_eq!(
        (&entry["action"], &entry["detail"]),
        (&json!("revoke"), &json!("ada")),
        "{entry}"
    );

    // Nobody locks himself out, and a voter is removed instead.
    world
        .run_as("admin-eve", &["pki", "revoke", "--person", "eve"])
        .await
        .ends(8)
        .complains("this is you");
    world
        .run_as("admin-eve", &["pki", "revoke", "--node-id", "1"])
        .await
        .ends(3)
        .complains("quoratectl member remove 1");
    world
        .run_as("admin-eve", &["pki", "revoke", "--node-id", "9"])
        .await
        .ends(0);

    world
        .run_as("admin-eve", &["pki", "reinstate", "--person", "ada"])
        .await
        .ends(0);
    ada.list_verdicts(v1::ListVerdictsRequest::default())
        .await
        .unwrap();
    let listed = world.run(&["pki", "revocations"]).await.ends(0);
    assert!(
        listed.out.contains("node 9 ") && !listed.out.contains("ada "),
        "{}",
        listed.out
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_certificate_stops_working_on_an_open_connection() {
    let world = World::new().await;
    let identity = Identity::Person {
        cluster: "test".parse().unwrap(),
        role: Role::Viewer,
        name: "bob".into(),
    };
    let mut bob = connect(
        &world,
        &world.pki.issue_for(&identity, Duration::from_secs(3)),
    )
    .await;
    bob.list_verdicts(v1::ListVerdictsRequest::default())
        .await
        .unwrap();
    let refused = loop {
        match bob.list_verdicts(v1::ListVerdictsRequest::default()).await {
            Ok(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            Err(refused) => break refused,
        }
    };
    assert!(
        refused.code() == Code::Unauthenticated && refused.message().contains("has expired"),
        "{refused:?}"
    );
}
