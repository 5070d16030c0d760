//! The policies to try: read, checked, and compared with the recording.

use std::{collections::BTreeMap, time::Duration};

use quorate_base::settings::diagnostic::Problems;
use quorate_rules::{Policy, Region, Service, ServiceName, human_duration};
use quorate_service_file as service_file;

/// Policy files; a later one wins.
#[derive(Debug, Default)]
pub struct CandidatePolicies {
    files: Vec<PolicyFile>,
    /// The services that a file with nothing but `[policy]` is for; all of the recording when empty.
    only: Vec<ServiceName>,
}

#[derive(Debug)]
struct PolicyFile {
    name: String,
    text: String,
}

/// Why a policy cannot be tried on this recording.
#[derive(Debug, thiserror::Error)]
pub enum CandidateError {
    #[error("{0}")]
    Wrong(Problems),
    #[error("the recording has no service `{wanted}`; it has {}", list(.known))]
    NoService {
        /// The one that was named.
        wanted: ServiceName,
        /// Those of the recording.
        known: Vec<ServiceName>,
    },
    #[error(
        "service {service}: {difference}. A replay cannot repeat probes: only [policy] may differ from the recording"
    )]
    OtherProbes {
        service: ServiceName,
        /// The first difference.
        difference: String,
    },
    #[error(
        "service {0}: the nodes count a `fall` such as \"5 of 20\" themselves, so a replay can only use the recorded one; try it with mode = \"observe\""
    )]
    OtherTolerance(ServiceName),
    #[error(
        "service {0} has steps, so its traffic cannot be spread: remove `overload`, or choose other services with --service"
    )]
    SpreadWithSteps(ServiceName),
}

fn list(services: &[ServiceName]) -> String {
    if services.is_empty() {
        "none".into()
    } else {
        services
            .iter()
            .map(ServiceName::as_str)
            .collect::<Vec<_>>()
            .join(", ")
    }
}

impl CandidatePolicies {
    /// Takes the names and texts of policy files. Each is a service file, or has nothing but `[policy]`. The latter is for the
    /// services in `only`, or for every service if `only` is empty.
    #[must_use]
    pub fn new(files: Vec<(String, String)>, only: Vec<ServiceName>) -> Self {
        Self {
            files: files
                .into_iter()
                .map(|(name, text)| PolicyFile { name, text })
                .collect(),
            only,
        }
    }

    /// The candidate policy of each service that has one.
    pub(super) fn for_services(
        &self,
        services: &BTreeMap<ServiceName, Service>,
    ) -> Result<BTreeMap<ServiceName, Policy>, CandidateError> {
        let find = |name: &ServiceName| {
            let known = || services.keys().cloned().collect();
            services.get(name).ok_or_else(|| CandidateError::NoService {
                wanted: name.clone(),
                known: known(),
            })
        };
        for name in &self.only {
            find(name)?;
        }
        let mut policies = BTreeMap::new();
        for file in &self.files {
            let wrong =
                |problems: Problems| CandidateError::Wrong(problems.in_file(file.name.clone()));
            if service_file::is_policy_alone(&file.text) {
                let names = if self.only.is_empty() {
                    services.keys().cloned().collect()
                } else {
                    self.only.clone()
                };
                for name in names {
                    let policy = service_file::parse_policy(&file.text, &find(&name)?.regions)
                        .map_err(wrong)?;
                    let policy = with_countable_fall(policy, &file.text, find(&name)?);
                    policies.insert(name, policy);
                }
                continue;
            }
            let (service, _) = service_file::parse(&file.text).map_err(wrong)?;
            if let Some(difference) =
                probe_difference(&find(&service.name)?.regions, &service.regions)
            {
                return Err(CandidateError::OtherProbes {
                    service: service.name,
                    difference,
                });
            }
            let policy = with_countable_fall(service.policy, &file.text, find(&service.name)?);
            policies.insert(service.name, policy);
        }
        for (name, policy) in &policies {
            if policy.spreads_overload && find(name)?.has_steps() {
                return Err(CandidateError::SpreadWithSteps(name.clone()));
            }
            let wanted = policy.tolerance();
            if wanted.is_some() && wanted != find(name)?.policy.tolerance() {
                return Err(CandidateError::OtherTolerance(name.clone()));
            }
        }
        Ok(policies)
    }
}

/// A file without `fall` counts only failures in a row, unless the nodes have counted the default tolerance.
fn with_countable_fall(mut policy: Policy, text: &str, recorded: &Service) -> Policy {
    if policy.tolerance() != recorded.policy.tolerance() && service_file::defaults::lacks_fall(text)
    {
        policy.fall_among = None;
    }
    policy
}

/// The first difference in what is probed, or how.
fn probe_difference(recorded: &[Region], candidate: &[Region]) -> Option<String> {
    let names = |regions: &[Region]| {
        regions
            .iter()
            .map(|r| r.name.as_str())
            .collect::<Vec<_>>()
            .join(", ")
    };
    if names(recorded) != names(candidate) {
        return Some(format!(
            "its regions are {}, recorded were {}",
            names(candidate),
            names(recorded)
        ));
    }
    for (old, new) in recorded.iter().zip(candidate) {
        let region = &old.name;
        if old.probes.len() != new.probes.len() {
            return Some(format!(
                "region {region} has {} probes, recorded were {}",
                new.probes.len(),
                old.probes.len()
            ));
        }
        for (i, (old, new)) in old.probes.iter().zip(&new.probes).enumerate() {
            let other = |what: &str, old: Duration, new: Duration| {
                format!(
                    "has {what} of {}, recorded was {}",
                    human_duration(new),
                    human_duration(old)
                )
            };
            let difference = if old.interval != new.interval {
                other("an interval", old.interval, new.interval)
            } else if old.timeout != new.timeout {
                other("a timeout", old.timeout, new.timeout)
            } else if old != new {
                "checks something else than the recorded one".to_owned()
            } else {
                continue;
            };
            return Some(format!("probe {} of region {region} {difference}", i + 1));
        }
        if old.need != new.need {
            return Some(format!("`need` of region {region} is not the recorded one"));
        }
        if old.dynamodb != new.dynamodb {
            return Some(format!(
                "the table of region {region} is not the recorded one"
            ));
        }
    }
    None
}

/// The policy under which a replay runs. The recorded steps fit only the recorded waits, so those stay.
pub(super) fn replayed_policy(recorded: &Policy, candidate: &Policy) -> Policy {
    Policy {
        lease: recorded.lease,
        promotion: recorded.promotion,
        ..candidate.clone()
    }
}
