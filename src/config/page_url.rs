//! Where people open the status page of each node. Alerts and sign-in links lead there.

use std::net::SocketAddr;
use std::str::FromStr;

use quorate_base::http::{BaseUrl, BaseUrlError};
use quorate_rules::Site;

const SITE: &str = "{site}";
const HOST: &str = "{host}";

/// An address without a final slash, in which `{site}` and `{host}` stand for those of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageUrl(String);

impl PageUrl {
    /// That of a port with no proxy before it. `None` if the page refuses everybody there.
    pub fn of_port(address: SocketAddr, has_tls: bool, advertised_host: &str) -> Option<Self> {
        let ip = address.ip();
        let is_advertised = ip.is_unspecified() || advertised_host.parse() == Ok(ip);
        Some(Self(match (ip.to_canonical().is_loopback(), has_tls) {
            (true, false) => format!("http://{address}"),
            (false, false) => return None,
            (false, true) if is_advertised => format!("https://{HOST}:{}", address.port()),
            (_, true) => format!("https://{address}"),
        }))
    }

    /// `address` is the node's `HOST:PORT`.
    pub fn of_node(&self, site: &Site, address: &str) -> String {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        self.0.replace(SITE, site.as_str()).replace(HOST, host)
    }
}

impl FromStr for PageUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let example = text.replace(SITE, "paris").replace(HOST, "n1.example.net");
        if example.contains(['{', '}', '#']) || !example.is_ascii() {
            return Err(format!(
                "write an address in ASCII, without `#`. Only {SITE} and {HOST} are filled in"
            ));
        }
        match example.parse::<BaseUrl>() {
            Ok(_) => Ok(Self(text.trim_end_matches('/').to_owned())),
            Err(BaseUrlError::Clear) => {
                Err("signing in needs https://, unless the address is loopback".to_owned())
            }
            Err(error) => Err(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_rome(url: Option<PageUrl>) -> Option<String> {
        Some(url?.of_node(&"rome".parse().unwrap(), "[2001:db8::1]:7700"))
    }

    #[test]
    fn without_a_setting_the_link_leads_where_the_port_answers() {
        for (address, has_tls, link) in [
            ("127.0.0.1:7701", false, Some("http://127.0.0.1:7701")),
            ("[::]:8443", true, Some("https://[2001:db8::1]:8443")),
            ("10.0.0.1:7701", true, Some("https://10.0.0.1:7701")),
            ("0.0.0.0:7701", false, None),
        ] {
            let url = PageUrl::of_port(address.parse().unwrap(), has_tls, "2001:db8::1");
            assert_eq!(of_rome(url).as_deref(), link, "{address}");
        }
    }

    #[test]
    fn a_setting_names_each_node_and_is_safe_to_open() {
        let url = of_rome("https://{site}.example.com/".parse().ok());
        assert_eq!(url.unwrap(), "https://rome.example.com");
        for text in [
            "http://example.com",
            "example.com",
            "https://{id}.example.com",
            "https://a.example/#x",
            "https://a.example/?x",
        ] {
            assert!(text.parse::<PageUrl>().is_err(), "{text}");
        }
    }
}
