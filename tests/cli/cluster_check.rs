//! `cluster check` in the clone of a pull request, which has no secret, no ssh and no context.

use std::fs;

use crate::cli::{Said, quoratectl, said};

pub(super) const MACHINES: &str = "name = 'prod'
[machine.a]\nssh = 'root@127.0.0.11'\n[machine.b]\nssh = 'root@127.0.0.12'\n[machine.c]\nssh = 'root@127.0.0.13'\n";

async fn check(top: &str, tables: &str) -> Said {
    let clone = tempfile::tempdir().unwrap();
    fs::write(
        clone.path().join("cluster.toml"),
        format!("{top}\n{MACHINES}{tables}"),
    )
    .unwrap();
    fs::write(clone.path().join("hook.sh"), "#!/bin/sh\n").unwrap();
    let mut command = quoratectl(&["cluster", "check"]);
    said(&command.current_dir(clone.path()).output().await.unwrap())
}

#[tokio::test]
async fn a_sound_file_passes_without_any_of_its_secrets() {
    let tables = "
        [node]
        http_password_file = 'password'
        http_token_file = '/etc/quorate/token'
        [provider]
        bind = { type = 'rfc2136', server = '127.0.0.1', key.secret_file = 'quorate.key' }
        knot = { type = 'rfc2136', server = '127.0.0.1', key = { name = 'k', algorithm = 'hmac-sha512', secret_env = 'TSIG' } }
        cf = { type = 'cloudflare', token_file = '~/token' }
        hz = { type = 'hetzner', token_file = 'token' }
        ovh = { type = 'ovh', endpoint = 'ovh-eu', application_key_file = 'a', application_secret_file = 'b', consumer_key_file = 'c' }
        aws = { type = 'route53', access_key_id_file = 'a', secret_access_key_env = 'AWS' }
        google = { type = 'google', project = 'shop-123456', credentials_file = 'key.json' }
        own = { type = 'exec', program = '/usr/local/bin/not-here' }
        [notify]
        chat = { type = 'slack', url_file = 'url' }
        beat = { type = 'heartbeat', url_env = 'URL' }
        pager = { type = 'pagerduty', routing_key_file = 'pager' }
        hook = { type = 'exec', program = 'hook.sh' }
        mail = { type = 'email', server = 'localhost:587', from = 'a@example.com', to = ['b@example.com'], user = 'a', password_file = 'p', ca = '/etc/mail.crt' }
        [action.flush]
        program = '../bin/flush'
        secrets.TOKEN_file = 'token'
        [probes]
        ca.own.file = '/etc/quorate/own.crt'
        client_certificate.probe = { certificate = 'probe.crt', key = 'probe.key', for = ['https://app.example.com'], ca = 'own' }
    ";
    let said = check(
        "programs = 'target/packages'\njobs = ['root@127.0.0.20']",
        tables,
    )
    .await
    .ends(0);
    assert!(
        said.out
            .starts_with("cluster.toml is valid: cluster prod at a, b, c\nnot read: "),
        "{said:?}"
    );
    assert!(
        said.out.contains("notify.chat.url_file") && !said.out.contains("notify.hook"),
        "{said:?}"
    );
}

#[tokio::test]
async fn an_absent_secret_hides_no_mistake() {
    let jobs = "jobs = ['root@127.0.0.20']";
    for (top, tables, words) in [
        (
            "",
            "[provider.x]\ntype = 'rfc2136'\nkey.secret_file = 'k'",
            "`server` is missing",
        ),
        (
            "",
            "[provider.x]\ntype = 'ovh'\nendpoint = 'ovh-eu'\napplication_key_file = 'k'\napplication_secret_file = 's'",
            "`consumer_key` is missing",
        ),
        (
            "",
            "[provider.x]\ntype = 'hetzner'\ntoken_file = 't'\ntoken_env = 'T'",
            "two places",
        ),
        (
            "",
            "[provider.x]\ntype = 'hetzner'\ntoken_env = 'not a name'",
            "not the name of an environment variable",
        ),
        (
            "",
            "[provider.x]\ntype = 'hetzner'\ntoken_file = ''",
            "empty",
        ),
        (
            "",
            "[provider.x]\ntype = 'exec'\nprogram = 'hook.sh'\ngrade = 'B'\natomic = false",
            "grade C",
        ),
        (
            "",
            "[notify.x]\ntype = 'webhook'\nsecret_file = 's'",
            "`url` is missing",
        ),
        (
            "",
            "[notify.x]\ntype = 'exec'\nprogram = 'hok.sh'",
            "cannot read",
        ),
        (
            "",
            "[probes.secret.s]\nvalue_file = 'v'\nfor = ['http://app.example.com']",
            "without https",
        ),
        (
            "",
            "[[control]]\ntcp = '127.0.0.1:1'\n[probes.secret.s]\nvalue_file = 'v'\nfor = ['https://a.example.com']",
            "127.0.0.1",
        ),
        (
            "",
            "[node]\nhttp_password_file = 'p'\nhttp_certificate = 'c'",
            "needs both",
        ),
        (
            "",
            "[node]\nhttp_password_file = '/root/password'",
            "hides homes",
        ),
        ("", "[node]\nhttp = '0.0.0.0:7700'", "cannot share a port"),
        (
            "",
            "[machine.d]\nssh = 'admin@127.0.0.11'",
            "a has the address 127.0.0.11:7700 too",
        ),
        ("version = '0.2.0'", "", "installs no release before"),
        (
            jobs,
            "[node]\nhttp = '127.0.0.1:7701'",
            "`jobs` needs an `http` address",
        ),
    ] {
        let said = check(top, tables).await;
        let is_named = said.err.contains(words) && said.err.contains("cluster.toml has 1 mistake");
        assert!(said.code == 8 && is_named, "{tables}: {said:?}");
    }
}
