//! A cluster of etcd. Like Quorate it speaks TLS to its peers, and mutual TLS to its clients.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::time::Duration;

use prost::Message;
use quorate::rules::ClusterId;
use quorate::tls::{Identity, PeerTls, pki};
use tempfile::TempDir;
use tonic::transport::Channel;

use crate::block_on;
use crate::common::cluster::{Person, until};
use crate::common::daemon::Daemon;
use crate::common::dns_server::available;
use crate::common::link::Link;
use crate::common::ports::free_port;
use crate::nodes;
use crate::process;

pub const ETCD: &str = "etcd";
pub const PUT: &str = "/etcdserverpb.KV/Put";
pub const RANGE: &str = "/etcdserverpb.KV/Range";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";

pub struct Etcd {
    pub members: Vec<Member>,
    pub client: Person,
    tls: PeerTls,
    dir: TempDir,
}

pub struct Member {
    pub process: Option<Daemon>,
    command: Command,
    pub clients: SocketAddr,
    _link: Option<Link>,
}

impl Etcd {
    /// Starts so many members. Each message of a peer is under way for `latency`.
    pub fn start(count: usize, latency: Duration, timing: &[&str]) -> Option<Self> {
        if !available("etcd", "etcd-server") {
            return None;
        }
        let dir = tempfile::tempdir().expect("a directory");
        let cluster: ClusterId = "etcd".parse().expect("an id");
        pki::init(dir.path(), &cluster, 2).expect("a CA");
        let own = pki::issue(dir.path(), &Identity::Node { cluster, id: 1 }, &[], 1)
            .expect("a certificate");
        let ca = dir.path().join("ca.crt");
        let tls = PeerTls::load(&ca, &own.certificate, &own.key).expect("the certificate");

        let free_address = || SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let (mut members, mut peers) = (vec![], vec![]);
        for i in 0..count {
            let (clients, listens) = (free_address(), free_address());
            let link = (!latency.is_zero()).then(|| block_on(Link::slow(listens, latency)));
            let advertised = format!(
                "https://{}",
                link.as_ref().map_or(listens, |link| link.address)
            );
            let (name, client_url) = (format!("m{i}"), format!("https://{clients}"));
            let mut command = Command::new("etcd");
            command.args(timing);
            command.args(["--name", &name, "--peer-auto-tls", "--client-cert-auth"]);
            command.args([
                "--listen-client-urls",
                &client_url,
                "--advertise-client-urls",
                &client_url,
            ]);
            command.args(["--listen-peer-urls", &format!("https://{listens}")]);
            command.args(["--initial-advertise-peer-urls", &advertised]);
            command
                .arg("--data-dir")
                .arg(dir.path().join(&name))
                .arg("--trusted-ca-file")
                .arg(&ca);
            command
                .arg("--cert-file")
                .arg(&own.certificate)
                .arg("--key-file")
                .arg(&own.key);
            peers.push(format!("{name}={advertised}"));
            members.push(Member {
                process: None,
                command,
                clients,
                _link: link,
            });
        }
        let client = Person {
            ca,
            certificate: own.certificate,
            key: own.key,
        };
        let mut etcd = Self {
            members,
            client,
            tls,
            dir,
        };
        for i in 0..count {
            etcd.members[i]
                .command
                .args(["--initial-cluster", &peers.join(",")]);
            etcd.start_member(i);
        }
        for member in &mut etcd.members {
            let process = member.process.as_mut().expect("it was just started");
            process.await_answer(|| {
                let channel = nodes::channel(member.clients, &etcd.tls);
                block_on(call::<StatusResponse>(channel, STATUS, ())).is_some()
            });
        }
        let first_change = || block_on(put(etcd.channel(0), "app", b"up".to_vec()));
        until(
            "etcd accepts a change",
            Duration::from_secs(60),
            first_change,
        );
        Some(etcd)
    }

    pub fn start_member(&mut self, i: usize) {
        let member = &mut self.members[i];
        member.process = Some(process::start(
            &mut member.command,
            &self.dir.path().join(format!("m{i}.log")),
        ));
    }

    pub fn channel(&self, member: usize) -> Channel {
        nodes::channel(self.members[member].clients, &self.tls)
    }

    pub fn term(&self, member: usize) -> u64 {
        until("etcd tells its term", Duration::from_secs(60), || {
            block_on(call::<StatusResponse>(self.channel(member), STATUS, ()))
        })
        .raft_term
    }

    pub fn leader(&self) -> usize {
        let leads = |member: &usize| {
            let status = block_on(call(self.channel(*member), STATUS, ()));
            status.is_some_and(|status: StatusResponse| {
                status
                    .header
                    .is_some_and(|own| own.member_id == status.leader)
            })
        };
        until("etcd has a leader", Duration::from_secs(60), || {
            (0..self.members.len()).find(leads)
        })
    }
}

/// Changes a key, and returns the new revision.
pub async fn put(channel: Channel, key: &str, value: Vec<u8>) -> Option<i64> {
    let request = KeyRequest {
        key: key.into(),
        value,
    };
    Some(
        call::<KeyResponse>(channel, PUT, request)
            .await?
            .header?
            .revision,
    )
}

/// Whether a linearizable read succeeds.
pub async fn read(channel: Channel) -> bool {
    let request = KeyRequest {
        key: "app".into(),
        value: vec![],
    };
    call::<KeyResponse>(channel, RANGE, request)
        .await
        .is_some_and(|answer| answer.count == 1)
}

/// Drops the values that were overwritten before this revision.
pub async fn compact(channel: Channel, revision: i64) {
    call::<()>(
        channel,
        "/etcdserverpb.KV/Compact",
        CompactionRequest { revision },
    )
    .await
    .expect("a compaction");
}

async fn call<T>(channel: Channel, path: &'static str, request: impl Message + 'static) -> Option<T>
where
    T: Message + Default + 'static,
{
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.ok()?;
    let (request, path) = (
        tonic::Request::new(request),
        http::uri::PathAndQuery::from_static(path),
    );
    Some(
        client
            .unary(request, path, tonic_prost::ProstCodec::default())
            .await
            .ok()?
            .into_inner(),
    )
}

// The fields of etcd's API v3 that are needed here.

/// `PutRequest`, or `RangeRequest` without a value.
#[derive(Message)]
pub struct KeyRequest {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
}

/// `RangeResponse`, or `PutResponse` without a count.
#[derive(Message)]
struct KeyResponse {
    #[prost(message, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(int64, tag = "4")]
    count: i64,
}

#[derive(Message)]
struct CompactionRequest {
    #[prost(int64, tag = "1")]
    revision: i64,
}

#[derive(Message)]
struct StatusResponse {
    #[prost(message, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
    #[prost(uint64, tag = "6")]
    raft_term: u64,
}

#[derive(Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(int64, tag = "3")]
    revision: i64,
}
