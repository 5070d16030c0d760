//! The providers of a node, by name. Their credentials can change while the node runs, and their calls are measured.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use metrics::histogram;
use tokio::time::Instant;

use super::budget::{Budgets, Schedule};
use super::config::{BuildError, ProviderConfig, build_providers};
use super::{ConditionalWrite, Provider, ProviderError, Reading, Receipt, Result, for_service};
use quorate_rules::{ProviderName, Record, ServiceName};

/// The providers that a node is configured for. Clones see the same ones.
#[derive(Debug, Clone)]
pub struct Providers {
    by_name: Arc<BTreeMap<ProviderName, RwLock<Configured>>>,
    budgets: Budgets,
}

impl Providers {
    /// Providers that were built without a node's file.
    pub fn new(providers: impl IntoIterator<Item = (ProviderName, Arc<dyn Provider>)>) -> Self {
        Self::with_budgets(providers, Budgets::default())
    }

    pub(super) fn with_budgets(
        providers: impl IntoIterator<Item = (ProviderName, Arc<dyn Provider>)>,
        budgets: Budgets,
    ) -> Self {
        let replaceable = |(name, provider): (ProviderName, _)| {
            let configured = Configured {
                name: name.clone(),
                provider,
                check_every: Schedule::CHECK_EVERY,
                reloads: 0,
            };
            (name, RwLock::new(configured))
        };
        Self {
            by_name: Arc::new(providers.into_iter().map(replaceable).collect()),
            budgets,
        }
    }

    /// The provider with the credentials of this moment. Get it again for each piece of work.
    pub fn get(&self, name: &ProviderName) -> Option<Configured> {
        let current = self.by_name.get(name)?.read();
        Some(current.unwrap_or_else(PoisonError::into_inner).clone())
    }

    /// Sets the time in which a node checks each record of a provider.
    pub fn set_check_every(&self, name: &ProviderName, period: Duration) {
        if let Some(current) = self.by_name.get(name) {
            let mut current = current.write().unwrap_or_else(PoisonError::into_inner);
            current.check_every = period;
        }
    }

    pub fn names(&self) -> impl Iterator<Item = &ProviderName> {
        self.by_name.keys()
    }

    /// Builds every provider again, or none. Returns the names that were added or removed, which needs a restart.
    pub fn replace(
        &self,
        configs: &BTreeMap<ProviderName, ProviderConfig>,
    ) -> Result<Vec<ProviderName>, Vec<BuildError>> {
        let mut unmatched = vec![];
        for (name, provider) in build_providers(configs, &self.budgets)? {
            match self.by_name.get(&name) {
                Some(current) => {
                    let mut current = current.write().unwrap_or_else(PoisonError::into_inner);
                    current.provider = provider;
                    current.check_every = configs[&name].check_every;
                    current.reloads += 1;
                }
                None => unmatched.push(name),
            }
        }
        unmatched.extend(
            self.names()
                .filter(|name| !configs.contains_key(*name))
                .cloned(),
        );
        Ok(unmatched)
    }
}

/// A provider with its name. It measures reads and writes, and is the provider itself in everything else.
#[derive(Debug, Clone)]
pub struct Configured {
    name: ProviderName,
    provider: Arc<dyn Provider>,
    check_every: Duration,
    reloads: u64,
}

impl Configured {
    pub(super) fn name(&self) -> &ProviderName {
        &self.name
    }

    /// The time in which a node checks each record.
    pub(super) fn check_every(&self) -> Duration {
        self.check_every
    }

    /// How often it was built again, perhaps with other credentials.
    pub fn reloads(&self) -> u64 {
        self.reloads
    }

    /// As [`for_service`].
    #[must_use]
    pub fn for_service(&self, service: &ServiceName) -> Self {
        Self {
            provider: for_service(&self.provider, service),
            ..self.clone()
        }
    }

    /// As [`Provider::read`].
    pub async fn read(&self, record: &Record) -> Result<Reading> {
        self.measure("read", self.provider.read(record)).await
    }

    /// As [`Provider::write`].
    pub async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        self.measure("write", self.provider.write(change)).await
    }

    async fn measure<T>(
        &self,
        call: &'static str,
        answer: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let began = Instant::now();
        let answer = answer.await;
        let result = answer.as_ref().map_or_else(ProviderError::word, |_| "done");
        let labels = [
            ("provider", self.name.to_string()),
            ("call", call.to_owned()),
            ("result", result.to_owned()),
        ];
        histogram!("quorate_provider_call_seconds", &labels).record(began.elapsed());
        answer
    }
}

impl Deref for Configured {
    type Target = Arc<dyn Provider>;

    fn deref(&self) -> &Self::Target {
        &self.provider
    }
}
