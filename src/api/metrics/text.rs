//! The text format of Prometheus.

use std::fmt::{Display, Write as _};

/// The lines above the series of a metric.
pub(super) fn head(name: &str, kind: &str, help: Option<&str>) -> String {
    let mut text = String::new();
    if let Some(help) = help {
        let help = help.replace('\\', r"\\").replace('\n', r"\n");
        let _ = writeln!(text, "# HELP {name} {help}");
    }
    let _ = writeln!(text, "# TYPE {name} {kind}");
    text
}

/// Such as `service="app",region="eu"`.
pub(super) fn labels<'l>(labels: impl IntoIterator<Item = (&'l str, &'l str)>) -> String {
    let mut text = String::with_capacity(64);
    for (key, value) in labels {
        let comma = if text.is_empty() { "" } else { "," };
        text.extend([comma, key, "=\""]);
        for character in value.chars() {
            match character {
                '\\' => text.push_str(r"\\"),
                '"' => text.push_str("\\\""),
                '\n' => text.push_str(r"\n"),
                other => text.push(other),
            }
        }
        text.push('"');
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
