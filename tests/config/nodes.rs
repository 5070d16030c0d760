//! Node configurations.

use std::{os::unix::fs::PermissionsExt, time::Duration};

use quorate::config::{self, Config};
use quorate::dns::tsig::Algorithm;
use quorate::providers::Grade;
use quorate::providers::cloudflare::CloudflareConfig;
use quorate::providers::cloudflare::pools::CloudflarePoolsConfig;
use quorate::providers::custom::exec::ExecConfig;
use quorate::providers::custom::webhook::WebhookConfig;
use quorate::providers::global_accelerator::AcceleratorConfig;
use quorate::providers::ovh::OvhConfig;
use quorate::providers::ovh::OvhOAuth2Config;
use quorate::providers::powerdns::PowerDnsConfig;
use quorate::providers::rfc2136::Rfc2136Config;
use quorate::providers::route53::Route53Config;
use quorate::rules::Check;

use crate::config::{assert_golden, read, with};

const EXAMPLE: &str = "deploy/node.toml.example";

/// The secrets of /etc/quorate.
fn secrets() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("tsig", "aHVudGVyMg==\n"),
        ("ovh-application-key", "key\n"),
        ("ovh-application-secret", "application-hunter2\n"),
        ("ovh-consumer-key", "consumer-hunter2"),
        ("aws-access-key-id", "AKIAEXAMPLE"),
        ("aws-secret-access-key", "aws-hunter2"),
        ("cloudflare-token", "token-hunter2"),
        ("cloudflare-pools-token", "pools-hunter2"),
        ("powerdns-api-key", "key-hunter2"),
        ("azure-client-secret", "azure-hunter2"),
        ("hetzner-token", "hetznerhunter2"),
        (
            "google-key.json",
            r#"{"type": "authorized_user", "client_id": "1", "client_secret": "hunter2", "refresh_token": "hunter2"}"#,
        ),
        ("ovh-client-id", "EU.0815"),
        ("ovh-client-secret", "client-hunter2"),
        ("webhook-secret", "hunter2-hunter2-hunter2"),
    ] {
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o400)).unwrap();
    }
    directory
}

fn parse(text: &str) -> Result<(Config, Vec<String>), Vec<String>> {
    let directory = secrets();
    let text = text.replace(
        "_file = \"/etc/quorate",
        &format!("_file = \"{}", directory.path().display()),
    );
    match config::parse(&text, &|_| None) {
        Ok((config, warnings)) => Ok((
            config,
            warnings
                .into_iter()
                .map(|warning| warning.message)
                .collect(),
        )),
        Err(problems) => Err(problems
            .iter()
            .map(|p| format!("{}: {}", p.path, p.message))
            .collect()),
    }
}

fn problems(text: &str) -> Vec<String> {
    parse(text).err().unwrap_or_default()
}

#[test]
fn the_example_is_a_configuration() {
    let (config, warnings) = parse(&read(EXAMPLE)).unwrap();
    assert_eq!(warnings, [""; 0]);
    assert_eq!(
        (
            config.node.cluster.as_str(),
            config.node.id,
            config.node.site.as_str()
        ),
        ("prod", 1, "ovh-gra")
    );
    assert_eq!(config.node.advertise.host, "203.0.113.5");
    assert_eq!(
        config.timing,
        config::Timing::default(),
        "the example shows the defaults"
    );
    assert_eq!(config.controls.len(), 3);
    assert!(matches!(&*config.controls[0].check, Check::Tcp(check) if check.target.port == 53));
    assert_eq!(config.controls[2].interval, Duration::from_secs(10));
    let main = &config.providers["main"];
    let access: &Rfc2136Config = main.settings().unwrap();
    assert_eq!(
        (access.algorithm, access.secret.expose()),
        (Algorithm::HmacSha256, "aHVudGVyMg==")
    );
    assert_eq!(main.nameservers.len(), 2);
    let ovh = &config.providers["ovh-main"];
    let access: &OvhConfig = ovh.settings().unwrap();
    assert_eq!(access.endpoint.to_string(), "https://eu.api.ovh.com/1.0");
    assert_eq!(access.consumer_key.expose(), "consumer-hunter2");
    let aws = &config.providers["aws"];
    let access: &Route53Config = aws.settings().unwrap();
    assert_eq!(
        access.aws.keys.as_ref().unwrap().secret.expose(),
        "aws-hunter2"
    );
    assert_eq!(
        access.hosted_zones[&"example.com".parse().unwrap()],
        "Z0123456789ABCDEFGHIJ"
    );
    let shown = format!("{config:?}");
    assert!(
        !shown.contains("hunter2") && !shown.contains("aHVudGVyMg"),
        "{shown}"
    );
}

#[test]
fn probes_reach_the_networks_of_the_file() {
    let reaches = |probes: &str, address: &str| {
        let text = read(EXAMPLE).replace("allow = [\"public\"]\ndeny = []\n", probes);
        parse(&text)
            .unwrap()
            .0
            .probes
            .check(address.parse().unwrap())
            .is_ok()
    };
    for (probes, reached, refused) in [
        ("", "8.8.8.8", "10.0.0.1"),
        (
            "allow = ['public', '10.0.0.0/8']\ndeny = ['10.1.0.0/16', '2001:db8::1']\n",
            "10.0.0.1",
            "10.1.0.1",
        ),
        (
            "allow = ['public', '::1']\ndeny = ['2001:db8::1']\n",
            "::1",
            "2001:db8::1",
        ),
    ] {
        assert!(
            reaches(probes, reached) && !reaches(probes, refused),
            "{probes}"
        );
    }
    let wrong = read(EXAMPLE)
        .replace("deny = []", "deny = ['10.0.0.0/33']")
        .replace("1.1.1.1:53", "10.0.0.1:53");
    assert_eq!(problems(&wrong), ["probes.deny[0]: this is not a network"]);
    let blind = read(EXAMPLE).replace("1.1.1.1:53", "10.0.0.1:53");
    assert_eq!(
        problems(&blind),
        [
            "control[0]: probes may not reach 10.0.0.1: it is not in `allow` of [probes] in node.toml"
        ]
    );
}

/// The providers of the example that are comments, taken for what they show.
#[test]
fn the_providers_that_the_example_has_as_comments_are_configurations() {
    let example = read(EXAMPLE);
    let (before, rest) = example.split_once("# Other types of providers.").unwrap();
    let (comments, after) = rest.split_once("\n\n").unwrap();
    let shown: Vec<_> = comments
        .lines()
        .skip(1)
        .map(|line| line.trim_start_matches('#').trim_start())
        .collect();
    let text = shown
        .join("\n")
        .replace("Without these", "# Without these")
        .replace("With both", "# With both");
    let whole = format!("{before}\n{text}\n\n{after}");
    let (config, warnings) = parse(&whole).unwrap();
    assert_eq!(warnings, [""; 0]);
    let access: &CloudflareConfig = config.providers["cloudflare-main"].settings().unwrap();
    assert_eq!(
        (access.zone_ids.len(), access.base_url.to_string().as_str()),
        (1, CloudflareConfig::BASE_URL)
    );
    let access: &CloudflarePoolsConfig = config.providers["cloudflare-lb"].settings().unwrap();
    assert_eq!(
        (access.access.zone_ids.len(), access.pool_ids.len()),
        (1, 2)
    );
    assert_eq!(
        access.pool_ids[&"us".parse().unwrap()],
        "9290f38c5d07c2e2f4df57b1f61d4196"
    );
    let access: &PowerDnsConfig = config.providers["powerdns-main"].settings().unwrap();
    assert_eq!(
        (access.server.as_str(), access.base_url.to_string().as_str()),
        ("localhost", "http://127.0.0.1:8081")
    );
    let access: &OvhOAuth2Config = config.providers["ovh-account"].settings().unwrap();
    assert_eq!(
        (access.client_id.expose(), access.token_url.as_ref()),
        ("EU.0815", None)
    );
    let access: &AcceleratorConfig = config.providers["accelerator"].settings().unwrap();
    assert_eq!(access.account_id.as_deref(), Some("123456789012"));
    let access: &WebhookConfig = config.providers["own-endpoint"].settings().unwrap();
    assert_eq!(
        (access.grade, access.timeout),
        (Grade::C, Duration::from_secs(10))
    );
    let access: &ExecConfig = config.providers["own-program"].settings().unwrap();
    assert_eq!((access.grade, access.arguments.len()), (Grade::C, 3));
    assert!(!format!("{config:?}").contains("hunter2"));
    for (old, new, wanted) in [
        (
            "17b5962d",
            "xyz",
            "provider.cloudflare-lb.pool_ids.eu: a pool's id is 32 digits of 0-9 and a-f",
        ),
        (
            "us = \"9290f38c",
            "\"u s\" = \"9290f38c",
            "provider.cloudflare-lb.pool_ids.\"u s\": `u s` is not a value of an POOL record",
        ),
        (
            "023e105f",
            "xyz",
            "provider.cloudflare-main.zone_ids.\"example.com\": a zone's id is 32 digits of 0-9 and a-f",
        ),
        (
            "123456789012",
            "12345",
            "provider.accelerator.account_id: this is not the number of an AWS account: 12 digits, in quotes",
        ),
        (
            "\ntoken_file",
            "\ntoken",
            "provider.cloudflare-main.token: `token` itself does not belong into a configuration",
        ),
    ] {
        assert!(
            problems(&with(&whole, old, new))
                .iter()
                .any(|reported| reported.contains(wanted)),
            "{:?}",
            problems(&with(&whole, old, new))
        );
    }
}

#[test]
fn all_that_is_left_out_has_a_default() {
    let text = "[node]\ncluster = 'c'\nid = 7\nsite = 's'\ndata = '/d'\nlisten = '127.0.0.1:7700'\n\
                [tls]\nca = '/a'\ncertificate = '/b'\nkey = '/c'\n";
    let (config, warnings) = parse(text).unwrap();
    assert_eq!(config.node.advertise.port, 7700);
    assert_eq!(config.node.http, Some("127.0.0.1:7701".parse().unwrap()));
    assert_eq!(
        config.log,
        quorate::runtime::telemetry::LogSection::default()
    );
    assert_eq!(warnings.len(), 1, "no controls: {warnings:?}");
    let (config, _) = parse(&with(text, "id = 7", "id = 7\nhttp = 'off'")).unwrap();
    assert_eq!(config.node.http, None);
}

#[test]
fn links_lead_to_the_page_url_or_to_the_port() {
    let link = |settings: &str| {
        let text = with(&read(EXAMPLE), "http = \"127.0.0.1:7701\"", settings);
        let node = parse(&text)?.0.node;
        Ok::<_, Vec<String>>(
            node.page_url
                .map(|url| url.of_node(&node.site, "n1.example.net:7700")),
        )
    };
    for (settings, expected) in [
        ("", Some("http://127.0.0.1:7701")),
        ("http = 'off'", None),
        ("http = '0.0.0.0:7701'", None),
        (
            "page_url = 'https://{site}.example.com/'",
            Some("https://ovh-gra.example.com"),
        ),
        (
            "page_url = 'https://{host}:8443/quorate'",
            Some("https://n1.example.net:8443/quorate"),
        ),
        (
            "page_url = 'http://127.0.0.1:8000'",
            Some("http://127.0.0.1:8000"),
        ),
    ] {
        assert_eq!(link(settings).unwrap().as_deref(), expected, "{settings}");
    }
    for (url, cause) in [
        ("http://status.example.com", "signing in needs https://"),
        ("https://{id}.example.com", "Only {site} and {host}"),
        ("https://example.com/#top", "without `#`"),
        ("https://exämple.com", "in ASCII"),
        ("https://ada:hunter2@example.com", "user"),
        ("https://example.com/a b", "percent-encode"),
        ("https://example.com/a\\nb", "percent-encode"),
        ("javascript:alert(1)", "does not begin with"),
        ("example.com", "does not begin with"),
        ("", "does not begin with"),
    ] {
        let said = link(&format!("page_url = \"{url}\""))
            .expect_err(url)
            .concat();
        assert!(
            said.starts_with("node.page_url: ") && said.contains(cause),
            "{url}: {said}"
        );
    }
}

#[test]
fn every_error_is_told_at_once_and_no_secret_with_it() {
    let text = read("tests/fixtures/nodes/many-errors.toml");
    let problems = config::parse(&text, &|_| None)
        .unwrap_err()
        .in_file("node.toml");
    let reported = format!("{problems}\n");
    assert_golden("tests/fixtures/nodes/many-errors.txt", &reported);
    for secret in ["aHVudGVyMg", "EXEgWIz07P0"] {
        assert!(
            text.contains(secret) && !reported.contains(secret),
            "{reported}"
        );
    }
}

#[test]
fn a_file_that_is_no_toml_shows_no_line_of_itself() {
    let reported = config::parse("[provider.a]\nsecret = \"hunter2\n", &|_| None)
        .unwrap_err()
        .to_string();
    assert!(
        reported.contains("input:2:") && !reported.contains("hunter2"),
        "{reported}"
    );
}

#[test]
fn each_mistake_is_one_error() {
    let good = read(EXAMPLE);
    let table: &[(&str, &str, &[&str])] = &[
        (
            "advertise =",
            "advertize =",
            &["node.advertize: unknown key `advertize`"],
        ),
        (
            "advertise = \"203.0.113.5:7700\"",
            "",
            &["node.advertise: `advertise` is missing: nobody can connect to 0.0.0.0"],
        ),
        ("id = 1", "", &["node.id: `id` is missing"]),
        ("[tls]", "[tsl]", &["tsl: unknown key `tsl`"]),
        (
            "127.0.0.1:7701",
            "127.0.0.1:7700",
            &["node: listen (0.0.0.0:7700) and http (127.0.0.1:7700) cannot share a port"],
        ),
        (
            "http = \"127.0.0.1:7701\"",
            "http_password_file = \"/etc/quorate/ovh-application-key\"",
            &["node: http_password has fewer than 12 characters"],
        ),
        (
            "http = \"127.0.0.1:7701\"",
            "http_token_file = \"/etc/quorate/ovh-application-key\"",
            &["node: each line of http_token must have 16 or more ASCII characters, and no space"],
        ),
        (
            "http = \"127.0.0.1:7701\"",
            "http_key = \"/etc/quorate/node-1.key\"",
            &["node: HTTPS needs both `http_certificate` and `http_key`"],
        ),
        (
            "\"100ms\"",
            "\"0ms\"",
            &["timing.round_trip: 0s is not between 10ms and 5s"],
        ),
        (
            "tcp = \"1.1.1.1:53\"",
            "tpc = \"1.1.1.1:53\"",
            &["control[0].tpc: unknown key `tpc`"],
        ),
        (
            "tcp = \"1.1.1.1:53\"",
            "",
            &["control[0]: the probe does not say what to ask"],
        ),
        (
            "secret_file = \"/etc/quorate/tsig\"",
            "secret_file = \"/etc/quorate/ovh-application-key\"",
            &["provider.main.key: the secret of this key is not base64"],
        ),
        (
            "secret_file = \"/etc/quorate/tsig\"",
            "",
            &["provider.main.key.secret: `secret` is missing"],
        ),
        (
            "secret_file = \"/etc/quorate/tsig\"",
            "secret_fil = \"tsig\"",
            &["provider.main.key.secret_fil: unknown key `secret_fil`"],
        ),
        (
            "secret_file = \"/etc/quorate/tsig\"",
            "secret_file = \"/etc/quorate/tsig\", secret_env = \"TSIG\"",
            &["provider.main.key: `secret` has two places: give secret_file or secret_env"],
        ),
        (
            "endpoint = \"ovh-eu\"",
            "",
            &["provider.ovh-main.endpoint: `endpoint` is missing"],
        ),
        (
            "endpoint = \"ovh-eu\"",
            "base_url = \"https://user:hunter2@a/1.0\"",
            &[
                "provider.ovh-main.base_url: a URL here carries no user or password: it would be in the log for all to read",
            ],
        ),
        (
            "type = \"ovh\"",
            "type = \"gandi\"",
            &["provider.ovh-main.type: there is no provider of this type"],
        ),
        (
            "size_mib = 256",
            "size_mib = \"256\"",
            &["history.size_mib: a text is not a whole number"],
        ),
        (
            "level = \"info\"",
            "level = 3",
            &["log.level: a whole number is not a text"],
        ),
    ];
    for (old, new, wanted) in table {
        assert_eq!(
            problems(&with(&good, old, new)),
            *wanted,
            "`{old}` -> `{new}`"
        );
    }
}

#[test]
fn a_secret_file_that_others_can_read_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tsig");
    std::fs::write(&path, "aHVudGVyMg==").unwrap();
    let text = with(
        &read(EXAMPLE),
        "secret_file = \"/etc/quorate/tsig\"",
        &format!("secret_file = \"{}\"", path.display()),
    );
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    let reported = problems(&text);
    assert!(
        reported.len() == 1 && reported[0].contains("(mode 0644): run `chmod 600 /"),
        "{reported:?}"
    );
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
    assert_eq!(problems(&text), [""; 0]);
}

#[test]
fn a_file_is_loaded_by_its_name() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "[node]\n").unwrap();
    let reported = config::load(file.path()).unwrap_err().to_string();
    assert!(
        reported.starts_with(&format!("{}:1:1: error: ", file.path().display())),
        "{reported}"
    );
    let reported = config::load("/nonexistent/node.toml".as_ref())
        .unwrap_err()
        .to_string();
    assert!(
        reported.starts_with("cannot read /nonexistent/node.toml: "),
        "{reported}"
    );
}
