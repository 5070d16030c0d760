//! The web servers that forward visitors. Each asks all nodes at once, as `deploy/forwarding/nodes.lua` does.

use std::rc::Rc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::spawn_local;
use tonic::Status;
use turmoil::net::TcpStream;

use super::{Clients, Reply, pause, within};
use crate::simulation::node::{self, HTTP_PORT};
use crate::simulation::script::{App, Fault, Region, Seat};

#[derive(Default)]
struct Answer {
    tag: String,
    index: u64,
    text: String,
}

impl Clients {
    pub(super) fn start_proxies(self: &Rc<Self>) {
        let world = self.world.lock();
        let files = world
            .deployments
            .values()
            .map(|deployment| &deployment.file);
        for file in files.filter(|file| file.has("forwarding")) {
            for region in file.servers.regions() {
                for seat in (0..Seat::COUNT).map(Seat) {
                    spawn_local(self.clone().follow_node(file.app, region, seat));
                }
            }
        }
    }

    async fn follow_node(self: Rc<Self>, app: App, region: Region, seat: Seat) {
        let mut last = Answer::default();
        let reachable = || {
            let world = self.world.lock();
            let works =
                world.faults.has_power(seat) && !world.faults.has(&Fault::ProxiesCut(app, region));
            world.node_at(seat).filter(|_| works)
        };
        loop {
            let Some(node) = reachable() else {
                pause(1_000).await;
                continue;
            };
            match within(4_000, ask(node, &last)).await {
                Ok(answer) if reachable().is_some() => {
                    last = answer;
                    self.world
                        .lock()
                        .take_routes(app, region, last.index, &last.text);
                }
                _ => pause(1_000).await,
            }
        }
    }
}

async fn ask(node: u64, last: &Answer) -> Reply<Answer> {
    let mut stream = TcpStream::connect((node::ip(node), HTTP_PORT)).await?;
    let request = format!(
        "GET /v1/forwarding HTTP/1.0\r\nIf-None-Match: {}\r\n\r\n",
        last.tag
    );
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;

    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
    let (Some(tag), Some(index)) = (header("etag: "), header("quorate-index: ")) else {
        return Err(Status::unavailable("the node cannot tell"));
    };
    Ok(Answer {
        tag: tag.to_owned(),
        index: index.parse().unwrap(),
        text: if tag == last.tag { &last.text } else { body }.to_owned(),
    })
}
