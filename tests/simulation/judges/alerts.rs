//! An alert is short, and says of users what the status says. `17/truthful` holds the status against the world.

use super::agreement::time_to_tell;
use super::case::Case;
use super::court::{Court, unless};
use super::scene::Scene;
use crate::simulation::world::inbox::Alert;

/// A new leader has sent what was left within this time.
const CATCH_UP: u64 = 15_000;

pub fn look(scene: &Scene<'_>, court: &mut Court) {
    for alert in scene.notices.iter().filter_map(|it| it.alert.as_ref()) {
        let is_short = alert.title.chars().count() <= 80 && alert.lines.len() <= 3;
        court.require("alerts/short", is_short, || format!("{alert:?}"));
    }
}

/// The status is read twice a second, so an alert may be ahead of it.
const READ_DELAY: u64 = 2_000;

#[derive(Default)]
pub struct Alerts {
    /// When the status last said that users of the service suffer, and when that they do not.
    suffered_at: u64,
    served_at: u64,
    /// Whether clients got something that fails at the last look.
    was_failing: bool,
    /// Each with the time of its arrival.
    unjudged: Vec<(u64, Alert)>,
}

impl Alerts {
    pub fn look(&mut self, case: &Case<'_>, court: &mut Court) {
        let mut findings = case.service.verdict.findings.iter();
        if findings.any(|it| it.harm.is_some() || it.kind == "cached") {
            self.suffered_at = case.now;
        } else {
            self.served_at = case.now;
        }
        // Forwarding can end the harm between two reads of the status.
        if case.file.has("forwarding")
            && case.health.dead.meets(case.answered())
            && self.was_failing
        {
            self.suffered_at = case.now;
        }
        self.was_failing = !case.failing().is_empty();

        let own = case.notices.iter().filter(|it| it.app == Some(case.app));
        let own = own.filter_map(|it| Some((it.at, it.alert.clone()?)));
        self.unjudged.extend(own);
        let is_due = |(at, _): &mut (u64, Alert)| *at + READ_DELAY < case.seen.read_at;
        for (at, alert) in self.unjudged.extract_if(.., is_due) {
            let users = alert.lines.first().map_or("", String::as_str);
            let true_at = if users.contains(" are served.") {
                self.served_at
            } else if users.contains(" get errors.") || users.contains(" cannot save anything.") {
                self.suffered_at
            } else {
                continue;
            };
            let is_true = time_to_tell(case).and_then(|time| {
                let since = at.saturating_sub(time);
                let is_late = case.was_shaken(at.saturating_sub(CATCH_UP).max(1));
                unless(
                    is_late || case.service.born_at > since,
                    "it may have come late",
                )?;
                // A finding can come and go between two reads.
                let is_touched = case.was_commanded(since) || case.had_edit(since);
                unless(true_at < since && is_touched, "people interfere")?;
                Ok(true_at >= since)
            });
            court.judge("alerts/users", is_true, || {
                format!("the status says the opposite: {alert:?}")
            });
        }
    }
}
