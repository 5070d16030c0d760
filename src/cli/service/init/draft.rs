//! Gives the regions of a new service their probes, and tries the result.

use super::health_check::{self, Given};
use crate::local_probes::{LocalProbes, Tried, service_of};
use quorate_base::url::Url;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_rules::{
    Probe, RecordType, RegionName, SetupCheck, SetupFinding, SetupOutcome, Target,
};
use quorate_service_file::starter::{Starter, StarterProbe, StarterRegion, Values};

/// The file without its probes.
pub(super) struct Draft {
    pub starter: Starter,
    pub regions: Vec<(RegionName, Values)>,
    pub asks_ipv6: bool,
}

impl Draft {
    pub(super) fn with_url(&self, url: &Url) -> Starter {
        let regions = self.regions.iter();
        Starter {
            regions: regions
                .map(|(name, values)| self.region(name, values, url))
                .collect(),
            ..self.starter.clone()
        }
    }

    pub(super) fn first_probe(&self, url: &Url) -> Result<Probe, Failure> {
        Ok(service_of(&self.with_url(url))?.regions[0].probes[0].clone())
    }

    /// A region with one probe for each of its values.
    fn region(&self, name: &RegionName, values: &Values, url: &Url) -> StarterRegion {
        let probe = |host: String| StarterProbe {
            url: url_at(url, &host),
            host: Some(url.target.host.clone()),
            insecure: false,
        };
        let asked = values
            .iter()
            .filter(|(rtype, _)| self.asks_ipv6 || **rtype != RecordType::Aaaa);
        let hosts = asked.clone().flat_map(|(_, values)| values);
        let servers = asked
            .map(|(_, values)| values.len())
            .max()
            .unwrap_or_default();
        StarterRegion {
            name: Some(name.clone()),
            values: values.clone(),
            min_up: (servers > 1).then(|| servers.div_ceil(2)),
            probes: hosts
                .map(|value| probe(value.to_string().trim_end_matches('.').to_owned()))
                .collect(),
        }
    }

    /// Finds the health check of the primary region, and notes whether Laravel answers it.
    pub(super) async fn find_url(
        &mut self,
        probes: &LocalProbes,
        given: &Given,
        screen: &mut Screen<'_>,
    ) -> Result<Url, Failure> {
        screen.progress("trying probes from this machine")?;
        let name = &self.starter.name;
        let url = health_check::find(probes, name, given, |url| self.first_probe(url)).await?;
        self.starter.is_laravel = probes.finds_laravel(&self.first_probe(&url)?).await;
        Ok(url)
    }

    /// Sends all probes, and makes the checks that need no cluster. Returns the file, and whether every probe has passed.
    pub(super) async fn try_out(
        &mut self,
        probes: &LocalProbes,
        url: &Url,
        given: &Given,
        screen: &mut Screen<'_>,
    ) -> Result<(Starter, bool), Failure> {
        let mut tried = probes.run(&service_of(&self.with_url(url))?).await;
        let (primary, values) = &self.regions[0];
        let is_ipv6 = |it: &Tried| {
            it.probe
                .check
                .target()
                .is_some_and(|it| it.host.contains(':'))
        };
        let mut of_ipv6 = tried
            .iter()
            .filter(|it| it.region == *primary && is_ipv6(it));
        // A probe that never passes would keep the standby from taking over.
        if values.contains_key(&RecordType::A) && of_ipv6.any(|it| it.failure.is_some()) {
            let fact = format!(
                "this machine does not reach {primary} over IPv6, so the file probes only IPv4"
            );
            screen.warn(format!(
                "{fact}: if your nodes have IPv6, add a probe for each such address"
            ));
            let remark =
                "No probe asks the IPv6 addresses. If your nodes have IPv6, add one for each.";
            self.starter.remarks.push(remark.to_owned());
            self.asks_ipv6 = false;
            tried.retain(|it| !is_ipv6(it));
        }
        for Tried {
            region,
            probe,
            failure,
        } in &tried
        {
            match failure {
                None => screen.progress(&format!("{region}: {} passes", probe.check))?,
                Some(why) => screen.warn(format!("{region}: {} fails: {why}", probe.check)),
            }
        }

        let starter = self.with_url(url);
        let findings = probes.check_setup(&service_of(&starter)?).await;
        for finding in findings
            .iter()
            .filter(|it| it.concerns(Some(&self.regions[0].0)))
        {
            if is_blind(finding) && !matches!(given, Given::Url(_)) {
                let message = format!("{}, so nothing was written", finding.detail);
                return Err(Failure::new(Exit::Refused, message).hint(&finding.hint));
            } else if finding.outcome != SetupOutcome::Unknown {
                screen.warn(finding.to_string());
            }
        }
        Ok((starter, tried.iter().all(|it| it.failure.is_none())))
    }
}

/// The URL with another host.
pub(super) fn url_at(url: &Url, host: &str) -> String {
    let (scheme, usual_port) = if url.tls {
        ("https", 443)
    } else {
        ("http", 80)
    };
    let target = Target {
        host: host.to_owned(),
        port: url.target.port,
    }
    .to_string();
    let target = target.trim_end_matches(&format!(":{usual_port}"));
    format!("{scheme}://{target}{}", url.path)
}

/// Whether it says that the probes would not see an outage.
pub(super) fn is_blind(finding: &SetupFinding) -> bool {
    (finding.check, finding.outcome) == (SetupCheck::Probes, SetupOutcome::Failed)
}
