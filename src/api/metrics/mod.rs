//! Metrics for Prometheus: counters of the process, and gauges that each scrape computes from a copy of the state.
//!
//! A removed service leaves no series behind. Most of the text is counters, and their lines are made while the client reads.

mod counters;
mod durations;
mod gauges;
mod help;
mod text;

use std::iter::{empty, once_with};
use std::sync::Arc;

use metrics::counter;

pub use self::counters::Counters;
use self::counters::Value;
pub use self::help::METRICS;
use crate::cluster::Cluster;
use crate::http::Answers;
use crate::long_text::LongText;
use crate::stale_reads;
use crate::view::NodeView;
use quorate_rules::Cause;
use quorate_telling::ClusterState;

const SWITCHES: &str = "quorate_switches_total";
const OUTAGES: &str = "quorate_outage_seconds";

/// What the HTTP server answers for a node.
pub struct NodeAnswers {
    cluster: Arc<dyn Cluster>,
    counters: Counters,
}

/// Starts counting. A process has one recorder: if it has one already, these counters stay empty.
pub fn install() -> Counters {
    let counters = Counters::default();
    let _ = metrics::set_global_recorder(counters.clone());
    for (name, _, help) in METRICS {
        counters.describe(&(*name).into(), (*help).into());
    }
    counter!("quorate_leaderships_total").increment(0);
    counters
}

impl NodeAnswers {
    /// Answers for `cluster`, with the counters of [`install`].
    #[must_use]
    pub fn new(cluster: Arc<dyn Cluster>, counters: Counters) -> Self {
        Self { cluster, counters }
    }
}

impl Answers for NodeAnswers {
    fn ready(&self) -> Result<(), String> {
        stale_reads::ready(&*self.cluster)
    }

    fn verdicts(&self) -> LongText {
        stale_reads::verdicts_json(&*self.cluster)
    }

    fn metrics(&self) -> LongText {
        let counters = self.counters.clone();
        let mark = counters.mark();
        let view = NodeView::of(&*self.cluster);
        let text = move || {
            counters.forget_services(mark, |name| view.state.services().contains_key(name));
            gauges::render(&view)
                .into_iter()
                .chain(render_counters(&counters, &view.state))
        };
        Box::new(once_with(text).flatten())
    }
}

/// Has the counters of each service before they count. Prometheus sees no increase in a series that begins at 1.
fn render_counters(counters: &Counters, state: &ClusterState) -> LongText {
    let mut switches = vec![];
    let mut outages = vec![];
    for (name, service) in state.services() {
        switches.push((name.to_string(), Cause::WORDS.as_slice()));
        // Without records, nothing tells when DNS has followed.
        let ends: &[_] = if service.config().has_records() {
            &["verdict", "dns"]
        } else {
            &["verdict"]
        };
        outages.push((name.to_string(), ends));
    }

    let mut families = counters.families();
    let of_services = [
        (
            SWITCHES,
            zeros(switches, "cause", Value::Counter(Arc::default())),
        ),
        (
            OUTAGES,
            zeros(outages, "until", Value::Histogram(Arc::default())),
        ),
    ]
    .map(|(name, zeros)| {
        families
            .remove(name)
            .unwrap_or_default()
            .render(name.to_owned(), zeros)
    });
    let others = families
        .into_iter()
        .flat_map(|(name, family)| family.render(name, empty()));
    Box::new(of_services.into_iter().flatten().chain(others))
}

/// A series for each service and each of its values of `label`.
fn zeros(
    services: Vec<(String, &'static [&'static str])>,
    label: &'static str,
    zero: Value,
) -> impl Iterator<Item = (String, Value)> {
    let series = services.into_iter().flat_map(move |(name, words)| {
        words
            .iter()
            .map(move |word| text::labels([("service", name.as_str()), (label, word)]))
    });
    series.map(move |labels| (labels, zero.clone()))
}
