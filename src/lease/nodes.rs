//! Asks the nodes for the lease over connections that stay open. No single node can delay an answer for long.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::time::{Duration, SystemTime};

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use super::clock::Uptime;
use quorate_base::tls::{expiry, pem};
use quorate_client::connect::{Options, Session};
use quorate_client::failure::{Attempt, Exit, Failure};
use quorate_proto::v1::lease_service_client::LeaseServiceClient;
use quorate_proto::{Reply, v1};
use quorate_rules::human_duration;

/// For this long a node is asked alone. Then the next one is asked too.
const HEAD_START: Duration = Duration::from_millis(200);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause before a node that could not tell is asked again.
pub const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Frequent renewals leave most of the lease for an election.
const RENEWALS_PER_LEASE: u32 = 10;
/// Also with a long lease, the cluster must hear from a watchdog.
const LONGEST_RENEWAL_INTERVAL: Duration = Duration::from_secs(2);
/// A node that always reports a change must not cause a busy loop.
pub const LEAST_RENEWAL_INTERVAL: Duration = Duration::from_millis(50);
/// For how long new certificates may delay a renewal.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const CERTIFICATE_NOTICE: Duration = Duration::from_hours(30 * 24);

pub fn renewal_interval(length: Duration) -> Duration {
    LONGEST_RENEWAL_INTERVAL.min(length / RENEWALS_PER_LEASE)
}

/// When the files of the certificates were written.
fn dates_of_files(options: &Options) -> Vec<SystemTime> {
    let files = options
        .context()
        .into_iter()
        .flat_map(|context| [context.ca, context.cert, context.key]);
    files
        .filter_map(|file| file?.metadata().ok()?.modified().ok())
        .collect()
}

type Client = LeaseServiceClient<Channel>;

pub struct Answer {
    /// A moment before the request was sent.
    pub asked: Uptime,
    pub lease: v1::GetLeaseResponse,
}

pub struct Nodes {
    options: Options,
    session: Session,
    dates: Vec<SystemTime>,
    request: v1::GetLeaseRequest,
    /// The node that answered last comes first.
    addresses: Vec<String>,
    clients: RefCell<BTreeMap<String, Client>>,
}

impl Nodes {
    pub fn new(request: v1::GetLeaseRequest, options: Options) -> Result<Self, Failure> {
        let session = Session::new(options.context()?)?;
        Ok(Self {
            addresses: session.nodes().to_vec(),
            dates: dates_of_files(&options),
            options,
            session,
            request,
            clients: RefCell::default(),
        })
    }

    pub fn set_report(&mut self, report: Option<v1::WatchdogReport>) {
        self.request.report = report;
    }

    /// Also asks these members from now on, so that the lease outlasts the nodes of the command line.
    pub fn learn(&mut self, members: &[String]) {
        let known = [self.session.nodes(), members].concat();
        self.addresses.retain(|address| known.contains(address));
        for address in known {
            if !self.addresses.contains(&address) {
                self.addresses.push(address);
            }
        }
    }

    /// Shows new certificates to the nodes. A connection stays if they refuse those.
    async fn follow_files(&mut self) {
        let dates = dates_of_files(&self.options);
        if dates == self.dates {
            return;
        }
        let Ok(session) = self.options.context().and_then(Session::new) else {
            return;
        };
        self.session = session;
        self.dates = dates;

        let open: Vec<_> = self.clients.borrow().keys().cloned().collect();
        let _ = timeout(
            RECONNECT_TIMEOUT,
            join_all(open.iter().map(|address| self.connect(address))),
        )
        .await;
    }

    async fn connect(&self, address: &str) -> Result<Client, Failure> {
        let client = Client::new(self.session.lasting_connection(address).await?);
        self.clients
            .borrow_mut()
            .insert(address.to_owned(), client.clone());
        Ok(client)
    }

    /// When the certificate expires, if that is within 30 days. The cluster does not know those of jobs, so it cannot warn.
    pub fn certificate_ends_soon(&self) -> Option<SystemTime> {
        let text = pem::read(&self.options.context().ok()?.cert?).ok()?;
        let ends = expiry(pem::certificates(&text).ok()?.first()?).ok()?;
        (ends < SystemTime::now() + CERTIFICATE_NOTICE).then_some(ends)
    }

    /// `--timeout`.
    pub fn timeout(&self) -> Duration {
        self.session.timeout()
    }

    /// The first answer. Fails when each node has failed, or one knows that there is no such service or region.
    pub async fn ask(&mut self) -> Result<Answer, Failure> {
        self.follow_files().await;
        match self.race().await {
            Ok((index, answer)) => {
                self.addresses.rotate_left(index);
                self.learn(&answer.lease.node_addresses);
                Ok(answer)
            }
            Err(failure) => {
                // The certificate may have expired, and its file may hold a new one.
                if let Ok(session) = self.options.context().and_then(Session::new) {
                    self.session = session;
                }
                Err(failure)
            }
        }
    }

    async fn race(&self) -> Result<(usize, Answer), Failure> {
        let ask = |index: usize, delay: Duration| async move {
            sleep(delay).await;
            (index, self.ask_node(&self.addresses[index]).await)
        };
        let mut asking: FuturesUnordered<_> = (0..self.addresses.len())
            .zip(0_u32..)
            .map(|(index, rank)| ask(index, HEAD_START * rank))
            .collect();

        let mut failures = BTreeMap::new();
        while failures.len() < self.addresses.len()
            && let Some((index, answer)) = asking.next().await
        {
            match answer {
                Ok(answer) => return Ok((index, answer)),
                Err(failure) if failure.exit == Exit::NotFound => return Err(failure),
                Err(failure) => {
                    failures.insert(index, failure);
                    // An election may end while another node still hangs.
                    asking.push(ask(index, RETRY_DELAY));
                }
            }
        }

        let mut all = if failures.values().all(|it| it.exit == Exit::Forbidden) {
            Failure::new(Exit::Forbidden, "the certificate was not accepted")
                .hint("check --ca, --cert and --key; `quoratectl pki issue DIR --person NAME --role watchdog` makes a certificate for leases")
        } else {
            Failure::new(Exit::Unreachable, "no node can confirm the lease")
                .hint("a majority of the nodes must run and reach each other: see `quoratectl member list`")
        };
        let attempt = |(index, failure): (usize, Failure)| Attempt {
            node: self.addresses[index].clone(),
            error: failure.message,
        };
        all.more.attempts = failures.into_iter().map(attempt).collect();
        Err(all)
    }

    async fn ask_node(&self, address: &str) -> Result<Answer, Failure> {
        let asked = Uptime::now();
        let call = self.call(address, async |client| {
            client.get_lease(self.request.clone()).await
        });
        let lease = timeout(ANSWER_TIMEOUT, call).await.map_err(|_| {
            let limit = human_duration(ANSWER_TIMEOUT);
            Failure::new(Exit::Unreachable, format!("no answer within {limit}"))
        })??;
        Ok(Answer { asked, lease })
    }

    /// Returns when any node knows that this answer is outdated. The call also shows a watchdog to the leader.
    pub async fn wait_for_change(&self, known: &v1::GetLeaseResponse) {
        let others = self
            .addresses
            .first()
            .into_iter()
            .chain(&known.leader_address);
        let mut waits = FuturesUnordered::new();
        for address in self
            .session
            .nodes()
            .iter()
            .chain(others)
            .collect::<BTreeSet<_>>()
        {
            let request = v1::WaitForLeaseChangeRequest {
                lease: Some(self.request.clone()),
                known: Some(known.clone()),
            };
            waits.push(self.call(address, async move |client| {
                client.wait_for_lease_change(request).await
            }));
        }
        while let Some(answer) = waits.next().await {
            if answer.is_ok_and(|answer| answer.changed) {
                return;
            }
        }
        pending().await
    }

    async fn call<T>(
        &self,
        address: &str,
        method: impl AsyncFnOnce(&mut Client) -> Reply<T>,
    ) -> Result<T, Failure> {
        let open = self.clients.borrow().get(address).cloned();
        let mut client = match open {
            Some(client) => client,
            None => self.connect(address).await?,
        };

        let failure = match method(&mut client).await {
            Ok(answer) => return Ok(answer.into_inner()),
            Err(status) => Failure::from_status(&status),
        };
        // A failure without a reason is the connection's. A new certificate needs a new connection too.
        if failure.more.reason.is_none() || failure.exit == Exit::Forbidden {
            self.clients.borrow_mut().remove(address);
        }
        Err(failure)
    }
}
