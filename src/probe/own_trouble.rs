//! Proof that a connection failed through this node's own fault (invariant 4).
//!
//! The error alone is seldom proof: a router in front of a dead region causes "unreachable" too. So the kernel is asked for its own route.

use std::io;
use std::net::{IpAddr, SocketAddr};

use nix::errno::Errno;

use quorate_base::runtime::source_address;

/// Why this node is at fault for a failed attempt to connect, if it is.
pub(super) fn of_attempt(address: SocketAddr, error: &io::Error) -> Option<String> {
    match errno(error)? {
        Errno::ECONNREFUSED | Errno::ECONNRESET => None,
        Errno::EPERM => Some(format!(
            "this node's system forbids connections to {}",
            address.ip()
        )),
        Errno::EADDRNOTAVAIL | Errno::EADDRINUSE => {
            missing_route(address).or_else(|| Some("this node has no free ports".to_owned()))
        }
        errno => shortage(errno).or_else(|| missing_route(address)),
    }
}

/// Why no packet of this node could reach the address, if that is so.
pub(super) fn missing_route(address: SocketAddr) -> Option<String> {
    let is_missing = match source_address(address) {
        // A machine that loses its IPv6 address may keep its route, and no router forwards from a link-local address.
        Ok(IpAddr::V6(source)) => source.is_unicast_link_local(),
        Ok(IpAddr::V4(_)) => false,
        // Routes of the types unreachable, prohibit and blackhole give the second to the fourth.
        Err(error) => matches!(
            errno(&error)?,
            Errno::ENETUNREACH
                | Errno::EHOSTUNREACH
                | Errno::EACCES
                | Errno::EINVAL
                | Errno::EADDRNOTAVAIL
                | Errno::EAFNOSUPPORT
        ),
    };
    is_missing.then(|| format!("this node has no route to {}", address.ip()))
}

/// What this node lacks to open any socket.
pub(super) fn missing_descriptors() -> Option<String> {
    let error = std::os::unix::net::UnixDatagram::unbound().err()?;
    shortage(errno(&error)?)
}

fn shortage(errno: Errno) -> Option<String> {
    let what = match errno {
        Errno::EMFILE | Errno::ENFILE => "file descriptors",
        Errno::ENOBUFS | Errno::ENOMEM => "memory for sockets",
        _ => return None,
    };
    Some(format!("this node has no free {what}"))
}

fn errno(error: &io::Error) -> Option<Errno> {
    error.raw_os_error().map(Errno::from_raw)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_from_the_network_is_no_proof_while_there_is_a_route() {
        let address = "127.0.0.1:80".parse().unwrap();
        let trouble = |errno: Errno| of_attempt(address, &errno.into());
        for errno in [
            Errno::ECONNREFUSED,
            Errno::ENETUNREACH,
            Errno::EHOSTUNREACH,
            Errno::EACCES,
            Errno::ETIMEDOUT,
        ] {
            assert_eq!(trouble(errno), None, "{errno}");
        }
        assert_eq!(
            trouble(Errno::EMFILE).unwrap(),
            "this node has no free file descriptors"
        );
        assert_eq!(
            trouble(Errno::EADDRNOTAVAIL).unwrap(),
            "this node has no free ports"
        );
    }
}
