//! A deployment in a real API server. No pod runs, so the test reports them as available.

use std::fs;
use std::time::{Duration, Instant};

use quorate::rules::ActionCall;
use quorate::rules::RuleOutcome::{Fail, Pass, Unknown};
use serde_json::{Value, json};

use super::{START_TIMEOUT, output, shell};
use crate::actions::{ask, back, check, example, expect, parse, run};
use crate::common::cluster::write_secret;
use crate::common::daemon::{Daemon, http_status};
use crate::common::{conda, pki::Pki, servers::vacant};

const ACTION: &str = "kubernetes-scale";

#[tokio::test]
#[ignore = "tier: release"]
async fn a_deployment_is_scaled_and_waited_for() {
    let (Some(bin), Some(etcd)) = (
        conda::program_of("kubernetes-server", "kube-apiserver", "1.34.3"),
        conda::program("etcd", "3.4.16"),
    ) else {
        return;
    };
    let home = tempfile::tempdir().unwrap();
    let dir = home.path();
    let [api, store, peer] = [(); 3].map(|()| vacant());
    output(shell(dir, &bin, "openssl genrsa -out accounts.key 2048"));
    write_secret(
        &dir.join("tokens"),
        "of-admin,admin,1,system:masters\nof-quorate,quorate,2\n",
    );
    let script = format!(
        "exec etcd --listen-client-urls http://{store} --advertise-client-urls http://{store} --listen-peer-urls http://{peer}"
    );
    let mut store_server = Daemon::spawn(&mut shell(dir, &etcd, &script), &dir.join("etcd.log"));
    store_server.await_answer(|| http_status(store, "GET /health") == Some(200));
    let script = format!(
        "exec kube-apiserver --etcd-servers http://{store} --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port {} \
         --endpoint-reconciler-type none --cert-dir . --token-auth-file tokens --authorization-mode RBAC \
         --service-account-issuer https://{api} --service-account-key-file accounts.key --service-account-signing-key-file accounts.key",
        api.port()
    );
    let mut api_server = Daemon::spawn(&mut shell(dir, &bin, &script), &dir.join("api.log"));
    let curl = |rest: &str| {
        shell(
            dir,
            &bin,
            &format!(
                "curl -fsS -m 60 --cacert apiserver.crt -H 'Authorization: Bearer of-admin' https://{api}{rest}"
            ),
        )
    };
    api_server.await_answer(|| {
        curl("/api/v1/namespaces/default")
            .output()
            .unwrap()
            .status
            .success()
    });

    let create = |group: &str, kind: &str, mut object: Value| {
        object["metadata"] = json!({ "name": "app" });
        output(curl(&format!(
            "/apis/{group}/v1/namespaces/default/{kind} --json '{object}'"
        )));
    };
    let deployment = "/apis/apps/v1/namespaces/default/deployments/app";
    let patch = |part: &str, change: Value| {
        output(curl(&format!(
            "{deployment}{part} -X PATCH -H 'Content-Type: application/merge-patch+json' -d '{change}'"
        )))
    };
    let replicas = || {
        serde_json::from_str::<Value>(&output(curl(deployment))).unwrap()["spec"]["replicas"]
            .clone()
    };
    let labels = json!({ "app": "app" });
    let pod = json!({ "metadata": { "labels": labels }, "spec": { "containers": [{ "name": "app", "image": "app" }] } });
    create(
        "apps",
        "deployments",
        json!({ "spec": { "replicas": 1, "selector": { "matchLabels": labels }, "template": pod } }),
    );

    // West is the same server with another authority.
    fs::copy(dir.join("apiserver.crt"), dir.join("kubernetes-east.crt")).unwrap();
    fs::write(dir.join("kubernetes-west.crt"), Pki::new("other").ca()).unwrap();
    let mut text = example("kubernetes.toml").replace("/etc/quorate", dir.to_str().unwrap());
    for region in ["west", "east"] {
        write_secret(
            &dir.join(format!("kubernetes-{region}.authorization")),
            "Bearer of-quorate",
        );
        text = text.replace(
            &format!("kubernetes.{region}.example.com:6443"),
            &api.to_string(),
        );
    }
    assert!(!text.contains("example.com"));
    let actions = parse(&text).unwrap();
    assert!(
        expect(&actions, back(check(ACTION)), Unknown)
            .await
            .contains("certificate")
    );
    assert!(expect(&actions, check(ACTION), Fail).await.contains("403"));

    let rule = |verb: &str, resource: &str| json!({ "apiGroups": ["apps"], "verbs": [verb], "resources": [resource] });
    let rbac = "rbac.authorization.k8s.io";
    create(
        rbac,
        "roles",
        json!({ "rules": [rule("patch", "deployments/scale")] }),
    );
    create(
        rbac,
        "rolebindings",
        json!({ "roleRef": { "kind": "Role", "name": "app" }, "subjects": [{ "kind": "User", "name": "quorate" }] }),
    );

    // This token could scale, but would never see the pods.
    let began = Instant::now();
    loop {
        let detail = expect(&actions, check(ACTION), Fail).await;
        if detail.contains("cannot get resource") {
            break;
        }
        assert!(began.elapsed() < START_TIMEOUT, "{detail}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let rights =
        json!({ "rules": [rule("get", "deployments"), rule("patch", "deployments/scale")] });
    output(curl(&format!(
        "/apis/{rbac}/v1/namespaces/default/roles/app -X PATCH -H 'Content-Type: application/merge-patch+json' -d '{rights}'"
    )));
    super::until_it_passes(&actions, check(ACTION)).await;
    assert_eq!(replicas(), 1);

    let timeout = Duration::from_secs(10);
    let waited = ask(
        &actions,
        ActionCall {
            timeout,
            ..run(ACTION)
        },
    )
    .await;
    assert!(
        waited.outcome == Unknown
            && waited
                .detail
                .ends_with("/status/availableReplicas is missing"),
        "{waited:?}"
    );
    assert_eq!(replicas(), 4);

    patch(
        "/status",
        json!({ "status": { "replicas": 4, "readyReplicas": 4, "availableReplicas": 4 } }),
    );
    patch("/scale", json!({ "spec": { "replicas": 9 } }));
    expect(&actions, run(ACTION), Pass).await;
    assert_eq!(replicas(), 9);
}
