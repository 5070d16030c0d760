//! The text format of Prometheus.

use std::fmt::{Display, Write as _};

use metrics_exporter_prometheus::formatting::{
    sanitize_label_value, write_help_line, write_type_line,
};

/// The lines above the series of a metric.
pub(super) fn head(name: &str, kind: &str, help: Option<&str>) -> String {
    let mut text = String::new();
    if let Some(help) = help {
        write_help_line(&mut text, name, None, None, help);
    }
    write_type_line(&mut text, name, None, None, kind);
    text
}

/// Such as `service="app",region="eu"`.
pub(super) fn labels<'l>(labels: impl IntoIterator<Item = (&'l str, &'l str)>) -> String {
    let mut text = String::with_capacity(64);
    for (key, value) in labels {
        let comma = if text.is_empty() { "" } else { "," };
        text.extend([comma, key, "=\"", &sanitize_label_value(value), "\""]);
    }
    text
}

/// Adds one line.
pub(super) fn sample(text: &mut String, name: &str, labels: &str, value: impl Display) {
    text.push_str(name);
    if !labels.is_empty() {
        text.extend(["{", labels, "}"]);
    }
    let _ = writeln!(text, " {value}");
}
