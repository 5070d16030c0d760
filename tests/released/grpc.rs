//! Clients of earlier releases against today's servers, over mutual TLS. The messages here have the numbers of 3003dda.

use std::collections::BTreeSet;

use http::uri::PathAndQuery;
use quorate::api::cluster::Cluster;
use quorate::api::http::Answers;
use quorate::api::metrics::{Counters, NodeAnswers};
use quorate::proto::v1;
use quorate::rules::{Action, ServiceName};
use quorate::tls::ANY_NODE;
use tonic::transport::Endpoint;
use tonic::{Code, Request, Response, Status};
use tonic_types::StatusExt;

use crate::cli::World;

const APP: &str = include_str!("../fixtures/services/design.toml");

#[derive(Clone, PartialEq, prost::Message)]
struct SwitchRequest {
    #[prost(string, tag = "1")]
    service: String,
    #[prost(string, tag = "2")]
    to: String,
    #[prost(string, repeated, tag = "3")]
    r#override: Vec<String>,
    #[prost(uint64, optional, tag = "4")]
    expected_epoch: Option<u64>,
    #[prost(string, tag = "5")]
    reason: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SwitchResponse {
    #[prost(uint64, tag = "1")]
    epoch: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ApplyServiceRequest {
    #[prost(string, tag = "1")]
    toml: String,
    #[prost(bool, tag = "2")]
    dry_run: bool,
    #[prost(bool, tag = "3")]
    skip_provider_check: bool,
}

/// Without `service`, whose number has another type today. Most libraries skip such a field.
#[derive(Clone, PartialEq, prost::Message)]
struct ApplyServiceResponse {
    #[prost(bool, tag = "2")]
    created: bool,
    #[prost(bool, tag = "3")]
    unchanged: bool,
}

async fn call<A: prost::Message + Default + 'static>(
    world: &World,
    whom: &str,
    method: &str,
    request: impl prost::Message + 'static,
) -> Result<Response<A>, Status> {
    let endpoint = Endpoint::from_shared(format!("https://{}", world.server.address)).unwrap();
    let channel = endpoint
        .tls_config(world.pki.tls(whom).client(ANY_NODE))
        .unwrap()
        .connect()
        .await
        .unwrap();
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.unwrap();
    let path = PathAndQuery::try_from(format!("/quorate.v1.AdminService/{method}")).unwrap();
    client
        .unary(
            Request::new(request),
            path,
            tonic_prost::ProstCodec::default(),
        )
        .await
}

async fn apply(
    world: &World,
    request: ApplyServiceRequest,
) -> Result<ApplyServiceResponse, Status> {
    call(world, "admin-ada", "ApplyService", request)
        .await
        .map(Response::into_inner)
}

fn last_index(world: &World) -> u64 {
    world.fake.applied().borrow().index
}

fn shop() -> String {
    APP.replace("name = \"app\"", "name = \"shop\"")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_method_switch_works_for_operators() {
    let world = World::new().await;
    let gates = vec![
        "gate:dynamodb-lag".to_owned(),
        "gate:dynamodb-replica".to_owned(),
    ];
    let switch = async |whom: &str, expected_epoch: u64| {
        let request = SwitchRequest {
            service: "app".into(),
            to: "us-east-1".into(),
            r#override: gates.clone(),
            expected_epoch: Some(expected_epoch),
            reason: "maintenance".into(),
        };
        call::<SwitchResponse>(&world, whom, "Switch", request).await
    };
    assert_eq!(
        switch("viewer-ada", 1).await.unwrap_err().code(),
        Code::PermissionDenied
    );
    assert_eq!(
        switch("node-1", 1).await.unwrap_err().code(),
        Code::PermissionDenied
    );
    assert_eq!(
        switch("operator-ada", 5).await.unwrap_err().code(),
        Code::Aborted
    );

    let answer = switch("operator-ada", 1).await.unwrap();
    assert_eq!(answer.get_ref().epoch, 2);
    let warning = answer.metadata().get("warning").unwrap();
    assert_eq!(
        warning,
        "AdminService/Switch is deprecated: call AdminService/StartSwitch"
    );

    let log = call::<v1::ListAuditLogResponse>(&world, "viewer-ada", "ListAuditLog", ())
        .await
        .unwrap()
        .into_inner();
    let entry = &log.entries[0];
    assert_eq!(
        [&*entry.by, &*entry.role, entry.to(), entry.reason()],
        ["ada", "operator", "us-east-1", "maintenance"]
    );
    assert_eq!(
        BTreeSet::from_iter(&entry.overrides),
        BTreeSet::from_iter(&gates)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_is_refused_and_never_applied() {
    let world = World::new().await;
    let before = last_index(&world);
    for skip_provider_check in [false, true] {
        let request = ApplyServiceRequest {
            toml: shop(),
            dry_run: true,
            skip_provider_check,
        };
        let refusal = apply(&world, request).await.unwrap_err();
        assert!(
            refusal.message().contains("ApplyServiceRequest.confirmed"),
            "{refusal:?}"
        );
    }
    assert_eq!(last_index(&world), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_answer_says_whether_the_service_is_new_or_unchanged() {
    let world = World::new().await;
    let changed = shop().replace("fall = 3", "fall = 4");
    for (toml, created, unchanged) in [
        (shop(), true, false),
        (shop(), false, true),
        (changed, false, false),
    ] {
        let answer = apply(
            &world,
            ApplyServiceRequest {
                toml,
                ..Default::default()
            },
        )
        .await
        .unwrap();
        assert_eq!(answer, ApplyServiceResponse { created, unchanged });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn skipping_the_provider_check_confirms_only_unread_records() {
    let world = World::new().await;
    *world.fake.unreachable.lock().unwrap() = Some((vec![1, 2, 3], "no answer".into()));
    let mut subjects = vec![];
    for skip_provider_check in [false, true] {
        let request = ApplyServiceRequest {
            toml: shop(),
            dry_run: false,
            skip_provider_check,
        };
        let refusal = apply(&world, request).await.unwrap_err();
        let violations = refusal
            .get_details_precondition_failure()
            .unwrap()
            .violations;
        subjects.push(
            violations
                .into_iter()
                .map(|violation| violation.subject)
                .collect::<Vec<_>>(),
        );
    }
    assert_eq!(
        subjects,
        [&["record", "probe", "probe"][..], &["probe", "probe"]]
    );
}

/// A node of 7eae42b compares `confirmed` with the `effect`, and sends no `confirmation`.
#[test]
fn an_earlier_node_gets_its_own_effect_back() {
    let preview = v1::PreviewServiceResponse {
        effect: "6e8a".into(),
        ..Default::default()
    };
    assert_eq!(
        v1::ApplyServiceRequest::confirming(shop(), &preview).confirmed,
        "6e8a"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_gauge_of_trouble_follows_its_successor() {
    let world = World::new().await;
    let counters = Counters::default();
    let answers = NodeAnswers::new(world.fake.clone(), counters);
    assert!(
        answers
            .metrics()
            .collect::<String>()
            .contains("quorate_service_trouble{service=\"app\"} 0\n")
    );

    let gates = [
        "--override",
        "gate:dynamodb-lag",
        "--override",
        "gate:dynamodb-replica",
    ];
    world
        .run(&[&["switch", "start", "app", "--to", "us-east-1"][..], &gates].concat())
        .await
        .ends(0);
    let service: ServiceName = "app".parse().unwrap();
    world.fake.apply(Action::Stalled {
        service,
        text: Some("the provider does not answer".into()),
    });
    let metrics = answers.metrics().collect::<String>();
    assert!(
        metrics.contains("quorate_service_trouble{service=\"app\"} 1\n"),
        "{metrics}"
    );
    assert!(
        metrics
            .contains("# HELP quorate_service_trouble Deprecated: use quorate_service_stalled\n"),
        "{metrics}"
    );
}
