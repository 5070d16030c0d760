//! Finds out whether the shared probe shows the health of a name. If not, the name gets a probe of its own.

use std::fmt;

use toml_edit::Value;

use super::super::draft::{Draft, is_blind, url_at};
use super::super::health_check::{self, Given};
use super::names::Name;
use super::servers::Chosen;
use crate::local_probes::{LocalProbes, service_of};
use quorate_base::url::Url;
use quorate_client::failure::{Exit, Failure};
use quorate_rules::{Check, Probe, RecordType, Service, SetupOutcome, Target};
use quorate_service_file::starter::{self, LARAVEL_TIMEOUT, Starter};

/// A probe as a shared file has it.
pub(super) struct ProbeLine {
    url: String,
    is_laravel: bool,
}

impl ProbeLine {
    pub fn of(draft: &Draft, url: &Url) -> Self {
        let address = if draft.asks_ipv6 {
            "{address}"
        } else {
            "{ipv4}"
        };
        Self {
            url: url_at(url, address),
            is_laravel: draft.starter.is_laravel,
        }
    }
}

impl fmt::Display for ProbeLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{ http = {}", Value::from(&self.url))?;
        if self.is_laravel {
            let (timeout, interval) = (
                LARAVEL_TIMEOUT.as_secs(),
                starter::LARAVEL_INTERVAL.as_secs(),
            );
            write!(
                f,
                ", interval = \"{interval}s\", timeout = \"{timeout}s\", json = {{ \"/status\" = \"UP\" }}"
            )?;
        }
        f.write_str(" }")
    }
}

/// What the probes of a name have found.
pub(super) struct Trial {
    pub own_probe: Option<ProbeLine>,
    pub warnings: Vec<String>,
    pub probes_pass: bool,
    /// Why they would not show an outage of the first region.
    flaw: Option<String>,
}

/// `shared` is the name's service with the shared probe. Fails if no probe shows its health.
pub(super) async fn try_name(
    name: &Name,
    shared: &Service,
    chosen: &Chosen,
    given: &Given,
    probes: &LocalProbes,
) -> Result<Trial, Failure> {
    let mut draft = draft_of(name, shared);
    let shared_url = shared.regions[0]
        .probes
        .iter()
        .find_map(|probe| url_of(probe, name));
    let is_given = name.servers == chosen.name && !matches!(given, Given::Nothing);
    // As for a single file, the first name gets a whole URL even if that fails.
    let is_insisted = name.name == chosen.first_name && matches!(given, Given::Url(_));

    // New servers have --probe already. With declared ones, it is for the new names.
    if is_given && !chosen.is_new {
        let found =
            health_check::find(probes, &name.name, given, |url| draft.first_probe(url)).await;
        let own_url = found.map(|url| as_name(url, name));
        if let Some(url) = own_url
            .as_ref()
            .ok()
            .filter(|url| shared_url.as_ref() != Some(*url))
        {
            let trial = try_own(&mut draft, url, probes).await?;
            if trial.flaw.is_none() || is_insisted {
                return Ok(trial);
            }
        }
    }
    let trial = try_service(shared, probes).await;
    if trial.flaw.is_none() || is_insisted {
        return Ok(trial);
    }

    let probe_of = |url: &Url| draft.first_probe(url);
    let url = match shared_url.filter(|url| ![80, 443].contains(&url.target.port)) {
        Some(at_own_port) => health_check::find_beside(probes, &at_own_port, probe_of).await?,
        None => health_check::find(probes, &name.name, &Given::Nothing, probe_of).await?,
    };
    let trial = try_own(&mut draft, &url, probes).await?;
    match &trial.flaw {
        None => Ok(trial),
        Some(flaw) => Err(Failure::new(
            Exit::Refused,
            format!("{flaw}, so nothing was written"),
        )),
    }
}

async fn try_own(draft: &mut Draft, url: &Url, probes: &LocalProbes) -> Result<Trial, Failure> {
    draft.starter.is_laravel = probes.finds_laravel(&draft.first_probe(url)?).await;
    let service = service_of(&draft.with_url(url))?;
    Ok(Trial {
        own_probe: Some(ProbeLine::of(draft, url)),
        ..try_service(&service, probes).await
    })
}

async fn try_service(service: &Service, probes: &LocalProbes) -> Trial {
    let primary = &service.regions[0].name;
    let (tried, mut findings) = tokio::join!(probes.run(service), probes.check_setup(service));
    findings.retain(|finding| {
        finding.concerns(Some(primary)) && finding.outcome != SetupOutcome::Unknown
    });

    let (mut warnings, mut flaw) = (vec![], None);
    for tried in &tried {
        let Some(why) = &tried.failure else { continue };
        let warning = format!("{}: {} fails: {why}", tried.region, tried.probe.check);
        if tried.region == *primary {
            flaw = Some(warning.clone());
        }
        warnings.push(warning);
    }
    let probes_pass = warnings.is_empty();
    warnings.extend(findings.iter().map(ToString::to_string));
    let blindness = findings.iter().find(|finding| is_blind(finding));
    Trial {
        own_probe: None,
        warnings,
        probes_pass,
        flaw: flaw.or(blindness.map(|finding| finding.detail.clone())),
    }
}

/// The service without its probes.
fn draft_of(name: &Name, shared: &Service) -> Draft {
    let primary = &shared.regions[0];
    let is_ipv6 = |probe: &Probe| {
        primary
            .address_of(probe)
            .is_some_and(|address| address.is_ipv6())
    };
    let has_both = [RecordType::A, RecordType::Aaaa]
        .iter()
        .all(|rtype| primary.values.contains_key(rtype));
    let regions = shared.regions.iter();
    Draft {
        asks_ipv6: !has_both || primary.probes.iter().any(is_ipv6),
        regions: regions
            .map(|region| (region.name.clone(), region.values.clone()))
            .collect(),
        starter: Starter {
            service: name.service.clone(),
            provider: name.provider.clone(),
            zone: name.zone.clone(),
            name: name.name.clone(),
            other_names: vec![],
            ttl: name.ttl,
            regions: vec![],
            remarks: vec![],
            is_laravel: false,
        },
    }
}

/// What an HTTP probe asks, as a visitor of the name would write it.
fn url_of(probe: &Probe, name: &Name) -> Option<Url> {
    let Check::Http(check) = &*probe.check else {
        return None;
    };
    let url = Url {
        tls: check.tls.is_some(),
        target: check.target.clone(),
        path: check.path.clone(),
    };
    Some(as_name(url, name))
}

fn as_name(url: Url, name: &Name) -> Url {
    let target = Target {
        host: starter::host_for(&name.name),
        port: url.target.port,
    };
    Url { target, ..url }
}
