//! The services that a command is about: some names, or all services of a region.

use std::collections::BTreeSet;

use clap::Args;

use quorate_client::connect::{Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::some_of;
use quorate_proto::v1::{self, ServiceVerdict};

/// Calls at a time for several services. A node allows a person 32.
pub const CONCURRENT_CALLS: usize = 16;

#[derive(Debug, Args)]
#[group(id = "selection", multiple = false)]
pub struct Selection {
    /// The services
    #[arg(value_name = "SERVICE")]
    pub services: Vec<String>,
    /// All services whose file has this region
    #[arg(long, value_name = "REGION")]
    pub region: Option<String>,
}

impl Selection {
    /// The name, if the person has typed exactly one.
    pub fn single(&self) -> Option<&str> {
        match self.services.as_slice() {
            [name] => Some(name),
            _ => None,
        }
    }

    /// The names in alphabetical order, each once. Empty if nothing is selected.
    ///
    /// A single name is left to the command's own call, which refuses an unknown one.
    pub async fn names(&self, session: &Session) -> Result<Vec<String>, Failure> {
        if self.region.is_none() && self.services.len() <= 1 {
            return Ok(self.services.clone());
        }
        let selected = self.verdicts(session).await?.into_iter();
        Ok(selected.map(|verdict| verdict.service).collect())
    }

    /// The selected services as a quorum knows them. Fails if a name or the region is unknown.
    pub async fn verdicts(&self, session: &Session) -> Result<Vec<ServiceVerdict>, Failure> {
        let request = v1::ListVerdictsRequest {
            consistency: v1::Consistency::Linearizable.into(),
        };
        let all = session
            .call(Kind::Read, request, Verdicts::list_verdicts)
            .await?;
        self.choose_from(all.verdicts)
    }

    fn choose_from(&self, mut all: Vec<ServiceVerdict>) -> Result<Vec<ServiceVerdict>, Failure> {
        if let Some(region) = &self.region {
            all.retain(|service| service.regions.iter().any(|own| own.region == *region));
            if all.is_empty() {
                let why = format!("no service has the region `{region}`");
                return Err(Failure::new(Exit::NotFound, why)
                    .reason("NO_REGION")
                    .hint("`quoratectl region list` names the regions"));
            }
            return Ok(all);
        }

        let mut unknown: BTreeSet<_> = self.services.iter().cloned().collect();
        all.retain(|known| unknown.remove(&known.service));
        if unknown.is_empty() {
            return Ok(all);
        }
        let unknown = some_of(&Vec::from_iter(unknown));
        let why = format!("nothing was changed: no service is called {unknown}");
        Err(Failure::new(Exit::NotFound, why)
            .reason("NO_SERVICE")
            .hint("`quoratectl service list` names the services"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(services: &[&str], region: Option<&str>) -> Result<Vec<String>, String> {
        let verdict = |(service, region): (&str, &str)| ServiceVerdict {
            service: service.to_owned(),
            regions: vec![v1::RegionVerdict {
                region: region.to_owned(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let selection = Selection {
            services: services.iter().map(ToString::to_string).collect(),
            region: region.map(str::to_owned),
        };
        let all = [("app", "eu"), ("blog", "us"), ("shop", "eu")].map(verdict);
        match selection.choose_from(all.into()) {
            Ok(chosen) => Ok(chosen.into_iter().map(|each| each.service).collect()),
            Err(failure) => Err(failure.message),
        }
    }

    #[test]
    fn a_region_selects_its_services_and_a_name_counts_once() {
        assert_eq!(choose(&[], Some("eu")).unwrap(), ["app", "shop"]);
        assert_eq!(
            choose(&["shop", "blog", "shop"], None).unwrap(),
            ["blog", "shop"]
        );
    }

    #[test]
    fn a_typing_error_selects_nothing() {
        assert_eq!(
            choose(&["app", "shpo"], None).unwrap_err(),
            "nothing was changed: no service is called shpo"
        );
        assert_eq!(
            choose(&[], Some("ue")).unwrap_err(),
            "no service has the region `ue`"
        );
    }
}
