//! Programs that call gRPC directly meet the same refusals as a person at `quoratectl`.

use quorate::api::grpc::errors::violations;
use quorate::proto::v1;
use quorate::proto::v1::admin_service_client::AdminServiceClient;
use quorate::tls::{ANY_NODE, PeerTls};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};
use tonic_types::StatusExt;

use crate::cluster::failover::nsupdate;
use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{
    Cluster, PROVIDER, Place, SOON, WEST, ZONE, make_person, rfc2136, until,
};
use crate::common::dns_server::DnsServer;

/// A program with a certificate, connected to one node.
struct Client(AdminServiceClient<Channel>);

impl Client {
    async fn connect(cluster: &Cluster, node: usize, tls: PeerTls) -> Self {
        let endpoint =
            Endpoint::from_shared(format!("https://{}", cluster.nodes[node - 1].grpc)).unwrap();
        Self(AdminServiceClient::new(
            endpoint
                .tls_config(tls.client(ANY_NODE))
                .unwrap()
                .connect()
                .await
                .unwrap(),
        ))
    }

    async fn preview(&mut self, toml: &str) -> v1::PreviewServiceResponse {
        let request = v1::PreviewServiceRequest {
            toml: toml.into(),
            ..Default::default()
        };
        self.0.preview_service(request).await.unwrap().into_inner()
    }

    async fn apply(&mut self, toml: &str, confirmed: &str) -> Result<v1::ApplyResult, Status> {
        let request = v1::ApplyServiceRequest {
            toml: toml.into(),
            confirmed: confirmed.into(),
            ..Default::default()
        };
        Ok(self.0.apply_service(request).await?.into_inner().result())
    }

    async fn preview_removal(&mut self, service: &str, view_only: bool) -> Result<(), Status> {
        let request = v1::PreviewServiceRequest {
            remove: service.into(),
            view_only,
            ..Default::default()
        };
        self.0.preview_service(request).await.map(drop)
    }

    async fn remove(&mut self, service: &str, confirmed: bool) -> Result<(), Status> {
        self.0
            .remove_service(v1::RemoveServiceRequest {
                service: service.into(),
                confirmed,
                ..Default::default()
            })
            .await
            .map(drop)
    }

    async fn services(&mut self) -> Vec<v1::AppliedService> {
        self.0
            .list_services(v1::ListServicesRequest::default())
            .await
            .unwrap()
            .into_inner()
            .services
    }
}

/// Checks the reason of a refusal, and returns what its violations are about.
#[track_caller]
fn refused<T: std::fmt::Debug>(answer: Result<T, Status>, reason: &str) -> Vec<String> {
    let status = answer.unwrap_err();
    assert_eq!(
        status.get_details_error_info().unwrap().reason,
        reason,
        "{status:?}"
    );
    let code = if reason == "NO_LEADER_HERE" {
        Code::Unavailable
    } else {
        Code::FailedPrecondition
    };
    assert_eq!(status.code(), code);
    violations(&status)
        .into_iter()
        .map(|violation| violation.field)
        .collect()
}

/// Node 1 leads, and only node 3 has the provider `spare`.
fn start(server: &DnsServer) -> Cluster {
    let main = rfc2136(server.address(), server.address());
    let both = format!(
        "{main}{}",
        main.replace(&format!("[provider.{PROVIDER}]"), "[provider.spare]")
    );
    let cluster = Cluster::start([main.clone(), main, both].map(Place::local).into());
    until("node 1 leads", SOON, || {
        cluster.at(1, &["member", "lead", "1"]);
        (cluster.leader() == 1).then_some(())
    });
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_node_refuses_a_file_that_nobody_confirmed() {
    let Some(server) = DnsServer::bind(ZONE, &["app", "other", "foreign", "second"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = start(&server);
    let good = regions.service(POLICY);
    cluster.apply(&good);
    let mut client = Client::connect(&cluster, 1, cluster.admin_tls()).await;
    let before = client.services().await;
    let named = |name: &str| good.replace("name = 'app'", &format!("name = '{name}'"));

    // Nothing lets a provider in that no node has.
    let unknown = named("second").replace("'main'", "'mian'");
    let request = v1::PreviewServiceRequest {
        toml: unknown.clone(),
        ..Default::default()
    };
    refused(client.0.preview_service(request).await, "UNKNOWN_PROVIDER");
    let preview = client.preview(&named("second")).await;
    for confirmed in ["", &preview.effect, &preview.confirmation] {
        let records = refused(client.apply(&unknown, confirmed).await, "UNKNOWN_PROVIDER");
        assert_eq!(records, ["second.example.test A at mian"]);
    }

    // None of these has an effect that the state could see.
    nsupdate(&server, &format!("update add other.{ZONE} 30 A 192.0.2.99"));
    nsupdate(
        &server,
        &format!("update add _quorate.foreign.{ZONE} 30 TXT \"v=1 cluster=old epoch=9\""),
    );
    let failing_probe = good.replacen("'/status' = 'UP'", "'/status' = 'Up'", 1);
    let unreadable = named("unread").replace("zone = 'example.test'", "zone = 'unserved.test'");
    let risks = [
        (&failing_probe, "probe"),
        (&named("other"), "record"),
        (&named("foreign"), "record"),
        (&named("forbidden"), "record"),
    ];
    let of_another_file = client.preview(&good).await.confirmation;
    for (toml, subject) in risks {
        for confirmed in ["", &of_another_file] {
            assert_eq!(
                refused(client.apply(toml, confirmed).await, "UNCONFIRMED"),
                [subject],
                "{toml}"
            );
        }
    }
    assert_eq!(
        refused(client.apply(&unreadable, "").await, "UNCONFIRMED"),
        ["record"]
    );

    // Who confirms the effect alone has not seen the probe fail.
    let moved_too = failing_probe.replacen(WEST, "192.0.2.1", 1);
    let preview = client.preview(&moved_too).await;
    let (effect_alone, _) = preview.confirmation.split_once('+').unwrap();
    assert_eq!(
        refused(client.apply(&moved_too, effect_alone).await, "UNCONFIRMED"),
        ["probe"]
    );

    let mut at_follower = Client::connect(&cluster, 2, cluster.admin_tls()).await;
    refused(
        at_follower.apply(&failing_probe, "").await,
        "NO_LEADER_HERE",
    );
    refused(at_follower.apply(&unknown, "").await, "NO_LEADER_HERE");
    assert_eq!(client.services().await, before);

    // A client may send the `effect`, which is empty if nobody has to be asked.
    let harmless = good.replace("rise = 2", "rise = 3");
    assert_eq!(client.preview(&harmless).await.effect, "");
    assert_eq!(
        client.apply(&harmless, "").await.unwrap(),
        v1::ApplyResult::Changed
    );
    let effect = client.preview(&failing_probe).await.effect;
    assert_eq!(
        client.apply(&failing_probe, &effect).await.unwrap(),
        v1::ApplyResult::Changed
    );
    assert_eq!(
        client.apply(&failing_probe, &effect).await.unwrap(),
        v1::ApplyResult::Unchanged
    );
    let confirmation = client.preview(&unreadable).await.confirmation;
    assert_eq!(
        client.apply(&unreadable, &confirmation).await.unwrap(),
        v1::ApplyResult::Created
    );

    let at_spare = named("second").replace("'main'", "'spare'");
    let confirmation = client.preview(&at_spare).await.confirmation;
    assert_eq!(
        client.apply(&at_spare, &confirmation).await.unwrap(),
        v1::ApplyResult::Created
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn files_that_follow_in_one_call_pass_the_same_checks() {
    let Some(server) = DnsServer::bind(ZONE, &["a", "b", "c", "d", "e"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = start(&server);
    let mut client = Client::connect(&cluster, 1, cluster.admin_tls()).await;
    let named = |name: &str| {
        let file = regions.service(POLICY);
        file.replace("name = 'app'", &format!("name = '{name}'"))
    };

    // The zone is checked with the first file, but each record has its own rights and its own provider.
    let at_spare = named("c").replace("'main'", "'spare'");
    let following = [
        named("b"),
        named("ungranted"),
        at_spare,
        "]".into(),
        named("d"),
    ];
    let request = v1::PreviewServiceRequest {
        toml: named("a"),
        following: following.into(),
        ..Default::default()
    };
    let first = client
        .0
        .preview_service(request)
        .await
        .unwrap()
        .into_inner();
    let risks = |preview: &v1::PreviewServiceResponse| -> Vec<_> {
        let risks = preview.changes.iter().filter(|change| change.confirm);
        risks.map(|change| change.detail.clone()).collect()
    };
    let [granted, ungranted] = &first.following[..] else {
        panic!("{:?}", first.following);
    };
    assert_eq!(risks(granted), [""; 0]);
    assert_eq!(
        risks(ungranted),
        risks(&client.preview(&named("ungranted")).await)
    );
    assert!(risks(ungranted)[0].starts_with("no node can write ungranted."));

    let thief = named("b").replacen("name = 'b'", "name = 'thief'", 1);
    for (bad, is_confirmed) in [(thief, true), (named("d"), false)] {
        let mut following = vec![];
        for toml in [named("b"), bad.clone(), named("e")] {
            let mut confirmed = client.preview(&toml).await.confirmation;
            if toml == bad && !is_confirmed {
                confirmed.clear();
            }
            following.push(v1::ConfirmedFile { toml, confirmed });
        }
        let mut request = v1::ApplyServiceRequest::confirming(named("a"), &first);
        request.following = following;
        let answer = client.0.apply_service(request).await.unwrap().into_inner();
        assert_eq!(answer.following.len(), 1, "{bad}");
        let services = client.services().await;
        assert!(services.iter().map(|it| &it.name).eq(["a", "b"]), "{bad}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_node_refuses_a_removal_that_nobody_confirmed() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = start(&server);
    let good = regions.service(POLICY);
    cluster.apply(&good);
    let mut client = Client::connect(&cluster, 1, cluster.admin_tls()).await;
    refused(client.remove("app", false).await, "UNCONFIRMED");
    assert_eq!(
        client.remove("shop", false).await.unwrap_err().code(),
        Code::NotFound
    );

    // A person who said no has confirmed nothing, and the preview of another person does not count.
    assert_eq!(cluster.ctl(&["service", "remove", "app"]).exit, 3);
    let bob = make_person(&cluster.pki(), "bob", "admin");
    let mut bob = Client::connect(
        &cluster,
        1,
        PeerTls::load(&bob.ca, &bob.certificate, &bob.key).unwrap(),
    )
    .await;
    bob.preview_removal("app", false).await.unwrap();
    refused(client.remove("app", false).await, "UNCONFIRMED");

    // Nor does the preview of an earlier file.
    cluster.apply(&good.replace("rise = 2", "rise = 3"));
    refused(bob.remove("app", false).await, "UNCONFIRMED");

    // Only the leader can remember a preview.
    let mut at_follower = Client::connect(&cluster, 2, cluster.admin_tls()).await;
    refused(
        at_follower.preview_removal("app", false).await,
        "NO_LEADER_HERE",
    );
    at_follower.preview_removal("app", true).await.unwrap();
    assert_eq!(client.services().await.len(), 1);

    // The caller's own preview confirms too.
    client.preview_removal("app", false).await.unwrap();
    client.remove("app", false).await.unwrap();
    assert_eq!(client.services().await, []);

    cluster.apply(&good);
    refused(client.remove("app", false).await, "UNCONFIRMED");
    client.remove("app", true).await.unwrap();
    assert_eq!(client.services().await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_node_forms_no_second_cluster_with_a_member_of_the_first() {
    let mut cluster = Cluster::start(vec![Place::local("")]);
    cluster.add_node(Place::local("")).start();
    until("node 2 answers", SOON, || {
        (cluster.at(2, &["member", "list"]).exit == 3).then_some(())
    });
    let member = |id: u8| {
        let address = cluster.nodes[usize::from(id) - 1].grpc.to_string();
        v1::Member {
            id: id.into(),
            site: format!("site-{id}"),
            address,
        }
    };
    let request = v1::InitClusterRequest {
        members: vec![member(1), member(2)],
    };
    for (node, reason) in [(1, "ALREADY_INITIALISED"), (2, "MEMBERSHIP")] {
        let mut client = Client::connect(&cluster, node, cluster.admin_tls()).await;
        refused(client.0.init_cluster(request.clone()).await, reason);
    }
    cluster.at(2, &["member", "list"]).refused(3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn of_two_changes_with_the_same_preview_only_one_is_made() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = start(&server);
    let good = regions.service(POLICY);
    cluster.apply(&good);
    let mut ada = Client::connect(&cluster, 1, cluster.admin_tls()).await;
    let mut bob = Client::connect(&cluster, 1, cluster.admin_tls()).await;

    for round in 0..5 {
        let files =
            [10, 20].map(|rise| good.replace("rise = 2", &format!("rise = {}", rise + round)));
        let of_ada = ada.preview(&files[0]).await.confirmation;
        let of_bob = bob.preview(&files[1]).await.confirmation;
        let answers = tokio::join!(ada.apply(&files[0], &of_ada), bob.apply(&files[1], &of_bob));
        let (winner, refusal) = match answers {
            (Ok(_), refusal) => (&files[0], refusal),
            (refusal, _) => (&files[1], refusal),
        };
        refused(refusal, "UNCONFIRMED");
        assert_eq!(ada.services().await[0].toml, *winner);
    }
}
