//! How long users wait when the active region dies: detection, publication and TTL.

use std::time::Duration;

use crate::cluster::ProviderCatalog;
use quorate_rules::{Record, RrSet, ServiceState, human_duration};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailoverTime {
    pub detection: Duration,
    /// `None` until a switch has shown it, unless the provider's usual time is known.
    pub publication: Option<Duration>,
    pub ttl: Duration,
    /// What users wait while the old region's web servers live and forward them.
    pub forwarded: Option<Duration>,
    /// The sum and its parts, as a sentence.
    pub detail: String,
}

/// From the decision until each web server follows it, at most.
const FORWARDING_DELAY: Duration = Duration::from_secs(1);

impl FailoverTime {
    /// The same for a region whose web servers forward.
    pub(super) fn with_forwarding(self) -> Self {
        let forwarded = self.detection + FORWARDING_DELAY;
        Self {
            forwarded: Some(forwarded),
            detail: format!(
                "if only the application fails, its web server forwards users after up to about {}; {}",
                human_duration(forwarded),
                self.detail.replacen(" dies, ", " is wholly gone, ", 1)
            ),
            ..self
        }
    }
}

/// `present` has the active region and the history, which a new file lacks.
/// `cached_seconds`: for how long resolvers may keep what they have got until now. `None` if Quorate writes no record.
pub(super) fn of(
    providers: &dyn ProviderCatalog,
    service: &ServiceState,
    present: &ServiceState,
    cached_seconds: u32,
) -> Option<FailoverTime> {
    let config = service.config();
    if config.observe_only {
        return None;
    }
    let published_ttl = |record: &Record| {
        let wanted = RrSet {
            ttl: record.ttl,
            values: [].into(),
        };
        let is_cached = record.rtype.is_in_dns();
        u32::from(is_cached) * providers.published(record, &wanted).ttl
    };
    let ttl = seconds(config.records.iter().map(published_ttl).max()?);
    let active = present.primary().and_then(|name| config.region(name));
    let region = &active.or(config.regions.first())?.name;
    let detection = service.detection_time(region);
    let usual = config.records.iter();
    let usual = usual.filter_map(|record| providers.publication_time(record));
    let publication = usual.chain(last_publication(present)).max();

    let sum = detection + publication.unwrap_or_default() + ttl;
    let publishing = match publication {
        Some(time) if !time.is_zero() => format!("{} to publish, ", human_duration(time)),
        _ => String::new(),
    };
    let mut parts = vec![format!(
        "if {region} dies, users wait up to about {}: {} to detect it, {publishing}and a TTL of {}",
        human_duration(sum),
        human_duration(detection),
        human_duration(ttl)
    )];
    if publication.is_none() {
        parts.push("add the provider's time to publish, which no switch has shown yet".to_owned());
    }
    if config.has_steps() {
        parts.push("add the time of the steps".to_owned());
    }
    if seconds(cached_seconds) > ttl {
        let earlier = human_duration(seconds(cached_seconds));
        parts.push(format!(
            "resolvers may still keep an earlier answer for {earlier}"
        ));
    }
    Some(FailoverTime {
        detection,
        publication,
        ttl,
        forwarded: None,
        detail: parts.join("; "),
    })
}

/// What the nameservers needed when traffic last moved, in whole seconds.
fn last_publication(service: &ServiceState) -> Option<Duration> {
    let moves = service.switches().filter(|switch| switch.changes_primary());
    let times = moves
        .filter(|switch| switch.from.is_some())
        .filter_map(|switch| Some((switch.epoch, switch.answered()?.since(switch.written?))));
    let (_, time) = times.max()?;
    Some(Duration::from_secs(time.as_secs()))
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}
