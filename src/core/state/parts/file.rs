//! The service file in force. It is only ever replaced as a whole.

use crate::model::names::EndpointId;
use crate::model::service::{Policy, Service};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AppliedFile {
    pub(super) config: Service,
    pub(super) source: String,
    /// The index at which it was applied.
    pub(super) revision: u64,
    /// By region and probe.
    pub(super) endpoints: Vec<Vec<EndpointId>>,
}

impl AppliedFile {
    /// It has no endpoints until it is accepted.
    pub fn new(config: &Service, source: &str, revision: u64) -> Self {
        Self {
            config: config.clone(),
            source: source.to_owned(),
            revision,
            endpoints: vec![],
        }
    }

    pub fn accept(&mut self, endpoints: Vec<Vec<EndpointId>>) {
        self.endpoints = endpoints;
    }

    /// For replays.
    pub fn suppose_policy(&mut self, policy: Policy) {
        self.config.policy = policy;
    }

    pub fn config(&self) -> &Service {
        &self.config
    }

    pub fn source(&self) -> &str {
        &self.source
    }

    pub fn revision(&self) -> u64 {
        self.revision
    }

    pub fn endpoints(&self) -> &[Vec<EndpointId>] {
        &self.endpoints
    }
}
