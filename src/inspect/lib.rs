//! What a node finds out without changing anything: credentials, rights, records, nameservers, fresh probes.
//!
//! Every node inspects from its own site with its own credentials. The node that was asked combines the answers ([`drill`]).
//! An inspection cannot write: it has [`Inspectors`] instead of providers, and proposes nothing to the log.

pub mod actions;
pub mod allowance;
mod api_region;
mod bursts;
pub mod drill;
mod drill_setup;
mod drill_steps;
mod fresh_probe;
pub mod public_port;
mod record;
mod tables;
mod watched_dns;
pub mod write_check;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};

use self::allowance::{NO_CALLS_LEFT, Tally};
pub use self::bursts::Bursts;
pub use self::fresh_probe::ProbeResult;
pub use self::tables::TABLE as TABLE_SUBJECT;
use quorate_aws::dynamodb::Tables;
use quorate_leader::Nameservers;
use quorate_leader::plan::fence_conflict;
use quorate_notify::Channel;
use quorate_probe as probe;
use quorate_providers::budget::Limit;
use quorate_providers::inspect::{Inspector, Inspectors, subject};
use quorate_providers::{FenceReading, Finding, Grade, Grant, Reading};
use quorate_rules::{
    ActionName, ClusterId, Epoch, FencingToken, NameserverLine, NodeId, Probe, ProviderName,
    Record, Region, RegionName, RrSet, RuleOutcome, ServiceName, ServiceState, SetupFinding, Site,
    Table,
};
use quorate_telling::ClusterState;

/// How long the inspection of one record may take.
const RECORD_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the nameservers may take.
const NAMESERVERS_TIMEOUT: Duration = Duration::from_secs(4);
/// How long they may take to show a wildcard. A preview asks them after the nodes, and `quoratectl` waits 10 s for both.
const WILDCARD_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long the read of one record may take.
const READ_TIMEOUT: Duration = Duration::from_secs(6);
/// As [`INSPECTION_TIMEOUT`], for new records and probes: `quoratectl` waits 10 s.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(8);
/// How long before the end of an inspection its probes give up, so that the other findings still arrive.
const PROBE_MARGIN: Duration = Duration::from_secs(2);
/// How many records of one provider are inspected at least. Further ones follow while there is time.
const LEAST_RECORDS: usize = 64;
/// How many records the providers share, so that the findings fit in one message.
const RECORDS_LIMIT: usize = 1_024;
/// What to do about a record that was not inspected.
const ONE_AT_A_TIME: &str =
    "check one service at a time: `quoratectl provider check --service NAME`";
const ASK_LATER: &str =
    "ask again later; if it stays, set a higher `call_limit` or spread the services over accounts";
/// How long one node's inspection may take, with the call to it. What takes longer is reported as unknown.
pub const INSPECTION_TIMEOUT: Duration = Duration::from_secs(40);

#[expect(
    clippy::struct_excessive_bools,
    reason = "each asks for something of its own"
)]
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InspectionRequest {
    /// This service only.
    pub service: Option<ServiceName>,
    /// This provider only.
    pub provider: Option<ProviderName>,
    /// A record that no service has yet, in place of the services' records.
    pub record: Option<Record>,
    /// Whether to ask the providers. Otherwise they are only listed.
    pub ask: bool,
    /// Rehearse a switch to this region.
    pub candidate: Option<RegionName>,
    /// Whether to ask the nameservers.
    pub nameservers: bool,
    /// Records of a service file that is not applied yet, to be read once.
    pub new_records: Vec<Record>,
    /// Whether only the node that was asked reads them.
    #[serde(skip)]
    pub is_read_by_one: bool,
    /// Whether that service is only observed, so that nobody needs the right to write its records.
    #[serde(default)]
    pub observe_only: bool,
    /// Its new probes by region, to be run once.
    pub new_probes: Vec<(RegionName, Probe)>,
    /// The names of all its regions.
    #[serde(default)]
    pub new_regions: Vec<RegionName>,
    /// Tables to inspect, in place of the services' tables.
    #[serde(default)]
    pub tables: Vec<Table>,
    /// Whether to send a test message on each channel to people.
    #[serde(default)]
    pub test_channels: bool,
    /// How often the node may call the providers that have a limit.
    #[serde(default)]
    pub allowances: BTreeMap<ProviderName, Limit>,
    /// Whether the new records are only read, to save calls.
    #[serde(default)]
    pub skips_rights: bool,
    /// The actions that a service file names, to be looked up in the node's file.
    #[serde(default)]
    pub new_actions: BTreeSet<ActionName>,
}

impl InspectionRequest {
    /// Whether it is about a service file that is not applied yet.
    pub fn is_preview(&self) -> bool {
        !self.new_records.is_empty()
            || !self.new_probes.is_empty()
            || !self.tables.is_empty()
            || !self.new_actions.is_empty()
    }

    /// How long one node may take.
    pub fn time_limit(&self) -> Duration {
        if self.is_preview() {
            PREVIEW_TIMEOUT
        } else {
            INSPECTION_TIMEOUT
        }
    }
}

/// What one node found.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFindings {
    /// Every provider that is configured here or that a service names.
    pub providers: Vec<ProviderFindings>,
    /// One fresh probe of each endpoint of the candidate, or each of the new probes.
    pub probes: Vec<ProbeResult>,
    /// The new records, or why each could not be read.
    pub new_records: Vec<Result<NewRecord, String>>,
    /// What the nameservers answer now.
    pub nameservers: Vec<NameserverLine>,
    /// The `DynamoDB` tables of the regions.
    #[serde(default)]
    pub tables: Vec<RecordFindings>,
    /// Those of them that are strongly consistent across regions.
    #[serde(default)]
    pub strong_tables: BTreeSet<Table>,
    /// The least rights that the tables need.
    #[serde(default)]
    pub table_policy: Vec<Grant>,
    /// The tested channels.
    #[serde(default)]
    pub channels: Vec<ChannelResult>,
    /// Where the node listens for the health checks of providers.
    #[serde(default)]
    pub public_port: Option<std::net::SocketAddr>,
    /// The calls that the inspection has made, for the leader's budget.
    #[serde(default)]
    pub calls: BTreeMap<ProviderName, u32>,
    /// The new actions that the node's file does not define.
    #[serde(default)]
    pub missing_actions: BTreeSet<ActionName>,
    /// The checks of the gates and steps of a switch to the candidate.
    #[serde(default)]
    pub action_checks: Vec<actions::ActionResult>,
    /// What the checks of the set-up have found, in a drill.
    #[serde(default)]
    pub setup: Option<Vec<SetupFinding>>,
}

/// Whether a channel took a test message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelResult {
    /// Its name in the configuration.
    pub name: String,
    pub kind: String,
    /// Why the test message failed; `None` if it was delivered.
    pub failure: Option<String>,
    /// The patterns of its services. Empty: all.
    #[serde(default)]
    pub services: Vec<String>,
}

/// What one node found about a provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderFindings {
    pub name: ProviderName,
    /// What it is like; `None` if it is not configured on this node.
    pub access: Option<ProviderTraits>,
    /// The services that have records there.
    pub services: BTreeSet<ServiceName>,
    /// The inspected records.
    pub records: Vec<RecordFindings>,
    /// The least rights that the credentials need.
    pub policy: Vec<Grant>,
    /// Use and limit of its calls. Only the leader knows them.
    #[serde(default)]
    pub budget: Option<Finding>,
    /// What the regular checks of all nodes cost. Only the leader says it.
    #[serde(default)]
    pub check_cost: Option<Finding>,
}

/// What a provider is like.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderTraits {
    /// The `type` in the configuration.
    pub kind: String,
    /// How strongly it refuses a stale write.
    pub grade: Grade,
    /// How long after it was sent a write can still take effect.
    pub longest_request: Duration,
    /// The least TTL that it publishes, in seconds.
    pub least_ttl: u32,
}

/// What one node found about a record or a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordFindings {
    /// The service that has it.
    pub service: Option<ServiceName>,
    /// The record or table, in words.
    pub record: String,
    pub findings: Vec<Finding>,
}

/// A record that no service has yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRecord {
    /// What it answers; `None` if it does not exist.
    pub answer: Option<RrSet>,
    /// Where its fence is, if it has one.
    #[serde(default)]
    pub fence: Option<String>,
    /// The epoch in the fence, if it names a cluster of this name.
    #[serde(default)]
    pub epoch: Option<Epoch>,
    /// Why this cluster must not write it.
    pub conflict: Option<String>,
    /// Why this node may not write it.
    pub refusal: Option<String>,
    /// Whether the right to write it was not checked, to save calls.
    #[serde(default)]
    pub has_unchecked_rights: bool,
}

/// A node's answer to an inspection request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeAnswer {
    pub node: NodeId,
    pub site: Site,
    /// Whether it can become leader.
    pub voter: bool,
    /// What it found, or why it did not answer.
    pub found: Result<NodeFindings, String>,
    pub took: Duration,
}

/// What an inspection works with.
#[derive(Clone)]
pub struct InspectContext {
    pub node: NodeId,
    /// The cluster, as fences name it.
    pub cluster: ClusterId,
    /// The providers, without a way to write.
    pub providers: Inspectors,
    pub nameservers: Arc<dyn Nameservers>,
    pub prober: Arc<probe::Client>,
    /// Reads tables.
    pub tables: Arc<dyn Tables>,
    /// The channels to people.
    pub channels: Arc<Vec<Channel>>,
    pub bursts: Bursts,
}

/// A copy of the services that an inspection is about.
#[derive(Debug, Default)]
pub struct InspectedServices {
    all: Vec<ServiceState>,
    /// As [`ClusterState::resolver_seconds`].
    resolver_seconds: BTreeMap<ServiceName, u32>,
}

impl InspectedServices {
    #[must_use]
    pub fn of(state: &ClusterState, request: &InspectionRequest) -> Self {
        let requested: Vec<_> = match &request.service {
            Some(name) => state.services().get(name).into_iter().collect(),
            None => state.services().values().collect(),
        };
        let requested = requested.into_iter();
        let seconds = |service: &ServiceState| {
            (
                service.config().name.clone(),
                state.resolver_seconds(service),
            )
        };
        Self {
            resolver_seconds: requested.clone().map(seconds).collect(),
            // Their history is of no use here, and may be large.
            all: requested.map(ServiceState::without_history).collect(),
        }
    }

    /// For how long resolvers may keep answers of the service, if that is longer than any TTL in its file. Else 0.
    fn earlier_ttl(&self, service: &ServiceState) -> u32 {
        let file = service.config();
        let seconds = self.resolver_seconds.get(&file.name).copied();
        seconds
            .filter(|seconds| file.records.iter().all(|record| record.ttl < *seconds))
            .unwrap_or_default()
    }

    fn records(&self) -> impl Iterator<Item = (&ServiceState, &Record)> {
        self.all.iter().flat_map(|service| {
            service
                .config()
                .records
                .iter()
                .map(move |record| (service, record))
        })
    }

    fn regions(&self) -> impl Iterator<Item = &Region> {
        self.all
            .iter()
            .flat_map(|service| &service.config().regions)
    }
}

impl InspectContext {
    /// Makes the inspection. What does not end in time is reported as unknown.
    pub async fn inspect(
        &self,
        services: InspectedServices,
        request: &InspectionRequest,
    ) -> NodeFindings {
        let mut tables: BTreeSet<&Table> = request.tables.iter().collect();
        if tables.is_empty() && request.ask && request.provider.is_none() {
            tables.extend(
                services
                    .regions()
                    .filter_map(|region| region.dynamodb.as_ref()),
            );
        }
        let tally = Tally::begin(&self.providers);
        let time_limit = request.time_limit().saturating_sub(PROBE_MARGIN);
        let (providers, probes, new_records, nameservers, (tables, strong_tables), channels) = tokio::join!(
            self.inspect_providers(&services, request),
            self.probe(&services, request),
            join_all(
                request
                    .new_records
                    .iter()
                    .map(|record| self.read_new_record(record, request))
            ),
            self.ask_nameservers(&services, request),
            tables::inspect(self.tables.as_ref(), &self.cluster, tables, time_limit),
            self.test_channels(request),
        );
        let table_policy = tables::policy(&self.cluster, &services);
        NodeFindings {
            providers,
            probes,
            new_records,
            nameservers,
            tables,
            strong_tables,
            table_policy,
            channels,
            calls: tally.calls(),
            ..NodeFindings::default()
        }
    }

    async fn test_channels(&self, request: &InspectionRequest) -> Vec<ChannelResult> {
        let channels = self.channels.iter().filter(|_| request.test_channels);
        join_all(channels.map(async |channel| {
            let tested = channel.test(&self.cluster, self.node).await;
            let failure = tested.err().map(|why| why.to_string());
            ChannelResult {
                name: channel.name.clone(),
                kind: channel.kind().to_owned(),
                failure,
                services: channel.service_patterns(),
            }
        }))
        .await
    }

    async fn inspect_providers(
        &self,
        services: &InspectedServices,
        request: &InspectionRequest,
    ) -> Vec<ProviderFindings> {
        let mut names: BTreeSet<&ProviderName> = services
            .records()
            .map(|(_, record)| &record.provider)
            .collect();
        names.extend(request.record.iter().map(|record| &record.provider));
        if request.service.is_none() {
            names.extend(self.providers.names());
        }
        names.retain(|name| request.provider.as_ref().is_none_or(|only| only == *name));
        let share = RECORDS_LIMIT / names.len().max(1);
        join_all(
            names
                .into_iter()
                .map(|name| self.inspect_provider(name, services, request, share)),
        )
        .await
    }

    async fn inspect_provider(
        &self,
        name: &ProviderName,
        services: &InspectedServices,
        request: &InspectionRequest,
        records_limit: usize,
    ) -> ProviderFindings {
        let mut records: Vec<(Option<&ServiceState>, &Record)> = match &request.record {
            Some(record) => vec![(None, record)],
            None => services
                .records()
                .map(|(service, record)| (Some(service), record))
                .collect(),
        };
        records.retain(|(_, record)| record.provider == *name);
        let mut found = ProviderFindings {
            name: name.clone(),
            access: None,
            services: records
                .iter()
                .filter_map(|(service, _)| Some((*service)?.config().name.clone()))
                .collect(),
            records: vec![],
            policy: vec![],
            budget: None,
            check_cost: None,
        };
        let Some(inspector) = self.providers.get(name) else {
            let findings = records.iter().map(|(service, record)| {
                record_findings(*service, record, vec![self.missing_provider(name)])
            });
            found.records = findings.collect();
            return found;
        };
        if request.ask {
            // One after the other: providers limit how often they are asked.
            let tally = Tally::begin(&self.providers);
            let allowance = request.allowances.get(name);
            let within = request.time_limit().saturating_sub(RECORD_TIMEOUT);
            let last_start = Instant::now() + within;
            for (i, (service, record)) in records.iter().enumerate() {
                let has_room = i < records_limit && Instant::now() < last_start;
                let findings = if i >= LEAST_RECORDS && !has_room {
                    let why = "not asked: there are too many records for one check";
                    vec![Finding::unknown(subject::RECORD, why, ONE_AT_A_TIME)]
                } else if tally
                    .wait_for_room(inspector.budget(), allowance, within)
                    .await
                {
                    let earlier_ttl = service.map_or(0, |service| services.earlier_ttl(service));
                    self.inspect_record(
                        &inspector,
                        *service,
                        record,
                        request.candidate.as_ref(),
                        earlier_ttl,
                    )
                    .await
                } else {
                    let hint = if request.service.is_some() {
                        ASK_LATER
                    } else {
                        ONE_AT_A_TIME
                    };
                    vec![Finding::unknown(subject::RECORD, NO_CALLS_LEFT, hint)]
                };
                found
                    .records
                    .push(record_findings(*service, record, findings));
            }
        }
        found.access = Some(ProviderTraits {
            kind: inspector.kind().to_owned(),
            grade: inspector.grade(),
            longest_request: inspector.longest_request(),
            least_ttl: inspector
                .normalize(&RrSet {
                    ttl: 1,
                    values: BTreeSet::new(),
                })
                .ttl,
        });
        found.policy = inspector.policy(
            &records
                .iter()
                .map(|(_, record)| (*record).clone())
                .collect::<Vec<_>>(),
        );
        found
    }

    async fn inspect_record(
        &self,
        inspector: &Inspector,
        service: Option<&ServiceState>,
        record: &Record,
        candidate: Option<&RegionName>,
        earlier_ttl: u32,
    ) -> Vec<Finding> {
        let inspector = match service {
            Some(service) => inspector.for_service(&service.config().name),
            None => inspector.clone(),
        };
        let inspection = record::inspect(
            &inspector,
            &self.cluster,
            service,
            record,
            candidate,
            earlier_ttl,
        );
        if let Ok(findings) = timeout(RECORD_TIMEOUT, inspection).await {
            return findings;
        }
        let why = format!("no answer within {} s", RECORD_TIMEOUT.as_secs());
        let hint = "check that this node may reach the provider";
        let unreadable = record::unreadable(&why);
        vec![Finding::unknown(subject::RECORD, why, hint), unreadable]
    }

    fn missing_provider(&self, name: &ProviderName) -> Finding {
        let known: Vec<_> = self.providers.names().map(ToString::to_string).collect();
        let known = if known.is_empty() {
            "none".to_owned()
        } else {
            known.join(", ")
        };
        Finding::fail(
            subject::CREDENTIALS,
            format!(
                "node {} has no provider `{name}` (it has: {known})",
                self.node
            ),
            format!("add [provider.{name}] with its credentials to this node's configuration"),
        )
    }

    async fn read_new_record(
        &self,
        record: &Record,
        request: &InspectionRequest,
    ) -> Result<NewRecord, String> {
        let service = request.service.as_ref();
        if request
            .allowances
            .get(&record.provider)
            .is_some_and(|allowance| allowance.calls == 0)
        {
            return Err(format!("{NO_CALLS_LEFT}; apply it again in some minutes"));
        }
        if request.observe_only {
            let (reading, fence_place) = self.bursts.spread(self.read(service, record)).await?;
            let fence = (reading.fence != FenceReading::Absent).then_some(fence_place);
            return Ok(NewRecord {
                answer: reading.rrset,
                fence,
                epoch: None,
                conflict: None,
                refusal: None,
                has_unchecked_rights: false,
            });
        }
        let (read, refusal) = tokio::join!(self.bursts.spread(self.read(service, record)), async {
            if request.skips_rights {
                None
            } else {
                self.bursts
                    .spread(self.write_refusal(service, record))
                    .await
            }
        });
        let (reading, fence_place) = read?;
        // The leader checks the epoch when it adopts the record.
        let ours = FencingToken {
            cluster: self.cluster.clone(),
            epoch: Epoch::LAST,
        };
        let conflict = fence_conflict(record, &reading.fence, &ours, &fence_place);
        let (fence, epoch) = match reading.fence {
            FenceReading::Present(fence) if conflict.is_none() => {
                (Some(fence_place), Some(fence.epoch))
            }
            _ => (None, None),
        };
        Ok(NewRecord {
            answer: reading.rrset,
            fence,
            epoch,
            conflict,
            refusal,
            has_unchecked_rights: request.skips_rights,
        })
    }

    /// Why the credentials do not suffice to write a record, as far as that shows without a write.
    async fn write_refusal(
        &self,
        service: Option<&ServiceName>,
        record: &Record,
    ) -> Option<String> {
        let inspector = self.inspector(service, record)?;
        let findings = timeout(READ_TIMEOUT, inspector.check_permissions(record))
            .await
            .ok()?;
        findings
            .into_iter()
            .find(|finding| finding.outcome == RuleOutcome::Fail)
            .map(|finding| finding.detail)
    }

    /// The record's provider, as it is asked for this service.
    fn inspector(&self, service: Option<&ServiceName>, record: &Record) -> Option<Inspector> {
        let inspector = self.providers.get(&record.provider)?;
        Some(service.map_or_else(
            || inspector.clone(),
            |service| inspector.for_service(service),
        ))
    }

    /// Reads a record. Also returns the place of its fence in words.
    pub async fn read(
        &self,
        service: Option<&ServiceName>,
        record: &Record,
    ) -> Result<(Reading, String), String> {
        let Some(inspector) = self.inspector(service, record) else {
            return Err(self.missing_provider(&record.provider).detail);
        };
        match timeout(READ_TIMEOUT, inspector.read(record)).await {
            Ok(reading) => Ok((
                reading.map_err(|error| error.to_string())?,
                inspector.fence_place(record),
            )),
            Err(_) => Err(format!("no answer within {} s", READ_TIMEOUT.as_secs())),
        }
    }

    /// What a wildcard answers for the record's name, in words, if these are other values than `wanted`.
    pub async fn wildcard_answer(&self, record: &Record, wanted: &RrSet) -> Option<String> {
        let answer = self.nameservers.wildcard_answer(record, wanted);
        timeout(WILDCARD_TIMEOUT, answer).await.ok().flatten()
    }

    /// Runs the new probes and those of the candidate once.
    async fn probe(
        &self,
        services: &InspectedServices,
        request: &InspectionRequest,
    ) -> Vec<ProbeResult> {
        let mut probes = vec![];
        for (region, probe) in &request.new_probes {
            probes.push((
                probe,
                request
                    .new_regions
                    .iter()
                    .filter(|other| *other != region)
                    .cloned()
                    .collect(),
            ));
        }
        let mut services = services.all.iter().map(ServiceState::config);
        let candidate = services
            .find_map(|service| Some((service, service.region(request.candidate.as_ref()?)?)));
        if let Some((service, region)) = candidate {
            probes.extend(
                region
                    .probes
                    .iter()
                    .map(|probe| (probe, service.regions_beside(&region.name))),
            );
        }
        let probes = probes
            .into_iter()
            .enumerate()
            .map(async |(i, (probe, other_regions))| {
                let limit = request.time_limit().saturating_sub(PROBE_MARGIN);
                ProbeResult::of(&self.prober, i, probe, &other_regions, limit).await
            });
        join_all(probes).await
    }

    async fn ask_nameservers(
        &self,
        services: &InspectedServices,
        request: &InspectionRequest,
    ) -> Vec<NameserverLine> {
        if !request.nameservers {
            return vec![];
        }
        let answers = services
            .all
            .iter()
            .filter(|service| !service.config().policy.skips_nameservers)
            .flat_map(ServiceState::wanted_answers);
        let calls = answers.map(async |(record, rrset)| {
            let published = match self.providers.get(&record.provider) {
                Some(provider) if !provider.publishes_values(&record) => return vec![],
                Some(provider) => provider.normalize(&rrset),
                None => rrset,
            };
            let silence = NameserverLine {
                record: record.to_string(),
                server: format!("zone {}", record.zone),
                answer: format!("{}none in time", NameserverLine::SILENT),
                agrees: false,
            };
            let answers = self.nameservers.ask(&record, &published);
            tokio::time::timeout(NAMESERVERS_TIMEOUT, answers)
                .await
                .unwrap_or_else(|_| vec![silence])
        });
        join_all(calls).await.concat()
    }
}

fn record_findings(
    service: Option<&ServiceState>,
    record: &Record,
    findings: Vec<Finding>,
) -> RecordFindings {
    RecordFindings {
        service: service.map(|service| service.config().name.clone()),
        record: record.to_string(),
        findings,
    }
}

#[cfg(test)]
mod tests;
