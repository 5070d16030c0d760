//! The set-up as Terraform for Route 53: health checks, and a tree of failover records that tries one rule after the other.
//!
//! What the tree relies on, from <https://docs.aws.amazon.com/Route53/latest/DeveloperGuide/>:
//!
//! * `health-checks-creating-values.html`: a calculated check counts healthy checks, but no other calculated ones.
//! * `health-checks-how-route-53-chooses-records.html`: a failover pair answers its primary unless only its secondary is healthy. An
//!   alias that evaluates its target is healthy if some record there is.
//! * `dns-failover-complex-configs.html`: such an alias with a check of its own needs both to be healthy.
//! * `dns-failover-determining-health-of-endpoints.html`: a new check counts as healthy until it has data. So nothing gets the id of
//!   a check directly, but only from a `time_sleep` that begins again whenever one of its checks is new.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{OwnCheck, RULES, RegionSetup, Rule, Setup};
use quorate_client::failure::{Failure, usage};
use quorate_proto::health_check_path;
use quorate_rules::{DomainName, RecordType, RecordValue, Target};

/// Route 53 checks every 10 or 30 seconds.
const INTERVAL_SECONDS: u32 = 10;
/// How many results in a row change a check's status.
const THRESHOLD: u32 = 2;
const PATH_LIMIT: usize = 255;
/// How long a new check runs before anything uses it. AWS names no time; this is six times what a change of status takes.
const WARM_UP_SECONDS: u32 = 120;

/// A health check. Its label is unique among the checks of the service.
struct HealthCheck {
    label: String,
    kind: CheckKind,
}

enum CheckKind {
    /// Its arguments in Terraform.
    Endpoint(Vec<(&'static str, String)>),
    Calculated {
        children: Vec<String>,
        needed: usize,
    },
}

/// A record. Its label is unique among the records of the service.
struct TreeRecord {
    label: String,
    name: String,
    rtype: RecordType,
    routing: Routing,
    choice: Choice,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Routing {
    Primary,
    Secondary,
    /// The only record of its name. It is weighted, because a check has no effect on a simple record.
    Alone,
}

/// What a record answers while its check passes.
#[derive(Clone)]
struct Choice {
    check: Option<String>,
    answer: Answer,
}

#[derive(Clone)]
enum Answer {
    Values(BTreeSet<RecordValue>),
    /// Whatever the records of this name answer.
    Branch(String),
}

/// For the label of each check, the expression that gives its id after the warm-up.
type CheckIds<'c> = BTreeMap<&'c str, String>;

pub(super) fn terraform(setup: &Setup) -> Result<String, Failure> {
    let checks = health_checks(setup)?;
    let records = records(setup)?;
    let prefix = format!("quorate_{}", setup.service);

    let mut text = format!(
        "# Quorate's service {}: Route 53 asks the nodes which region is active.\n\
         # Apply it before an outage: health checks and records need the API only to be created.\n\
         # A new health check counts as healthy until it has data. So each time_sleep holds back the ids of new checks.\n\n\
         data \"aws_route53_zone\" \"{prefix}\" {{\n  name = \"{}\"\n}}\n",
        setup.service, setup.zone
    );
    let mut ids = CheckIds::new();
    let (endpoints, calculated): (Vec<_>, Vec<_>) = checks
        .iter()
        .partition(|check| matches!(check.kind, CheckKind::Endpoint(_)));
    for (stage, checks) in [("endpoints", endpoints), ("calculated", calculated)] {
        let sleep = format!("{prefix}_{stage}");
        for check in &checks {
            text += &check.terraform(&prefix, &ids);
            ids.insert(
                &check.label,
                format!("time_sleep.{sleep}.triggers[\"{}\"]", check.label),
            );
        }
        text += &warm_up(&sleep, &prefix, &checks);
    }
    for record in &records {
        text += &record.terraform(&prefix, setup.ttl, &records, &ids);
    }
    Ok(text)
}

fn health_checks(setup: &Setup) -> Result<Vec<HealthCheck>, Failure> {
    if let Some(node) = setup.nodes.iter().find(|node| is_private(node)) {
        return Err(usage(format!(
            "Route 53 checks from the internet, and cannot reach {node}"
        ))
        .hint("give --ask the nodes' public addresses"));
    }
    let mut checks = vec![];
    for region in &setup.regions {
        let path = health_check_path(setup.service.as_str(), region.name.as_str());
        let mut children = vec![];
        for (number, node) in (1..).zip(&setup.nodes) {
            let mut arguments = endpoint("HTTP", node);
            arguments.push(("resource_path", quoted(&path)));
            let label = format!("{}_node_{number}", region.name);
            children.push(label.clone());
            checks.push(HealthCheck {
                label,
                kind: CheckKind::Endpoint(arguments),
            });
        }
        for (what, needed) in [("majority", setup.majority()), ("named", 1)] {
            let children = children.clone();
            checks.push(HealthCheck {
                label: format!("{}_{what}", region.name),
                kind: CheckKind::Calculated { children, needed },
            });
        }
        checks.push(HealthCheck {
            label: format!("{}_alive", region.name),
            kind: CheckKind::Endpoint(own_check(region)?),
        });
    }
    Ok(checks)
}

fn own_check(region: &RegionSetup) -> Result<Vec<(&'static str, String)>, Failure> {
    let target = region.check.target();
    if is_private(target) {
        return Err(region.cannot_be_checked(&format!(
            "Route 53 checks from the internet, and cannot reach {target}"
        )));
    }
    let OwnCheck::Http { url, host, body } = &region.check else {
        return Ok(endpoint("TCP", target));
    };
    if url.path.len() > PATH_LIMIT {
        return Err(region.cannot_be_checked(&format!(
            "a path has at most {PATH_LIMIT} characters at Route 53"
        )));
    }

    let protocol = if url.tls { "HTTPS" } else { "HTTP" };
    let matching = if body.is_some() { "_STR_MATCH" } else { "" };
    let mut arguments = endpoint(&format!("{protocol}{matching}"), target);
    if let Some(host) = host {
        // Beside an address, `fqdn` is the Host header. Alone it is also where to connect.
        if target.host.parse::<IpAddr>().is_err() {
            return Err(region
                .cannot_be_checked("Route 53 sends another Host header only to an IP address"));
        }
        arguments.push(("fqdn", quoted(region.host_name(host)?.as_str())));
    }
    arguments.push(("resource_path", quoted(&url.path)));
    arguments.extend(body.iter().map(|text| ("search_string", quoted(text))));
    if url.tls {
        let has_name = arguments.iter().any(|(key, _)| *key == "fqdn");
        arguments.push(("enable_sni", has_name.to_string()));
    }
    Ok(arguments)
}

fn endpoint(kind: &str, target: &Target) -> Vec<(&'static str, String)> {
    let is_address = target.host.parse::<IpAddr>().is_ok();
    vec![
        ("type", quoted(kind)),
        (
            if is_address { "ip_address" } else { "fqdn" },
            quoted(&target.host),
        ),
        ("port", target.port.to_string()),
    ]
}

fn is_private(target: &Target) -> bool {
    match target.host.parse() {
        Ok(IpAddr::V4(it)) => {
            // 100.64.0.0/10, which carriers and VPNs use (RFC 6598).
            let is_shared = matches!(it.octets(), [100, 64..128, ..]);
            is_shared
                || it.is_multicast()
                || it.is_private()
                || it.is_loopback()
                || it.is_link_local()
                || it.is_unspecified()
        }
        Ok(IpAddr::V6(it)) => {
            it.is_unique_local()
                || it.is_multicast()
                || it.is_loopback()
                || it.is_unicast_link_local()
                || it.is_unspecified()
        }
        Err(_) => false,
    }
}

fn records(setup: &Setup) -> Result<Vec<TreeRecord>, Failure> {
    let mut records = vec![];
    for rtype in setup.types() {
        let mut tree = Tree {
            setup,
            rtype,
            records: vec![],
        };
        let rules = RULES.map(|rule| tree.branch_for(rule));
        let others = tree.first_of("no-majority", &rules[1..]);
        for name in &setup.names {
            let label = name.as_str().replace('*', "wildcard").replace('.', "_");
            tree.add_pair(&label, name.as_str(), rules[0].clone(), others.clone());
        }
        records.append(&mut tree.records);
    }
    match records
        .iter()
        .find(|record| record.name.parse::<DomainName>().is_err())
    {
        Some(record) => Err(usage(format!(
            "{} would be too long for a domain name",
            record.name
        ))
        .hint("give the service or its regions shorter names")),
        None => Ok(records),
    }
}

/// The records of one type, from the leaves up.
struct Tree<'s> {
    setup: &'s Setup,
    rtype: RecordType,
    records: Vec<TreeRecord>,
}

impl Tree<'_> {
    /// Healthy if some region meets the rule.
    fn branch_for(&mut self, rule: Rule) -> Choice {
        let mut choices = vec![];
        for region in &self.setup.regions {
            let check = |what: &str| Some(format!("{}_{what}", region.name));
            let values = |what: &str| Choice {
                check: check(what),
                answer: Answer::Values(region.values[&self.rtype].clone()),
            };
            choices.push(match rule {
                Rule::Majority => values("majority"),
                Rule::Alive => values("alive"),
                Rule::Named => values("named"),
                Rule::NamedAndAlive => {
                    let name = self.name(&format!("{}.region", region.name));
                    let alive = values("alive");
                    self.add(
                        &format!("region_{}", region.name),
                        &name,
                        Routing::Alone,
                        alive,
                    );
                    Choice {
                        check: check("named"),
                        answer: Answer::Branch(name),
                    }
                }
            });
        }
        let label = match rule {
            Rule::Majority => "majority",
            Rule::NamedAndAlive => "named-and-alive",
            Rule::Alive => "alive",
            Rule::Named => "named",
        };
        self.first_of(label, &choices)
    }

    /// The first healthy one of the choices. Halves keep the chain of aliases short.
    fn first_of(&mut self, label: &str, choices: &[Choice]) -> Choice {
        if let [only] = choices {
            return only.clone();
        }
        let (front, back) = choices.split_at(choices.len() / 2);
        let primary = self.first_of(&format!("{label}-1"), front);
        let secondary = self.first_of(&format!("{label}-2"), back);
        let name = self.name(label);
        self.add_pair(label, &name, primary, secondary);
        Choice {
            check: None,
            answer: Answer::Branch(name),
        }
    }

    /// The inner records have a corner of the zone to themselves, so they hide no wildcard and several names can share them.
    fn name(&self, label: &str) -> String {
        format!(
            "{label}.{}._quorate-checks.{}",
            self.setup.service, self.setup.zone
        )
    }

    fn add_pair(&mut self, label: &str, name: &str, primary: Choice, secondary: Choice) {
        self.add(&format!("{label}_primary"), name, Routing::Primary, primary);
        self.add(
            &format!("{label}_secondary"),
            name,
            Routing::Secondary,
            secondary,
        );
    }

    fn add(&mut self, label: &str, name: &str, routing: Routing, choice: Choice) {
        self.records.push(TreeRecord {
            label: format!("{}_{label}", self.rtype).to_lowercase(),
            name: name.to_owned(),
            rtype: self.rtype,
            routing,
            choice,
        });
    }
}

impl HealthCheck {
    fn terraform(&self, prefix: &str, ids: &CheckIds<'_>) -> String {
        let label = format!("{prefix}_{}", self.label);
        let mut body = match &self.kind {
            CheckKind::Endpoint(arguments) => {
                let pace = [
                    ("request_interval", INTERVAL_SECONDS.to_string()),
                    ("failure_threshold", THRESHOLD.to_string()),
                ];
                aligned("  ", &[arguments, &pace[..]].concat())
            }
            CheckKind::Calculated { children, needed } => {
                let head = [
                    ("type", quoted("CALCULATED")),
                    ("child_health_threshold", needed.to_string()),
                ];
                let ids = children.iter().map(|child| ids[child.as_str()].clone());
                aligned("  ", &head) + &list("child_healthchecks", ids)
            }
        };
        body += &format!("\n  tags = {{ Name = \"{label}\" }}\n");
        // Route 53 deletes a check that a record still uses, and refuses to delete the child of a calculated one.
        body += &block("lifecycle", &[("create_before_destroy", "true".to_owned())]);
        format!("\nresource \"aws_route53_health_check\" \"{label}\" {{\n{body}}}\n")
    }
}

impl TreeRecord {
    fn terraform(&self, prefix: &str, ttl: u32, all: &[TreeRecord], ids: &CheckIds<'_>) -> String {
        let zone_id = format!("data.aws_route53_zone.{prefix}.zone_id");
        let (identifier, policy) = match self.routing {
            Routing::Primary => (
                "primary",
                block("failover_routing_policy", &[("type", quoted("PRIMARY"))]),
            ),
            Routing::Secondary => (
                "secondary",
                block("failover_routing_policy", &[("type", quoted("SECONDARY"))]),
            ),
            Routing::Alone => (
                "alone",
                block("weighted_routing_policy", &[("weight", "1".to_owned())]),
            ),
        };
        let mut arguments = vec![
            ("zone_id", zone_id.clone()),
            ("name", quoted(&self.name)),
            ("type", quoted(&self.rtype.to_string())),
            ("set_identifier", quoted(identifier)),
        ];
        arguments.extend(
            self.choice
                .check
                .iter()
                .map(|check| ("health_check_id", ids[check.as_str()].clone())),
        );

        let alias = |name: &str, zone_id: String, evaluates: bool| {
            let arguments = [
                ("name", quoted(name)),
                ("zone_id", zone_id),
                ("evaluate_target_health", evaluates.to_string()),
            ];
            block("alias", &arguments)
        };
        let answer = match &self.choice.answer {
            Answer::Branch(name) => {
                // Route 53 refuses an alias to a name that does not exist yet.
                let targets = all
                    .iter()
                    .filter(|it| it.name == *name && it.rtype == self.rtype);
                let targets = targets.map(|it| format!("aws_route53_record.{prefix}_{}", it.label));
                alias(name, zone_id, true) + &list("depends_on", targets)
            }
            Answer::Values(values) => {
                if let Some(RecordValue::Alias(it)) = values.first() {
                    // A load balancer's own health must not overrule the nodes.
                    alias(it.name.as_str(), quoted(&it.zone), false)
                } else {
                    let values: Vec<_> = values.iter().map(|it| quoted(&it.to_string())).collect();
                    arguments.push(("ttl", ttl.to_string()));
                    arguments.push(("records", format!("[{}]", values.join(", "))));
                    String::new()
                }
            }
        };
        format!(
            "\nresource \"aws_route53_record\" \"{prefix}_{}\" {{\n{}{policy}{answer}}}\n",
            self.label,
            aligned("  ", &arguments)
        )
    }
}

fn warm_up(label: &str, prefix: &str, checks: &[&HealthCheck]) -> String {
    let keys: Vec<_> = checks.iter().map(|check| quoted(&check.label)).collect();
    let ids = checks
        .iter()
        .map(|check| format!("aws_route53_health_check.{prefix}_{}.id", check.label));
    let triggers: Vec<_> = keys.iter().map(String::as_str).zip(ids).collect();
    format!(
        "\nresource \"time_sleep\" \"{label}\" {{\n  create_duration = \"{WARM_UP_SECONDS}s\"\n{}}}\n",
        block("triggers =", &triggers)
    )
}

/// All texts here are names, URLs or plain words. None can have a quote, a backslash or a brace, so none needs an escape.
fn quoted(text: &str) -> String {
    format!("\"{text}\"")
}

/// Arguments as `terraform fmt` writes them.
fn aligned(indent: &str, arguments: &[(&str, String)]) -> String {
    let width = arguments
        .iter()
        .map(|(key, _)| key.len())
        .max()
        .unwrap_or_default();
    let lines: Vec<_> = arguments
        .iter()
        .map(|(key, value)| format!("{indent}{key:width$} = {value}\n"))
        .collect();
    lines.concat()
}

fn block(name: &str, arguments: &[(&str, String)]) -> String {
    format!("\n  {name} {{\n{}  }}\n", aligned("    ", arguments))
}

fn list(key: &str, items: impl Iterator<Item = String>) -> String {
    let lines: Vec<_> = items.map(|item| format!("    {item},\n")).collect();
    format!("\n  {key} = [\n{}  ]\n", lines.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Route 53 as its documents describe it, with these checks of endpoints passing.
    struct Model<'m> {
        checks: &'m [HealthCheck],
        records: &'m [TreeRecord],
        passing: BTreeSet<String>,
        /// They count as healthy.
        without_data: BTreeSet<String>,
    }

    impl Model<'_> {
        fn passes(&self, label: &str) -> bool {
            if self.without_data.contains(label) {
                return true;
            }
            match &self
                .checks
                .iter()
                .find(|it| it.label == label)
                .unwrap()
                .kind
            {
                CheckKind::Endpoint(_) => self.passing.contains(label),
                CheckKind::Calculated { children, needed } => {
                    children.iter().filter(|it| self.passes(it)).count() >= *needed
                }
            }
        }

        /// The answer for a name, and whether it is healthy. A primary comes before its secondary.
        fn resolve(&self, name: &str) -> (String, bool) {
            let mut unhealthy = None;
            for TreeRecord { choice, .. } in self.records.iter().filter(|it| it.name == name) {
                let (value, is_healthy) = match &choice.answer {
                    Answer::Values(values) => (values.first().unwrap().to_string(), true),
                    Answer::Branch(name) => self.resolve(name),
                };
                if is_healthy && choice.check.iter().all(|check| self.passes(check)) {
                    return (value, true);
                }
                unhealthy.get_or_insert(value);
            }
            (unhealthy.unwrap(), false)
        }
    }

    fn host(name: String) -> Target {
        Target {
            host: name,
            port: 80,
        }
    }

    fn setup(regions: usize, nodes: u32) -> Setup {
        let region = |i| RegionSetup {
            name: format!("r{i}").parse().unwrap(),
            values: [(
                RecordType::A,
                [RecordValue::parse(RecordType::A, &format!("192.0.2.{i}")).unwrap()].into(),
            )]
            .into(),
            check: OwnCheck::Tcp(host(format!("r{i}.example.net"))),
        };
        Setup {
            service: "app".parse().unwrap(),
            zone: "example.com".parse().unwrap(),
            names: ["app.example.com".parse().unwrap()].into(),
            ttl: 30,
            nodes: (1..=nodes)
                .map(|i| host(format!("n{i}.example.net")))
                .collect(),
            regions: (0..regions).map(region).collect(),
        }
    }

    /// When Terraform has made a resource, in seconds, if only its sleeps take time.
    fn made_at(text: &str, address: &str) -> u32 {
        let (kind, rest) = address.split_once('.').unwrap();
        let label = rest.split(['.', ',']).next().unwrap();
        let (_, rest) = text
            .split_once(&format!("resource \"{kind}\" \"{label}\""))
            .unwrap();
        let (body, _) = rest.split_once("\n}").unwrap();

        let needed = body
            .split_whitespace()
            .filter(|word| word.starts_with("aws_") || word.starts_with("time_sleep."));
        let begins = needed.map(|other| made_at(text, other)).max().unwrap_or(0);
        let sleep = body.split_once("create_duration = \"");
        begins
            + sleep.map_or(0, |(_, rest)| {
                rest.split('s').next().unwrap().parse().unwrap()
            })
    }

    #[test]
    fn new_checks_do_not_send_users_to_the_dead_first_region() {
        const SECONDS_WITHOUT_DATA: u32 = 60;
        let setup = setup(2, 3);
        let checks = health_checks(&setup).unwrap();
        let first_answer = |text: &str| {
            let now = made_at(
                text,
                "aws_route53_record.quorate_app_a_app_example_com_primary",
            );
            let is_new = |label: &String| {
                now < made_at(
                    text,
                    &format!("aws_route53_health_check.quorate_app_{label}"),
                ) + SECONDS_WITHOUT_DATA
            };
            let labels = || checks.iter().map(|check| check.label.clone());
            let model = Model {
                checks: &checks,
                records: &records(&setup).unwrap(),
                passing: labels().filter(|label| label.starts_with("r1")).collect(),
                without_data: labels().filter(is_new).collect(),
            };
            model.resolve("app.example.com").0
        };

        let text = terraform(&setup).unwrap();
        assert_eq!(first_answer(&text), "192.0.2.1");
        let without_sleeps = text.replace("create_duration", "#");
        assert_eq!(first_answer(&without_sleeps), "192.0.2.0");
    }

    #[test]
    fn the_tree_follows_the_rules_whatever_nodes_and_regions_do() {
        for (regions, nodes) in [(2_usize, 3_u32), (3, 3), (2, 5)] {
            let setup = setup(regions, nodes);
            let (checks, records) = (health_checks(&setup).unwrap(), records(&setup).unwrap());

            // Each node names one region, or is silent.
            let choices = regions + 1;
            for (ballot, alive) in (0..choices.pow(nodes))
                .flat_map(|it| (0..1 << regions).map(move |alive| (it, alive)))
            {
                let named = |node: u32| ballot / choices.pow(node) % choices;
                let votes = |region| (0..nodes).filter(|node| named(*node) == region).count();
                let is_alive = |region: usize| alive >> region & 1 == 1;
                let wanted = (0..regions)
                    .find(|it| votes(*it) * 2 > nodes as usize)
                    .or((0..regions).find(|it| votes(*it) > 0 && is_alive(*it)))
                    .or((0..regions).find(|it| is_alive(*it)))
                    .or((0..regions).find(|it| votes(*it) > 0))
                    .unwrap_or(0);

                let of_nodes = (0..nodes).map(|node| format!("r{}_node_{}", named(node), node + 1));
                let own = (0..regions)
                    .filter(|it| is_alive(*it))
                    .map(|it| format!("r{it}_alive"));
                let model = Model {
                    checks: &checks,
                    records: &records,
                    passing: of_nodes.chain(own).collect(),
                    without_data: BTreeSet::new(),
                };
                assert_eq!(
                    model.resolve("app.example.com").0,
                    format!("192.0.2.{wanted}"),
                    "{:?}",
                    model.passing
                );
            }
        }
    }
}
