//! Finds out which region the records answer: once for a new service, and again and again for one that Quorate only observes.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::adopt_choice::{Found, is_elsewhere, split_off_foreign};
use super::background::in_turn;
use super::pace::{ADOPTION_INTERVAL, Pace, is_adopting};
use super::plan::fence_conflict;
use super::publication::Publication;
use super::write::{Obstacle, TEXT_LIMIT};
use super::{Leader, LeadershipLost, Log, UNCONFIRMED_PAUSE};
use quorate_base::process::{Purpose, with_purpose};
use quorate_providers::budget::Lane;
use quorate_providers::{FenceReading, Reading};
use quorate_rules::{
    Action, Cause, Epoch, Intent, Placement, Record, Response, RrSet, ServiceName, ServiceState,
    clip,
};
use quorate_telling::ClusterState;

/// After so many rounds without an adoption, the pause between two doubles.
const QUICK_ROUNDS: u32 = 3;

/// How long the results of a first probe may take to reach the log.
const REPORT_TIME: Duration = Duration::from_secs(2);
const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(100);

/// How the records differ from one placement, in words.
enum Drift {
    None,
    /// Some have missed a decision of the lost nodes.
    Behind(String),
    /// Only a person may overwrite them.
    Foreign(String),
    /// The same, and no user gets a region of the file from them.
    Elsewhere(String),
}

/// Counts the attempts to adopt one revision of a service.
#[derive(Default)]
struct Rounds {
    revision: u64,
    done: u32,
}

impl Rounds {
    /// The number of the round that begins, from 0.
    fn next(&mut self, revision: u64) -> u32 {
        if self.revision != revision {
            *self = Self { revision, done: 0 };
        }
        let round = self.done;
        self.done = round.saturating_add(1);
        round
    }
}

impl<L: Log> Leader<L> {
    /// The loop of a service whose records are only read. It ends when they are delivered instead.
    pub(super) async fn keep_adopting(&self, name: &ServiceName, mut pace: Pace) {
        let mut rounds = Rounds::default();
        while self.service_is(name, is_adopting) {
            if !pace.is_read_due() {
                if pace.rest(None).await.is_err() {
                    return;
                }
                continue;
            }

            let Some(service) = self.log.with_state(|state| state.services().shared(name)) else {
                return;
            };
            let round = rounds.next(service.revision());
            // Somebody waits for the first look at a new file.
            let lane = if round == 0 {
                Lane::Background
            } else {
                Lane::Reads
            };
            if Box::pin(self.adopt(name, lane)).await.is_err() {
                sleep(UNCONFIRMED_PAUSE).await;
            }

            // A record that cannot be adopted may stay so for months, and must not take the calls of the others.
            let is_limited = service
                .config()
                .records
                .iter()
                .any(|record| self.is_limited(record));
            if is_limited && service.primary().is_none() {
                let pause = ADOPTION_INTERVAL * (1 << (round / QUICK_ROUNDS).min(16));
                pace.postpone_read_by(pause.min(service.config().policy.reconcile));
            } else {
                pace.postpone_read();
            }
        }
    }

    /// Takes over the records as they are. The region that they answer becomes active, or the first region if there are none.
    ///
    /// If Quorate only observes the service, another system moves the records: then their region is the active one each time.
    async fn adopt(&self, name: &ServiceName, lane: Lane) -> Result<(), LeadershipLost> {
        let Some(service) = self.log.with_state(|state| state.services().shared(name)) else {
            return Ok(());
        };

        // A person's switch or a new file must not wait for a slow answer, or get one that was meant for the old file.
        let has_changed = |state: &ClusterState| {
            let now = state.services().get(name);
            now.is_none_or(|now| now.revision() != service.revision() || !is_adopting(now))
        };
        let readings = tokio::select! {
            biased;
            () = self.wait_for_service(name, has_changed) => return Ok(()),
            readings = self.read_for_adoption(&service, lane) => readings,
        };
        let (readings, unread) = readings.unwrap_or_else(|conflict| (vec![], Some(conflict)));
        for (record, reading) in &readings {
            self.note_ttl(name, record, reading).await?;
        }
        let [own, foreign] = if self.version().skips_foreign_records() {
            split_off_foreign(&service, &readings)
        } else {
            [readings.clone(), vec![]]
        };
        let found = Found {
            service: &service,
            cluster: &self.context.cluster,
            readings: &own,
            skipped: foreign.len(),
        };
        let answers = answers_of(&readings);
        let placement = found.placement();

        // Once the records are adopted, each reports its own error.
        let error = unread
            .map(|it| it.text)
            .filter(|_| placement.is_none() || service.is_only_observed());
        self.report_error(&service, error.clone()).await?;
        if let Some(text) = error {
            warn!(service = %name, "records cannot be checked: {text}");
            if placement.is_none() {
                return Ok(());
            }
        }

        let Some(mut to) = placement else {
            // An operator decides: `switch start --override drift` overwrites the values.
            return Box::pin(self.report_foreign_values(&service, &readings)).await;
        };
        if let Some(why) = found.contradiction(&to, self.log.with_state(|it| it.log_time())) {
            let conflict = format!(
                "{}, but {why}; nothing was written",
                describe_answers(&answers)
            );
            return self
                .report_drift(&service, Drift::Foreign(conflict), &answers)
                .await;
        }
        if found.is_blank() {
            let Some(first) = self.first_placement(&service, to).await else {
                return Ok(());
            };
            to = first;
        }
        let is_restored = self.log.with_state(|state| state.is_restore_unconfirmed());
        let is_outside_switch = service.config().observe_only
            && service.primary().is_some()
            && service.placement() != Some(&to);
        // Lost nodes or another system may have just written the records.
        let publication = if is_restored || is_outside_switch {
            Box::pin(self.publication(name, &readings)).await
        } else {
            Publication::default()
        };
        if service.is_only_observed() && !foreign.is_empty() {
            let what = describe_answers(&answers_of(&foreign));
            self.report_drift(&service, Drift::Foreign(what), &answers)
                .await?;
        } else if service.is_only_observed() && !service.is_answered(&to, &answers) {
            // Once the restore is confirmed, the records that are behind follow by themselves.
            let behind = format!(
                "{}; all will answer {to} when the restore is confirmed",
                describe_answers(&answers)
            );
            self.report_drift(&service, Drift::Behind(behind), &answers)
                .await?;
        } else if is_restored && publication.has_late_nameserver {
            let answered = publication.answered();
            let behind = format!(
                "the provider holds {to}, but has not published it everywhere: {}",
                describe_answers(&answered)
            );
            self.report_drift(&service, Drift::Behind(behind), &answered)
                .await?;
        } else {
            self.report_drift(&service, Drift::None, &[]).await?;
        }
        if service.placement() == Some(&to) {
            return Ok(());
        }
        // Another system's switch has moved no user before it is published.
        if is_outside_switch && publication.has_unpublished_record {
            return Ok(());
        }

        let cause = if service.primary().is_none() {
            Cause::Adopt
        } else {
            Cause::Outside
        };
        let epoch = if service.is_only_observed() {
            service.epoch().next()
        } else {
            next_epoch(&service, &readings)
        };
        let intent = Intent {
            service: name.clone(),
            epoch,
            to: to.primary.clone(),
            cause,
            found: (!to.is_plain()).then(|| Box::new(to.clone())),
        };
        match self.propose(Action::Authorise(intent)).await? {
            Response::Refused(why) => {
                warn!(service = %name, "the records cannot be adopted: {why}")
            }
            _ if service.is_only_observed() => info!(service = %name, "the records answer {to}"),
            _ => {}
        }
        Ok(())
    }

    /// Logs that the records answer no region. If all have moved to unknown hosts, users leave when the nameservers follow.
    async fn report_foreign_values(
        &self,
        service: &ServiceState,
        readings: &[(Record, Reading)],
    ) -> Result<(), LeadershipLost> {
        let file = service.config();
        let held = answers_of(readings);
        let what = not_one_region(&held);
        let elsewhere = readings.iter().filter(|read| is_elsewhere(service, read));
        let have_all_moved = self.version().skips_foreign_records()
            && service.switches().next().is_some()
            && elsewhere.count() == file.records.len();
        if !have_all_moved {
            return self
                .report_drift(service, Drift::Foreign(what), &held)
                .await;
        }

        let publication = self.publication(&file.name, readings).await;
        let drift = if publication.has_late_nameserver {
            Drift::Foreign(what)
        } else {
            Drift::Elsewhere(what)
        };
        self.report_drift(service, drift, &publication.answered())
            .await
    }

    /// The servers of new records, chosen as for any other write. `None` if the service has changed meanwhile.
    ///
    /// It waits until each server has had its first probe, so that one that is off is not published.
    async fn first_placement(
        &self,
        service: &ServiceState,
        regions: Placement,
    ) -> Option<Placement> {
        let region = service.config().region(&regions.primary)?;
        let rounds = region
            .probes
            .iter()
            .map(|probe| probe.interval + probe.timeout);
        let end = Instant::now() + rounds.max().unwrap_or_default() + REPORT_TIME;
        loop {
            let chosen = self.with_service(&service.config().name, |state, now| {
                let is_known = region.tested_addresses().is_empty()
                    || state.health(now).unproven_servers(region).is_empty();
                (now.revision() == service.revision() && is_adopting(now))
                    .then(|| (state.placer(now).with_servers(regions.clone()), is_known))
            });
            let (placement, is_known) = chosen??;
            if is_known || Instant::now() >= end {
                return Some(placement);
            }
            sleep(CONFIRMATION_INTERVAL).await;
        }
    }

    /// The records that can be read, and why the first of the others cannot. The error is a fence that forbids any write.
    async fn read_for_adoption(
        &self,
        service: &ServiceState,
        lane: Lane,
    ) -> Result<(Vec<(Record, Reading)>, Option<Obstacle>), Obstacle> {
        let mut readings = vec![];
        let mut unread = None;
        let mut failing = BTreeSet::new();
        for record in &service.config().records {
            // Each call to a provider that is down may take its whole timeout.
            if failing.contains(&(&record.provider, &record.zone)) {
                continue;
            }
            let (reading, place) = match self.read_with_place(service, record, lane).await {
                Ok(read) => read,
                Err(obstacle) => {
                    failing.insert((&record.provider, &record.zone));
                    unread.get_or_insert(obstacle);
                    continue;
                }
            };

            // Whose fence it is matters only to a cluster that will write.
            if !service.is_only_observed()
                && let Some(why) =
                    fence_conflict(record, &reading.fence, &self.fence(service), &place)
            {
                return Err(Obstacle::new(&why));
            }
            readings.push((record.clone(), reading));
        }
        Ok((readings, unread))
    }

    /// A record, and where its provider keeps the fence.
    async fn read_with_place(
        &self,
        service: &ServiceState,
        record: &Record,
        lane: Lane,
    ) -> Result<(Reading, String), Obstacle> {
        let provider = self.provider(&service.config().name, record)?;
        if let Some(ticket) = self.read_ticket(lane, &[record]) {
            ticket.wait().await;
        }
        let turn = self.background_turn(record).await;
        let reading = in_turn(
            turn,
            Box::pin(with_purpose(Purpose::Background, provider.read(record))),
        )
        .await
        .map_err(|error| Obstacle::of_provider(record, &error))?;
        Ok((reading, provider.fence_place(record)))
    }

    /// Logs why the records cannot be read, if that has changed.
    async fn report_error(
        &self,
        before: &ServiceState,
        text: Option<String>,
    ) -> Result<(), LeadershipLost> {
        if before.error() != text {
            let service = before.config().name.clone();
            self.propose(Action::Stalled { service, text }).await?;
        }
        Ok(())
    }

    /// Logs what the records answer instead of one region, if that has changed.
    async fn report_drift(
        &self,
        before: &ServiceState,
        drift: Drift,
        found: &[(&Record, Option<&RrSet>)],
    ) -> Result<(), LeadershipLost> {
        let service = before.config().name.clone();
        let is_elsewhere = matches!(drift, Drift::Elsewhere(_));
        let is_foreign = is_elsewhere || matches!(drift, Drift::Foreign(_));
        let text = match drift {
            Drift::None => None,
            Drift::Behind(text) | Drift::Foreign(text) | Drift::Elsewhere(text) => {
                Some(clip(&text, TEXT_LIMIT))
            }
        };
        let targets = self.found_targets(&service, found.iter().filter_map(|(_, rrset)| *rrset));
        let known = before.delivery();
        if before.drift() == text
            && known.found_targets().eq(&targets)
            && known.is_elsewhere() == is_elsewhere
        {
            return Ok(());
        }
        match &text {
            Some(text) => warn!(%service, "drift: {text}"),
            None => info!(%service, "drift resolved: the records are in sync again"),
        }
        self.propose(Action::Drift {
            service,
            text,
            is_foreign,
            targets,
            is_elsewhere,
        })
        .await
        .map(drop)
    }
}

fn answers_of(readings: &[(Record, Reading)]) -> Vec<(&Record, Option<&RrSet>)> {
    let readings = readings.iter();
    readings
        .map(|(record, reading)| (record, reading.rrset.as_ref()))
        .collect()
}

fn not_one_region(found: &[(&Record, Option<&RrSet>)]) -> String {
    format!(
        "{}, which are not the values of one region; nothing was written",
        describe_answers(found)
    )
}

/// `app.example.com A at main answers 192.0.2.1 (TTL 60 s), app.example.com AAAA at main does not exist`
pub fn describe_answers(found: &[(&Record, Option<&RrSet>)]) -> String {
    let answers = found.iter().map(|(record, rrset)| match rrset {
        Some(rrset) => format!("{record} answers {rrset}"),
        None => format!("{record} does not exist"),
    });
    answers.collect::<Vec<_>>().join(", ")
}

/// The first epoch above those of the state and of every fence.
fn next_epoch(service: &ServiceState, readings: &[(Record, Reading)]) -> Epoch {
    let fenced = readings
        .iter()
        .filter_map(|(_, reading)| match &reading.fence {
            FenceReading::Present(fence) => Some(fence.epoch),
            FenceReading::Absent | FenceReading::Unreadable(_) => None,
        });
    fenced.fold(service.epoch(), Epoch::max).next()
}
