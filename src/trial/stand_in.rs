//! Stands in for DNS in a trial: every record answers the first region, and nothing can be written.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use quorate_leader::Nameservers;
use quorate_providers::{
    ConditionalWrite, FenceReading, Grade, Provider, ProviderError, Providers, Reading, Receipt,
    Result,
};
use quorate_rules::{NameserverLine, Record, RrSet, Service};

/// One for each provider that the service names.
pub(super) fn providers(service: &Service) -> Providers {
    let provider: Arc<dyn Provider> = Arc::new(CalmRecords(service.clone()));
    let names = service.records.iter().map(|record| record.provider.clone());
    Providers::new(names.map(|name| (name, provider.clone())))
}

#[derive(Debug)]
struct CalmRecords(Service);

#[async_trait]
impl Provider for CalmRecords {
    fn grade(&self) -> Grade {
        Grade::A
    }

    fn longest_request(&self) -> Duration {
        Duration::ZERO
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        let active = if self.0.is_active_active() {
            usize::MAX
        } else {
            1
        };
        let regions = self.0.regions.iter().take(active);
        let values = regions.filter_map(|region| region.values.get(&record.rtype));
        Ok(Reading {
            rrset: Some(RrSet {
                ttl: record.ttl,
                values: values.flatten().cloned().collect(),
            }),
            fence: FenceReading::Absent,
        })
    }

    async fn write(&self, _: &ConditionalWrite) -> Result<Receipt> {
        Err(ProviderError::Permanent {
            message: "a trial writes nothing".to_owned(),
            hint: "set up a cluster with `quoratectl cluster create SITE=SSH`".to_owned(),
        })
    }
}

pub(super) struct NoNameservers;

#[async_trait]
impl Nameservers for NoNameservers {
    async fn ask(&self, _: &Record, _: &RrSet) -> Vec<NameserverLine> {
        vec![]
    }
}
