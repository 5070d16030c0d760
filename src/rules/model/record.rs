//! DNS records: names, values, and the fence beside each record.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use serde::de::{IntoDeserializer, value};
use serde::{Deserialize, Serialize};

use crate::model::names::{ClusterId, Epoch, ProviderName, stored_as_text};
use crate::model::text::clip;
use crate::sabotage::Sabotage;

/// The first label of a fence's name: `_quorate.<record name>`.
pub const FENCE_LABEL: &str = "_quorate";

/// Stands for the `*` in the name of a wildcard's fence.
const WILDCARD_FENCE_LABEL: &str = "_wildcard";

/// The longest text that is converted to ASCII, in bytes: a name has 253 characters, and a character 4 bytes.
const UNICODE_NAME_LIMIT: usize = 4 * 254;

/// An absolute domain name: lower case, without the trailing dot (RFC 1035 §2.3.1 lengths; `_` and a leading `*` allowed).
///
/// It is always ASCII: `bücher` is read as `xn--bcher-kva`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct DomainName(String);

/// A text that is not a part of a DNS record.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    #[error(
        "`{0}` is not a domain name: labels of 1 to 63 letters, digits, '-' or '_', 253 characters at most in all"
    )]
    Domain(String),
    #[error(
        "`{0}` is not a record type that can fail over: use A, AAAA or CNAME, or POOL for a switch that is no DNS record"
    )]
    Type(String),
    #[error("`{value}` is not a value of an {rtype} record: {expected}")]
    Value {
        value: String,
        rtype: RecordType,
        /// What a valid value looks like.
        expected: &'static str,
    },
    #[error(
        "`{0}` is not an alias: write alias:ZONE:NAME, with the id of the hosted zone that contains NAME"
    )]
    Alias(String),
}

impl DomainName {
    /// The name without a trailing dot.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether this name is `zone` or lies below it.
    pub fn is_in(&self, zone: &DomainName) -> bool {
        self.relative_to(zone).is_some()
    }

    /// The name without its zone: empty at the apex, `None` outside the zone.
    pub fn relative_to(&self, zone: &DomainName) -> Option<&str> {
        let rest = self.0.strip_suffix(zone.as_str())?;
        if rest.is_empty() {
            Some("")
        } else {
            rest.strip_suffix('.')
        }
    }

    /// The `www` of a zone's own name, or the reverse. Visitors take both for one site.
    pub fn www_sibling(&self, zone: &Self) -> Option<Self> {
        let www = zone.child("www").ok()?;
        if self == zone {
            Some(www)
        } else {
            (*self == www).then(|| zone.clone())
        }
    }

    /// Whether its first label is `*` (RFC 4592 §2.1.1).
    pub fn is_wildcard(&self) -> bool {
        self.0.starts_with('*')
    }

    /// The name below which a wildcard answers: `app.example.com` for `*.app.example.com`.
    pub fn wildcard_parent(&self) -> Option<Self> {
        let parent = self.0.strip_prefix("*.")?;
        Some(Self(parent.to_owned()))
    }

    /// The name of the fence of a record with this name, if that is not too long.
    pub fn checked_fence_name(&self) -> Result<Self, RecordError> {
        self.fence_name().0.parse()
    }

    /// `_quorate.app` for `app`, and `_wildcard._quorate.app` for `*.app`.
    ///
    /// No record has the label `_quorate`, so no two names share a fence. A `*` in the middle of a name is refused by providers, and
    /// read as a pattern by their policies.
    #[must_use]
    pub fn fence_name(&self) -> Self {
        Self(match self.wildcard_parent() {
            Some(parent) => format!("{WILDCARD_FENCE_LABEL}.{FENCE_LABEL}.{parent}"),
            None => format!("{FENCE_LABEL}.{self}"),
        })
    }

    /// `label.self`, if that is still a domain name.
    pub fn child(&self, label: &str) -> Result<Self, RecordError> {
        format!("{label}.{}", self.0).parse()
    }
}

impl FromStr for DomainName {
    type Err = RecordError;

    fn from_str(text: &str) -> Result<Self, RecordError> {
        let wrong = || RecordError::Domain(clip(text, 80));
        let mut name = to_ascii(text).ok_or_else(wrong)?;
        if name.ends_with('.') {
            name.pop();
        }
        let labels = name.strip_prefix("*.").unwrap_or(&name);
        if name.len() <= 253 && (name == "*" || labels.split('.').all(is_label)) {
            Ok(Self(name))
        } else {
            Err(wrong())
        }
    }
}

/// The name as DNS has it: in lower case, and other letters than ASCII encoded as browsers do it (UTS #46).
fn to_ascii(text: &str) -> Option<String> {
    // Stored names are ASCII, so that no state depends on the version of Unicode.
    if text.is_ascii() {
        return Some(text.to_ascii_lowercase());
    }
    if text.len() > UNICODE_NAME_LIMIT {
        return None;
    }

    // Label by label, because the rules for right-to-left names forbid `*` and `_` in the other labels.
    let labels = text.split('.').map(|label| {
        let ascii = idna::domain_to_ascii_cow(label.as_bytes(), idna::AsciiDenyList::EMPTY);
        ascii.ok()
    });
    Some(labels.collect::<Option<Vec<_>>>()?.join("."))
}

fn is_label(text: &str) -> bool {
    let is_allowed = |c: u8| c.is_ascii_alphanumeric() || c == b'-' || c == b'_';
    let has_good_length = (1..=63).contains(&text.len());
    has_good_length
        && text.bytes().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

stored_as_text!(DomainName, RecordError);

impl fmt::Display for DomainName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// The types of record that can fail over: three of DNS, and one for load balancers.
///
/// # Pools
///
/// A load balancer or an accelerator switches by a list of its own parts that take traffic. Quorate treats this list as a record
/// of type [`RecordType::Pool`], with conditional writes, fence, epoch and reconciliation. It is not in DNS, so no nameserver is
/// asked and its TTL is 0.
///
/// * Its *values* are [`Member`]s: the parts that take traffic, by the provider's own names. Parts that are not named take none.
/// * Its *zone* is the id of the accelerator or load balancer, and its *name* the pool's id in it. Both follow the rules of domain
///   names.
/// * Its *fence* is a text that the provider keeps beside the pool (a tag, a description). A provider that cannot compare it in
///   the same call is of grade C.
///
/// ```toml
/// [[record]]
/// provider = "accelerator"
/// zone = "1234abcd-abcd-1234-abcd-1234abcdefgh"    # the accelerator
/// name = "0123vxyz"                                # its listener
/// type = "POOL"                                    # and no ttl
///
/// [[region]]
/// name = "eu-west-3"
/// values = { POOL = ["eu-west-3"] }                # the endpoint groups that take traffic
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum RecordType {
    /// IPv4 addresses.
    A,
    /// IPv6 addresses.
    Aaaa,
    /// One other name.
    Cname,
    /// Members of a load balancer's pool; not in DNS.
    Pool,
}

impl RecordType {
    /// Whether nameservers answer for it. Only then it has a TTL.
    pub fn is_in_dns(self) -> bool {
        self != Self::Pool
    }
}

impl FromStr for RecordType {
    type Err = RecordError;
    fn from_str(text: &str) -> Result<Self, RecordError> {
        Self::deserialize(text.into_deserializer())
            .map_err(|_: value::Error| RecordError::Type(clip(text, 20)))
    }
}

impl fmt::Display for RecordType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// One value of a record, in canonical form, so that equal values are equal texts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RecordValue {
    A(Ipv4Addr),
    Aaaa(Ipv6Addr),
    Cname(DomainName),
    /// An A or AAAA record that the provider resolves itself.
    Alias(Alias),
    Member(Member),
    /// Values that only a part of the traffic gets. Only a rollout writes them.
    Part(Part),
}

/// A part of the traffic and its values, written `25% 192.0.2.1 192.0.2.2`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Part {
    /// From 1 to 99.
    pub percent: u8,
    /// At least one, and none of them a part.
    pub values: BTreeSet<RecordValue>,
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", self.percent)?;
        self.values
            .iter()
            .try_for_each(|value| write!(f, " {value}"))
    }
}

/// An alias (Route 53's `AliasTarget`): the provider answers with the addresses of another of its names.
///
/// Written `alias:ZONE:NAME`, where ZONE is the id of the hosted zone that contains NAME.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Alias {
    /// The id of the target's hosted zone: letters and digits.
    pub zone: String,
    pub name: DomainName,
}

impl fmt::Display for Alias {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "alias:{}:{}", self.zone, self.name)
    }
}

impl FromStr for Alias {
    type Err = RecordError;

    fn from_str(text: &str) -> Result<Self, RecordError> {
        let wrong = || RecordError::Alias(clip(text, 80));
        let (zone, name) = text
            .strip_prefix("alias:")
            .and_then(|rest| rest.split_once(':'))
            .ok_or_else(wrong)?;
        let id = (1..=32).contains(&zone.len()) && zone.bytes().all(|c| c.is_ascii_alphanumeric());
        let name = name.parse().map_err(|_| wrong())?;
        if id {
            Ok(Self {
                zone: zone.to_owned(),
                name,
            })
        } else {
            Err(wrong())
        }
    }
}

/// The provider's name of a pool's member: 1 to 255 letters, digits, `-`, `_`, `.`, `:`, `/`, `+`, `=` or `@`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Member(String);

impl Member {
    /// The name as it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Member {
    type Err = RecordError;

    fn from_str(text: &str) -> Result<Self, RecordError> {
        let word = |c: u8| c.is_ascii_alphanumeric() || b"-_.:/+=@".contains(&c);
        if (1..=255).contains(&text.len()) && text.bytes().all(word) {
            Ok(Self(text.to_owned()))
        } else {
            Err(RecordError::Value {
                value: clip(text, 80),
                rtype: RecordType::Pool,
                expected: "1 to 255 letters, digits, '-', '_', '.', ':', '/', '+', '=' or '@'",
            })
        }
    }
}

stored_as_text!(Member, RecordError);

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl From<IpAddr> for RecordValue {
    fn from(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(address) => Self::A(address),
            IpAddr::V6(address) => Self::Aaaa(address),
        }
    }
}

impl RecordValue {
    /// `None` for a name or a member of a pool.
    pub fn address(&self) -> Option<IpAddr> {
        match *self {
            Self::A(address) => Some(address.into()),
            Self::Aaaa(address) => Some(address.into()),
            Self::Cname(_) | Self::Alias(_) | Self::Member(_) | Self::Part(_) => None,
        }
    }

    /// Whether a record of this type can hold it.
    pub fn fits(&self, rtype: RecordType) -> bool {
        if let Self::Part(part) = self {
            return part
                .values
                .iter()
                .all(|value| !matches!(value, Self::Part(_)) && value.fits(rtype));
        }
        matches!(
            (rtype, self),
            (RecordType::A, Self::A(_) | Self::Alias(_))
                | (RecordType::Aaaa, Self::Aaaa(_) | Self::Alias(_))
                | (RecordType::Cname, Self::Cname(_))
                | (RecordType::Pool, Self::Member(_))
        )
    }

    /// Reads a value of the given type.
    pub fn parse(rtype: RecordType, text: &str) -> Result<Self, RecordError> {
        let wrong = |expected| RecordError::Value {
            value: clip(text, 80),
            rtype,
            expected,
        };
        match rtype {
            RecordType::A | RecordType::Aaaa if text.starts_with("alias:") => {
                text.parse().map(Self::Alias)
            }
            RecordType::Pool => text.parse().map(Self::Member),
            RecordType::A => text
                .parse()
                .map(Self::A)
                .map_err(|_| wrong("an IPv4 address such as 203.0.113.10")),
            RecordType::Aaaa => text
                .parse()
                .map(Self::Aaaa)
                .map_err(|_| wrong("an IPv6 address such as 2001:db8::10")),
            RecordType::Cname => text
                .parse()
                .map(Self::Cname)
                .map_err(|_| wrong("a domain name such as eu.example.net")),
        }
    }
}

impl fmt::Display for RecordValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::A(address) => address.fmt(f),
            Self::Aaaa(address) => address.fmt(f),
            Self::Cname(name) => name.fmt(f),
            Self::Alias(alias) => alias.fmt(f),
            Self::Member(member) => member.fmt(f),
            Self::Part(part) => part.fmt(f),
        }
    }
}

/// One RRset at one provider. A switch changes its values.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Record {
    /// The provider whose credentials reach it.
    pub provider: ProviderName,
    /// The zone it lies in.
    pub zone: DomainName,
    /// Its absolute name, in the zone.
    pub name: DomainName,
    pub rtype: RecordType,
    /// Its time to live in seconds; 0 for a pool.
    pub ttl: u32,
}

impl Record {
    /// Its zone and provider in words.
    pub fn zone_place(&self) -> String {
        format!("{} at {}", self.zone, self.provider)
    }

    /// The name of its fence. A validated service has no record whose fence name would be too long.
    pub fn fence_name(&self) -> DomainName {
        self.name.fence_name()
    }

    /// Whether both are the same record, whatever their TTLs.
    pub fn is_same(&self, other: &Self) -> bool {
        *self
            == Self {
                ttl: self.ttl,
                ..other.clone()
            }
    }

    /// Whether both have one name at one provider, and so one fence.
    pub fn shares_fence(&self, other: &Self) -> bool {
        (&self.provider, &self.name) == (&other.provider, &other.name)
    }

    /// The place of its fence in words: a TXT record, or a text that the provider keeps beside a pool.
    pub fn fence_place(&self) -> String {
        if self.rtype.is_in_dns() {
            format!("the TXT {}", self.fence_name())
        } else {
            format!("the text beside {self}")
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} at {}", self.name, self.rtype, self.provider)
    }
}

/// The values and TTL of a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RrSet {
    pub ttl: u32,
    /// At least one (invariant 5).
    pub values: BTreeSet<RecordValue>,
}

impl RrSet {
    /// The same record when `percent` of the traffic gets `others`.
    #[must_use]
    pub fn divided(self, percent: u8, others: BTreeSet<RecordValue>) -> Self {
        if self.values == others {
            return self;
        }
        let part = |percent, values| RecordValue::Part(Part { percent, values });
        let rest = if Sabotage::WrongShares.active() {
            50
        } else {
            100 - percent
        };
        Self {
            values: [part(rest, self.values), part(percent, others)].into(),
            ..self
        }
    }

    /// The values of each part of the traffic, with its percentage. A record that is not divided is one part.
    pub fn parts(&self) -> Vec<Part> {
        let (mut parts, mut whole) = (vec![], BTreeSet::new());
        for value in &self.values {
            match value {
                RecordValue::Part(part) => parts.push(part.clone()),
                value => drop(whole.insert(value.clone())),
            }
        }
        parts.extend((!whole.is_empty()).then_some(Part {
            percent: 100,
            values: whole,
        }));
        parts
    }

    /// The same with a part for each value, as load balancers have them. The values of a part share its percentage.
    #[must_use]
    pub fn part_by_value(&self) -> Self {
        let mut values = BTreeSet::new();
        for part in self.parts().into_iter().filter(|part| part.percent < 100) {
            let (count, percent) = (part.values.len(), usize::from(part.percent));
            for (i, value) in part.values.into_iter().enumerate() {
                // Rounded so that all of them together have exactly the percentage.
                let own = u8::try_from(percent * (i + 1) / count - percent * i / count)
                    .unwrap_or_default();
                let part = Part {
                    percent: own,
                    values: [value].into(),
                };
                values.extend((own > 0).then_some(RecordValue::Part(part)));
            }
        }
        if values.is_empty() {
            self.clone()
        } else {
            Self {
                ttl: self.ttl,
                values,
            }
        }
    }

    /// Whether nameservers answer with exactly these values, or with those of a part. They do not for a pool, nor for an alias, whose
    /// addresses the provider chooses.
    pub fn is_in_dns(&self) -> bool {
        let is_elsewhere =
            |value: &RecordValue| matches!(value, RecordValue::Alias(_) | RecordValue::Member(_));
        !self
            .parts()
            .iter()
            .any(|part| part.values.iter().any(is_elsewhere))
    }
}

impl fmt::Display for RrSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, value) in self.values.iter().enumerate() {
            write!(f, "{}{value}", if i == 0 { "" } else { ", " })?;
        }
        if !self.is_in_dns() {
            return Ok(());
        }
        write!(f, " (TTL {} s)", self.ttl)
    }
}

/// The cluster and the epoch that wrote a record last. Published as TXT: `v=1 cluster=<id> epoch=<e>`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencingToken {
    /// The cluster that owns the record.
    pub cluster: ClusterId,
    /// The epoch of the switch that wrote it.
    pub epoch: Epoch,
}

impl fmt::Display for FencingToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v=1 cluster={} epoch={}", self.cluster, self.epoch)
    }
}

/// A text in the place of a fence that is not one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a marker of a version that this release knows")]
pub struct FencingTokenError(pub String);

impl FromStr for FencingToken {
    type Err = FencingTokenError;

    fn from_str(text: &str) -> Result<Self, FencingTokenError> {
        let parse = || {
            let (cluster, epoch) = text.strip_prefix("v=1 cluster=")?.split_once(" epoch=")?;
            let fence = Self {
                cluster: cluster.parse().ok()?,
                epoch: Epoch(epoch.parse().ok()?),
            };
            // Another spelling of the same number is another text, and providers compare texts.
            (fence.epoch <= Epoch::LAST && fence.to_string() == text).then_some(fence)
        };
        parse().ok_or_else(|| FencingTokenError(clip(text, 120)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fence_reads_back_and_other_texts_are_refused() {
        let fence = FencingToken {
            cluster: "prod".parse().unwrap(),
            epoch: Epoch(42),
        };
        assert_eq!(fence.to_string(), "v=1 cluster=prod epoch=42");
        assert_eq!(fence.to_string().parse(), Ok(fence));
        for bad in [
            "",
            "v=2 cluster=a epoch=1",
            "v=1 cluster=a epoch=01",
            "v=1 cluster=a epoch=+1",
            "v=1 cluster=a epoch=1 x",
            "v=1 cluster=a epoch=18446744073709551615",
        ] {
            assert!(bad.parse::<FencingToken>().is_err(), "{bad}");
        }
    }

    #[test]
    fn aliases_and_members_read_back_and_fit_their_types_only() {
        let read = |rtype, text: &str| RecordValue::parse(rtype, text);
        let alias = "alias:Z35SXDOTRQ7X7K:eu.elb.example.com";
        for rtype in [RecordType::A, RecordType::Aaaa] {
            let value = read(rtype, alias).unwrap();
            assert_eq!(value.to_string(), alias);
            assert!(
                value.fits(rtype)
                    && !value.fits(RecordType::Cname)
                    && !value.fits(RecordType::Pool)
            );
            let rrset = RrSet {
                ttl: 60,
                values: [value].into(),
            };
            assert!(!rrset.is_in_dns() && rrset.to_string() == alias);
        }
        for bad in [
            "alias:",
            "alias:Z1",
            "alias:Z1:",
            "alias::eu.example.com",
            "alias:Z-1:eu.example.com",
        ] {
            assert!(
                matches!(read(RecordType::A, bad), Err(RecordError::Alias(_))),
                "{bad}"
            );
        }
        assert!(read(RecordType::Cname, alias).is_err());

        let member = read(RecordType::Pool, "farm/123").unwrap();
        assert!(
            member.to_string() == "farm/123"
                && member.fits(RecordType::Pool)
                && !member.fits(RecordType::A)
        );
        for bad in ["", "a b", "a\n", &"a".repeat(256)] {
            assert!(read(RecordType::Pool, bad).is_err(), "{bad}");
        }
        assert!(
            "POOL".parse() == Ok(RecordType::Pool)
                && !RecordType::Pool.is_in_dns()
                && RecordType::A.is_in_dns()
        );
    }

    #[test]
    fn other_letters_than_ascii_are_encoded() {
        for (text, ascii) in [
            ("bücher.example", "xn--bcher-kva.example"),
            ("BU\u{308}CHER.Example.", "xn--bcher-kva.example"),
            ("*.bücher.example", "*.xn--bcher-kva.example"),
            ("faß.example", "xn--fa-hia.example"),
            ("*._x.مثال.example", "*._x.xn--mgbh0fb.example"),
        ] {
            assert_eq!(text.parse::<DomainName>().unwrap().as_str(), ascii);
        }
        let too_long = "ü".repeat(60);
        for bad in [
            "bü cher", "ü..a", "\u{fffd}", "\u{ad}.a", "ü.*.a", &too_long,
        ] {
            assert!(bad.parse::<DomainName>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_wildcard_has_a_fence_of_its_own() {
        let fence = |name: &str| name.parse::<DomainName>().unwrap().checked_fence_name();
        for (name, wanted) in [
            ("app.test", "_quorate.app.test"),
            ("*.app.test", "_wildcard._quorate.app.test"),
            ("_wildcard.app.test", "_quorate._wildcard.app.test"),
        ] {
            assert_eq!(fence(name).unwrap().as_str(), wanted);
        }
        assert!(fence(&format!("*.{}test", "a.".repeat(116))).is_err());
    }

    #[test]
    fn names_lie_in_their_zones_by_whole_labels() {
        let zone: DomainName = "Example.com.".parse().unwrap();
        let relative = |name: &str| {
            name.parse::<DomainName>()
                .unwrap()
                .relative_to(&zone)
                .map(str::to_owned)
        };
        assert_eq!(relative("app.example.com"), Some("app".into()));
        assert_eq!(relative("example.com"), Some(String::new()));
        assert_eq!(relative("badexample.com"), None);
        assert_eq!(relative("example.org"), None);
    }
}
