//! Writes a first service file, which its owner then keeps and edits.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use toml::Value;

use quorate_rules::{DomainName, ProviderName, RecordType, RecordValue, RegionName, ServiceName};

/// Longer than the slowest answer of the Laravel package, so that the name of a dependency that hangs arrives. `artisan quorate:service`
/// prints the same.
pub const LARAVEL_TIMEOUT: Duration = Duration::from_secs(4);

/// A probe's timeout must be shorter than its interval.
pub const LARAVEL_INTERVAL: Duration = Duration::from_secs(5);

/// The values of one region.
pub type Values = BTreeMap<RecordType, BTreeSet<RecordValue>>;

#[derive(Debug, Clone)]
pub struct Starter {
    pub service: ServiceName,
    pub provider: ProviderName,
    pub zone: DomainName,
    /// In the zone.
    pub name: DomainName,
    /// Those of the zone that move with it.
    pub other_names: Vec<DomainName>,
    pub ttl: u32,
    /// In order of preference, all with values of the same types.
    pub regions: Vec<StarterRegion>,
    /// What the owner must still correct, in whole sentences.
    pub remarks: Vec<String>,
    /// Whether the Laravel package answers the probes.
    pub is_laravel: bool,
}

#[derive(Debug, Clone)]
pub struct StarterRegion {
    /// Without one, the region is called after its place.
    pub name: Option<RegionName>,
    pub values: Values,
    pub min_up: Option<usize>,
    pub probes: Vec<StarterProbe>,
}

#[derive(Debug, Clone)]
pub struct StarterProbe {
    pub url: String,
    /// The name under which the application answers.
    pub host: Option<String>,
    pub insecure: bool,
}

/// The record that leads to a host: its address, or else its name.
pub fn value_for(host: &str) -> Option<(RecordType, RecordValue)> {
    let types: &[_] = if host.parse::<std::net::IpAddr>().is_ok() {
        &[RecordType::A, RecordType::Aaaa]
    } else {
        &[RecordType::Cname]
    };
    types
        .iter()
        .find_map(|rtype| Some((*rtype, RecordValue::parse(*rtype, host).ok()?)))
}

/// The host that a request for this name asks for. No request can name a wildcard.
pub fn host_for(name: &DomainName) -> String {
    name.as_str().replacen('*', "www", 1)
}

/// The first label of the name that a service can be called after.
pub fn service_name(name: &DomainName) -> ServiceName {
    let mut labels = name.as_str().split('.').chain(["app"]);
    labels
        .find_map(|label| label.parse().ok())
        .expect("`app` is a name")
}

/// The name of the region at this place.
pub fn region_name(index: usize) -> String {
    match index {
        0 => "primary".to_owned(),
        1 => "standby".to_owned(),
        _ => format!("standby-{index}"),
    }
}

fn quoted(text: &impl ToString) -> Value {
    Value::from(text.to_string())
}

impl fmt::Display for Starter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "# A service of Quorate. service-file.md in its manual explains every key."
        )?;
        for remark in &self.remarks {
            writeln!(f, "# {remark}")?;
        }
        writeln!(f, "name = {}", quoted(&self.service))?;

        let types = || {
            self.regions
                .iter()
                .take(1)
                .flat_map(|region| region.values.keys())
        };
        let names = [&self.name].into_iter().chain(&self.other_names);
        for (name, rtype) in names.flat_map(|name| types().map(move |rtype| (name, rtype))) {
            let relative = name.relative_to(&self.zone).filter(|name| !name.is_empty());
            writeln!(f, "\n[[record]]\nprovider = {}", quoted(&self.provider))?;
            writeln!(
                f,
                "zone = {}\nname = {}",
                quoted(&self.zone),
                quoted(&relative.unwrap_or("@"))
            )?;
            writeln!(f, "type = {}\nttl = {}", quoted(rtype), self.ttl)?;
        }

        for (i, region) in self.regions.iter().enumerate() {
            let name = region
                .name
                .as_ref()
                .map_or_else(|| region_name(i), ToString::to_string);
            writeln!(f, "\n[[region]]\nname = {}", quoted(&name))?;
            for (rtype, values) in &region.values {
                let values = Value::Array(values.iter().map(quoted).collect());
                writeln!(f, "values.{rtype} = {values}")?;
            }
            if let Some(least) = region.min_up {
                writeln!(
                    f,
                    "# A dead server leaves DNS alone, while so many are left to carry the load."
                )?;
                writeln!(f, "min_up = {least}")?;
            }
            for probe in &region.probes {
                writeln!(f, "\n[[region.probe]]\nhttp = {}", quoted(&probe.url))?;
                if let Some(host) = &probe.host {
                    writeln!(f, "host = {}", quoted(host))?;
                }
                if probe.insecure {
                    writeln!(f, "insecure = true")?;
                }
                if self.is_laravel {
                    let timeout = LARAVEL_TIMEOUT.as_secs();
                    writeln!(
                        f,
                        "interval = \"{}s\"\ntimeout = \"{timeout}s\"",
                        LARAVEL_INTERVAL.as_secs()
                    )?;
                    writeln!(f, "json = {{ \"/status\" = \"UP\" }}")?;
                }
            }
        }
        writeln!(
            f,
            "\n[policy]\n# Leaves a region that is dead, and also one that fails many requests.\nfall = \"3 of 5\""
        )
    }
}
