//! The servers of the first name: those that the directory has, or new ones.

use std::collections::BTreeSet;

use super::super::health_check::Given;
use super::super::listing::runs_in;
use super::super::regions::values;
use super::super::{Arguments, Found, look_up, new_draft};
use super::files::Files;
use super::health::ProbeLine;
use crate::local_probes::LocalProbes;
use quorate_client::failure::{Failure, usage};
use quorate_client::output::Screen;
use quorate_rules::DomainName;
use quorate_service_file::starter::{self, Values};

pub(super) struct Chosen {
    /// The name of their `[servers]`.
    pub name: String,
    pub is_new: bool,
    pub first_name: DomainName,
    /// What DNS says about it.
    pub first: Found,
}

/// Adds new servers to `files`.
pub(super) async fn choose(
    arguments: &Arguments,
    given: &Given,
    files: &mut Files,
    probes: &LocalProbes,
    screen: &mut Screen<'_>,
) -> Result<Chosen, Failure> {
    let first = look_up(arguments, &arguments.name, screen).await?;
    if let Some(name) = find_declared(arguments, &first.values, files)? {
        screen.progress(&format!("the directory has its servers as `{name}`"))?;
        return Ok(Chosen {
            name,
            is_new: false,
            first_name: arguments.name.clone(),
            first,
        });
    }

    let taken: BTreeSet<_> = files.servers()?.into_iter().map(|(name, _)| name).collect();
    let name = match &arguments.servers {
        Some(name) => name.to_string(),
        None => {
            let label = starter::service_name(&arguments.name).to_string();
            let numbered = (2..=taken.len() + 1).map(|number| format!("{label}-{number}"));
            let mut names = [label.clone()].into_iter().chain(numbered);
            names.find(|name| !taken.contains(name)).unwrap_or_default()
        }
    };
    let mut draft = new_draft(arguments, &first, screen)?;
    let url = draft.find_url(probes, given, screen).await?;
    let (starter, _) = draft.try_out(probes, &url, given, screen).await?;
    files.declare_servers(&name, &ProbeLine::of(&draft, &url), &starter.regions);
    Ok(Chosen {
        name,
        is_new: true,
        first_name: arguments.name.clone(),
        first,
    })
}

/// The declared servers that the options name, or that have the addresses of the first name.
fn find_declared(
    arguments: &Arguments,
    answered: &Values,
    files: &Files,
) -> Result<Option<String>, Failure> {
    let primary = arguments.primary.as_deref().map(values).transpose()?;
    let primary = primary.as_ref().unwrap_or(answered);
    let standbys = arguments.standby.iter().map(|text| values(text));
    let standbys: Vec<_> = standbys.collect::<Result<_, _>>()?;

    let declared = files.servers()?;
    let mut fitting: Vec<_> = declared
        .iter()
        .filter(|(name, regions)| match &arguments.servers {
            Some(wanted) => wanted.as_str() == name,
            // After a failover, DNS answers a standby. With --standby, the name is at home.
            None if standbys.is_empty() => regions.iter().any(|region| runs_in(primary, region)),
            None => regions
                .first()
                .is_some_and(|region| runs_in(primary, region)),
        })
        .collect();
    fitting.sort_by_key(|(_, regions)| {
        !regions
            .first()
            .is_some_and(|region| runs_in(primary, region))
    });

    let has_standbys = |regions: &[Values]| {
        let is_declared = |standby| {
            regions
                .iter()
                .skip(1)
                .any(|region| runs_in(standby, region))
        };
        standbys.iter().all(is_declared)
    };
    match (fitting.iter().find(|(_, regions)| has_standbys(regions)), fitting.first()) {
        (Some((name, _)), _) => Ok(Some(name.clone())),
        (None, Some((name, _))) => Err(usage(format!(
            "the directory has these servers as `{name}`, with another standby, so nothing was written"
        ))
        .hint("leave --standby out to use them. For other servers, give --servers a new name")),
        (None, None) => Ok(None),
    }
}
