//! The health of servers and nodes, and the reports that follow from it.

use std::collections::BTreeMap;

use quorate_rules::{
    Action, DnsOpinion, Endpoint, LoggedRun, Outcome, Recent, RecordChecks, Report, Run, SelfCheck,
    ServiceName, StoreMark, WarningKind,
};

use super::cluster::Cluster;
use super::streaks;

#[derive(Clone, Copy, PartialEq)]
pub enum Health {
    Up,
    Down,
    /// It fails often, but not in a row.
    Grey(Recent),
}

#[derive(Clone, Copy, PartialEq)]
pub enum Trouble {
    Silent,
    Blind,
    /// All its probes fail.
    CutOff,
    /// Its probes of this region fail.
    Loses(&'static str),
    /// Its reports are late, incomplete or out of order.
    Erratic,
}

pub fn change_health(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let service = cluster.any_service();
    if dice.percent(45) {
        cluster.health.clear();
    }
    let region = match service.primary() {
        Some(primary) if dice.percent(45) => primary.clone(),
        _ => cluster.any_region(&service),
    };
    let grey_chance = if service.config().policy.fall_among.is_some() {
        50
    } else {
        8
    };
    let recent = Recent {
        bad: dice.pick(&[0, 1, 2, 3, 5, 6, 6]),
        lapses: dice.pick(&[1, 2, 3, 5, 9]),
        windows: dice.pick(&[0, 1, 5]),
    };
    let health = dice
        .maybe(grey_chance, Health::Grey(recent))
        .unwrap_or(dice.pick(&[Health::Down, Health::Down, Health::Up]));
    let probes = service
        .config()
        .region(&region)
        .map_or(1, |region| region.probes.len());
    let only = dice.maybe(60, dice.below(probes));
    for probe in (0..probes).filter(|probe| only.is_none_or(|only| only == *probe)) {
        cluster.health.insert((region.clone(), probe), health);
    }
}

pub fn disturb_node(cluster: &mut Cluster) {
    let nodes: Vec<_> = cluster.state().voters().keys().copied().collect();
    let trouble = cluster.dice.pick(&[
        Trouble::Silent,
        Trouble::Blind,
        Trouble::CutOff,
        Trouble::Loses("eu"),
        Trouble::Loses("us"),
        Trouble::Erratic,
    ]);
    cluster.troubles.insert(cluster.dice.pick(&nodes), trouble);
}

pub fn report(cluster: &mut Cluster) {
    let nodes = cluster.state().voters().keys();
    let mut reports: Vec<_> = nodes.filter_map(|node| report_of(cluster, *node)).collect();
    if cluster.has_version_1() {
        for report in &mut reports {
            streaks::add_timing(cluster, report);
        }
    }
    cluster.propose(if reports.is_empty() {
        Action::Tick
    } else {
        Action::Reports(reports)
    });
}

fn report_of(cluster: &Cluster, node: u64) -> Option<Report> {
    let dice = &cluster.dice;
    let known = cluster.state().observations().get(&node);
    let has_restarted = cluster.has_version_1() && !cluster.witnesses.contains_key(&node);
    let base =
        known.filter(|known| known.term == cluster.term && !has_restarted && dice.percent(95));
    let mut report = Report {
        node,
        seq: known.map_or(1, |known| known.seq + 1),
        base: base.map(|known| known.seq),
        ..Report::default()
    };
    if base.is_none() {
        report.store = dice.maybe(
            10,
            StoreMark {
                id: [7; 16],
                writes: report.seq,
            },
        );
        report.self_check = dice.maybe(
            90,
            SelfCheck {
                controls: Vec::from_iter(
                    dice.maybe(20, ("control".into(), dice.maybe(30, "timeout".into()))),
                ),
                peers: BTreeMap::from_iter(dice.maybe(20, (2, dice.percent(50)))),
                records: Some(RecordChecks {
                    revision: u64::MAX,
                    services: BTreeMap::new(),
                }),
                dns: dns_opinions(cluster),
                ..SelfCheck::default()
            },
        );
    }

    let endpoints = cluster.state().catalogue().endpoints;
    for endpoint in &endpoints {
        let logged = known.and_then(|known| known.runs.get(&endpoint.id));
        let run = next_run(cluster, node, endpoint, logged);
        let is_old = |logged: &LoggedRun| {
            logged.count >= 5 && logged.outcome == run.outcome && logged.recent == run.recent
        };
        if base.is_some() && logged.is_some_and(is_old) {
            report.unchanged += 1;
        } else {
            report.runs.push(run);
        }
    }

    match cluster.troubles.get(&node) {
        Some(Trouble::Silent) => return None,
        Some(Trouble::Blind) => {
            report.blind = Some("no control answers".into());
            if dice.percent(60) {
                report.runs.clear();
                report.unchanged = 0;
            }
        }
        Some(Trouble::Erratic) => {
            let endpoint = dice.pick(&endpoints).id;
            match dice.below(7) {
                0 => report.seq -= 1,
                1 => report.base = Some(0),
                2 => report.unchanged = report.unchanged.saturating_sub(1),
                3 => {
                    report.lost.push(endpoint);
                    report
                        .self_check
                        .get_or_insert_default()
                        .troubles
                        .insert(endpoint, "no secret".into());
                }
                4 => report.overdue = [endpoint].into(),
                5 => report.node = 99,
                _ => report.waited = dice.pick(&[500, 7_000, 7_001]),
            }
        }
        Some(Trouble::CutOff | Trouble::Loses(_)) | None => {}
    }
    Some(report)
}

fn dns_opinions(cluster: &Cluster) -> BTreeMap<ServiceName, DnsOpinion> {
    let opinions = [
        DnsOpinion::Right,
        DnsOpinion::Unattributed,
        DnsOpinion::Incomplete("ns1 is silent".into()),
        DnsOpinion::Wrong("ns1 answers us".into()),
    ];
    let services = cluster.state().services().iter();
    services
        .filter(|(_, service)| service.config().dns.is_some())
        .map(|(name, _)| (name.clone(), cluster.dice.pick(&opinions)))
        .collect()
}

fn next_run(cluster: &Cluster, node: u64, endpoint: &Endpoint, logged: Option<&LoggedRun>) -> Run {
    let dice = &cluster.dice;
    let file = cluster.state().services()[&endpoint.service].config();
    let place = file.region(&endpoint.region).and_then(|region| {
        region
            .probes
            .iter()
            .position(|probe| probe.check == endpoint.probe.check)
    });
    let health = cluster
        .health
        .get(&(endpoint.region.clone(), place.unwrap_or(0)))
        .copied()
        .unwrap_or(Health::Up);
    let fails = match cluster.troubles.get(&node) {
        Some(Trouble::CutOff) => true,
        Some(Trouble::Loses(region)) if endpoint.region.as_str() == *region => true,
        _ => health == Health::Down,
    };
    let outcome = if fails { Outcome::Fail } else { Outcome::Pass };

    let mut run = Run::new(endpoint.id, outcome, 1, dice.pick(&[1, 2, 3, 5, 5]));
    match logged {
        Some(logged) if logged.outcome == outcome => {
            run.number = logged.number;
            run.count += logged.count;
        }
        Some(logged) => {
            run.number = logged.number + 1;
            run.before = Some(logged.count);
        }
        None => {}
    }
    if let Health::Grey(recent) = health {
        run.recent = recent;
        run.reason = "slow".into();
    } else if endpoint.tolerance.is_some() {
        run.recent.windows = 5;
    }
    if fails {
        run.reason = dice.pick(&["timeout", "refused"]).into();
        run.dependencies.extend(dice.maybe(10, "database".into()));
    }
    run.warnings
        .extend(dice.maybe(2, (WarningKind::Certificate, "expires soon".into())));
    run
}
