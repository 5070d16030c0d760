//! At SIGHUP the node reads its file again, and every secret in use and every action is replaced. Other changes need a restart.
//!
//! | secret | who takes it |
//! |---|---|
//! | providers, `[dynamodb]`, probes, channels | this file |
//! | the HTTP port's tokens, password and certificate | `http_port.rs` |
//! | actions, also added and removed ones | `actions.rs` |
//! | the node's certificate | `certificates.rs` |

use std::path::PathBuf;
use std::sync::Arc;

use tokio::signal::unix::Signal;
use tokio::sync::{Notify, watch};
use tracing::{error, info, warn};

use quorate_aws as aws;
use quorate_config::{self as config, Config};
use quorate_notify::Channel;
use quorate_probe as probe;
use quorate_providers::Providers;

/// The configuration as it was read at the last SIGHUP.
pub type Reloads = watch::Receiver<Option<Arc<Config>>>;

/// Waits for the next valid configuration.
pub(super) async fn next_reload(reloads: &mut Reloads) -> Arc<Config> {
    while reloads.changed().await.is_ok() {
        if let Some(config) = reloads.borrow_and_update().clone() {
            return config;
        }
    }
    std::future::pending().await
}

/// At each SIGHUP, asks for the certificates to be read, replaces the providers, and publishes the configuration.
pub(super) async fn read_on_hangup(
    mut hangups: Signal,
    file: PathBuf,
    providers: Providers,
    read_certificates: Arc<Notify>,
    reloads: watch::Sender<Option<Arc<Config>>>,
) {
    while hangups.recv().await.is_some() {
        read_certificates.notify_one();
        match config::load(&file) {
            Ok((config, _)) => {
                replace_providers(&providers, &config);
                reloads.send_replace(Some(Arc::new(config)));
            }
            Err(why) => {
                error!("the configuration is invalid, so the current one stays in use:\n{why}")
            }
        }
    }
}

fn replace_providers(providers: &Providers, config: &Config) {
    match providers.replace(&config.providers) {
        Ok(unmatched) => {
            info!(
                "the providers use the credentials that were read again; other changes take effect after a restart"
            );
            for provider in unmatched {
                warn!(%provider, "a provider was added or removed: restart the node");
            }
        }
        Err(errors) => {
            for why in errors {
                error!("the current credentials of all providers stay in use: {why}");
            }
        }
    }
}

/// Gives the tables, the probes and the channels the secrets of each reload.
pub(super) async fn replace_secrets(
    mut reloads: Reloads,
    tables: aws::Access,
    probes: Arc<probe::Client>,
    channels: Arc<Vec<Channel>>,
) {
    loop {
        let config = next_reload(&mut reloads).await;
        tables.replace_credentials(config.dynamodb.aws.clone());
        probes.set_access(config.probe_access.clone());

        let is_same =
            |old: &Channel, new: &Channel| old.name == new.name && old.kind() == new.kind();
        for old in channels.iter() {
            match config.channels.iter().find(|new| is_same(old, new)) {
                Some(new) => old.replace(new),
                None => warn!(
                    channel = old.name,
                    "a channel was removed or has another type: restart the node"
                ),
            }
        }
        for new in config
            .channels
            .iter()
            .filter(|new| channels.iter().all(|old| old.name != new.name))
        {
            warn!(channel = new.name, "a channel was added: restart the node");
        }
        info!("probes, tables, channels and the HTTP port use the secrets that were read again");
        info!("the actions are those of the file that was read again");
    }
}
