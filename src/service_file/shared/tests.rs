//! What shared files resolve to, and where their mistakes are reported.

use super::*;
use quorate_rules::Check;

const SERVERS: &str = r#"[defaults]
policy = { rise = 4, steady = "30s" }

[servers.web]
probe = { http = "https://{address}/health", interval = "5s" }
region = [
  { name = "eu", values = { A = ["203.0.113.10"], AAAA = ["2001:db8::10"] } },
  { name = "us", values = { A = ["198.51.100.20"], AAAA = ["2001:db8::20"] } },
]
"#;
const ZONE: &str = "[zone.\"example.com\"]\nprovider = \"main\"\nservers = \"web\"\n";

/// All problems as a person reads them.
type Said = String;

fn resolve(servers: &str, names: &str) -> Result<Vec<Resolved>, Said> {
    let files = [("servers.toml", servers), ("names.toml", names)].map(|(name, text)| SharedFile {
        name: name.to_owned(),
        text: text.to_owned(),
    });
    let resolved = Directory::read(&files).and_then(|directory| directory.resolve());
    resolved.map_err(|problems| quorate_rules::join(problems, "\n"))
}

fn service(line: &str) -> Service {
    let mut all = resolve(SERVERS, &format!("{ZONE}{line}")).unwrap();
    all.remove(0).service
}

/// Each probe of the first region, with its host and interval.
fn probes(line: &str) -> Vec<String> {
    let describe = |probe: &quorate_rules::Probe| {
        let host = match &*probe.check {
            Check::Http(check) => check.host.as_deref().unwrap_or("-"),
            _ => "-",
        };
        let target = probe.check.target().unwrap();
        format!("{target} {host} {}", probe.interval.as_secs())
    };
    service(line).regions[0]
        .probes
        .iter()
        .map(describe)
        .collect()
}

#[test]
fn a_name_means_the_same_as_its_ordinary_file() {
    let region = |name: &str, address: &str| {
        format!(
            "[[region]]\nname = '{name}'\nvalues.A = ['{address}']\n\
             probe = {{ http = 'https://{address}/up', host = 'shop.example.com', interval = '5s' }}\n"
        )
    };
    let ordinary = format!(
        "name = 'shop'\nrecord = {{ provider = 'main', zone = 'example.com', name = 'shop', type = 'A', ttl = 60 }}\n\
         policy = {{ rise = 5, steady = '30s' }}\n{}{}",
        region("eu", "203.0.113.10"),
        region("us", "198.51.100.20")
    );
    let line =
        "service.shop = { types = ['a'], policy.rise = 5, probe.http = 'https://{address}/up' }";
    assert_eq!(service(line), crate::parse(&ordinary).unwrap().0);
}

#[test]
fn each_name_is_probed_as_itself_at_each_address() {
    for (name, host) in [
        ("@", "example.com"),
        ("a.b", "a.b.example.com"),
        ("a.example.com.", "a.example.com"),
        ("*.t", "www.t.example.com"),
        ("Bücher", "xn--bcher-kva.example.com"),
    ] {
        let wanted = ["203.0.113.10", "[2001:db8::10]"].map(|at| format!("{at}:443 {host} 5"));
        assert_eq!(probes(&format!("service.app = '{name}'")), wanted);
    }
}

#[test]
fn a_table_changes_the_shared_probe_and_a_list_replaces_it() {
    for (probe, wanted) in [
        (
            "{ http = 'http://{ipv4}/' }",
            "203.0.113.10:80 app.example.com 5",
        ),
        (
            "[{ http = 'http://{ipv4}/' }]",
            "203.0.113.10:80 app.example.com 2",
        ),
        ("{ tcp = '{ipv6}:25' }", "[2001:db8::10]:25 - 2"),
        (
            "{ http = 'http://{region}.example.net/', host = 'x.{name}' }",
            "eu.example.net:80 x.app.example.com 5",
        ),
    ] {
        assert_eq!(probes(&format!("service.app.probe = {probe}")), [wanted]);
    }
}

#[test]
fn a_name_without_records_gets_its_dns_table() {
    let service = service("service.app.mode = 'answer'");
    let dns = service.dns.unwrap();
    assert!(service.records.is_empty());
    assert_eq!(quorate_rules::join(&dns.names, " "), "app.example.com");
    assert_eq!(dns.values.len(), 2);
}

#[test]
fn a_mistake_is_reported_once_at_the_line_that_has_it() {
    let names = format!("{ZONE}service.a = 'a'\nservice.b = 'b'\n");
    for (from, to, place, words) in [
        (
            "rise = 4",
            "rize = 4",
            "servers.toml:2:",
            "did you mean `rise`",
        ),
        (
            "\"5s\"",
            "\"5\"",
            "servers.toml:5:",
            "(for the service `a`)",
        ),
        (
            "https://{address}",
            "https://a.example.net",
            "servers.toml:5:",
            "the same server",
        ),
        ("probe = ", "# ", "servers.toml:4:", "no probe"),
        (
            "name = \"us\"",
            "name = \"eu\"",
            "servers.toml:8:",
            "a region `eu` already",
        ),
        (
            "servers = \"web\"",
            "servers = \"wbe\"",
            "names.toml:3:",
            "declares: web",
        ),
        (
            "servers = \"web\"",
            "",
            "names.toml:1:",
            "`servers` is missing",
        ),
        (
            "provider = \"main\"",
            "",
            "names.toml:1:",
            "`provider` is missing",
        ),
        (
            "provider =",
            "step = []\nprovider =",
            "names.toml:2:",
            "unknown key `step`",
        ),
        (
            "\"example.com\"",
            "example.com",
            "names.toml:1:",
            "in quotes",
        ),
        (
            "b = 'b'",
            "b = 'b.example.com'",
            "names.toml:5:",
            "ends with the zone",
        ),
        ("b = 'b'", "b = 'b c'", "names.toml:5:", "within the zone"),
        (
            "b = 'b'",
            "b = ['b', 'c']",
            "names.toml:5:",
            "ordinary service file",
        ),
        ("b = 'b'", "b = { ttl = 0 }", "names.toml:5:", "TTL of 0"),
        ("b = 'b'", "b_c = 'b'", "names.toml:5:", "`b_c`"),
        (
            "b = 'b'",
            "b = 'b'\n[servers.web]\nregion = []",
            "names.toml:6:",
            "servers.toml has this table",
        ),
    ] {
        let said = resolve(&SERVERS.replace(from, to), &names.replace(from, to)).unwrap_err();
        let is_right = said.starts_with(place) && said.contains(words);
        assert!(is_right && said.ends_with(": 1 error"), "{to}: {said}");
    }
}

#[test]
fn no_message_shows_a_secret() {
    for rest in ["", ", ttl = 0", ", unknown = 1"] {
        let line =
            format!("service.a = {{ probe.request_headers.Authorization = 'hunter2'{rest} }}");
        let said = resolve(SERVERS, &format!("{ZONE}{line}")).unwrap_err();
        assert!(!said.contains("hunter2"), "{said}");
    }
}

#[test]
fn a_warning_has_the_line_of_its_value() {
    let servers = SERVERS.replace("[defaults]", "[defaults]\nttl = 600");
    let all = resolve(&servers, &format!("{ZONE}service.a = 'a'")).unwrap();
    let (file, warning) = all[0].relocate(&all[0].warnings[0]);
    let place = "line 2, column 7 (defaults.ttl)";
    assert_eq!((file, warning.place().as_str()), ("servers.toml", place));
}

#[test]
fn a_file_with_a_name_is_never_shared() {
    let ordinary = Kind::of("name = 'app'\nzone = 'example.com'");
    assert!(matches!(ordinary, Kind::Ordinary));
    assert!(matches!(Kind::of(ZONE), Kind::Shared));
}
