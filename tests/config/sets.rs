//! `active = "all"`, `min_active`, `overload`, `min_up` and `address` in the service file.

use quorate::service_file::parse;

use super::with;

const FILE: &str = "name = 'app'
[[record]]
provider = 'main'
zone = 'example.com'
name = 'app'
type = 'A'
ttl = 60
[[region]]
name = 'eu'
values = { A = ['192.0.2.1', '192.0.2.2'] }
probe = [{ tcp = '192.0.2.1:80' }, { tcp = 'b.example.net:80', address = '192.0.2.2' }]
min_up = 1
[[region]]
name = 'us'
values = { A = ['192.0.2.3'] }
probe = { tcp = 'c.example.net:80' }
[policy]
active = 'all'
min_active = 1
";

#[test]
fn a_probe_tests_the_address_that_it_connects_to_or_names() {
    let (service, _) = parse(FILE).unwrap();
    assert_eq!(service.policy.min_active, Some(1));
    assert_eq!(service.regions[0].tested_addresses().len(), 2);
}

#[test]
fn what_cannot_work_is_refused_with_its_reason() {
    let refused = |file: String, why: &str| {
        let problems = parse(&file).unwrap_err().to_string();
        assert!(problems.contains(why), "{why}: {problems}");
    };
    for (old, new, why) in [
        (
            "min_active = 1",
            "min_active = 2",
            "one must be able to leave",
        ),
        ("active = 'all'", "", "only one region is active"),
        (
            "min_active = 1",
            "practice = { window = 'Sat 02:00-04:00', by = 'ann' }",
            "needs a standby",
        ),
        ("192.0.2.3", "192.0.2.2", "two of them have 192.0.2.2"),
        (
            "192.0.2.3",
            "alias:Z1:lb.example.net",
            "an alias must be the only value",
        ),
        (
            "address = '192.0.2.2'",
            "address = '192.0.2.3'",
            "not among the `values`",
        ),
        (", address = '192.0.2.2'", "", "with probes of their own"),
        (
            "'192.0.2.2']",
            "'192.0.2.2', '192.0.2.9']",
            "no probe tests 192.0.2.9",
        ),
        ("min_up = 1", "min_up = -1", "not between 1 and 1"),
        ("min_up = 1", "min_up = 1\nneed = 1", "`need` also says"),
    ] {
        refused(FILE.replace(old, new), why);
    }
    refused(
        FILE.replace('A', "CNAME")
            .replace("192.0.2.3", "us.example.net"),
        "be active: a CNAME has exactly one value",
    );
}

#[test]
fn traffic_is_only_spread_over_what_may_share_a_record() {
    let servers = with(
        FILE,
        "active = 'all'\nmin_active = 1",
        "overload = 'spread'",
    );
    let servers = with(&servers, "min_up = 1", "");
    let one_tested = with(&servers, ", address = '192.0.2.2'", "");
    let regions = format!("{one_tested}active = 'all'");
    for file in [&servers, &regions] {
        assert!(parse(file).unwrap().0.policy.spreads_overload);
    }

    let record = "[[record]]\nprovider = 'main'\nzone = 'example.com'\nname = 'app'\ntype = 'AAAA'\nttl = 60";
    let dual_stack = format!("{servers}{record}")
        .replace(", '192.0.2.2']", "], AAAA = ['192.0.2.2']")
        .replace("192.0.2.2", "2001:db8::1")
        .replace("'192.0.2.3']", "'192.0.2.3'], AAAA = ['2001:db8::3']");
    for file in [&one_tested, &dual_stack] {
        let problems = parse(file).unwrap_err().to_string();
        assert!(
            problems.contains("cannot be spread: only one region is active"),
            "{problems}"
        );
    }
}
