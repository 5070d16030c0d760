//! `[probes.secret]`, `[probes.ca]`, `[probes.client_certificate]` and `[probes.proxy]`: what service files can only name.
//!
//! A person who may apply services chooses where probes go. So each credential has a list `for` of the places that may get it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use data_encoding::BASE64;
use http::{HeaderName, HeaderValue};
use rustls::RootCertStore;
use rustls::sign::CertifiedKey;
use rustls_pki_types::CertificateDer;

use quorate_base::headers::is_reserved_header;
use quorate_base::secret::{Environment, read_private};
use quorate_base::settings::secret::{is_written, secret};
use quorate_base::settings::{Table, Value, absolute};
use quorate_base::tls::pem;
use quorate_base::url::{self, Url};
use quorate_rules::{AccessName, Check, DomainName, Target};

/// The authority that every node has: the system's own store.
pub const SYSTEM_CA: &str = "system";

#[derive(Debug, Default, Clone)]
pub struct ProbeAccess {
    pub secrets: BTreeMap<AccessName, SecretHeader>,
    pub authorities: BTreeMap<AccessName, Authority>,
    pub client_certificates: BTreeMap<AccessName, ClientCertificate>,
    pub proxies: BTreeMap<AccessName, Proxy>,
}

#[derive(Debug, Clone)]
pub struct SecretHeader {
    pub name: HeaderName,
    /// Marked as sensitive, so `Debug` does not print it.
    pub value: HeaderValue,
    pub binding: Binding,
}

/// Where a credential may go.
#[derive(Debug, Clone)]
pub struct Binding {
    /// A path other than `/` is the only one that may be asked there.
    pub places: Vec<Url>,
    /// Who must have verified a name; `None`: the public authorities.
    pub ca: Option<AccessName>,
}

/// The certificates of a PEM file; at least one.
#[derive(Debug, Clone)]
pub struct Authority {
    pub certificates: Vec<CertificateDer<'static>>,
}

#[derive(Debug, Clone)]
pub struct ClientCertificate {
    pub key: Arc<CertifiedKey>,
    pub expires: SystemTime,
    pub binding: Binding,
}

#[derive(Debug, Clone)]
pub struct Proxy {
    pub target: Target,
    /// The value of `Proxy-Authorization`, marked as sensitive.
    pub authorization: Option<HeaderValue>,
    /// The proxy looks up the names in these domains. For all others the node does, and checks the address against `[probes]`.
    pub resolves: Vec<DomainName>,
}

/// What one probe names.
#[derive(Debug, Default)]
pub struct Named<'a> {
    pub secrets: Vec<(&'a AccessName, &'a SecretHeader)>,
    /// `None` also for the system's store.
    pub authority: Option<&'a Authority>,
    pub client_certificate: Option<(&'a AccessName, &'a ClientCertificate)>,
    pub proxy: Option<(&'a AccessName, &'a Proxy)>,
}

impl ProbeAccess {
    /// What a probe names, or which table this node lacks.
    pub fn find(&self, check: &Check) -> Result<Named<'_>, String> {
        fn get<'a, T>(
            all: &'a BTreeMap<AccessName, T>,
            kind: &str,
            name: &AccessName,
        ) -> Result<(&'a AccessName, &'a T), String> {
            all.get_key_value(name)
                .ok_or_else(|| format!("node.toml has no [probes.{kind}.{name}]"))
        }

        let mut named = Named::default();
        if let Some(access) = check.access() {
            for name in &access.secrets {
                named.secrets.push(get(&self.secrets, "secret", name)?);
            }
            if let Some(name) = &access.proxy {
                named.proxy = Some(get(&self.proxies, "proxy", name)?);
            }
        }
        if let Some(tls) = check.tls() {
            if let Some(name) = tls.ca.as_ref().filter(|name| name.as_str() != SYSTEM_CA) {
                named.authority = Some(get(&self.authorities, "ca", name)?.1);
            }
            if let Some(name) = &tls.client_certificate {
                named.client_certificate =
                    Some(get(&self.client_certificates, "client_certificate", name)?);
            }
        }
        Ok(named)
    }
}

/// Reads the tables within `[probes]`.
pub fn read(probes: &Table<'_, '_>, environment: Environment<'_>) -> ProbeAccess {
    if let Some(Some(system)) = probes.table("ca", |all| {
        all.ignore_rest();
        all.get(SYSTEM_CA)
    }) {
        system.refuse(
            "`system` is the system's own store",
            Some("choose another name"),
        );
    }
    let authorities = named(probes, "ca", authority);
    let binding = |table: &Table<'_, '_>| binding(table, &authorities);
    ProbeAccess {
        secrets: named(probes, "secret", |table| {
            let binding = binding(table);
            let (name, value) = secret_header(table, environment)?;
            Some(SecretHeader {
                name,
                value,
                binding: binding?,
            })
        }),
        client_certificates: named(probes, "client_certificate", |table| {
            let binding = binding(table);
            let (key, expires) = certified_key(table)?;
            Some(ClientCertificate {
                key,
                expires,
                binding: binding?,
            })
        }),
        proxies: named(probes, "proxy", |table| proxy(table, environment)),
        authorities,
    }
}

/// Reads each `[probes.KIND.NAME]`.
fn named<T>(
    probes: &Table<'_, '_>,
    kind: &str,
    read: impl Fn(&Table<'_, '_>) -> Option<T>,
) -> BTreeMap<AccessName, T> {
    let one = |(name, value): (String, Value<'_, '_>)| {
        if !value.raw().is_table() {
            value.conceal();
            value.refuse(
                "this is not a table",
                Some(&format!("write [probes.{kind}.NAME]")),
            );
            return None;
        }
        let read = value.table(&read).flatten();
        let name = name
            .parse::<AccessName>()
            .map_err(|error| value.refuse(error.to_string(), None));
        name.ok().zip(read)
    };
    let all = probes.table(kind, |all| {
        all.entries().into_iter().filter_map(one).collect()
    });
    all.unwrap_or_default()
}

fn binding(
    table: &Table<'_, '_>,
    authorities: &BTreeMap<AccessName, Authority>,
) -> Option<Binding> {
    const HINT: &str = "write for = [\"https://app.example.com\"], with the places that may get it";
    let ca = table.get("ca").map(|value| {
        value.read(|text| {
            let name = text.parse::<AccessName>().ok();
            name.filter(|name| text == SYSTEM_CA || authorities.contains_key(name))
                .ok_or_else(|| "no usable table [probes.ca.NAME] has this name".to_owned())
        })
    });
    table.need_one_of(&["for"], "`for` is missing", Some(HINT));
    let list = table.get("for")?;
    let items = list.items("a list of URLs");
    if list.raw().as_array().is_some_and(|it| it.is_empty()) {
        list.refuse("no probe could use it", Some(HINT));
    }
    let places: Vec<_> = items.iter().filter_map(|item| item.read(place)).collect();
    Some(Binding {
        places,
        ca: ca.map_or(Some(None), |name| name.map(Some))?,
    })
}

fn place(text: &str) -> Result<Url, String> {
    let url = url::parse(text)?;
    if !url.tls && url.target.host.parse::<IpAddr>().is_err() {
        return Err(
            "without https nobody verifies a name: write https://NAME, or http://ADDRESS"
                .to_owned(),
        );
    }
    if url.path.contains('?') {
        return Err("a place has no query".to_owned());
    }
    Ok(url)
}

/// # Node file: `probes.secret.NAME`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `header` | text | `"Authorization"` | the header's name |
/// | `value_file`, `value_env` | secret | required | its whole value, such as `Bearer 0123…` |
/// | `for` | list of URLs | required | the node sends the header [only to these URLs](probes.md#protected-endpoints) |
/// | `ca` | name, or `"system"` | the built-in list | the CA that must verify the host names in `for` |
fn secret_header(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
) -> Option<(HeaderName, HeaderValue)> {
    let name = table
        .get("header")
        .map_or(Some(http::header::AUTHORIZATION), |value| {
            // Somebody may write the whole line here.
            value.conceal();
            value.read(|text| {
                let name = text.parse::<HeaderName>().ok();
                name.filter(|name| !is_reserved_header(name.as_str()))
                    .ok_or_else(|| {
                        "this is not the name of a header that a probe may send".to_owned()
                    })
            })
        });
    let value = sensitive(secret(table, "value", environment)?.expose());
    if value.is_none() {
        table.refuse("the secret is not a header's value", None);
    }
    name.zip(value)
}

fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text.trim()).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// # Node file: `probes.ca.NAME`
///
/// The name `system` is reserved for the system's trust store.
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `file` | path | required | PEM with CAs, or with a server's self-signed certificate |
fn authority(table: &Table<'_, '_>) -> Option<Authority> {
    let file = table.need("file")?;
    let certificates = from_file(&file, |path| {
        let certificates = certificates(path)?;
        for certificate in &certificates {
            let added = RootCertStore::empty().add(certificate.clone());
            added.map_err(|error| format!("{}: {error}", path.display()))?;
        }
        Ok(certificates)
    })?;
    Some(Authority { certificates })
}

/// # Node file: `probes.client_certificate.NAME`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `certificate` | path | required | PEM, with its chain |
/// | `key` | path | required | PEM without a password, in a file that only its owner and group may access |
/// | `for`, `ca` | | | as for a [secret](#probessecretname) |
fn certified_key(table: &Table<'_, '_>) -> Option<(Arc<CertifiedKey>, SystemTime)> {
    let (certificate, key) = (table.need("certificate"), table.need("key"));
    let chain = certificate.and_then(|value| from_file(&value, certificates));
    from_file(&key?, |path| {
        let text = read_private(path).map_err(|error| error.to_string())?;
        let key = pem::private_key(&text).map_err(|why| format!("{}: {why}", path.display()))?;
        let Some(chain) = chain else { return Ok(None) };
        let expires = quorate_base::tls::expiry(&chain[0]).map_err(|error| error.to_string())?;
        let certified = CertifiedKey::from_der(chain, key, &quorate_base::tls::cryptography())
            .map_err(|error| format!("the key does not fit the certificate: {error}"))?;
        Ok(Some((Arc::new(certified), expires)))
    })?
}

fn from_file<T>(value: &Value<'_, '_>, read: impl FnOnce(&Path) -> Result<T, String>) -> Option<T> {
    read(&absolute(value)?)
        .map_err(|why| value.refuse(why, None))
        .ok()
}

/// At least one.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = pem::read(path)
        .map_err(|error| quorate_base::permissions::explain_read(path, error))
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    pem::certificates(&text).map_err(|why| format!("{}: {why}", path.display()))
}

/// # Node file: `probes.proxy.NAME`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `url` | `http://HOST:PORT` | required | the [proxy](probes.md#proxies) |
/// | `user` | text | none | for Basic authentication |
/// | `password_file`, `password_env` | secret | required with `user` | its password |
/// | `resolves` | list of domains | none | domains that the proxy resolves. The node resolves all others |
fn proxy(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Proxy> {
    let target = table.need("url").and_then(|value| {
        value.conceal();
        value.read(|text| match url::parse(text) {
            Ok(url) if !url.tls && url.path == "/" => Ok(url.target),
            _ => Err(
                "write http://HOST:PORT; `user` and `password_file` have the credentials"
                    .to_owned(),
            ),
        })
    });
    let domains = table
        .get("resolves")
        .map(|value| value.items("a list of domains"));
    let resolves = domains.iter().flatten().filter_map(Value::parse).collect();

    let user = table.text("user");
    let mut authorization = None;
    if is_written(table, "password") || user.is_some() {
        table.need("user");
        let password = secret(table, "password", environment)?;
        let pair = format!("{}:{}", user?, password.expose());
        authorization = sensitive(&format!("Basic {}", BASE64.encode(pair.as_bytes())));
    }
    Some(Proxy {
        target: target?,
        authorization,
        resolves,
    })
}
