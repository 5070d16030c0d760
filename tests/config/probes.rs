//! Mistakes in how a probe reaches its endpoint, in service files and node files. No message may repeat a secret.

use quorate::config;
use quorate::service_file;

fn service(probe: &str, more: &str) -> String {
    format!(
        "name = 'app'\nmode = 'answer'\n[[region]]\nname = 'us'\nprobe = {{ tcp = '192.0.2.1:1' }}\n\
         [[region]]\nname = 'eu'\nprobe = {{ http = 'https://192.0.2.2/', host = 'app.example.com', {probe} }}\n{more}"
    )
}

#[track_caller]
fn expect(problems: Option<impl ToString>, case: &str, words: &str) {
    let text = problems
        .unwrap_or_else(|| panic!("accepted: {case}"))
        .to_string();
    assert!(
        text.contains(words) && !text.contains("hunter2"),
        "{case}\n{text}"
    );
}

#[test]
fn a_service_file_names_the_right_key() {
    for (probe, more, words) in [
        (
            "headers = { Authorization = 'Bearer hunter2' }",
            "",
            "write secrets = [",
        ),
        (
            "headers = { X-Api-Key = 'hunter2' }, timout = '1s'",
            "",
            "checks the answer and sends nothing",
        ),
        (
            "headers = { User-Agent = 'me' }",
            "",
            "use `request_headers`",
        ),
        (
            "request_headers = { X-Health-Token = 'hunter2' }",
            "",
            "looks like a secret",
        ),
        (
            "request_headers = { X-Me = 'Basic hunter2' }",
            "",
            "looks like a secret",
        ),
        ("request_headers = { Host = 'a' }", "", "write host ="),
        (
            "request_headers = { X-A = \"a\\r\\nB: c\" }",
            "",
            "one line of ASCII",
        ),
        ("secrets = ['Bearer hunter2']", "", "[probes.secret.NAME]"),
        (
            "secrets = ['token'], insecure = true",
            "",
            "needs a verified server",
        ),
        (
            "client_certificate = 'me', insecure = true",
            "",
            "needs a verified server",
        ),
        (
            "proxy = 'http://me:hunter2@proxy:3128'",
            "",
            "[probes.proxy.NAME]",
        ),
        ("ca = '/etc/ca.pem'", "", "[probes.ca.NAME]"),
        (
            "method = 'GET', request_body = '{}'",
            "",
            "GET sends no body",
        ),
        (
            "json = { '/a' = { min = 2, max = 1 } }",
            "",
            "`min` is above `max`",
        ),
        ("json = { '/a' = { max = nan } }", "", "a finite number"),
        ("json = { '/a' = {} }", "", "needs `min`, `max` or both"),
        ("max_latency = '1s'", "", "not between 0 and the timeout"),
        ("family = 'ipv6'", "", "addresses of a name"),
        ("redirects = 1", "need = 2", "2 is not between 1 and 1"),
        (
            "redirects = 1",
            "[policy]\nfall = '20 of 5'",
            "M is between N and 100",
        ),
        ("redirects = 1", "[policy]\nfall = '5/20'", "or \"5 of 20\""),
    ] {
        expect(
            service_file::parse(&service(probe, more)).err(),
            probe,
            words,
        );
    }
}

#[test]
fn headers_still_checks_the_answer_and_stored_files_still_open() {
    let answer = service(
        "headers = { WWW-Authenticate = 'Basic realm=x', X-Cache-Key = 'a' }",
        "",
    );
    assert!(service_file::parse(&answer).is_ok());
    assert!(
        service_file::parse_stored(&service("headers = { Authorization = 'Bearer x' }", ""))
            .is_ok()
    );
}

#[test]
fn a_node_file_binds_each_credential() {
    let secret = "[probes.secret.token]\nvalue_env = 'TOKEN'\n";
    for (tables, words) in [
        (secret.to_owned(), "`for` is missing"),
        (format!("{secret}for = []"), "no probe could use it"),
        (
            format!("{secret}for = ['http://app.example.com']"),
            "nobody verifies a name",
        ),
        (
            format!("{secret}for = ['https://a.test']\nca = 'ours'"),
            "[probes.ca.NAME]",
        ),
        (
            format!("{secret}for = ['https://a.test']\nheader = 'Authorization: hunter2'"),
            "not the name of a header",
        ),
        (
            "[probes.secret.token]\nvalue = 'hunter2'\nfor = ['https://a.test']".into(),
            "value_file",
        ),
        (
            "[probes.secret]\ntoken = 'hunter2'".into(),
            "write [probes.secret.NAME]",
        ),
        (
            "[probes.proxy.egress]\nurl = 'http://me:hunter2@proxy:3128'".into(),
            "`password_file`",
        ),
        (
            "[probes.ca.ours]\nfile = '/dev/null'".into(),
            "no certificate in it",
        ),
        (
            "[probes.ca.system]\nfile = '/dev/null'".into(),
            "the system's own store",
        ),
        (
            "[[control]]\nhttp = 'http://192.0.2.1/'\nproxy = 'egress'".into(),
            "no [probes.proxy.egress]",
        ),
    ] {
        let file = format!(
            "[node]\ncluster = 'c'\nid = 1\nsite = 'a'\ndata = '/data'\nlisten = '127.0.0.1:7700'\n\
             [tls]\nca = '/ca'\ncertificate = '/crt'\nkey = '/key'\n{tables}"
        );
        expect(
            config::parse(&file, &|_| Some("hunter2".into())).err(),
            &tables,
            words,
        );
    }
}
