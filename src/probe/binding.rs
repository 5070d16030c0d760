//! Whether a probe may have a credential: it must go to one of the places in the credential's `for`.
//!
//! A place is a scheme, a port, and either a name that TLS verifies or the address that the probe connects to.

use std::net::{IpAddr, SocketAddr};

use crate::access::Binding;
use quorate_base::url::{self, Url};
use quorate_rules::Check;

/// What a binding asks of a probe.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Permit {
    /// Nothing: the handshake verifies a name of the binding before anything is sent.
    Anywhere,
    /// It may connect only to these addresses, and not through a proxy.
    At(Vec<IpAddr>),
    Refused,
}

impl Permit {
    pub fn allows(&self, address: SocketAddr) -> bool {
        match self {
            Self::Anywhere => true,
            Self::At(addresses) => addresses.contains(&address.ip()),
            Self::Refused => false,
        }
    }
}

pub(super) fn permit(binding: &Binding, check: &Check) -> Permit {
    let (Some(target), tls) = (check.target(), check.tls()) else {
        return Permit::Refused;
    };
    if tls.is_some_and(|tls| tls.insecure) {
        return Permit::Refused;
    }
    let path = match check {
        Check::Http(check) => check.path.split('?').next(),
        _ => None,
    };
    let fits = |place: &&Url| {
        place.tls == tls.is_some()
            && place.target.port == target.port
            && (place.path == "/" || Some(place.path.as_str()) == path)
    };
    let hosts = || {
        binding
            .places
            .iter()
            .filter(fits)
            .map(|place| &place.target.host)
    };

    if let Some(tls) = tls
        && tls.ca == binding.ca
        && hosts().any(|host| *host == tls.server_name)
        && asks_for(check, &tls.server_name)
    {
        return Permit::Anywhere;
    }
    let addresses: Vec<IpAddr> = hosts().filter_map(|host| host.parse().ok()).collect();
    if addresses.is_empty() {
        Permit::Refused
    } else {
        Permit::At(addresses)
    }
}

/// Whether the request names no other site. A shared front would pass it on to that one, whatever name the handshake had.
fn asks_for(check: &Check, verified: &str) -> bool {
    let Check::Http(check) = check else {
        return true;
    };
    let asked = match &check.host {
        Some(host) => url::target(host, Some(0)).map(|it| it.host),
        None => Ok(check.target.host.clone()),
    };
    asked.is_ok_and(|host| {
        host == verified || host == check.target.host && host.parse::<IpAddr>().is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_base::problem::Path;
    use quorate_base::settings::Document;
    use quorate_service_file as service_file;

    fn permit_of(place: &str, probe: &str) -> Permit {
        let draft = Document::parse(probe, None)
            .unwrap()
            .read(service_file::probe);
        let (probe, _) = draft.validate(&Path::default()).unwrap();
        let places = vec![url::parse(place).unwrap()];
        permit(&Binding { places, ca: None }, &probe.check)
    }

    #[test]
    fn a_name_must_be_verified_by_the_bindings_authority_and_be_the_one_that_is_asked() {
        let place = "https://app.example.com";
        for probe in [
            "http = 'https://APP.example.com/health'",
            "http = 'https://192.0.2.1/'\nhost = 'app.example.com'",
            "http = 'https://192.0.2.1/'\nsni = 'app.example.com'",
            "grpc = 'https://app.example.com'",
        ] {
            assert_eq!(permit_of(place, probe), Permit::Anywhere, "{probe}");
        }
        for probe in [
            "http = 'http://app.example.com:443/'",
            "http = 'https://app.example.com:8443/'",
            "http = 'https://app.example.com.evil.test/'",
            "http = 'https://app.example.com/'\ninsecure = true",
            "http = 'https://app.example.com/'\nca = 'partner'",
            "http = 'https://app.example.com/'\nsni = 'evil.test'",
            "http = 'https://app.example.com/'\nsni = 'app.example.com'\nhost = 'evil.test'",
            "http = 'https://evil.test/'\nsni = 'app.example.com'",
        ] {
            assert_eq!(permit_of(place, probe), Permit::Refused, "{probe}");
        }
    }

    #[test]
    fn an_address_must_be_the_connected_one_and_a_path_the_requested_one() {
        let place = "http://192.0.2.1:8080/health";
        let there = Permit::At(vec!["192.0.2.1".parse().unwrap()]);
        assert_eq!(
            permit_of(place, "http = 'http://eu.example.com:8080/health?deep'"),
            there
        );
        assert!(!there.allows("192.0.2.2:8080".parse().unwrap()));
        for probe in [
            "http://192.0.2.1:8080/health/../echo",
            "http://192.0.2.1/health",
            "https://192.0.2.1:8080/health",
        ] {
            assert_eq!(
                permit_of(place, &format!("http = '{probe}'")),
                Permit::Refused,
                "{probe}"
            );
        }
    }
}
