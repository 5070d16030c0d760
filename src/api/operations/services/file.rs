//! A service file that a caller has sent.

use crate::operations::error::{OperationError, Problem};
use quorate_base::settings::diagnostic::{Diagnostic, Problems};
use quorate_rules::{Action, Actor, Hash, Service};
use quorate_service_file::FILES_LIMIT;
use quorate_service_file::defaults::fit_fall;
use quorate_telling::ClusterState;

/// A file without mistakes.
pub struct File {
    pub(super) service: Service,
    pub(super) toml: String,
    pub(super) warnings: Vec<String>,
}

impl File {
    /// The file, or every problem in it.
    pub fn parse(toml: String) -> Result<Self, OperationError> {
        let (service, warnings) = quorate_service_file::parse(&toml).map_err(invalid_file)?;
        let describe =
            |warning: &Diagnostic| format!("{}: {}", warning.place(), warning.description());
        Ok(Self {
            service,
            warnings: warnings.iter().map(describe).collect(),
            toml,
        })
    }

    /// The checks of the caller and the cluster that come before a plan. A preview and a change both begin with them.
    pub(super) fn admit(&mut self, state: &ClusterState, by: &Actor) -> Result<(), OperationError> {
        self.fit_to(state)?;
        self.check_practice(state, by)
    }

    /// Gives the service the defaults that are in force for it in this cluster. Refuses what the last release could not store.
    fn fit_to(&mut self, state: &ClusterState) -> Result<(), OperationError> {
        if !self.service.policy.waived_checks.is_empty() && !state.version().number.checks_setups()
        {
            let why = "a check can be waived from cluster version 3 on, and none counts before: see `quoratectl cluster version`";
            return Err(OperationError::invalid("policy.waive", why));
        }
        let stored = state.services().get(&self.service.name);
        let old_length = stored.map_or(0, |stored| stored.source().len());
        if self.toml.len() > old_length
            && state.length_of_files() - old_length + self.toml.len() > FILES_LIMIT
        {
            let why = format!(
                "all service files together may have {} MiB, and with this one they would have more: shorten or remove others",
                FILES_LIMIT >> 20
            );
            return Err(OperationError::invalid("toml", why));
        }
        let warning = fit_fall(
            &mut self.service,
            &self.toml,
            state.version().number,
            stored,
        );
        self.warnings.extend(warning.map(str::to_owned));
        Ok(())
    }

    /// Refuses a new practice in the name of somebody else.
    fn check_practice(&self, state: &ClusterState, by: &Actor) -> Result<(), OperationError> {
        let known = state.services().get(&self.service.name);
        let before = known.and_then(|known| known.config().policy.practice.as_ref());
        match &self.service.policy.practice {
            Some(practice) if practice.by != by.name && before != Some(practice) => {
                let why = format!(
                    "only the person who enables the practice can be named here, and you are `{}`",
                    by.name
                );
                Err(OperationError::invalid("policy.practice.by", why))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn into_action(self, by: &Actor, confirmed: Hash) -> Action {
        Action::ApplyService {
            service: Box::new(self.service),
            source: self.toml,
            by: by.name.clone(),
            confirmed,
        }
    }
}

/// How many files may follow the first in one call. Their entries must not keep reports waiting.
pub(super) const FOLLOWING_LIMIT: usize = 128;

fn invalid_file(problems: Problems) -> OperationError {
    let describe = |problem: &Diagnostic| Problem {
        place: problem.place(),
        description: problem.description(),
    };
    OperationError::InvalidFile {
        count: problems.count(),
        listed: problems.iter().map(describe).collect(),
    }
}
