//! What a node meets when it connects to a server, a control or a channel.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use quorate::runtime::Connection;
use quorate::runtime::simulated::Internet;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::sleep;

use super::{SharedWorld, World};
use crate::simulation::cluster::current_machine;
use crate::simulation::script::file::server_at;
use crate::simulation::script::{App, Fault, Scope, Seat, Servers};

const USUAL_DELAY: u64 = 20;
const SLOW_DELAY: u64 = 300;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reply {
    Up,
    Slow,
    Down,
    Silence,
    Refusal,
}

impl Internet for SharedWorld {
    fn connect(&self, address: SocketAddr) -> io::Result<Connection> {
        let seat = current_machine().expect("only nodes probe").seat;
        let is_https = address.port() == 443;
        let refused = || Err(io::ErrorKind::ConnectionRefused.into());
        // All probes use IPv4. Only a drill visits the other addresses.
        let IpAddr::V4(address) = address.ip() else {
            return refused();
        };
        let mut world = self.lock();
        if world.faults.has(&Fault::Blind(seat)) {
            return refused();
        }

        let (client, stream) = duplex(4_096);
        match server_at(address) {
            None if world.faults.has(&Fault::NoControls(seat)) => return refused(),
            None => {}
            Some(_) if is_https => return refused(),
            Some((app, server)) => {
                let reply = world.reply(seat, app, server);
                if reply == Reply::Refusal {
                    return refused();
                }
                let has_errors = super::actions::fails(&world.faults, app, "errors");
                let (shared, at) = (self.clone(), world.now);
                // Only the request shows that it is no probe.
                let check_forwarding = move |is_drill| {
                    let mut world = shared.lock();
                    let deployment = world.deployments.get_mut(&app)?;
                    let log = deployment.access_log.get_mut(&(seat, server))?;
                    log.remove(log.iter().rposition(|(time, _)| *time == at)?);
                    world.check_forwarding(app, server, is_drill)
                };
                tokio::spawn(serve(
                    stream,
                    check_forwarding,
                    reply,
                    world.faults.has(&Fault::Unserved(app, server.first().0)),
                    if has_errors && server.first().0.0 > 0 {
                        50
                    } else {
                        1
                    },
                ));
            }
        }
        Ok(Box::new(client))
    }

    fn passes(&self, node: IpAddr, length: usize) -> bool {
        let Some(caller) = current_machine() else {
            return true;
        };
        let world = self.lock();
        let mut nodes = world.nodes.iter();
        let Some((_, target)) = nodes.find(|(id, _)| crate::simulation::node::ip(**id) == node)
        else {
            return true;
        };
        !world.faults.any(|fault| match *fault {
            Fault::ClosedPort(seat) => seat == target.seat,
            Fault::SmallMtu(seat) => length > 1_400 && [caller.seat, target.seat].contains(&seat),
            _ => false,
        })
    }

    fn call(&self, path: &str, body: &[u8]) -> u16 {
        let world = &mut *self.lock();
        let inbox = if String::from_utf8_lossy(body).contains(super::inbox::OWNER_KEY) {
            &mut world.owner_inbox
        } else {
            &mut world.inbox
        };
        inbox.receive(world.now, path, body);
        200
    }
}

impl World {
    fn reply(&mut self, seat: Seat, app: App, server: Servers) -> Reply {
        let deployment = self
            .deployments
            .get_mut(&app)
            .expect("a service of the script");
        let health = deployment.health();
        let log = deployment.access_log.entry((seat, server)).or_default();
        let fails = (health.dead | health.closed).meets(server)
            || health.grey.meets(server) && log.len().is_multiple_of(3);

        let hits = |scope: Scope, servers: Servers| scope.covers(app) && servers.meets(server);
        let replies = self.faults.active().iter().map(|fault| match *fault {
            Fault::Gone(scope, servers) if hits(scope, servers) => Reply::Refusal,
            Fault::ShutOut(scope, servers, node) if hits(scope, servers) && node == seat => {
                Reply::Refusal
            }
            Fault::Hangs(scope, servers) if hits(scope, servers) => Reply::Silence,
            Fault::Lossy(scope, servers, odds)
                if hits(scope, servers) && self.random.one_in(odds) =>
            {
                Reply::Silence
            }
            Fault::Slow(scope, servers) if hits(scope, servers) => Reply::Slow,
            _ => Reply::Up,
        });
        let worst = replies.fold(if fails { Reply::Down } else { Reply::Up }, Reply::max);
        log.push((self.now, worst <= Reply::Slow));
        worst
    }
}

/// One answer serves probes and guards.
async fn serve(
    mut stream: DuplexStream,
    check_forwarding: impl FnOnce(bool) -> Option<&'static str>,
    reply: Reply,
    lacks_name: bool,
    errors: u8,
) -> io::Result<()> {
    let mut request = Vec::with_capacity(512);
    if reply == Reply::Silence {
        return stream.read_to_end(&mut request).await.map(drop);
    }
    stream.read_buf(&mut request).await?;
    sleep(Duration::from_millis(if reply == Reply::Slow {
        SLOW_DELAY
    } else {
        USUAL_DELAY
    }))
    .await;

    let request = String::from_utf8_lossy(&request);
    let path = request.split(' ').nth(1).unwrap_or_default();
    if let Some(query) = path.strip_prefix("/.well-known/quorate-forwarding")
        && let Some(headers) = check_forwarding(query.contains("&to="))
    {
        let answer = format!("HTTP/1.1 204 \r\n{headers}\r\n\r\n");
        return stream.write_all(answer.as_bytes()).await;
    }
    let is_known_path = path == "/" || path.starts_with("/health") || path.starts_with("/errors");
    let is_missing = !is_known_path || lacks_name && request.contains(".example.test");
    let (code, body) = match reply {
        _ if is_missing => (404, "{}".to_owned()),
        Reply::Down => (
            503,
            r#"{"status":"DOWN","dependencies":{"database":"DOWN"}}"#.to_owned(),
        ),
        _ => (200, format!(r#"{{"status":"UP","errors":{errors}}}"#)),
    };
    let answer = format!(
        "HTTP/1.1 {code} \r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(answer.as_bytes()).await
}
