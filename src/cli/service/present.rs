//! The services that the cluster had when `service apply` began. Its preview is a comparison with these.

use std::collections::BTreeMap;

use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_proto::errors::UNCONFIRMED;
use quorate_proto::v1::{self, AppliedService};

pub(super) struct Present(pub BTreeMap<String, AppliedService>);

impl Present {
    /// Unless it `needs_all`, a list that is too large for one answer counts as empty. The nodes check each file themselves.
    pub async fn read(session: &Session, needs_all: bool) -> Result<Self, Failure> {
        let request = v1::ListServicesRequest {
            consistency: v1::Consistency::Linearizable.into(),
            service: String::new(),
        };
        let call = session.call(Kind::Read, request, Admin::list_services);
        let services = match call.await {
            Ok(list) => list.services,
            Err(failure) if failure.exit == Exit::Invalid && !needs_all => vec![],
            Err(failure) => return Err(failure),
        };
        let named = services
            .into_iter()
            .map(|service| (service.name.clone(), service));
        Ok(Self(named.collect()))
    }

    pub fn file_of(&self, service: &str) -> Option<&str> {
        Some(&self.0.get(service)?.toml)
    }

    /// Fails if somebody has created, changed or removed one of these services meanwhile.
    pub async fn require_unchanged(
        &self,
        services: Vec<&str>,
        session: &Session,
    ) -> Result<(), Failure> {
        let now = Self::read(session, !self.0.is_empty()).await?;
        let mut changed = services;
        changed.retain(|service| self.file_of(service) != now.file_of(service));
        let Some(first) = changed.first() else {
            return Ok(());
        };
        let why = format!(
            "somebody has changed {} since the preview, and that change stays",
            changed.join(", ")
        );
        Err(Failure::new(Exit::Refused, why).reason(UNCONFIRMED).hint(format!(
            "see `quoratectl history audit {first}`, and run the command again to see what it would change now"
        )))
    }

    /// Refuses to prune a service whose database writes only with its lease. A file is deleted or renamed too easily for that.
    pub fn require_no_watchdog(&self, service: &str) -> Result<(), Failure> {
        if self
            .0
            .get(service)
            .is_none_or(|present| present.watched_regions.is_empty())
        {
            return Ok(());
        }
        let why = format!(
            "nothing was changed: without {service}, its watchdogs would stop the database's writes"
        );
        Err(Failure::new(Exit::Refused, why).hint(format!(
            "bring its file back. Or remove its fence as watchdog.md shows, and then run `quoratectl service remove {service}`"
        )))
    }
}
