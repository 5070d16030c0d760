//! A valid log and its state, from which several fuzz targets make their first inputs.

use std::collections::BTreeMap;

use quorate_rules::{
    Action, Actor, AuditOutcome, Cause, ClusterVersion, Command, EndpointId, Epoch, Freeze, Intent,
    Lag, LogTime, MembershipChange, NodeId, Outcome, Position, Region, Replica, ReplicationSample,
    Report, Run, SelfCheck, Service, ServiceName, State,
};

/// A state with three voters, because only reports of voters count.
pub fn empty_state() -> State {
    let sites = ["paris", "oslo", "rome"]
        .into_iter()
        .filter_map(|site| site.parse().ok());
    let voters: BTreeMap<NodeId, _> = (1..).zip(sites).collect();
    let mut state = State::default();
    state.set_voters(Position { term: 1, index: 1 }, voters);
    state
}

/// A log with a service, its switch, an election and every kind of command.
pub fn log() -> Vec<Vec<Action>> {
    let source = include_str!("../../fixtures/services/every-key.toml");
    let (service, _) = quorate_service_file::parse(source).expect("the fixture is a service file");
    let name = service.name.clone();
    let intent = |region: usize, epoch, cause| {
        let to = service.regions[region].name.clone();
        Action::Authorise(Intent {
            service: name.clone(),
            epoch: Epoch(epoch),
            to,
            cause,
            found: None,
        })
    };
    let written = |epoch| {
        let receipts = BTreeMap::from([("app A at main".to_owned(), "serial 7".to_owned())]);
        Action::Written {
            service: name.clone(),
            epoch: Epoch(epoch),
            receipts,
        }
    };
    let observed = |epoch| Action::Observed {
        service: name.clone(),
        epoch: Epoch(epoch),
        answers: vec![],
    };
    let text = Some("something".to_owned());
    let by = Actor {
        name: "ann".to_owned(),
        role: "admin".to_owned(),
    };
    let asked = |action| Action::Audited {
        by: by.clone(),
        action: Box::new(action),
    };
    let freeze = Freeze {
        by: "ann".to_owned(),
        reason: "works".into(),
        until: None,
    };
    let manual = Cause::Manual {
        by: "ann".to_owned(),
        reason: "drill".to_owned(),
        overrides: [].into(),
        is_outage: false,
    };
    vec![
        vec![
            Action::ApplyService {
                service: Box::new(service.clone()),
                source: source.to_owned(),
                by: "ann".into(),
                confirmed: String::new(),
            },
            intent(0, 1, Cause::Adopt),
            written(1),
            observed(1),
            Action::Reports((1..=3).map(|node| report(node, 1, Outcome::Pass)).collect()),
            Action::Tick,
            Action::ReplicationSamples(replication_samples(&service)),
            intent(1, 2, manual),
            written(2),
            observed(2),
        ],
        vec![],
        vec![
            Action::Reports((1..=3).map(|node| report(node, 2, Outcome::Fail)).collect()),
            intent(0, 3, Cause::Failover),
            Action::Stalled {
                service: name.clone(),
                text: text.clone(),
            },
            Action::Drift {
                service: name.clone(),
                text,
                is_foreign: false,
                targets: vec![],
                is_elsewhere: false,
            },
            Action::Freeze {
                service: Some(name.clone()),
                freeze: freeze.clone(),
            },
            Action::Freeze {
                service: None,
                freeze,
            },
            Action::Unfreeze {
                service: Some(name.clone()),
            },
            Action::Unfreeze { service: None },
            asked(Action::RemoveService {
                service: name.clone(),
            }),
            asked(Action::RemoveService {
                service: name.clone(),
            }),
            asked(Action::MembershipChangeStarted(MembershipChange::Remove {
                id: 3,
            })),
            asked(Action::ProviderTestStarted(service.records[0].clone())),
            Action::ProviderTestEnded {
                started: 1,
                outcome: AuditOutcome::Done,
            },
            Action::RaiseVersion(ClusterVersion::proposed()),
            Action::MembershipChangeEnded {
                started: 1,
                outcome: AuditOutcome::Unknown("é".repeat(400)),
            },
        ],
    ]
}

/// A reading of each kind.
fn replication_samples(service: &Service) -> Vec<ReplicationSample> {
    let lags = [
        Lag::Seen {
            seen: LogTime(1),
            failing: None,
        },
        Lag::Unknown("x".repeat(300)),
    ];
    let replicas = [
        Replica::Usable("ACTIVE".to_owned()),
        Replica::Unusable("CREATING".to_owned()),
    ];
    let kinds = service.regions.iter().rev().zip(lags).zip(replicas);
    let sample = |((region, lag), replica): ((&Region, Lag), Replica)| ReplicationSample {
        service: service.name.clone(),
        region: region.name.clone(),
        through: service.regions[0].name.clone(),
        replica,
        lag,
    };
    kinds.map(sample).collect()
}

/// The actions of that log.
pub fn sample_actions() -> Vec<Action> {
    log().concat()
}

fn report(node: NodeId, seq: u64, outcome: Outcome) -> Report {
    let run = |endpoint| Run {
        endpoint: EndpointId(endpoint),
        outcome,
        number: 1,
        count: 3,
        before: Some(4),
        reason: "timeout".to_owned(),
        dependencies: vec!["db".to_owned()],
        recent: quorate_rules::Recent::default(),
        warnings: quorate_rules::Warnings::default(),
    };
    let self_check = SelfCheck {
        lacks_public_port: true,
        broken_links: [(2, quorate_rules::LinkFault::OneWay)].into(),
        is_disk_scarce: true,
        passed_after_script: [(EndpointId(0), 7)].into_iter().collect(),
        setup: Some(quorate_rules::SetupReport {
            revision: 3,
            leader_round: Some(quorate_rules::LeaderRound { term: 2, number: 1 }),
            services: [(
                "app".parse().unwrap(),
                vec![quorate_rules::SetupFinding {
                    check: quorate_rules::SetupCheck::Standby,
                    region: Some("us".parse().unwrap()),
                    outcome: quorate_rules::SetupOutcome::Failed,
                    detail: "why".to_owned(),
                    hint: "how".to_owned(),
                }],
            )]
            .into(),
        }),
        dns: [(
            "app".parse().unwrap(),
            quorate_rules::DnsOpinion::Wrong("no answer".to_owned()),
        )]
        .into(),
        actions: [].into(),
        troubles: [(EndpointId(0), "no route".to_owned())].into(),
        controls: vec![("peers".to_owned(), Some("timeout".to_owned()))],
        peers: [(2, false)].into(),
        zones: [("example.com at main".to_owned(), Some("BADSIG".to_owned()))].into(),
        certificate_expires: Some(7),
        records: Some(quorate_rules::RecordChecks {
            revision: 3,
            services: [("app".parse().unwrap(), Some("REFUSED".to_owned()))].into(),
        }),
        heartbeat: Some(std::time::Duration::from_secs(1)),
    };
    Report {
        node,
        seq,
        runs: (0..4).map(run).collect(),
        lost: vec![EndpointId(9)],
        self_check: Some(self_check),
        ..Report::default()
    }
}

/// The state in the middle of that log, with a finished and an open switch, and the name of the service.
pub fn sample_state() -> (State, ServiceName) {
    let mut state = empty_state();
    for (index, action) in (2..).zip(sample_actions().into_iter().take(8)) {
        let at = LogTime(index * 60_000);
        state.apply(
            Position { term: 1, index },
            &Command {
                at,
                wall: index,
                action,
            },
        );
    }
    let name = state
        .services()
        .keys()
        .next()
        .cloned()
        .expect("the log applies a service");
    (state, name)
}
