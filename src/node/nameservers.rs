//! Gives the leader the answers of real nameservers, as lines for the evidence.

use async_trait::async_trait;

use crate::core::{NameserverLine, Record, RrSet};
use crate::dns::nameservers::{Answer, NameserverAnswer, NameserverClient};
use crate::leader::Nameservers;

#[async_trait]
impl Nameservers for NameserverClient {
    async fn ask(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverLine> {
        // Nameservers do not know pools, and the provider chooses what an alias answers.
        if !wanted.is_in_dns() {
            return vec![];
        }
        let answers = self.ask_all(record).await;

        // A node without IPv6 reaches each nameserver at only some of its addresses.
        let is_silent = |answer: &NameserverAnswer| matches!(answer.answer, Answer::Error(_));
        let has_answered_elsewhere = |silent: &NameserverAnswer| {
            answers
                .iter()
                .any(|other| other.host() == silent.host() && !is_silent(other))
        };
        answers
            .iter()
            .filter(|answer| !(is_silent(answer) && has_answered_elsewhere(answer)))
            .map(|answer| NameserverLine {
                record: record.to_string(),
                server: answer.server.clone(),
                answer: describe(&answer.answer),
                agrees: answer.answer.agrees_with(wanted),
            })
            .collect()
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
