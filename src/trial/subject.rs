//! The service of a trial: made from URLs, or a user's file without all that would write.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use anyhow::{Result, anyhow, bail};
use toml::{Table, Value};

use super::error;
use quorate_base::url::{self, Url};
use quorate_cli::local_probes::{LocalProbes, service_of};
use quorate_cli::sources;
use quorate_probe::access::ProbeAccess;
use quorate_rules::{DomainName, RecordType, RecordValue, Service};
use quorate_service_file as service_file;
use quorate_service_file::starter::{self, Starter, StarterProbe, StarterRegion, Values};

/// The name in the file when the user gave none.
const EXAMPLE_NAME: &str = "app.example.com";
const EXAMPLE: &str = "quorated try https://203.0.113.10/health https://198.51.100.20/health";

pub(super) struct Subject {
    /// The file that the node gets.
    pub observed: String,
    /// What it says.
    pub service: Service,
    /// `None` if the user has a file already.
    pub file_to_keep: Option<String>,
    /// Where the trial differs from what was asked for.
    pub remarks: Vec<String>,
}

impl Subject {
    pub async fn of(words: &[String], name: Option<DomainName>) -> Result<Self> {
        match words {
            [url] if url.contains("://") => {
                bail!("a failover needs two regions: give the standby's URL too, as in `{EXAMPLE}`")
            }
            [file] => {
                let is_chosen = name.as_ref().map(|name| {
                    move |service: &Service| {
                        service.records.iter().any(|record| record.name == *name)
                    }
                });
                let source =
                    sources::read_one(Path::new(file), "--name and its domain name", is_chosen);
                let source = source.map_err(|failure| error(&failure))?;
                service_file::parse(&source.text)
                    .map_err(|problems| problems.in_file(&source.file))?;
                Self::observing(&source.text)
            }
            urls => {
                let starter = from_urls(urls, name).await?;
                let text = starter.to_string();
                Ok(Self {
                    remarks: starter.remarks,
                    file_to_keep: Some(text.clone()),
                    ..Self::observing(&text)?
                })
            }
        }
    }

    /// `text` is a valid service file.
    fn observing(text: &str) -> Result<Self> {
        let mut file: Table = text.parse()?;
        let mut remarks = vec![];
        if file.contains_key("record") {
            file.insert("mode".to_owned(), "observe".into());
        }
        if let Some(Value::Table(policy)) = file.get_mut("policy") {
            if policy.remove("database_probe").is_some() {
                remarks.push(
                    "`database_probe` is left out: only a node file has its action.".to_owned(),
                );
            }
            policy.retain(|key, _| {
                !["practice", "max_replication_lag", "max_gate_hold"].contains(&key)
            });
        }
        let regions = file.get_mut("region").and_then(Value::as_array_mut);
        let regions = regions
            .into_iter()
            .flatten()
            .filter_map(Value::as_table_mut);
        if regions
            .map(remove_dynamodb)
            .fold(false, |any, had| any | had)
        {
            remarks.push("DynamoDB is left out: a node needs credentials for it, and writes heartbeats there.".to_owned());
        }

        let observed = file.to_string();
        let (service, _) = service_file::parse(&observed).map_err(|problems| {
            let first = problems
                .iter()
                .map(|it| format!("{}: {}", it.path, it.message))
                .next();
            anyhow!(
                "this file cannot be tried without its DynamoDB probes: {}",
                first.unwrap_or_default()
            )
        })?;
        let access = ProbeAccess::default();
        for region in &service.regions {
            let lacks = region
                .probes
                .iter()
                .find_map(|probe| access.find(&probe.check).err());
            remarks.extend(lacks.map(|why| {
                format!(
                    "A probe of {} has no result in a trial: {why}.",
                    region.name
                )
            }));
        }
        Ok(Self {
            observed,
            service,
            file_to_keep: None,
            remarks,
        })
    }
}

/// Returns whether the region had a table or probed one.
fn remove_dynamodb(region: &mut Table) -> bool {
    let had_table = region.remove("dynamodb").is_some();
    let mut probes = match region.remove("probe") {
        Some(Value::Array(probes)) => probes,
        one => Vec::from_iter(one),
    };
    let before = probes.len();
    probes.retain(|probe| probe.get("dynamodb").is_none());
    let left = probes.len();
    if let Some(Value::Integer(need)) = region.get_mut("need") {
        *need = (*need).min(i64::try_from(left).unwrap_or(i64::MAX));
    }
    region.insert("probe".to_owned(), Value::Array(probes));
    had_table || left < before
}

async fn from_urls(texts: &[String], given_name: Option<DomainName>) -> Result<Starter> {
    let parse = |text: &String| {
        url::parse(text)
            .map_err(|why| anyhow!("{why}. Give one service file, or URLs as in `{EXAMPLE}`"))
    };
    let urls: Vec<Url> = texts.iter().map(parse).collect::<Result<_>>()?;
    let name = given_name
        .clone()
        .map_or_else(|| EXAMPLE_NAME.parse(), Ok)?;
    let labels: Vec<_> = name.as_str().split('.').collect();
    let zone: DomainName = labels[labels.len().saturating_sub(zone_labels(&labels))..]
        .join(".")
        .parse()?;

    let mut remarks = vec![match given_name {
        None => format!("{EXAMPLE_NAME} stands for the name of your service: give it with --name."),
        Some(_) => {
            format!("The zone {zone} is a guess: correct it in the file if {name} is in another.")
        }
    }];
    let values = values(&urls, name == zone).unwrap_or_else(|| {
        remarks.push(
            "The addresses 192.0.2.x stand for those of your regions: no single DNS record could choose between these URLs."
                .to_owned(),
        );
        (1..=urls.len())
            .map(|i| Values::from_iter(one_value(&format!("192.0.2.{i}"))))
            .collect()
    });
    let region = |(values, url): (Values, &String)| StarterRegion {
        name: None,
        values,
        min_up: None,
        probes: vec![StarterProbe {
            url: url.clone(),
            host: given_name.as_ref().map(ToString::to_string),
            insecure: false,
        }],
    };
    let mut starter = Starter {
        is_laravel: false,
        service: starter::service_name(&name),
        provider: "main".parse()?,
        zone,
        name,
        other_names: vec![],
        ttl: 60,
        regions: values.into_iter().zip(texts).map(region).collect(),
        remarks,
    };
    service_of(&starter).map_err(|failure| error(&failure))?;
    if given_name.is_none() {
        skip_verification_of_addresses(&mut starter, &urls).await?;
    }
    Ok(starter)
}

/// How many of a name's last labels are probably its zone: three for `example.co.uk`.
fn zone_labels(labels: &[&str]) -> usize {
    match labels {
        [.., "ac" | "co" | "com" | "gov" | "net" | "org", country] if country.len() == 2 => 3,
        _ => 2,
    }
}

/// The value of each URL's region; `None` unless all are of one type and differ.
fn values(urls: &[Url], is_apex: bool) -> Option<Vec<Values>> {
    let values: Vec<Values> = urls
        .iter()
        .map(|url| one_value(&url.target.host).into_iter().collect())
        .collect();
    let types: BTreeSet<_> = values.iter().map(|values| values.keys().next()).collect();
    let is_possible =
        !(types.contains(&None) || is_apex && types.contains(&Some(&RecordType::Cname)));
    let are_distinct = values.iter().collect::<BTreeSet<_>>().len() == values.len();
    (types.len() == 1 && is_possible && are_distinct).then_some(values)
}

fn one_value(host: &str) -> Option<(RecordType, BTreeSet<RecordValue>)> {
    starter::value_for(host).map(|(rtype, value)| (rtype, [value].into()))
}

/// A certificate seldom names an address. Without the service's name it cannot be verified, and that is no outage.
async fn skip_verification_of_addresses(starter: &mut Starter, urls: &[Url]) -> Result<()> {
    let is_address = |url: &Url| url.tls && url.target.host.parse::<IpAddr>().is_ok();
    if !urls.iter().any(is_address) {
        return Ok(());
    }
    let service = service_of(starter).map_err(|failure| error(&failure))?;
    let tried = LocalProbes::default().run(&service).await;
    let mut skips = false;
    for ((region, url), tried) in starter.regions.iter_mut().zip(urls).zip(tried) {
        // An endpoint that is down now would have the same trouble when it returns.
        region.probes[0].insecure = is_address(url) && tried.failure.is_some();
        skips |= region.probes[0].insecure;
    }
    if skips {
        let remark = "Certificates are not verified (`insecure`), because that needs --name.";
        starter.remarks.push(remark.to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_says_that_it_leaves_out_the_database_probe() {
        let file = "name = 'app'\nmode = 'answer'\npolicy = { database_probe = 'alive' }\n\
            region = [{ name = 'eu', probe = { tcp = '192.0.2.1:80' } }, { name = 'us', probe = { tcp = '192.0.2.2:80' } }]";
        let subject = Subject::observing(file).unwrap();
        assert_eq!(subject.service.database_probe(), None);
        assert!(subject.remarks[0].contains("`database_probe` is left out"));
    }
}
