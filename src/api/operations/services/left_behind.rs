//! The lines of a preview about records that Quorate stops moving. They say what DNS answers, which may not be what was decided.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::change::{ServiceChange, Subject, change};
use super::plan::Plan;
use super::without_records;
use crate::cluster::Cluster;
use crate::operations::inspection::{ask_all, inspections};
use quorate_inspect::{InspectionRequest, NewRecord, NodeAnswer};
use quorate_rules::{DriftPolicy, NameserverLine, Record, RrSet, Service, ServiceName, join};

/// What the nodes have found of some records of one service.
pub(super) struct Readings {
    records: Vec<Record>,
    answers: Vec<NodeAnswer>,
}

impl Readings {
    pub async fn ask(cluster: Arc<dyn Cluster>, name: &ServiceName, records: Vec<Record>) -> Self {
        let inspection = InspectionRequest {
            service: Some(name.clone()),
            new_records: records.clone(),
            observe_only: true,
            nameservers: true,
            ..InspectionRequest::default()
        };
        let answers = ask_all(cluster, inspection).await;
        Self { records, answers }
    }

    /// `None` if no node can read it.
    fn at_provider(&self, record: &Record) -> Option<&NewRecord> {
        let place = self.records.iter().position(|known| known == record)?;
        inspections(&self.answers).find_map(|(_, node)| node.new_records.get(place)?.as_ref().ok())
    }

    fn values(&self, record: &Record) -> Option<&RrSet> {
        self.at_provider(record)?.answer.as_ref()
    }

    /// A clause with what nameservers answer in place of the provider's values, as for a CNAME or a zone that has moved.
    fn other_answers(&self, record: &Record) -> String {
        let (name, held) = (record.to_string(), self.values(record));
        let differs = |line: &&NameserverLine| match held {
            Some(held) => line.contradicts() && !held.values.iter().all(|value| line.has(value)),
            None => !line.is_silent(),
        };
        let lines = inspections(&self.answers).flat_map(|(_, node)| &node.nameservers);
        let others = lines.filter(|line| line.record == name).filter(differs);
        let others: BTreeSet<_> = others.map(|line| &line.answer).collect();
        if others.is_empty() {
            String::new()
        } else {
            format!("; its nameservers answer {}", join(others, " or "))
        }
    }

    /// What becomes of the record, as the predicate of a sentence.
    fn fate(&self, record: &Record) -> String {
        match self.at_provider(record).map(|found| &found.answer) {
            Some(Some(values)) => format!("stays at {values}"),
            Some(None) => "does not exist at its provider".to_owned(),
            None => "stays as it is (no node can read it now)".to_owned(),
        }
    }
}

/// Each record of a service that is removed, and each fence. Without `readings`, nobody was asked.
pub(super) fn of_removal(service: &Service, readings: Option<&Readings>) -> Vec<ServiceChange> {
    let Service { name, records, .. } = service;
    let (follows, hint) = if service.observe_only {
        ("Quorate does not observe it any more", "")
    } else {
        (
            "nobody moves it any more",
            "delete it at the DNS provider if nobody needs it",
        )
    };
    let mut changes = Vec::from_iter(records.is_empty().then(|| without_records::end(name)));
    let mut fences = BTreeSet::new();
    for record in records {
        let detail = match readings {
            Some(readings) => {
                let (fate, others) = (readings.fate(record), readings.other_answers(record));
                format!("{record} {fate}, and {follows}{others}")
            }
            None if service.observe_only => format!("{record} stays as it is, and {follows}"),
            None => format!("{record} stays as it is, with its marker, and {follows}"),
        };
        let found = readings.and_then(|readings| readings.at_provider(record));
        changes.push(ServiceChange {
            old: found.and_then(|found| Some(found.answer.as_ref()?.to_string())),
            is_unread: readings.is_none(),
            ..change(Subject::Dropped, Some(record), detail, hint, true)
        });
        fences.extend(found.and_then(|found| found.fence.as_ref()));
    }

    let hint = format!(
        "`quoratectl service remove {name} --delete-fences` deletes it; if you apply {name} again, leave it"
    );
    for place in fences {
        let detail = format!("{place} stays, too");
        changes.push(change(Subject::Fence, None, detail, &hint, true));
    }
    changes
}

impl Plan {
    /// The effect only knows what was decided. This corrects its lines about records that answer something else.
    pub(super) async fn correct_by_dns(
        &self,
        cluster: Arc<dyn Cluster>,
        changes: &mut Vec<ServiceChange>,
    ) {
        self.correct_foreign_records(changes);
        let dropped = &self.effect.dropped;
        if dropped.is_empty() {
            return;
        }
        let records = dropped.iter().map(|(record, _)| record.clone()).collect();
        let readings = Readings::ask(cluster, &self.service.config().name, records).await;
        changes.extend(self.abandoned_fences(&readings));

        for (record, decided) in dropped {
            let (found, others) = (readings.values(record), readings.other_answers(record));
            if found.is_some_and(|found| found.values == decided.values) && others.is_empty() {
                continue;
            }
            if let Some(line) = line_about(changes, Subject::Dropped, record) {
                let fate = readings.fate(record);
                line.detail = format!("{record} loses its failover and {fate}{others}");
                line.old = found.map(ToString::to_string);
                // Who drops a record that others have taken has not mistaken the file.
                if found.is_some() || !others.is_empty() {
                    line.hint = None;
                }
            }
        }
    }

    /// No later command knows the fence of a record that has left the file.
    fn abandoned_fences(&self, dropped: &Readings) -> Vec<ServiceChange> {
        let mut fences = BTreeMap::new();
        for record in &dropped.records {
            let mut remaining = self.service.config().records.iter();
            if !remaining.any(|other| other.shares_fence(record)) {
                let found = dropped.at_provider(record);
                fences.extend(found.and_then(|own| Some((own.fence.as_ref()?, record))));
            }
        }
        let hint = "delete it at the DNS provider, unless another service takes the record";
        let line = |(place, record)| {
            let detail = format!("{place} stays, too");
            change(Subject::Fence, Some(record), detail, hint, false)
        };
        fences.into_iter().map(line).collect()
    }

    /// New values do not reach a record that others have pointed elsewhere.
    fn correct_foreign_records(&self, changes: &mut [ServiceChange]) {
        if self.service.config().policy.drift == DriftPolicy::Correct {
            return;
        }
        for known in self.service.delivery().foreign_records() {
            let elsewhere = known.change().filter(|change| change.is_elsewhere);
            let line = line_about(changes, Subject::Answer, known.record());
            if let Some((line, change)) = line.zip(elsewhere) {
                line.detail = format!("{}: it stays so", change.what);
                (line.old, line.new) = (None, None);
            }
        }
    }
}

fn line_about<'c>(
    changes: &'c mut [ServiceChange],
    subject: Subject,
    record: &Record,
) -> Option<&'c mut ServiceChange> {
    let mut lines = changes.iter_mut();
    lines.find(|line| line.subject == subject && line.record.as_ref() == Some(record))
}
