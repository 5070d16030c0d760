//! `[probes]`: the networks that probes of this node may reach.
//!
//! A person who may apply services chooses what all nodes probe. Without a limit, that person could send requests to services
//! inside the nodes' networks, and learn from the results what they answer.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::LazyLock;

use ipnet::IpNet;

use quorate_base::settings::{Table, Value};

/// Link-local addresses and the metadata services of clouds, which give credentials to everyone who asks from the machine.
static NEVER: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    networks(&[
        "169.254.0.0/16",
        "fe80::/10",
        // Alibaba Cloud, Azure, Oracle Cloud Classic.
        "100.100.100.200/32",
        "168.63.129.16/32",
        "192.0.0.192/32",
        // AWS, Google Cloud, Oracle Cloud, Scaleway, Linode.
        "fd00:ec2::/32",
        "fd20:ce::254/128",
        "fd00:c1::a9fe:a9fe/128",
        "fd00:42::42/128",
        "fd00:a9fe:a9fe::1/128",
    ])
});

/// Networks that are not on the internet (IANA's special-purpose registries), without those for documentation.
static NOT_PUBLIC: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    networks(&[
        "0.0.0.0/8",
        "10.0.0.0/8",
        "100.64.0.0/10",
        "127.0.0.0/8",
        "172.16.0.0/12",
        "192.0.0.0/24",
        "192.168.0.0/16",
        "198.18.0.0/15",
        "224.0.0.0/3",
        // All of IPv6 but 2000::/3, and its first networks, which tunnels use.
        "::/3",
        "2001::/23",
        "4000::/2",
        "8000::/1",
    ])
});

fn networks(texts: &[&str]) -> Vec<IpNet> {
    texts
        .iter()
        .map(|text| text.parse().expect("the network is written correctly"))
        .collect()
}

/// The networks that probes may reach: those of `allow` without those of `deny`. Link-local addresses and metadata services
/// are never among them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Networks {
    /// Whether `allow` has the word `public`.
    public: bool,
    allow: Vec<IpNet>,
    deny: Vec<IpNet>,
}

impl Default for Networks {
    fn default() -> Self {
        Self {
            public: true,
            allow: Vec::new(),
            deny: Vec::new(),
        }
    }
}

impl Networks {
    /// The public addresses and these networks.
    #[must_use]
    pub fn public_and(allow: &[IpNet]) -> Self {
        Self {
            allow: allow.to_vec(),
            ..Self::default()
        }
    }

    /// Refuses an address that no probe may reach. The error names the setting that decided.
    pub fn check(&self, address: IpAddr) -> Result<(), String> {
        let judged = without_ipv6_form(address);
        let find = |networks: &[IpNet]| {
            networks
                .iter()
                .find(|network| network.contains(&judged))
                .copied()
        };
        if find(&NEVER).is_some() {
            return Err(format!(
                "no probe may reach {address}: it is link-local or a cloud's metadata service"
            ));
        }
        if let Some(network) = find(&self.deny) {
            return Err(format!(
                "probes may not reach {address}: {network} is in `deny` of [probes] in node.toml"
            ));
        }
        if find(&self.allow).is_some() || (self.public && find(&NOT_PUBLIC).is_none()) {
            return Ok(());
        }
        Err(format!(
            "probes may not reach {address}: it is not in `allow` of [probes] in node.toml"
        ))
    }
}

/// The IPv4 address that packets to this IPv6 address end at, if it contains one. Otherwise the address itself.
fn without_ipv6_form(address: IpAddr) -> IpAddr {
    let IpAddr::V6(written) = address else {
        return address;
    };
    let (high, low) = match written.segments() {
        // Mapped, compatible and translated addresses (RFC 4291 §2.5.5, RFC 2765 §2.1).
        [0, 0, 0, 0, 0, 0 | 0xffff, high, low] | [0, 0, 0, 0, 0xffff, 0, high, low] => (high, low),
        // NAT64 (RFC 6052 §2.1, RFC 8215).
        [0x64, 0xff9b, _, _, _, _, high, low] => (high, low),
        // 6to4 (RFC 3056 §2).
        [0x2002, high, low, ..] => (high, low),
        _ => return address,
    };
    // `::` and `::1` contain none.
    if high == 0 {
        address
    } else {
        Ipv4Addr::from_bits(u32::from(high) << 16 | u32::from(low)).into()
    }
}

/// Reads `[probes]`.
///
/// # Node file: `probes`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `allow` | list of networks, addresses and `"public"` | `["public"]` | what probes and controls [may reach](security.md#what-probes-may-reach). Keep `"public"` in the list to allow the internet |
/// | `deny` | list of networks and addresses | none | exceptions from `allow` |
/// | `secret` | [named tables](#probessecretname) | none | headers for a probe's `secrets` |
/// | `ca` | [named tables](#probescaname) | none | CAs for a probe's `ca` |
/// | `client_certificate` | [named tables](#probesclient_certificatename) | none | certificates for a probe's `client_certificate` |
/// | `proxy` | [named tables](#probesproxyname) | none | proxies for a probe's `proxy` |
pub fn read(table: &Table<'_, '_>) -> Option<Networks> {
    let list = |key| {
        table
            .get(key)
            .map(|value| value.items("a list of networks"))
    };
    let mut networks = Networks::default();
    if let Some(allowed) = list("allow") {
        let (public, others): (Vec<_>, Vec<_>) = allowed
            .into_iter()
            .partition(|item| item.raw().as_str() == Some("public"));
        networks.public = !public.is_empty();
        networks.allow = others.iter().map(network).collect::<Option<_>>()?;
    }
    networks.deny = list("deny")
        .unwrap_or_default()
        .iter()
        .map(network)
        .collect::<Option<_>>()?;
    Some(networks)
}

/// Reads a network such as `10.0.0.0/8`, or one address.
fn network(value: &Value<'_, '_>) -> Option<IpNet> {
    let text = value.text()?;
    let text = text.trim();
    let network = text
        .parse()
        .ok()
        .or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
    if network.is_none() {
        value.refuse(
            "this is not a network",
            Some("write \"10.0.0.0/8\", \"2001:db8::/32\" or \"public\""),
        );
    }
    network
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(networks: &Networks, address: &str) -> Option<String> {
        networks.check(address.parse().unwrap()).err()
    }

    fn everything() -> Networks {
        Networks::public_and(&super::networks(&["0.0.0.0/0", "::/0"]))
    }

    #[test]
    fn metadata_services_are_refused_in_every_form() {
        let addresses = [
            "169.254.169.254",
            "169.254.170.2",
            "100.100.100.200",
            "168.63.129.16",
            "fe80::1",
            "fd00:ec2::254",
            "fd20:ce::254",
            "::ffff:169.254.169.254",
            "::169.254.169.254",
            "::ffff:0:169.254.169.254",
            "64:ff9b::169.254.169.254",
            "64:ff9b:1::a9fe:a9fe",
            "2002:a9fe:a9fe::1",
        ];
        for address in addresses {
            let refusal =
                refusal(&everything(), address).unwrap_or_else(|| panic!("{address} is allowed"));
            assert!(refusal.contains("metadata"), "{refusal}");
        }
    }

    #[test]
    fn without_settings_only_public_addresses_are_allowed() {
        let networks = Networks::default();
        for address in [
            "1.1.1.1",
            "203.0.113.10",
            "2606:4700::1111",
            "64:ff9b::1.1.1.1",
            "2001:4860:4860::8888",
        ] {
            assert_eq!(refusal(&networks, address), None, "{address}");
        }
        let private = [
            "0.0.0.0",
            "10.1.2.3",
            "100.64.0.1",
            "127.0.0.1",
            "172.31.0.1",
            "192.168.1.1",
            "224.0.0.1",
            "255.255.255.255",
            "::",
            "::1",
            "::ffff:127.0.0.1",
            "64:ff9b::10.0.0.1",
            "2002:a00:1::1",
            "fc00::1",
            "fd12:3456::1",
            "ff02::1",
        ];
        for address in private {
            let refusal =
                refusal(&networks, address).unwrap_or_else(|| panic!("{address} is allowed"));
            assert!(
                refusal.contains("`allow` of [probes] in node.toml"),
                "{refusal}"
            );
            assert_eq!(self::refusal(&everything(), address), None, "{address}");
        }
    }

    #[test]
    fn a_denied_network_wins_over_an_allowed_one() {
        let networks = Networks {
            deny: super::networks(&["10.0.1.0/24"]),
            ..everything()
        };
        assert_eq!(refusal(&networks, "10.0.0.1"), None);
        assert_eq!(
            refusal(&networks, "::ffff:10.0.1.1").as_deref(),
            Some(
                "probes may not reach ::ffff:10.0.1.1: 10.0.1.0/24 is in `deny` of [probes] in node.toml"
            )
        );
    }
}
