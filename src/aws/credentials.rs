//! Finds credentials for AWS, and keeps them fresh.
//!
//! A `credential_process`, STS or SSO may take seconds, while a call to a table has one. So credentials are loaded in a task of their
//! own, which outlives a caller that gives up, and are renewed while the old ones still work.

use std::error::Error;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use aws_config::Region;
use aws_config::default_provider::credentials::DefaultCredentialsChain;
use aws_config::environment::EnvironmentVariableRegionProvider;
use aws_config::meta::region::{ProvideRegion, RegionProviderChain};
use aws_config::profile::{ProfileFileCredentialsProvider, ProfileFileRegionProvider};
use aws_config::provider_config::ProviderConfig;
use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_credential_types::Credentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{ProvideCredentials, future};
use aws_sdk_sts::operation::assume_role::AssumeRoleError;
use aws_sdk_sts::operation::assume_role_with_web_identity::AssumeRoleWithWebIdentityError;
use aws_smithy_runtime_api::client::result::SdkError;
use aws_smithy_runtime_api::http::Response;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::{AwsError, HTTP, Keys, Settings, causes};
use quorate_rules::innermost;

/// How long a load may take in all, with every region of STS.
const LOAD_TIMEOUT: Duration = Duration::from_secs(20);
/// How long STS or SSO may take for one answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The least time between two loads.
const LOAD_PAUSE: Duration = Duration::from_secs(2);
/// Credentials are loaded again after this time at the latest, because a file or a program may have new ones.
const LONGEST_USE: Duration = Duration::from_mins(15);
/// Credentials that expire sooner than this may be refused by the time a request arrives.
const EXPIRY_MARGIN: Duration = Duration::from_secs(5);
/// Where STS is asked if no other known region answers. Every account can use these regions.
const LAST_RESORTS: [&str; 2] = ["us-east-1", "us-west-2"];
/// How the SDK's message begins when it found no credentials anywhere.
const EMPTY_CHAIN: &str = "no credentials found in chain";
/// The SDK names this feature when it meets a profile of `aws login`. It is off, because it brings a second library for cryptography.
const LOGIN_FEATURE: &str = "credentials-login";

/// Why there are no credentials to sign with.
#[derive(Debug, Clone, thiserror::Error)]
#[error("no credentials for AWS: {0}")]
pub(super) struct NoCredentials(String);

impl NoCredentials {
    fn expired() -> Self {
        Self("those that were found have expired".to_owned())
    }
}

/// The credentials that all clients of one [`Access`](super::Access) share.
#[derive(Debug, Clone)]
pub(super) struct CredentialCache {
    source: Arc<Mutex<Arc<Source>>>,
    /// The regions that clients were made for, in that order.
    regions: Arc<Mutex<Vec<String>>>,
}

/// Where credentials come from, and what came from there last.
#[derive(Debug)]
struct Source {
    settings: Settings,
    loaded: watch::Sender<Loaded>,
}

#[derive(Debug, Default)]
struct Loaded {
    credentials: Option<Credentials>,
    /// Why the last load failed.
    failure: Option<NoCredentials>,
    is_loading: bool,
    /// `None` before the first load.
    next_load: Option<Instant>,
}

impl CredentialCache {
    pub fn new(settings: Settings) -> Self {
        Self {
            source: Arc::new(Mutex::new(Source::new(settings))),
            regions: Arc::default(),
        }
    }

    /// Forgets the present credentials, and takes the next ones from these settings.
    pub fn replace(&self, settings: Settings) {
        *self.source.lock().unwrap_or_else(PoisonError::into_inner) = Source::new(settings);
    }

    /// Notes a region in which STS may be asked.
    pub fn add_region(&self, region: &str) {
        let mut regions = self.regions.lock().unwrap_or_else(PoisonError::into_inner);
        if !regions.iter().any(|known| known == region) {
            regions.push(region.to_owned());
        }
    }

    /// Answers at once while there are valid credentials. Otherwise it waits for the load.
    pub async fn get(&self) -> Result<Credentials, NoCredentials> {
        let source = self
            .source
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        if let Some(Keys { id, secret, token }) = &source.settings.keys {
            let token = token.as_ref().map(|token| token.expose().to_owned());
            return Ok(Credentials::new(
                id.expose(),
                secret.expose(),
                token,
                None,
                "quorate",
            ));
        }

        if source.loaded.send_if_modified(Loaded::begin_if_due) {
            let regions = self
                .regions
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .clone();
            tokio::spawn(source.clone().renew(regions));
        }
        let mut loaded = source.loaded.subscribe();
        let loaded = loaded
            .wait_for(|loaded| !loaded.is_loading || loaded.valid().is_some())
            .await;
        let loaded = loaded.expect("the source has the sender");
        loaded.valid().cloned().ok_or_else(|| {
            loaded
                .failure
                .clone()
                .unwrap_or_else(NoCredentials::expired)
        })
    }
}

impl ProvideCredentials for CredentialCache {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async {
            self.get().await.map_err(CredentialsError::provider_error)
        })
    }
}

impl Loaded {
    fn valid(&self) -> Option<&Credentials> {
        self.credentials
            .as_ref()
            .filter(|credentials| is_valid(credentials))
    }

    /// Whether the caller must load.
    fn begin_if_due(&mut self) -> bool {
        // The monotonic clock stands still while a machine sleeps, and the expiry comes all the same.
        let has_expired = self.failure.is_none() && self.valid().is_none();
        let is_due = !self.is_loading
            && (has_expired || self.next_load.is_none_or(|at| at <= Instant::now()));
        self.is_loading |= is_due;
        is_due
    }

    fn finish(&mut self, result: Result<Credentials, NoCredentials>) {
        self.is_loading = false;
        let result = result.and_then(|found| {
            if is_valid(&found) {
                Ok(found)
            } else {
                Err(NoCredentials::expired())
            }
        });
        let pause = match result {
            Ok(credentials) => {
                // Half of their life is left to outlast an outage of their source.
                let half = time_left(&credentials).map_or(LONGEST_USE, |left| left / 2);
                self.credentials = Some(credentials);
                self.failure = None;
                half.clamp(LOAD_PAUSE, LONGEST_USE)
            }
            Err(failure) => {
                // Callers notice nothing until the old credentials expire.
                if self.failure.is_none() && self.valid().is_some() {
                    tracing::warn!(
                        "the credentials for AWS stay in use, but cannot be renewed: {}",
                        failure.0
                    );
                }
                self.failure = Some(failure);
                LOAD_PAUSE
            }
        };
        self.next_load = Some(Instant::now() + pause);
    }
}

fn is_valid(credentials: &Credentials) -> bool {
    time_left(credentials).is_none_or(|left| left > EXPIRY_MARGIN)
}

/// `None` for credentials that do not expire.
fn time_left(credentials: &Credentials) -> Option<Duration> {
    credentials
        .expiry()
        .map(|expiry| expiry.duration_since(SystemTime::now()).unwrap_or_default())
}

impl Source {
    fn new(settings: Settings) -> Arc<Self> {
        Arc::new(Self {
            settings,
            loaded: watch::Sender::default(),
        })
    }

    async fn renew(self: Arc<Self>, used_regions: Vec<String>) {
        let too_slow = |_| {
            Err(NoCredentials(format!(
                "their source gave none within {} s",
                LOAD_TIMEOUT.as_secs()
            )))
        };
        let result = timeout(LOAD_TIMEOUT, Box::pin(self.load(used_regions)))
            .await
            .unwrap_or_else(too_slow);
        self.loaded.send_modify(|loaded| loaded.finish(result));
    }

    /// Asks the source. If that needs STS and its region is down, asks again with the next region.
    async fn load(&self, used_regions: Vec<String>) -> Result<Credentials, NoCredentials> {
        let preferred = self
            .settings
            .region
            .clone()
            .into_iter()
            .chain(self.configured_region().await);
        let mut outages = vec![];
        for region in sts_regions(preferred.chain(used_regions)) {
            match self.load_in(&region).await {
                Ok(credentials) => return Ok(credentials),
                Err(error) => match sts_outage(&error) {
                    Some(why) => outages.push(format!("{region}: {why}")),
                    None => return Err(explain(&error)),
                },
            }
        }
        Err(NoCredentials(format!(
            "STS does not answer ({})",
            outages.join("; ")
        )))
    }

    /// The region in the environment or in the profile. The SDK's own chain would also ask the network.
    async fn configured_region(&self) -> Option<String> {
        let mut profile = ProfileFileRegionProvider::builder();
        if let Some(name) = &self.settings.profile {
            profile = profile.profile_name(name);
        }
        let chain = RegionProviderChain::first_try(EnvironmentVariableRegionProvider::new())
            .or_else(profile.build());
        ProvideRegion::region(&chain)
            .await
            .map(|region| region.to_string())
    }

    async fn load_in(&self, region: &str) -> Result<Credentials, CredentialsError> {
        let region = Region::new(region.to_owned());
        let config = ProviderConfig::without_region()
            .with_region(Some(region.clone()))
            .with_http_client(HTTP.clone())
            .with_retry_config(RetryConfig::disabled())
            .with_timeout_config(
                TimeoutConfig::builder()
                    .operation_timeout(ANSWER_TIMEOUT)
                    .build(),
            );
        match &self.settings.profile {
            // The standard chain looks into the environment first, but a named profile must win.
            Some(profile) => {
                let provider = ProfileFileCredentialsProvider::builder()
                    .configure(&config)
                    .profile_name(profile);
                provider.build().provide_credentials().await
            }
            None => {
                let chain = DefaultCredentialsChain::builder()
                    .configure(config)
                    .region(region);
                chain.build().await.provide_credentials().await
            }
        }
    }
}

/// The regions in which STS is asked, one after the other. There are always two, unless they are in China or in `us-gov-…`.
fn sts_regions(known: impl Iterator<Item = String>) -> Vec<String> {
    let mut regions = Vec::new();
    for region in known {
        if !regions.contains(&region) {
            regions.push(region);
        }
    }
    // Their accounts do not exist in AWS's other regions.
    let is_apart = regions
        .iter()
        .any(|region| region.starts_with("cn-") || region.starts_with("us-gov-"));
    for region in LAST_RESORTS.map(str::to_owned) {
        if regions.len() < 2 && !is_apart && !regions.contains(&region) {
            regions.push(region);
        }
    }
    regions
}

/// What went wrong, if STS may do better in another region.
fn sts_outage(error: &CredentialsError) -> Option<AwsError> {
    let from_sts = |cause: &(dyn Error + 'static)| {
        let role = cause
            .downcast_ref::<SdkError<AssumeRoleError, Response>>()
            .map(AwsError::from_sdk);
        let web = cause
            .downcast_ref::<SdkError<AssumeRoleWithWebIdentityError, Response>>()
            .map(AwsError::from_sdk);
        role.or(web)
    };
    let error = causes(error).find_map(from_sts)?;
    (matches!(error, AwsError::Unavailable(_)) || error.is("RegionDisabledException"))
        .then_some(error)
}

fn explain(error: &CredentialsError) -> NoCredentials {
    let reason = innermost(error);
    // The SDK then explains every place where it looked, and nobody meant to use most of them.
    if matches!(error, CredentialsError::CredentialsNotLoaded(_)) && reason.starts_with(EMPTY_CHAIN)
    {
        let places = "none in the environment, in ~/.aws, or from an instance, container or web identity role";
        return NoCredentials(places.to_owned());
    }
    if reason.contains(LOGIN_FEATURE) {
        let way = "`credential_process = aws configure export-credentials --profile NAME --format process`";
        return NoCredentials(format!(
            "a profile of `aws login` works only through a second profile with {way}"
        ));
    }
    NoCredentials(reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sts_has_a_second_region() {
        for (known, expected) in [
            ("", "us-east-1 us-west-2"),
            ("eu-west-3 eu-west-3", "eu-west-3 us-east-1"),
            ("us-east-1", "us-east-1 us-west-2"),
            ("eu-west-3 eu-central-1 eu-west-3", "eu-west-3 eu-central-1"),
            ("cn-north-1", "cn-north-1"),
        ] {
            assert_eq!(
                sts_regions(known.split_whitespace().map(str::to_owned)).join(" "),
                expected
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn credentials_are_renewed_early_and_outlast_a_failed_renewal() {
        let expiry = SystemTime::now() + Duration::from_mins(10);
        let mut loaded = Loaded::default();
        assert!(loaded.begin_if_due());
        assert!(!loaded.begin_if_due(), "one load at a time");
        loaded.finish(Ok(Credentials::new(
            "id",
            "secret",
            None,
            Some(expiry),
            "test",
        )));

        tokio::time::advance(Duration::from_mins(4)).await;
        assert!(!loaded.begin_if_due());
        tokio::time::advance(Duration::from_mins(1)).await;
        assert!(loaded.begin_if_due(), "after half of their life");

        loaded.finish(Err(NoCredentials("STS does not answer".to_owned())));
        assert!(loaded.valid().is_some());
        assert!(!loaded.begin_if_due());
        tokio::time::advance(LOAD_PAUSE).await;
        assert!(loaded.begin_if_due());
    }
}
