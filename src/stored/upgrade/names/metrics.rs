//! Metrics that were renamed. An alert on a name that is gone would never fire again, and nobody would notice.

/// Gauges of a service: the earlier name, and today's.
const RENAMED: [(&str, &str); 1] = [("quorate_service_trouble", "quorate_service_stalled")];

/// The name under which a gauge of a service must be published too.
pub fn earlier_name(metric: &str) -> Option<&'static str> {
    let (earlier, _) = RENAMED.iter().find(|(_, successor)| *successor == metric)?;
    Some(earlier)
}

/// The help of an earlier name.
pub fn deprecation(metric: &str) -> Option<String> {
    let (_, successor) = RENAMED.iter().find(|(earlier, _)| *earlier == metric)?;
    Some(format!("Deprecated: use {successor}"))
}
