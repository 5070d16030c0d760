//! Controls: probes of well-known endpoints and connections to peers that show whether this node can reach anything at all.
//!
//! A node is blind as soon as the last results of more than half of its controls are failures. It stops being blind when at
//! least half of them have [`RISE`] successes in a row. A node starts blind, until at least half have succeeded once. A node
//! without controls is never blind, and warns about that in its log.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::{check::probe_once, client::Client};
use quorate_rules::{Outcome, Probe};

/// How many successes in a row a control needs to count as working, once the node has been blind.
const RISE: u32 = 2;
/// How often the state of an external control is read.
const EXTERNAL_INTERVAL: Duration = Duration::from_millis(500);
/// How many failing controls the reason of a blindness names.
const NAMED: usize = 3;

#[derive(Debug, Clone)]
pub enum Control {
    /// An endpoint that the node probes.
    Probe {
        /// Its name in the reason of a blindness.
        name: String,
        /// Its interval plus timeout bound how long a blindness goes unnoticed. Keep them below the time in which endpoints
        /// form an opinion: (fall − 1) × interval.
        probe: Probe,
    },
    /// A state that another part of the node maintains, such as the connection to a peer.
    External {
        /// Its name in the reason of a blindness.
        name: String,
        /// Whether it works.
        works: watch::Receiver<bool>,
    },
}

impl Control {
    pub(super) fn probe(&self) -> Option<&Probe> {
        match self {
            Self::Probe { probe, .. } => Some(probe),
            Self::External { .. } => None,
        }
    }

    fn name(&self) -> &str {
        match self {
            Self::Probe { name, .. } | Self::External { name, .. } => name,
        }
    }
}

/// The index of a control and its result: why it failed, if it did.
type IndexedResult = (usize, Result<(), String>);

/// A change of the controls.
pub(super) enum ControlChange {
    /// Why the node is blind now; `None` when it recovers. The initial blindness is not sent.
    Blind(Option<String>, Instant),
    /// The name of each control, and why it fails, if it does.
    Results(Vec<(String, Option<String>)>),
}

/// Runs all controls and calls `on_change` with each change. Never returns.
pub(super) async fn watch_controls(
    client: Arc<Client>,
    controls: Vec<Control>,
    mut on_change: impl FnMut(ControlChange),
) {
    let mut status = ControlStatus::new(
        controls
            .iter()
            .map(|control| control.name().to_owned())
            .collect(),
    );
    let (sender, mut results) = mpsc::channel(64);
    let mut tasks = JoinSet::new();
    for (index, control) in controls.into_iter().enumerate() {
        tasks.spawn(run_control(
            Arc::clone(&client),
            control,
            index,
            sender.clone(),
        ));
    }
    drop(sender);
    let (mut last_reason, mut last_results) = (status.blind_reason(), vec![]);
    while let Some((index, result)) = results.recv().await {
        let control = &status.controls[index];
        match (control.failure(), &result) {
            (None, Err(why)) => tracing::warn!("the control `{}` fails: {why}", control.name),
            (Some(_), Ok(())) => tracing::info!("the control `{}` passes again", control.name),
            _ => {}
        }
        status.record(index, result);
        let (reason, results) = (status.blind_reason(), status.results());
        // The results go first, so that the report of a blindness already contains them.
        if results != last_results {
            on_change(ControlChange::Results(results.clone()));
        }
        if reason != last_reason {
            on_change(ControlChange::Blind(reason.clone(), super::now()));
        }
        (last_reason, last_results) = (reason, results);
    }
    // The results end only if there are no controls.
    std::future::pending::<()>().await;
}

async fn run_control(
    client: Arc<Client>,
    control: Control,
    index: usize,
    results: mpsc::Sender<IndexedResult>,
) {
    match control {
        Control::Probe { probe, .. } => {
            let mut ticks = interval(probe.interval);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                let result = match probe_once(&client, &probe, &[]).await {
                    Ok(observation) if observation.outcome == Outcome::Pass => Ok(()),
                    Ok(observation) => Err(observation.reason),
                    Err(reason) => Err(reason),
                };
                if results.send((index, result)).await.is_err() {
                    return;
                }
            }
        }
        Control::External { mut works, .. } => {
            let mut ticks = interval(EXTERNAL_INTERVAL);
            loop {
                tokio::select! {
                    _ = ticks.tick() => {}
                    // A closed channel keeps its last value, which the ticks read.
                    Ok(()) = works.changed() => {}
                }
                let result = if *works.borrow_and_update() {
                    Ok(())
                } else {
                    Err("does not answer".to_owned())
                };
                if results.send((index, result)).await.is_err() {
                    return;
                }
            }
        }
    }
}

/// Decides from the results of the controls whether the node is blind. Pure.
#[derive(Debug)]
struct ControlStatus {
    controls: Vec<ControlState>,
    /// How many successes in a row a control needs to count as working. 1 until the node is first not blind, then [`RISE`].
    rise: u32,
    is_blind: bool,
}

#[derive(Debug)]
struct ControlState {
    name: String,
    /// `None`: no result yet.
    last: Option<Result<(), String>>,
    successes: u32,
}

impl ControlState {
    /// Why the last result is a failure, if it is one.
    fn failure(&self) -> Option<&String> {
        self.last.as_ref()?.as_ref().err()
    }
}

impl ControlStatus {
    fn new(names: Vec<String>) -> Self {
        let is_blind = !names.is_empty();
        let state = |name| ControlState {
            name,
            last: None,
            successes: 0,
        };
        Self {
            controls: names.into_iter().map(state).collect(),
            rise: 1,
            is_blind,
        }
    }

    fn record(&mut self, index: usize, result: Result<(), String>) {
        let Some(control) = self.controls.get_mut(index) else {
            return;
        };
        control.successes = if result.is_ok() {
            control.successes.saturating_add(1)
        } else {
            0
        };
        control.last = Some(result);
        let half = self.controls.len() / 2;
        if self.is_blind {
            let not_recovered = self
                .controls
                .iter()
                .filter(|control| control.successes < self.rise)
                .count();
            if not_recovered <= half {
                self.is_blind = false;
                self.rise = RISE;
            }
        } else {
            self.is_blind = self.failing().count() > half;
        }
    }

    fn failing(&self) -> impl Iterator<Item = (&ControlState, &String)> {
        self.controls
            .iter()
            .filter_map(|control| Some((control, control.failure()?)))
    }

    /// The name of each control, and why it does not work, if it does not.
    fn results(&self) -> Vec<(String, Option<String>)> {
        let reason = |control: &ControlState| match control.last {
            None => Some("has not answered yet".to_owned()),
            Some(_) => control.failure().cloned(),
        };
        self.controls
            .iter()
            .map(|control| (control.name.clone(), reason(control)))
            .collect()
    }

    /// Why the node is blind. The text stays the same while the same controls fail.
    fn blind_reason(&self) -> Option<String> {
        if !self.is_blind {
            return None;
        }
        let failing = self.failing().count();
        if failing <= self.controls.len() / 2 {
            return Some("too few controls have answered often enough in a row".to_owned());
        }
        let named: Vec<String> = self
            .failing()
            .take(NAMED)
            .map(|(control, reason)| format!("{} ({reason})", control.name))
            .collect();
        let more = if failing > NAMED { " …" } else { "" };
        Some(format!(
            "{failing} of {} controls fail: {}{more}",
            self.controls.len(),
            named.join(", ")
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records results (`+1`: control 1 succeeds, `-1`: it fails). Returns `s` (sees) or `b` (blind) after each.
    fn states_after(controls: usize, results: &str) -> String {
        let mut status = ControlStatus::new((0..controls).map(|i| format!("c{i}")).collect());
        let step = |result: &str| {
            let (sign, index) = result.split_at(1);
            status.record(
                index.parse().unwrap(),
                if sign == "+" {
                    Ok(())
                } else {
                    Err("refused".into())
                },
            );
            if status.blind_reason().is_none() {
                's'
            } else {
                'b'
            }
        };
        results.split(' ').map(step).collect()
    }

    #[test]
    fn a_node_is_blind_when_most_of_its_controls_fail() {
        let cases = [
            // It starts blind, until enough have succeeded once.
            (1, "+0 -0 +0 +0", "sbbs"),
            (3, "+0 +1 -2", "bss"),
            (3, "-0 -1 +2 +0", "bbbs"),
            // Blind as soon as more than half fail, until at least half succeed twice in a row.
            (3, "+0 +1 +2 -0 -1 +0 +0 +2", "bsssbbbs"),
            // A failure in between resets the count.
            (1, "+0 -0 +0 -0 +0 +0", "sbbbbs"),
            // Half is not more than half: one dead peer of two does not make or keep a node blind.
            (2, "+0 +1 -1 -0 +0 +0", "sssbbs"),
            (4, "+0 +1 -2 -3 -0", "bsssb"),
        ];
        for (controls, results, expected) in cases {
            assert_eq!(
                states_after(controls, results),
                expected,
                "{controls} controls: {results}"
            );
        }
    }

    #[test]
    fn without_controls_a_node_is_never_blind_and_with_some_it_starts_blind() {
        assert_eq!(ControlStatus::new(vec![]).blind_reason(), None);
        assert!(
            ControlStatus::new(vec!["a".into()])
                .blind_reason()
                .is_some()
        );
    }

    #[test]
    fn the_reason_names_the_failing_controls() {
        let mut status = ControlStatus::new((0..5).map(|i| format!("c{i}")).collect());
        for index in 0..4 {
            status.record(index, Err("refused".into()));
        }
        assert_eq!(
            status.blind_reason().as_deref(),
            Some("4 of 5 controls fail: c0 (refused), c1 (refused), c2 (refused) …")
        );
    }
}
