//! Has the leader list the names of a zone, so that `service init` can find those that share an address.

use super::caller::{Caller, Permission};
use super::context::Operations;
use super::error::OperationError;
use crate::cluster::ClusterError;
use quorate_providers::ZoneListing;
use quorate_rules::{DomainName, ProviderName};

impl Operations {
    /// Changes nothing. Only the leader knows how many calls the provider's account has left.
    pub async fn list_zone(
        &self,
        caller: &Caller,
        provider: ProviderName,
        zone: DomainName,
    ) -> Result<ZoneListing, OperationError> {
        caller.authorise(Permission::ChangeServices)?;
        self.cluster.redirect_to_leader()?;
        let Some(inspector) = self.cluster.provider(&provider) else {
            return Err(OperationError::UnknownProvider {
                message: format!("the leader has no provider `{provider}`"),
                records: vec![],
            });
        };
        let listing = inspector.list_zone(&zone).await;
        Ok(listing.map_err(|error| ClusterError::Forbidden {
            reason: "NO_LISTING",
            description: error.to_string(),
        })?)
    }
}
