//! What the leader reports about records: its own writes, the answers of nameservers, and changes by others.

use quorate_rules::{
    Action, Cause, Epoch, HighTtl, NameserverLine, OutsideChange, Progress, Record, RecordReport,
    ServiceState,
};

use super::cluster::Cluster;
use super::dice::Dice;
use super::{leader, mistakes};

pub fn deliver(cluster: &mut Cluster, service: &ServiceState) {
    let dice = cluster.dice.clone();
    let name = &service.config().name;
    let epoch = service.epoch();
    let is_working = dice.percent(cluster.delivery_chance) || cluster.len() < 8;

    // These two commands speak for all records at once.
    if let Some(record) = service.config().records.first()
        && service.open().is_some()
        && is_working
        && dice.percent(8)
    {
        cluster.propose(Action::Written {
            service: name.clone(),
            epoch,
            receipts: [(record.to_string(), "c1".into())].into(),
        });
        cluster.propose(Action::Observed {
            service: name.clone(),
            epoch,
            answers: answers(&dice, record),
        });
        return;
    }

    let mut reports = vec![];
    for delivery in service.delivery().records() {
        let record = delivery.record();
        let held = RecordReport::Held {
            receipt: format!("c{epoch}"),
        };
        let failed = RecordReport::Failed {
            why: "throttled".into(),
        };
        let news = match delivery.progress() {
            Progress::Unsent | Progress::Pending if is_working && dice.percent(90) => vec![held],
            Progress::Unsent | Progress::Pending if dice.percent(35) => dice.pick(&[
                vec![failed.clone(), RecordReport::Unsent],
                vec![RecordReport::Sending, failed],
            ]),
            Progress::Held if is_working => vec![RecordReport::Answers(answers(&dice, record))],
            Progress::Answered if delivery.change().is_some() && dice.percent(20) => vec![held],
            Progress::Answered if dice.percent(2) => {
                vec![RecordReport::Answers(answers(&dice, record))]
            }
            _ => vec![],
        };
        reports.extend(news.into_iter().map(|report| (record.clone(), report)));
    }
    if !reports.is_empty() {
        cluster.propose(Action::Delivery {
            service: name.clone(),
            epoch,
            reports,
        });
    }
}

fn answers(dice: &Dice, record: &Record) -> Vec<NameserverLine> {
    let line = |server| {
        let wrong = dice.maybe(15, dice.pick(&["old", NameserverLine::SILENT]));
        NameserverLine {
            record: record.to_string(),
            server: format!("ns{server}"),
            answer: wrong.unwrap_or("new").into(),
            agrees: wrong.is_none(),
        }
    };
    (0..dice.pick(&[0, 1, 1, 2])).map(line).collect()
}

/// The leader reads a TTL, which is often higher than that of the file.
pub fn read_ttl(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let service = cluster.any_service();
    let file = service.config();
    if !cluster.has_version_1() || !file.has_records() {
        return;
    }
    let record = dice.pick(&file.records);
    let ttl = dice.pick(&[record.ttl, 60, 600]);
    cluster.propose(Action::TtlFound {
        service: dice
            .maybe(95, file.name.as_str())
            .unwrap_or("gone")
            .parse()
            .unwrap(),
        record: record.clone(),
        ttl: (ttl > record.ttl).then_some(ttl),
    });

    if dice.percent(50) {
        let high = HighTtl {
            written: record.ttl,
            at_provider: dice.maybe(60, ttl),
            at_nameserver: dice.maybe(60, (ttl, "ns1".into())),
        };
        cluster.propose(Action::Delivery {
            service: file.name.clone(),
            epoch: service.epoch(),
            reports: vec![(record, RecordReport::HighTtl(high.if_higher()))],
        });
    }
}

pub fn change_outside(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let service = cluster.any_service();
    let name = &service.config().name;
    let region = cluster.any_region(&service);
    if service.is_only_observed() {
        return leader::follow_records(cluster, &service, &region, Cause::Outside);
    }

    let is_foreign = dice.percent(25);
    let report = if dice.percent(15) {
        RecordReport::FenceAhead(Epoch(service.epoch().0 + 3))
    } else {
        RecordReport::Changed(OutsideChange {
            what: "it was edited".into(),
            region: (!is_foreign).then(|| region.clone()),
            is_foreign,
            targets: vec![],
            is_elsewhere: false,
            is_out_of_reach: false,
            unpublished: vec![],
        })
    };
    let records = service.config().records.iter().filter(|_| dice.percent(85));
    let reports = records
        .map(|record| (record.clone(), report.clone()))
        .collect();
    cluster.propose(Action::Delivery {
        service: name.clone(),
        epoch: service.epoch(),
        reports,
    });

    let state = cluster.state();
    let intent = match (
        state
            .planner(&state.services()[name])
            .answer_outside_change(),
        service.primary(),
    ) {
        (Some(Ok(intent)), _) => intent,
        (Some(Err(_)), Some(primary)) if dice.percent(50) => {
            leader::intent(&service, primary, Cause::Restore { changed_to: region })
        }
        _ => return mistakes::propose_switch(cluster),
    };
    cluster.propose(Action::Authorise(intent));
}
