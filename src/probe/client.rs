//! The client that all probes of a node share.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use futures::future::BoxFuture;
use rustls::RootCertStore;

use super::database::ActionCaller;
use super::resolver::Resolver;
use super::tls::TlsClients;
use crate::access::ProbeAccess;
use crate::networks::Networks;
use quorate_aws::dynamodb::DynamoDb;
use quorate_rules::{ActionAnswer, ActionCall, Probe};

/// The resolver, the credentials and the `DynamoDB` client of all probes.
#[derive(Debug)]
pub struct Client {
    pub(super) networks: Networks,
    pub(super) resolver: Arc<Resolver>,
    pub(super) dynamodb: DynamoDb,
    pub(super) actions: OnceLock<ActionCaller>,
    roots: Arc<RootCertStore>,
    keys: RwLock<Arc<Keys>>,
}

/// What a reload replaces.
#[derive(Debug)]
pub(super) struct Keys {
    pub access: ProbeAccess,
    pub tls: TlsClients,
}

impl Client {
    /// A client that reaches these networks, trusts these authorities unless a probe names others, and probes tables through `dynamodb`.
    pub fn new(networks: Networks, roots: RootCertStore, dynamodb: DynamoDb) -> Arc<Self> {
        let roots = Arc::new(roots);
        let keys = Keys {
            access: ProbeAccess::default(),
            tls: TlsClients::new(Arc::clone(&roots)),
        };
        Arc::new(Self {
            networks,
            resolver: Resolver::new(),
            dynamodb,
            actions: OnceLock::new(),
            roots,
            keys: RwLock::new(Arc::new(keys)),
        })
    }

    /// Replaces the secrets, authorities, client certificates and proxies. The system's store is read again too.
    pub fn set_access(&self, access: ProbeAccess) {
        let tls = TlsClients::new(Arc::clone(&self.roots));
        *self.keys.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(Keys { access, tls });
    }

    /// Lets it probe databases. Only the first `call` is kept, so it must follow reloads by itself.
    pub fn set_actions(
        &self,
        call: impl Fn(ActionCall) -> BoxFuture<'static, ActionAnswer> + Send + Sync + 'static,
    ) {
        self.actions.get_or_init(|| ActionCaller(Box::new(call)));
    }

    /// The names of these probes show whether the resolver works.
    pub fn set_controls<'a>(&self, controls: impl Iterator<Item = &'a Probe>) {
        // A proxy may resolve a name that this node cannot.
        let direct = controls.filter(|it| {
            it.check
                .access()
                .is_none_or(|access| access.proxy.is_none())
        });
        let hosts = direct.filter_map(|control| Some(control.check.target()?.host.clone()));
        self.resolver
            .witnesses
            .name(hosts.filter(|host| host.parse::<IpAddr>().is_err()));
    }

    pub(super) fn keys(&self) -> Arc<Keys> {
        Arc::clone(&self.keys.read().unwrap_or_else(PoisonError::into_inner))
    }
}
