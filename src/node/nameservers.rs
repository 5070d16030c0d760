//! Gives the leader the answers of real nameservers, as lines for the evidence.

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;

use crate::core::{NameserverLine, Record, RrSet};
use crate::dns::nameservers::{Answer, NameserverAnswer, NameserverClient};
use crate::leader::Nameservers;

#[async_trait]
impl Nameservers for NameserverClient {
    async fn wait_for_answer(
        &self,
        record: &Record,
        wanted: &RrSet,
        within: Duration,
    ) -> Vec<NameserverLine> {
        let settled = self
            .wait_for_agreement(record, wanted, Instant::now() + within)
            .await;
        let line = |answer: NameserverAnswer| NameserverLine {
            record: record.to_string(),
            agrees: answer.answer.agrees_with(wanted),
            answer: describe(&answer.answer),
            server: answer.server,
        };
        settled.answers.into_iter().map(line).collect()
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
        Answer::NoData => "no such record".into(),
        Answer::Error(why) => format!("{}{why}", NameserverLine::SILENT),
    }
}
