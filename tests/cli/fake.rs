//! A cluster of one process behind the real servers, real TLS and the real core: only consensus and providers are left out.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate::api::cluster::{
    Archive, ClusterError, Consistency, Diagnostics, Inspector, Membership, Proposer,
    ProviderCatalog, StateReader, VersionChange,
};
use quorate::api::connections::Limits;
use quorate::api::grpc;
use quorate::inspect::{InspectionRequest, NewRecord, NodeAnswer, NodeFindings, ProbeResult};
use quorate::proto::raft::{Check, EndpointChecks};
use quorate::proto::v1;
use quorate::proto::v1::ReadInfo;
use quorate::rules::{
    Action, Cause, Command, Endpoint, EndpointId, Intent, LogTime, LoggedRun, MembershipChange,
    NameserverLine, NodeId, Outcome, Position, Report, Response, Run, SelfCheck, ServiceName, Site,
};
use quorate::runtime::Listener;
use quorate::telling::ClusterState;
use quorate::tls::{Identity, PeerTls, Role, pki};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

pub const SITES: [&str; 3] = ["oslo", "paris", "rome"];
/// No node has this provider.
pub const UNKNOWN_PROVIDER: &str = "unknown";
/// The nodes lose this provider when they have been asked for it once, as between a preview and its change.
pub const VANISHING_PROVIDER: &str = "vanishing";
/// 2026-11-23 12:00:00 UTC.
pub const WALL: u64 = 1_795_435_200_000;

/// What the fake cluster does and holds.
pub struct Fake {
    cluster: &'static str,
    state: Mutex<ClusterState>,
    applied: watch::Sender<Position>,
    seqs: Mutex<BTreeMap<NodeId, u64>>,
    pub members: Mutex<Vec<(NodeId, Site, String)>>,
    /// Every call fails with this while it is set.
    pub fails: Mutex<Option<ClusterError>>,
    /// The next calls fail with these, the last one first.
    pub fails_next: Mutex<Vec<ClusterError>>,
    /// No proposal is ever answered while this is set.
    pub hangs: AtomicBool,
    /// The file of this service is proposed in vain, with an unknown outcome. As in a log, so is all that follows it.
    pub lost_file: Mutex<Option<String>>,
    /// How often a quorum was asked to confirm the state.
    pub confirmations: AtomicUsize,
    /// The providers limit their calls.
    pub is_metered: AtomicBool,
    /// How often the members were read.
    pub membership_reads: AtomicUsize,
    /// How often the state was looked at.
    pub state_reads: AtomicUsize,
    /// Node 1 has lost the others, and no node leads.
    pub is_alone: AtomicBool,
    /// Node 3 cannot write a record.
    pub has_write_error: AtomicBool,
    /// The certificate of node 2 expires soon.
    pub has_expiring_certificate: AtomicBool,
    /// The list of members says that the cluster version is not taken.
    pub is_on_trial: AtomicBool,
    /// Whether the last probes of node 1 passed, whatever the log says.
    pub own_checks: Mutex<BTreeMap<EndpointId, bool>>,
    /// These nodes reach no provider and no region, for this reason.
    pub unreachable: Mutex<Option<(Vec<NodeId>, String)>>,
    /// Why new probes fail at the nodes that reach them.
    pub probe_failure: Mutex<Option<String>>,
    has_vanishing_provider: AtomicBool,
    /// What the other nodes read of a new record, or why they cannot.
    pub new_record: Mutex<Result<NewRecord, String>>,
    pub now: Mutex<u64>,
    /// What the nodes find out when they are asked to look.
    pub answers: Mutex<Vec<NodeAnswer>>,
}

impl Fake {
    pub fn new() -> Arc<Self> {
        let member = |(i, site): (usize, &str)| {
            (
                i as u64 + 1,
                site.parse::<Site>().unwrap(),
                format!("192.0.2.{}:7700", i + 1),
            )
        };
        let members: Vec<_> = SITES.into_iter().enumerate().map(member).collect();
        let mut state = ClusterState::default();
        let voters = members
            .iter()
            .map(|(id, site, _)| (*id, site.clone()))
            .collect();
        state.set_voters(Position { term: 2, index: 1 }, voters);
        Arc::new(Self {
            cluster: "test",
            state: Mutex::new(state),
            applied: watch::channel(Position { term: 2, index: 1 }).0,
            seqs: Mutex::default(),
            members: Mutex::new(members),
            fails: Mutex::default(),
            fails_next: Mutex::default(),
            hangs: AtomicBool::default(),
            lost_file: Mutex::default(),
            confirmations: AtomicUsize::default(),
            is_metered: AtomicBool::default(),
            membership_reads: AtomicUsize::default(),
            state_reads: AtomicUsize::default(),
            is_alone: AtomicBool::default(),
            is_on_trial: AtomicBool::new(false),
            has_write_error: AtomicBool::new(true),
            has_expiring_certificate: AtomicBool::new(true),
            own_checks: Mutex::default(),
            unreachable: Mutex::default(),
            probe_failure: Mutex::default(),
            has_vanishing_provider: AtomicBool::new(true),
            new_record: Mutex::new(Ok(NewRecord {
                has_unchecked_rights: false,
                answer: None,
                fence: None,
                epoch: None,
                conflict: None,
                refusal: None,
            })),
            now: Mutex::new(1_000),
            answers: Mutex::default(),
        })
    }

    /// A cluster that continues from this state.
    pub fn holding(cluster: &'static str, state: ClusterState) -> Arc<Self> {
        let mut fake = Self::new();
        Arc::get_mut(&mut fake).unwrap().cluster = cluster;
        fake.applied.send_replace(state.position());
        *fake.now.lock().unwrap() = state.log_time().0;
        *fake.state.lock().unwrap() = state;
        fake
    }

    pub fn apply(&self, action: Action) -> Response {
        let mut state = self.state.lock().unwrap();
        let position = Position {
            term: state.position().term,
            index: state.position().index + 1,
        };
        let at = LogTime(*self.now.lock().unwrap());
        let response = state.apply(
            position,
            &Command {
                at,
                wall: WALL + at.0,
                action,
            },
        );
        drop(state);
        self.applied.send_replace(position);
        response
    }

    pub fn pass(&self, span: Duration) {
        *self.now.lock().unwrap() += u64::try_from(span.as_millis()).unwrap();
    }

    /// Each node says whether each of the service's endpoints passes, by region.
    pub fn report(&self, passes: impl Fn(NodeId, &str) -> bool) {
        self.report_each(|node, endpoint| passes(node, endpoint.region.as_str()));
    }

    /// Each node says whether each endpoint passes.
    pub fn report_each(&self, passes: impl Fn(NodeId, &Endpoint) -> bool) {
        let endpoints = self.state.lock().unwrap().catalogue().endpoints;
        for node in 1..=SITES.len() as u64 {
            let seq = *self
                .seqs
                .lock()
                .unwrap()
                .entry(node)
                .and_modify(|seq| *seq += 1)
                .or_insert(1);
            let run = |endpoint: &Endpoint| {
                let pass = passes(node, endpoint);
                let outcome = if pass { Outcome::Pass } else { Outcome::Fail };
                let reason = if pass {
                    String::new()
                } else {
                    "status 503, expected 200".into()
                };
                let number = u32::try_from(seq).unwrap();
                Run {
                    endpoint: endpoint.id,
                    outcome,
                    number,
                    count: 3,
                    before: None,
                    reason,
                    dependencies: vec![],
                    // As that of a node which has probed for a while.
                    recent: quorate::rules::Recent {
                        windows: endpoint
                            .tolerance
                            .map_or(0, |_| quorate::rules::WINDOWS.try_into().unwrap()),
                        ..Default::default()
                    },
                    warnings: quorate::rules::Warnings::default(),
                }
            };
            let runs = endpoints.iter().map(run).collect();
            let report = Report {
                node,
                seq,
                runs,
                self_check: Some(self_check(node)),
                ..Report::default()
            };
            self.apply(Action::Reports(vec![report]));
        }
    }

    /// A node says that it is blind.
    pub fn report_blind(&self, node: NodeId, reason: &str) {
        let seq = *self
            .seqs
            .lock()
            .unwrap()
            .entry(node)
            .and_modify(|seq| *seq += 1)
            .or_insert(1);
        let report = Report {
            node,
            seq,
            blind: Some(reason.into()),
            ..Report::default()
        };
        self.apply(Action::Reports(vec![report]));
    }

    /// Carries the open switch of a service through, or adopts `region` first.
    pub fn settle(&self, service: &str) {
        let service: ServiceName = service.parse().unwrap();
        let epoch = self.state.lock().unwrap().services()[&service].epoch();
        let receipts = BTreeMap::from([("app.example.com A".to_owned(), "serial 7".to_owned())]);
        assert_eq!(
            self.apply(Action::Written {
                service: service.clone(),
                epoch,
                receipts
            }),
            Response::Done
        );
        self.pass(Duration::from_millis(1_500));
        let answers = vec![NameserverLine {
            record: "app.example.com A".into(),
            server: "ns1.example.com".into(),
            answer: "198.51.100.20".into(),
            agrees: true,
        }];
        assert_eq!(
            self.apply(Action::Observed {
                service,
                epoch,
                answers
            }),
            Response::Done
        );
    }

    /// The service `app`, adopted in eu-west-3, everything up.
    pub fn with_app(self: Arc<Self>) -> Arc<Self> {
        self.with_service(include_str!("../fixtures/services/design.toml"))
    }

    /// A service that is adopted in its first region, everything up.
    pub fn with_service(self: Arc<Self>, source: &str) -> Arc<Self> {
        let (service, _) = quorate::service_file::parse(source).unwrap();
        let (name, to) = (service.name.clone(), service.regions[0].name.clone());
        let apply = Action::ApplyService {
            service: Box::new(service),
            source: source.into(),
            by: "ada".into(),
            confirmed: String::new(),
        };
        assert_eq!(self.apply(apply), Response::Done);
        let adopt = Intent {
            service: name.clone(),
            epoch: quorate::rules::Epoch(1),
            to,
            cause: Cause::Adopt,
            found: None,
        };
        assert!(matches!(
            self.apply(Action::Authorise(adopt)),
            Response::Authorised(_)
        ));
        self.settle(name.as_str());
        self.report(|_, _| true);
        // Each region has been up long enough to take over.
        self.pass(Duration::from_secs(60));
        self.report(|_, _| true);
        self
    }

    /// No new record exists yet, and new probes pass; both as far as `unreachable` lets them.
    fn preview(&self, request: &InspectionRequest) -> Vec<NodeAnswer> {
        let unreachable = self.unreachable.lock().unwrap().clone();
        let answer = |(i, site): (usize, &str)| {
            let node = i as u64 + 1;
            let failure = unreachable
                .as_ref()
                .filter(|(nodes, _)| nodes.contains(&node))
                .map(|(_, why)| why.clone());
            let record = failure
                .clone()
                .map_or_else(|| self.new_record.lock().unwrap().clone(), Err);
            let probe = |probe| ProbeResult {
                probe,
                failure: failure
                    .clone()
                    .or(self.probe_failure.lock().unwrap().clone()),
                took: Duration::from_millis(12),
                slowness: None,
                is_unknown: false,
                warnings: vec![],
            };
            let found = NodeFindings {
                new_records: vec![record; request.new_records.len()],
                probes: (0..request.new_probes.len()).map(probe).collect(),
                ..NodeFindings::default()
            };
            let site = site.parse().unwrap();
            NodeAnswer {
                node,
                site,
                voter: true,
                found: Ok(found),
                took: Duration::from_millis(40),
            }
        };
        SITES.into_iter().enumerate().map(answer).collect()
    }

    fn failing(&self) -> Result<(), ClusterError> {
        let next = self.fails_next.lock().unwrap().pop();
        next.or_else(|| self.fails.lock().unwrap().clone())
            .map_or(Ok(()), Err)
    }
}

impl StateReader for Fake {
    fn catch_up(&self, consistency: Consistency) -> BoxFuture<'_, Result<(), ClusterError>> {
        let is_asked = consistency != Consistency::Stale;
        self.confirmations
            .fetch_add(is_asked.into(), Ordering::Relaxed);
        Box::pin(async move { self.failing() })
    }

    fn with_state(&self, look: &mut dyn FnMut(&ClusterState, ReadInfo)) {
        self.state_reads.fetch_add(1, Ordering::Relaxed);
        let state = self.state.lock().unwrap();
        let Position {
            index: applied_index,
            term,
        } = state.position();
        let log_time_ms = state.log_time().0;
        let age_ms = if self.is_alone.load(Ordering::Relaxed) {
            34_000
        } else {
            250
        };
        look(
            &state,
            ReadInfo {
                applied_index,
                term,
                log_time_ms,
                age_ms: Some(age_ms),
                answered_by: 1,
            },
        );
    }

    fn applied(&self) -> watch::Receiver<Position> {
        self.applied.subscribe()
    }
}

impl Proposer for Fake {
    fn propose(&self, action: Action) -> BoxFuture<'_, Result<Response, ClusterError>> {
        Box::pin(async move {
            if self.hangs.load(Ordering::Relaxed) {
                std::future::pending::<()>().await;
            }
            // A real proposal uses tokio's budget, and so may have to yield.
            for _ in 0..8 {
                tokio::task::consume_budget().await;
            }
            if let Action::Audited { action, .. } = &action
                && let Action::ApplyService { service, .. } = &**action
                && self.lost_file.lock().unwrap().as_deref() == Some(service.name.as_str())
            {
                *self.fails.lock().unwrap() = Some(ClusterError::OutcomeUnknown);
            }
            self.failing().map(|()| self.apply(action))
        })
    }

    fn change_version(
        &self,
        _: quorate::rules::Actor,
        _: VersionChange,
    ) -> BoxFuture<'_, Result<Response, ClusterError>> {
        Box::pin(async move { Ok(Response::Unchanged) })
    }
}

impl Membership for Fake {
    fn membership(&self) -> v1::ListMembersResponse {
        self.membership_reads.fetch_add(1, Ordering::Relaxed);
        let (members, is_alone) = (
            self.members.lock().unwrap(),
            self.is_alone.load(Ordering::Relaxed),
        );
        let silent = |id| is_alone && id != 1;
        let expires = |id| id == 2 && self.has_expiring_certificate.load(Ordering::Relaxed);
        let status = |(id, site, address): &(NodeId, Site, String)| v1::MemberStatus {
            id: *id,
            site: site.to_string(),
            address: address.clone(),
            role: if *id <= 3 {
                v1::MemberRole::Voter
            } else {
                v1::MemberRole::Learner
            }
            .into(),
            leader: *id == 1 && !is_alone,
            applied_index: Some(7),
            matched_index: Some(8),
            warnings: vec![],
            silent_ms: Some(40),
            certificate_expires: expires(*id).then_some(prost_types::Timestamp {
                seconds: 1_796_000_000,
                nanos: 0,
            }),
            health: if silent(*id) {
                v1::MemberHealth::Silent
            } else {
                v1::MemberHealth::Ok
            }
            .into(),
            problem: if silent(*id) {
                format!("node {id} has not answered for 34 s")
            } else {
                String::new()
            },
            release: "0.3.0".into(),
            write_errors: if *id == 3 && self.has_write_error.load(Ordering::Relaxed) {
                vec!["app.example.com A at main: BADSIG".into()]
            } else {
                vec![]
            },
        };
        v1::ListMembersResponse {
            lease_holders: vec![],
            cluster: self.cluster.into(),
            members: members.iter().map(status).collect(),
            version: Some(v1::ClusterVersion {
                current: 1,
                newest: 1,
                taken: !self.is_on_trial.load(Ordering::Relaxed),
                oldest_release: "0.3.0".into(),
                summary: "cluster version 1 is taken: every node needs Quorate 0.3.0 or later"
                    .into(),
                ..Default::default()
            }),
            leader: (!is_alone).then_some(1),
            term: 2,
            last_log_index: 8,
            applied_index: 7,
            state_hash: String::new(),
            answered_by: 1,
        }
    }

    fn change_members(&self, change: MembershipChange) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            self.failing()?;
            let mut members = self.members.lock().unwrap();
            match change {
                MembershipChange::Add { id, site, address } => members.push((id, site, address)),
                MembershipChange::Promote { id } if !members.iter().any(|of| of.0 == id) => {
                    return Err(ClusterError::NoMember(id));
                }
                MembershipChange::Remove { id } => members.retain(|of| of.0 != id),
                MembershipChange::Replace {
                    old,
                    id,
                    site,
                    address,
                } => {
                    members.retain(|of| of.0 != old);
                    members.push((id, site, address));
                }
                MembershipChange::Init { members: formed } => *members = formed,
                MembershipChange::Promote { .. } | MembershipChange::Transfer { .. } => {}
            }
            Ok(())
        })
    }
}

impl ProviderCatalog for Fake {
    fn has_provider(&self, name: &quorate::rules::ProviderName) -> bool {
        match name.as_str() {
            UNKNOWN_PROVIDER => false,
            VANISHING_PROVIDER => self.has_vanishing_provider.swap(false, Ordering::Relaxed),
            _ => true,
        }
    }

    fn allows_batches(&self, _: &quorate::rules::Service) -> bool {
        !self.is_metered.load(Ordering::Relaxed)
    }
}

impl Inspector for Fake {
    fn inspect(
        &self,
        request: InspectionRequest,
        to: mpsc::Sender<NodeAnswer>,
    ) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let is_preview = !request.new_probes.is_empty() || !request.new_records.is_empty();
            let answers = if is_preview {
                self.preview(&request)
            } else {
                self.answers.lock().unwrap().clone()
            };
            for answer in answers {
                to.send(answer).await.unwrap();
            }
        })
    }
}

impl Diagnostics for Fake {
    fn recent_checks(&self) -> BoxFuture<'_, BTreeMap<NodeId, Vec<EndpointChecks>>> {
        Box::pin(async move {
            let state = self.state.lock().unwrap();
            let check = |passes: bool, i: u32| Check {
                passed: passes || i < 15,
                took_ms: 20 + i * 7 % 30,
            };
            let own = self.own_checks();
            let checks = |(endpoint, run): (&EndpointId, &LoggedRun)| {
                let passes = run.outcome == Outcome::Pass && own.get(endpoint) != Some(&false);
                EndpointChecks {
                    endpoint: endpoint.0,
                    checks: (0..20).map(|i| check(passes, i)).collect(),
                }
            };
            let nodes = state.observations().iter();
            nodes
                .filter(|(node, _)| **node == 1 || !self.is_alone.load(Ordering::Relaxed))
                .map(|(node, observations)| (*node, observations.runs.iter().map(checks).collect()))
                .collect()
        })
    }

    fn own_checks(&self) -> BTreeMap<EndpointId, bool> {
        self.own_checks.lock().unwrap().clone()
    }
}

impl quorate::api::cluster::PageHost for Fake {
    fn page_urls(&self) -> Vec<String> {
        vec!["https://paris.example.com".to_owned()]
    }

    fn trusts(&self, _: &[u8]) -> bool {
        true
    }
}

impl Archive for Fake {
    fn backup(&self) -> Bytes {
        Bytes::from_static(b"half a backup")
    }

    fn state_hash(&self) -> (u64, String) {
        (7, "00ff".into())
    }
}

fn self_check(node: NodeId) -> SelfCheck {
    let controls = vec![
        ("dns 192.0.2.53:53".to_owned(), None),
        ("peers".to_owned(), None),
    ];
    let peers = (1..=3)
        .filter(|peer| *peer != node)
        .map(|peer| (peer, true))
        .collect();
    SelfCheck {
        controls,
        peers,
        records: Some(quorate::rules::RecordChecks {
            revision: u64::MAX,
            services: BTreeMap::new(),
        }),
        ..SelfCheck::default()
    }
}

/// Certificates of one cluster, in a directory of their own.
pub struct Pki {
    dir: tempfile::TempDir,
    cluster: &'static str,
}

impl Pki {
    pub fn new(cluster: &'static str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        pki::init(dir.path(), &cluster.parse().unwrap(), 1).unwrap();
        let of = Self { dir, cluster };
        for role in [Role::Viewer, Role::Operator, Role::Pipeline, Role::Admin] {
            of.issue(&Identity::Person {
                cluster: cluster.parse().unwrap(),
                role,
                name: "ada".into(),
            });
        }
        of.issue(&Identity::Node {
            cluster: cluster.parse().unwrap(),
            id: 1,
        });
        of
    }

    pub fn issue(&self, identity: &Identity) {
        pki::issue(self.dir.path(), identity, &[], 1).unwrap();
    }

    /// A certificate that is valid for less than `quoratectl` issues.
    pub fn issue_for(&self, identity: &Identity, span: Duration) -> PeerTls {
        let read = |name| std::fs::read_to_string(self.file(name)).unwrap();
        let ca_key = rcgen::KeyPair::from_pem(&read("ca.key")).unwrap();
        let issuer = rcgen::Issuer::from_ca_cert_pem(&read("ca.crt"), ca_key).unwrap();
        let mut params = rcgen::CertificateParams::default();
        params.not_after = time::OffsetDateTime::now_utc() + span;
        params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ClientAuth];
        params.subject_alt_names = vec![rcgen::SanType::URI(
            identity.to_string().try_into().unwrap(),
        )];
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &issuer).unwrap();
        PeerTls::new(read("ca.crt"), certificate.pem(), key.serialize_pem()).unwrap()
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// `ca`, certificate and key of `viewer-ada`, `node-1` …
    pub fn tls(&self, stem: &str) -> PeerTls {
        let of = |suffix| self.file(&format!("{stem}.{suffix}"));
        PeerTls::load(&self.file("ca.crt"), &of("crt"), &of("key")).unwrap()
    }

    /// Serves `fake` until the server is dropped.
    pub async fn serve(&self, fake: Arc<Fake>) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, stop) = (listener.local_addr().unwrap(), CancellationToken::new());
        let api = grpc::api(fake.clone(), stop.clone()).await.unwrap();
        grpc::set_health(&api.health, true).await;
        let until = stop.clone().cancelled_owned();
        let serving = grpc::serve(
            grpc::Port {
                listener: Listener::System(listener),
                consensus: tokio::runtime::Handle::current(),
            },
            watch::channel(self.tls("node-1")).1,
            Limits::for_descriptors(1_024),
            self.cluster.parse().unwrap(),
            fake,
            api.routes,
            until,
        );
        tokio::spawn(async move { serving.await.unwrap() });
        Server { address, stop }
    }
}

pub struct Server {
    pub address: SocketAddr,
    pub stop: CancellationToken,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}
