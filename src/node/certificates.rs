//! This node's certificates, which can be renewed without a restart.
//!
//! They are read again at SIGHUP and when a file changes.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use metrics::gauge;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};
use tracing::{error, info, warn};

use super::{RunError, http_port};
use quorate_base::tls::{Identity, PeerTls};
use quorate_config::{Config, HttpTls, TlsSection};
use quorate_providers::config::build;

/// How often the files are read.
pub(super) const READ_INTERVAL: Duration = Duration::from_secs(10);
/// How long a change of several files may take.
const CHANGE: Duration = Duration::from_secs(1);

/// How long before it expires a certificate should be renewed.
const SOON: Duration = Duration::from_hours(30 * 24);
/// How often the log repeats that it expires soon.
const WARNING_INTERVAL: Duration = Duration::from_hours(24);

/// When this certificate expires, if that is soon.
pub(super) fn expires_soon(tls: &PeerTls) -> Option<SystemTime> {
    Some(tls.expires()).filter(|expires| *expires < SystemTime::now() + SOON)
}

pub(super) fn seconds_since_1970(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}

/// Publishes in the metrics when the certificate expires, and logs it if that is soon.
#[expect(clippy::cast_precision_loss, reason = "seconds stay far below 2^53")]
fn show_expiry(tls: &PeerTls, warned: &mut Option<Instant>) {
    gauge!("quorate_certificate_expires_timestamp_seconds")
        .set(seconds_since_1970(tls.expires()) as f64);
    let is_due = warned.is_none_or(|at| at.elapsed() > WARNING_INTERVAL);
    if let Some(expires) = expires_soon(tls).filter(|_| is_due) {
        let expires = humantime::format_rfc3339_seconds(expires);
        warn!(%expires, "this node's certificate expires soon: renew it with `quoratectl cluster apply`");
        *warned = Some(Instant::now());
    }
}

/// Where this node's certificates are, and whose they must be.
pub(super) struct CertificateSource {
    files: TlsSection,
    owner: Identity,
}

impl CertificateSource {
    pub(super) fn new(config: &Config) -> Self {
        let owner = Identity::Node {
            cluster: config.node.cluster.clone(),
            id: config.node.id,
        };
        Self {
            files: config.tls.clone(),
            owner,
        }
    }

    pub(super) fn load(&self) -> Result<PeerTls, RunError> {
        let tls = PeerTls::load(&self.files.ca, &self.files.certificate, &self.files.key)?;
        if *tls.identity() == self.owner {
            return Ok(tls);
        }
        let (path, found) = (
            self.files.certificate.clone(),
            Box::new(tls.identity().clone()),
        );
        Err(RunError::OtherCertificate {
            path,
            found,
            wanted: Box::new(self.owner.clone()),
        })
    }

    /// Reads the files. If they have changed, peers must accept the new certificate.
    fn load_changed(&self, current: &watch::Sender<PeerTls>) -> Result<Option<PeerTls>, RunError> {
        let tls = self.load()?;
        if tls.is_same(&current.borrow()) {
            return Ok(None);
        }
        tls.verify()?;
        Ok(Some(tls))
    }
}

/// Checks the settings of the providers and the certificate, without any connection. The node's own certificate may be
/// missing, because it is often issued last.
///
/// # Errors
/// The problem that would keep the node from starting.
pub fn check(config: &Config) -> Result<(), RunError> {
    build(&config.providers, vec![]).map_err(RunError::Providers)?;
    // A file in a closed directory must not pass as one that is not issued yet.
    let may_exist = |file: &std::path::Path| file.try_exists().unwrap_or(true);
    if may_exist(&config.tls.certificate) {
        CertificateSource::new(config).load()?;
    }
    let is_own = |tls: &HttpTls| tls.certificate == config.tls.certificate;
    if may_exist(&config.tls.certificate) || !config.http_access.tls.as_ref().is_some_and(is_own) {
        http_port::load_certificate(&config.http_access)?;
    }
    Ok(())
}

/// Publishes new certificates until dropped. Invalid ones are logged, and the current ones stay.
pub(super) async fn renew(
    source: CertificateSource,
    current: watch::Sender<PeerTls>,
    reload: Arc<Notify>,
) {
    let (mut problem, mut warned) = (None, None);
    loop {
        show_expiry(&current.borrow(), &mut warned);
        let requested = tokio::select! {
            () = reload.notified() => true,
            () = sleep(READ_INTERVAL) => false,
        };
        let mut changed = source.load_changed(&current);
        if changed.is_err() {
            sleep(CHANGE).await;
            changed = source.load_changed(&current);
        }
        match changed {
            Ok(Some(new)) => {
                let expires = humantime::format_rfc3339_seconds(new.expires());
                info!(reload = requested, %expires, "new certificates are in use");
                current.send_replace(new);
                warned = None;
            }
            Ok(None) if requested => info!(reload = requested, "the certificates have not changed"),
            Ok(None) => {}
            Err(why) => {
                let why = why.to_string();
                if requested || problem.as_ref() != Some(&why) {
                    error!(
                        reload = requested,
                        "the new certificates are invalid, so the current ones stay in use: {why}"
                    );
                }
                problem = Some(why);
                continue;
            }
        }
        problem = None;
    }
}
