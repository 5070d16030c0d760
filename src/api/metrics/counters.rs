//! What the process counts with the macros of `metrics`. Only a series that was used takes memory.

use std::collections::BTreeMap;
use std::iter::once;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

use super::durations::Durations;
use super::text;

/// A recorder. Clones share the series.
#[derive(Clone, Default)]
pub struct Counters(Arc<Mutex<Registry>>);

#[derive(Default)]
struct Registry {
    families: BTreeMap<String, Family>,
    /// How often a handle was given out.
    uses: u64,
}

/// The series of one metric.
#[derive(Clone, Default)]
pub(super) struct Family {
    help: Option<SharedString>,
    /// By the text of their labels.
    series: BTreeMap<Arc<str>, Series>,
}

#[derive(Clone)]
struct Series {
    value: Value,
    last_use: u64,
}

#[derive(Clone)]
pub(super) enum Value {
    Counter(Arc<AtomicU64>),
    Gauge(Arc<AtomicU64>),
    Histogram(Arc<Durations>),
}

impl Counters {
    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The present moment, for [`Self::forget_services`].
    pub(super) fn mark(&self) -> u64 {
        self.registry().uses
    }

    /// Drops the series of services that did not exist at `mark`, unless they were used since or somebody holds a handle.
    pub(super) fn forget_services(&self, mark: u64, exists: impl Fn(&str) -> bool) {
        // The search runs on a copy, because the log's writer waits for the lock.
        for (name, family) in self.families() {
            let is_gone =
                |labels: &Arc<str>| service_of(labels).is_some_and(|service| !exists(service));
            for labels in family.series.into_keys().filter(is_gone) {
                if let Some(family) = self.registry().families.get_mut(&name)
                    && let Some(series) = family.series.get(&labels)
                    && series.last_use <= mark
                    && !series.value.is_held()
                {
                    family.series.remove(&labels);
                }
            }
        }
    }

    /// The series that exist now. Their values go on counting.
    pub(super) fn families(&self) -> BTreeMap<String, Family> {
        self.registry().families.clone()
    }

    pub(super) fn describe(&self, name: &KeyName, help: SharedString) {
        let name = name.as_str().to_owned();
        self.registry().families.entry(name).or_default().help = Some(help);
    }

    fn register(&self, key: &Key, zero: fn() -> Value) -> Value {
        let labels = text::labels(key.labels().map(|label| (label.key(), label.value())));
        let mut registry = self.registry();
        registry.uses += 1;
        let last_use = registry.uses;

        let family = registry.families.entry(key.name().to_owned()).or_default();
        let series = family
            .series
            .entry(labels.into())
            .or_insert_with(|| Series {
                value: zero(),
                last_use,
            });
        series.last_use = last_use;
        series.value.clone()
    }
}

/// The service is always the first label.
fn service_of(labels: &str) -> Option<&str> {
    labels.strip_prefix("service=\"")?.split('"').next()
}

impl Recorder for Counters {
    fn describe_counter(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.describe(&name, help);
    }

    fn describe_gauge(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.describe(&name, help);
    }

    fn describe_histogram(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.describe(&name, help);
    }

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        match self.register(key, || Value::Counter(Arc::default())) {
            Value::Counter(value) => Counter::from_arc(value),
            _ => Counter::noop(),
        }
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        match self.register(key, || Value::Gauge(Arc::default())) {
            Value::Gauge(value) => Gauge::from_arc(value),
            _ => Gauge::noop(),
        }
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        match self.register(key, || Value::Histogram(Arc::default())) {
            Value::Histogram(value) => Histogram::from_arc(value),
            _ => Histogram::noop(),
        }
    }
}

impl Family {
    /// The text, series by series. Each of the `defaults` is added unless a series has its labels.
    pub fn render(
        self,
        name: String,
        defaults: impl Iterator<Item = (String, Value)>,
    ) -> impl Iterator<Item = String> {
        let used: Vec<_> = self.series.keys().cloned().collect();
        let unused = defaults.filter(move |(labels, _)| {
            used.binary_search_by(|other| (**other).cmp(labels))
                .is_err()
        });
        let stored = self.series.into_iter();
        let mut all = stored
            .map(|(labels, series)| (labels.to_string(), series.value))
            .chain(unused)
            .peekable();

        let head = all
            .peek()
            .map(|(_, first)| text::head(&name, first.kind(), self.help.as_deref()));
        let lines = all.map(move |(labels, value)| value.render(&name, &labels));
        let text = head.map(|head| once(head).chain(lines).chain(once("\n".to_owned())));
        text.into_iter().flatten()
    }
}

impl Value {
    fn kind(&self) -> &'static str {
        match self {
            Self::Counter(_) => "counter",
            Self::Gauge(_) => "gauge",
            Self::Histogram(_) => "histogram",
        }
    }

    fn is_held(&self) -> bool {
        match self {
            Self::Counter(value) | Self::Gauge(value) => Arc::strong_count(value) > 1,
            Self::Histogram(value) => Arc::strong_count(value) > 1,
        }
    }

    fn render(&self, name: &str, labels: &str) -> String {
        let mut lines = String::with_capacity(name.len() + labels.len() + 16);
        match self {
            Self::Counter(count) => text::sample(&mut lines, name, labels, count.load(Relaxed)),
            Self::Gauge(bits) => {
                text::sample(&mut lines, name, labels, f64::from_bits(bits.load(Relaxed)))
            }
            Self::Histogram(durations) => durations.write(&mut lines, name, labels),
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use std::iter::empty;

    use metrics::{counter, describe_counter, gauge, histogram, with_local_recorder};

    use super::*;

    fn render(counters: &Counters) -> String {
        let families = counters.families().into_iter();
        families
            .flat_map(|(name, family)| family.render(name, empty()))
            .collect()
    }

    #[test]
    fn the_text_has_the_format_of_prometheus() {
        let counters = Counters::default();
        with_local_recorder(&counters, || {
            describe_counter!("calls_total", "All \"calls\"\\\n");
            describe_counter!("unused_total", "Nothing");
            counter!("calls_total", "who" => "a\"b\\\\c\n", "how" => "").increment(3);
            gauge!("free_bytes").set(1e12);
            for seconds in [0.0, 0.25, 0.375, 60.0, 61.0] {
                histogram!("probe_seconds", "region" => "eu").record(seconds);
            }
        });
        let expected = r#"# HELP calls_total All "calls"\\\n
# TYPE calls_total counter
calls_total{who="a\"b\\\\c\n",how=""} 3

# TYPE free_bytes gauge
free_bytes 1000000000000

# TYPE probe_seconds histogram
probe_seconds_bucket{region="eu",le="0.005"} 1
probe_seconds_bucket{region="eu",le="0.01"} 1
probe_seconds_bucket{region="eu",le="0.025"} 1
probe_seconds_bucket{region="eu",le="0.05"} 1
probe_seconds_bucket{region="eu",le="0.1"} 1
probe_seconds_bucket{region="eu",le="0.25"} 2
probe_seconds_bucket{region="eu",le="0.5"} 3
probe_seconds_bucket{region="eu",le="1"} 3
probe_seconds_bucket{region="eu",le="2.5"} 3
probe_seconds_bucket{region="eu",le="5"} 3
probe_seconds_bucket{region="eu",le="10"} 3
probe_seconds_bucket{region="eu",le="30"} 3
probe_seconds_bucket{region="eu",le="60"} 4
probe_seconds_bucket{region="eu",le="+Inf"} 5
probe_seconds_sum{region="eu"} 121.625
probe_seconds_count{region="eu"} 5

"#;
        assert_eq!(render(&counters), expected);
    }

    #[test]
    fn only_unused_series_of_removed_services_are_forgotten() {
        let counters = Counters::default();
        let handle = |service: &'static str| {
            with_local_recorder(&counters, || counter!("n", "service" => service))
        };
        handle("present").increment(1);
        handle("removed").increment(1);
        let _held = handle("held");
        let mark = counters.mark();
        handle("new").increment(1);

        counters.forget_services(mark, |service| service == "present");
        let text = render(&counters);
        let services: Vec<_> = text
            .lines()
            .filter_map(|line| line.split('"').nth(1))
            .collect();
        assert_eq!(services, ["held", "new", "present"]);
    }
}
