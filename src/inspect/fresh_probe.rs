//! One probe outside the schedule, for a drill or a preview.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};

use quorate_probe::{Client, probe_once};
use quorate_rules::{Probe, RegionName, human_duration};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeResult {
    /// Which of the region's or of the new probes, from 0.
    pub probe: usize,
    /// Why it did not pass; `None` if it did.
    pub failure: Option<String>,
    /// Whether that failure says nothing about the endpoint.
    #[serde(default)]
    pub is_unknown: bool,
    /// Why it was too slow, if it was.
    #[serde(default)]
    pub slowness: Option<String>,
    #[serde(default)]
    pub warnings: Vec<String>,
    pub took: Duration,
}

impl ProbeResult {
    /// Gives up after `limit`, because a person waits.
    pub(super) async fn of(
        client: &Client,
        index: usize,
        probe: &Probe,
        other_regions: &[RegionName],
        limit: Duration,
    ) -> Self {
        let began = Instant::now();
        let ended = timeout(limit, probe_once(client, probe, other_regions)).await;
        let mut result = Self {
            probe: index,
            failure: None,
            is_unknown: !matches!(ended, Ok(Ok(_))),
            slowness: None,
            warnings: vec![],
            took: began.elapsed(),
        };
        match ended {
            Ok(Ok(observation)) => {
                let observation = observation.naming(&probe.check);
                let reason = observation.is_bad().then_some(observation.reason);
                if observation.is_slow {
                    result.slowness = reason;
                } else {
                    result.failure = reason;
                }
                result.warnings = observation.warnings.into_values().collect();
            }
            Ok(Err(why)) => result.failure = Some(why),
            Err(_) => {
                result.failure = Some(format!(
                    "this trial was cut after {}, and the probe's own timeout is {} ({})",
                    human_duration(limit),
                    human_duration(probe.timeout),
                    probe.check
                ));
            }
        }
        result
    }
}
