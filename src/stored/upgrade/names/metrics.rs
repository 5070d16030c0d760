//! Metrics that were renamed. An alert on a name that is gone would never fire again, and nobody would notice.

use metrics::{describe_gauge, gauge};

/// Gauges of a service: the earlier name, and today's.
const RENAMED: [(&str, &str); 1] = [("quorate_service_trouble", "quorate_service_stalled")];

/// Publishes a gauge of a service under its earlier name too, if it has one.
pub fn publish_earlier_name(metric: &str, service: &str, value: f64) {
    for (earlier, successor) in RENAMED {
        if successor == metric {
            describe_gauge!(earlier, format!("Deprecated: use {successor}"));
            gauge!(earlier, "service" => service.to_owned()).set(value);
        }
    }
}
