//! The node's HTTP port: its routes, and the certificate, tokens and password that protect them, which can change while it runs.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use super::certificates::READ_INTERVAL;
use super::reload::{Reloads, next_reload};
use super::{Node, RunError};
use quorate_api::http::{self, Routes, Security};
use quorate_api::metrics::{self, Counters, NodeAnswers};
use quorate_api::tokens::Tokens;
use quorate_api::{activity, page};
use quorate_base::runtime::Listener;
use quorate_base::tls;
use quorate_config::{HttpAccess, HttpTls};

/// A port that is bound, and does not answer yet.
pub(super) struct HttpPort {
    listener: Listener,
    counters: Counters,
    protection: Protection,
}

/// What the server and the page check requests against.
struct Protection {
    address: SocketAddr,
    access: HttpAccess,
    security: watch::Sender<Security>,
    page: watch::Sender<page::Access>,
}

impl HttpPort {
    /// Also installs the recorder of metrics, so call it before any counter is used.
    pub async fn bind(address: SocketAddr, access: HttpAccess) -> Result<Self, RunError> {
        let security = Security {
            tls: load_certificate(&access)?,
            tokens: Tokens::new(&access.tokens),
            is_exposed: !address.ip().to_canonical().is_loopback(),
        };
        let listener = Listener::bind(address)
            .await
            .map_err(|error| RunError::Listen { address, error })?;
        let counters = metrics::install();
        let protection = Protection {
            address,
            access,
            security: watch::Sender::new(security),
            page: watch::Sender::new(page::Access::Unencrypted),
        };
        protection.protect_page();
        Ok(Self {
            listener,
            counters,
            protection,
        })
    }

    /// Answers on at most `limit` connections until `stop`.
    pub async fn serve(
        self,
        node: Arc<Node>,
        limit: usize,
        reloads: Reloads,
        stop: CancellationToken,
    ) {
        let Self {
            listener,
            counters,
            protection,
        } = self;
        let routes = Routes {
            answers: Arc::new(NodeAnswers::new(node.clone(), counters)),
            page: page::routes(node.clone(), protection.page.subscribe()),
            for_programs: activity::router(node.clone())
                .merge(quorate_api::forwarding::router(node)),
        };
        tokio::select! {
            () = http::serve(listener, limit, routes, protection.security.subscribe(), stop) => {}
            () = protection.keep_current(reloads) => {}
        }
    }
}

impl Protection {
    /// Takes new secrets at each reload, and a new certificate also when its files change.
    async fn keep_current(mut self, mut reloads: Reloads) {
        let mut problem = None;
        loop {
            tokio::select! {
                config = next_reload(&mut reloads) => {
                    self.access = config.http_access.clone();
                    if let Some(why) = self.access.why_routes_are_closed(Some(self.address)) {
                        warn!("{why}");
                    }
                    self.security.send_modify(|security| security.tokens = Tokens::new(&self.access.tokens));
                    problem = None;
                }
                () = sleep(READ_INTERVAL), if self.access.tls.is_some() => {}
            }
            match load_certificate(&self.access) {
                Ok(tls) => {
                    self.security.send_modify(|security| security.tls = tls);
                    problem = None;
                }
                Err(why) => {
                    let why = why.to_string();
                    if problem.as_ref() != Some(&why) {
                        error!("the HTTP port stays as it is: {why}");
                    }
                    problem = Some(why);
                }
            }
            self.protect_page();
        }
    }

    /// Depends on the certificate that is in use, because the one of the settings may fail to load.
    fn protect_page(&self) {
        let has_tls = self.security.borrow().tls.is_some();
        let password = self.access.password.as_ref();
        let access = page::Access::new(self.address.ip(), password, has_tls);
        self.page.send_replace(access);
    }
}

/// The settings of TLS, if the port has it.
pub(super) fn load_certificate(
    access: &HttpAccess,
) -> Result<Option<Arc<rustls::ServerConfig>>, RunError> {
    let load = |HttpTls { certificate, key }: &HttpTls| tls::https_server(certificate, key);
    access
        .tls
        .as_ref()
        .map(load)
        .transpose()
        .map_err(RunError::HttpTls)
}
