//! Gives the leader the answers of real nameservers, as lines for the evidence.

use async_trait::async_trait;

use crate::Nameservers;
use quorate_base::dns::nameservers::{Answer, NameserverAnswer, NameserverClient};
use quorate_core::{NameserverLine, Record, RrSet};

#[async_trait]
impl Nameservers for NameserverClient {
    async fn ask(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverLine> {
        // Nameservers do not know pools, and the provider chooses what an alias answers.
        if !wanted.is_in_dns() {
            return vec![];
        }
        let line = |answer: NameserverAnswer| {
            let origin = if answer.is_from_wildcard {
                ", from a wildcard"
            } else {
                ""
            };
            NameserverLine {
                record: record.to_string(),
                server: answer.server,
                answer: format!("{}{origin}", describe(&answer.answer)),
                agrees: answer.answer.agrees_with(wanted),
            }
        };
        let answers = self.ask_all_for(record, wanted).await;
        answers.into_iter().map(line).collect()
    }

    async fn wildcard_answer(&self, record: &Record, wanted: &RrSet) -> Option<String> {
        let is_other = |answer: &NameserverAnswer| match &answer.answer {
            Answer::Values { values, .. } => *values != wanted.values,
            Answer::Alias(_) | Answer::NoData | Answer::Error(_) => true,
        };
        let (answers, types) = tokio::join!(
            self.ask_all_for(record, wanted),
            self.other_wildcard_types(record)
        );
        let mut answers = answers.iter();
        if let Some(found) = answers.find(|answer| answer.is_from_wildcard && is_other(answer)) {
            return Some(describe(&found.answer));
        }

        // The name loses these, too, as soon as it exists.
        let types: Vec<_> = types.iter().map(ToString::to_string).collect();
        (!types.is_empty()).then(|| format!("records of type {}", types.join(" and ")))
    }

    async fn knows_name(&self, record: &Record) -> bool {
        self.has_name(record).await
    }
}

fn describe(answer: &Answer) -> String {
    match answer {
        Answer::Values {
            ttl,
            values,
            authoritative,
        } => {
            let rrset = RrSet {
                ttl: *ttl,
                values: values.clone(),
            };
            format!(
                "{rrset}{}",
                if *authoritative {
                    ""
                } else {
                    ", not authoritative"
                }
            )
        }
        Answer::Alias(target) => format!("a CNAME to {target}"),
        Answer::NoData => "no such record".into(),
        Answer::Error(why) => format!("{}{why}", NameserverLine::SILENT),
    }
}
