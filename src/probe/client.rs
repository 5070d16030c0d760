//! The client that all probes of a node share.

use std::sync::Arc;

use rustls::RootCertStore;

use super::{connect::Resolver, tls::TlsClients};
use crate::{aws::dynamodb::DynamoDb, config::networks::Networks};

/// The resolver, the TLS configurations and the `DynamoDB` client of all probes.
#[derive(Debug)]
pub struct Client {
    pub(super) resolver: Resolver,
    pub(super) tls: TlsClients,
    pub(super) dynamodb: DynamoDb,
}

impl Client {
    /// A client that reaches these networks, trusts these authorities, and probes tables through `dynamodb`.
    pub fn new(networks: Networks, roots: RootCertStore, dynamodb: DynamoDb) -> Arc<Self> {
        Arc::new(Self {
            resolver: Resolver::new(networks),
            tls: TlsClients::new(roots),
            dynamodb,
        })
    }
}
