//! A histogram of durations. It keeps no samples, so its size is fixed.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use metrics::{GaugeFn, HistogramFn};

use super::text;

/// The upper ends of the buckets in seconds, each with its label.
pub(super) const BUCKETS: [(f64, &str); 14] = [
    (0.005, "0.005"),
    (0.01, "0.01"),
    (0.025, "0.025"),
    (0.05, "0.05"),
    (0.1, "0.1"),
    (0.25, "0.25"),
    (0.5, "0.5"),
    (1.0, "1"),
    (2.5, "2.5"),
    (5.0, "5"),
    (10.0, "10"),
    (30.0, "30"),
    (60.0, "60"),
    (f64::INFINITY, "+Inf"),
];

#[derive(Default)]
pub(super) struct Durations {
    /// Each duration counts only in the first bucket that it fits.
    counts: [AtomicU64; BUCKETS.len()],
    /// The bits of an `f64`.
    sum: AtomicU64,
}

impl HistogramFn for Durations {
    fn record(&self, seconds: f64) {
        if let Some(bucket) = BUCKETS.iter().position(|(end, _)| seconds <= *end) {
            self.counts[bucket].fetch_add(1, Relaxed);
            GaugeFn::increment(&self.sum, seconds);
        }
    }
}

impl Durations {
    pub fn write(&self, lines: &mut String, name: &str, labels: &str) {
        let comma = if labels.is_empty() { "" } else { "," };
        let start = format!("{name}_bucket{{{labels}{comma}le=\"");
        lines.reserve((start.len() + 16) * (BUCKETS.len() + 2));

        let mut total = 0;
        for ((_, end), count) in BUCKETS.iter().zip(&self.counts) {
            total += count.load(Relaxed);
            let _ = writeln!(lines, "{start}{end}\"}} {total}");
        }
        let sum = f64::from_bits(self.sum.load(Relaxed));
        text::sample(lines, &format!("{name}_sum"), labels, sum);
        text::sample(lines, &format!("{name}_count"), labels, total);
    }
}
