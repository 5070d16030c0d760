//! Gives the leader the answers of real nameservers, as lines for the evidence.

use async_trait::async_trait;

use crate::Nameservers;
use quorate_base::dns::nameservers::{Answer, NameserverAnswer, NameserverClient};
use quorate_rules::{DnsRound, NameserverLine, Record, RrSet, WatchedDns};

/// One nameserver's answer for one record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameserverReply {
    pub line: NameserverLine,
    /// Its TTL, if the line disagrees only because that is higher than the wanted one.
    pub higher_ttl: Option<u32>,
    /// `None` if the name itself has no such record, or the nameserver does not speak for the zone.
    pub data: Option<NameData>,
}

/// What a zone has for a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NameData {
    Values(RrSet),
    /// A CNAME, where the question was about another type.
    Alias,
}

#[async_trait]
impl Nameservers for NameserverClient {
    async fn ask(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverLine> {
        let replies = self.ask_with_ttls(record, wanted).await;
        replies.into_iter().map(|reply| reply.line).collect()
    }

    fn are_configured(&self, record: &Record) -> bool {
        self.has_configured(record)
    }

    async fn ask_with_ttls(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverReply> {
        // Nameservers do not know pools, and the provider chooses what an alias answers.
        if !wanted.is_in_dns() {
            return vec![];
        }
        let reply = |answer: NameserverAnswer| {
            let origin = if answer.is_from_wildcard {
                ", from a wildcard"
            } else {
                ""
            };
            let higher_ttl = higher_ttl(&answer.answer, wanted);
            let data = name_data(&answer.answer).filter(|_| !answer.is_from_wildcard);
            let line = NameserverLine {
                record: record.to_string(),
                server: answer.server,
                answer: format!("{}{origin}", describe(&answer.answer)),
                agrees: answer.answer.agrees_with(wanted),
            };
            NameserverReply {
                line,
                higher_ttl,
                data,
            }
        };
        let answers = self.ask_all_for(record, wanted).await;
        answers.into_iter().map(reply).collect()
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

    async fn ask_watched(&self, dns: &WatchedDns) -> Option<DnsRound> {
        Some(self.ask_for_names(dns).await)
    }

    async fn knows_name(&self, record: &Record) -> bool {
        self.has_name(record).await
    }
}

fn name_data(answer: &Answer) -> Option<NameData> {
    match answer {
        Answer::Values {
            ttl,
            values,
            authoritative: true,
        } => Some(NameData::Values(RrSet {
            ttl: *ttl,
            values: values.clone(),
        })),
        Answer::Alias(_) => Some(NameData::Alias),
        Answer::Values { .. } | Answer::NoData | Answer::Error(_) => None,
    }
}

fn higher_ttl(answer: &Answer, wanted: &RrSet) -> Option<u32> {
    let Answer::Values { ttl, .. } = *answer else {
        return None;
    };
    let values = wanted.values.clone();
    (ttl > wanted.ttl && answer.agrees_with(&RrSet { ttl, values })).then_some(ttl)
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
