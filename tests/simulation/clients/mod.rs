//! The people and programs that use the cluster. They have nothing but its gRPC API and its HTTP port.

pub mod adviser;
mod leases;
mod observer;
pub mod operator;
pub mod outputs;
mod proxies;
pub mod seen;
mod watchdogs;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use quorate::runtime;
use quorate::tls::{ANY_NODE, PeerTls};
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use self::operator::Order;
use self::seen::Seen;
use super::node;
use super::random::Random;
use super::script::App;
use super::world::SharedWorld;

type Reply<T> = Result<T, Status>;

pub enum Job {
    FormCluster,
    Order(Order),
    Advice(App),
    /// Exports the evidence, and reads the incidents.
    PostMortem,
}

pub struct Clients {
    pub seen: RefCell<Seen>,
    world: SharedWorld,
    tls: PeerTls,
    channels: RefCell<BTreeMap<u64, Channel>>,
    /// The node that answered last, or the leader that it named.
    favourite: Cell<u64>,
    random: RefCell<Random>,
}

async fn pause(ms: u64) {
    sleep(Duration::from_millis(ms)).await;
}

async fn within<T>(ms: u64, call: impl Future<Output = Reply<T>>) -> Reply<T> {
    let answer = timeout(Duration::from_millis(ms), Box::pin(call)).await;
    answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")))
}

impl Clients {
    pub fn new(seed: u64, world: SharedWorld, tls: PeerTls) -> Rc<Self> {
        Rc::new(Self {
            seen: RefCell::default(),
            world,
            tls,
            channels: RefCell::default(),
            favourite: Cell::new(1),
            random: RefCell::new(Random::new(seed)),
        })
    }

    pub async fn run(self: Rc<Self>, mut jobs: mpsc::UnboundedReceiver<Job>) -> turmoil::Result {
        spawn_local(self.clone().watch_services());
        spawn_local(self.clone().watch_nodes());
        spawn_local(self.clone().compare_outputs());
        self.start_workers();
        self.start_proxies();
        while let Some(job) = jobs.recv().await {
            let clients = self.clone();
            spawn_local(async move {
                match job {
                    Job::FormCluster => clients.form_cluster().await,
                    Job::Order(order) => clients.carry_out(order).await,
                    Job::Advice(app) => clients.follow_advice(app).await,
                    // A script may end without a majority.
                    Job::PostMortem => drop(within(10_000, clients.read_post_mortem()).await),
                }
                clients.seen.borrow_mut().open_jobs -= 1;
            });
        }
        Ok(())
    }

    fn channel(&self, id: u64) -> Channel {
        let connect = || {
            let endpoint = Endpoint::from_shared(format!("https://{}", node::address(id))).unwrap();
            let endpoint = endpoint.tls_config(self.tls.client(ANY_NODE)).unwrap();
            runtime::channel(&endpoint.connect_timeout(Duration::from_secs(1)))
        };
        self.channels
            .borrow_mut()
            .entry(id)
            .or_insert_with(connect)
            .clone()
    }

    /// The next node that runs. turmoil would let a call to any other wait, where a real machine refuses it.
    fn node_after(&self, id: u64) -> u64 {
        let running = self.world.lock().running_nodes();
        running
            .iter()
            .find(|other| **other > id)
            .or(running.first())
            .copied()
            .unwrap_or(id)
    }

    fn any_node(&self) -> u64 {
        let count = self.world.lock().nodes.len() as u64;
        self.node_after(self.random.borrow_mut().between(0, count) + 1)
    }
}
