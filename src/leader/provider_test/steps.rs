//! The writes of a test, and what they show.
//!
//! | a write is held back while | A compares contents | B compares identities | C compares nothing |
//! |---|---|---|---|
//! | the record is switched | refused | refused | accepted |
//! | the record is written again as it is | accepted | refused | not tried |
//!
//! Where record and fence are one object, its version can cover both. There, grade A refuses a write after only the values have changed.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::report::{ProviderTestReport, failure, subject};
use super::{FIRST, OUTDATED, SWITCHED, ScratchRecord, TestProgress};
use crate::high_ttl::with_higher_ttl;
use crate::{Leader, LeadershipLost, Log, Nameservers};
use quorate_providers::{
    ConditionalWrite, FenceReading, Finding, Grade, HeldWrite, ProviderError, Reading,
};
use quorate_rules::{HighTtl, NameserverLine, Record, RrSet, human_duration};

/// How long one read or write may take, with the provider's own waiting for its publication.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_mins(5);
/// The pause between two rounds of questions to the nameservers. It is a twentieth of the time so far, within these limits.
const SHORTEST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// How long the test waits for nameservers that give no answer at all.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the person hears which nameservers are late.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// A test between its log entry and its clean-up. A step's error is the finding that ends the test.
pub(super) struct Steps<'a, L> {
    leader: &'a Leader<L>,
    scratch: &'a ScratchRecord,
    max_publication: Duration,
    progress: &'a TestProgress,
    report: &'a mut ProviderTestReport,
    /// Whether a write was sent whose result is unknown.
    may_land_later: bool,
    /// The highest TTLs that came back.
    ttl: HighTtl,
}

/// What the provider did with a write that was held back.
enum LateWrite {
    Accepted,
    /// With its own words.
    Refused(String),
}

impl<'a, L: Log> Steps<'a, L> {
    pub(super) fn new(
        leader: &'a Leader<L>,
        scratch: &'a ScratchRecord,
        max_publication: Duration,
        progress: &'a TestProgress,
        report: &'a mut ProviderTestReport,
    ) -> Self {
        Self {
            leader,
            scratch,
            max_publication,
            progress,
            report,
            may_land_later: false,
            ttl: HighTtl {
                written: scratch.rrset(FIRST).ttl,
                ..HighTtl::default()
            },
        }
    }

    /// Runs the steps until one fails. Returns whether a write may still be applied.
    pub(super) async fn run(mut self) -> bool {
        if let Err(finding) = self.run_steps().await {
            self.report.findings.push(finding);
        }
        if let Some(ttl) = self.ttl.if_higher() {
            self.report.findings.push(Finding::fail(
                subject::TTL,
                format!("{ttl}: users would need that long to follow a switch"),
                "lower the minimum TTL at the provider; if it cannot be lower, set `min_ttl` for a program, or give your records this TTL",
            ));
        }
        self.may_land_later
    }

    async fn run_steps(&mut self) -> Result<(), Finding> {
        let name = &self.scratch.record.name;
        let nothing = Reading {
            rrset: None,
            fence: FenceReading::Absent,
        };
        self.announce(subject::CREATE, format!("creating {name}"))?;
        let creation = self.change(nothing, FIRST, 1);
        let began = Instant::now();
        let created = self.write(subject::CREATE, &creation).await?;
        self.note_write(subject::CREATE, &created, began);

        // The time of the switch must not contain that of the creation.
        let first_publication = self.wait_for_nameservers(&creation.rrset, began).await;

        let outdated = self.change(created.clone(), OUTDATED, 2);
        let held = self.hold(&outdated).await?;
        self.announce(
            subject::SWITCH,
            format!("switching {name}, while an older write is held back"),
        )?;
        let switch = self.change(created, SWITCHED, 3);
        let began = Instant::now();
        let switched = self.write(subject::SWITCH, &switch).await?;
        self.note_write(subject::SWITCH, &switched, began);

        let publication = match first_publication {
            Ok(_) => self.wait_for_nameservers(&switch.rrset, began).await,
            Err(finding) => Err(finding),
        };
        self.note_publication(publication);

        self.announce(
            subject::OUTDATED_WRITE,
            "sending the outdated write".to_owned(),
        )?;
        let grade = match self.send_late(held, &switched).await? {
            LateWrite::Accepted => {
                let detail = "the provider accepted it over the newer record";
                self.pass(subject::OUTDATED_WRITE, detail.to_owned());
                Grade::C
            }
            LateWrite::Refused(words) => {
                self.pass(
                    subject::OUTDATED_WRITE,
                    format!("the provider refused it: {words}"),
                );
                self.grade_of_refusal(switched).await?
            }
        };
        self.note_grade(grade);
        Ok(())
    }

    /// Whether the provider refuses by what a record contains, or by its identity.
    async fn grade_of_refusal(&mut self, now: Reading) -> Result<Grade, Finding> {
        self.announce(
            subject::GRADE,
            "finding out what the provider compares".to_owned(),
        )?;
        let later = self.change(now.clone(), OUTDATED, 4);
        let held = self.hold(&later).await?;
        if self.scratch.provider.keeps_fence_in_record() {
            let edited = self
                .write(subject::GRADE, &self.change(now, FIRST, 3))
                .await?;
            return Ok(match self.send_late(held, &edited).await? {
                LateWrite::Accepted => Grade::B,
                LateWrite::Refused(_) => Grade::A,
            });
        }
        let rewritten = self
            .write(subject::GRADE, &self.change(now, SWITCHED, 3))
            .await?;
        Ok(match self.send_late(held, &rewritten).await? {
            LateWrite::Accepted => Grade::A,
            LateWrite::Refused(_) => Grade::B,
        })
    }

    fn change(&self, expected: Reading, address: [u8; 4], step: u64) -> ConditionalWrite {
        ConditionalWrite {
            record: self.scratch.record.clone(),
            expected,
            rrset: self.scratch.rrset(address),
            fence: self.scratch.fence(step),
        }
    }

    /// Writes, and returns what reads back.
    async fn write(
        &mut self,
        step: &'static str,
        change: &ConditionalWrite,
    ) -> Result<Reading, Finding> {
        if let Err(error) = self
            .send(step, Box::pin(self.scratch.provider.write(change)))
            .await?
        {
            self.report.is_creation_refused = step == subject::CREATE && !error.retryable();
            return Err(failure(step, &error));
        }
        let found = self.read(step).await?;
        let accepted = with_higher_ttl(&change.rrset, &found);
        if found.rrset.as_ref() == Some(&accepted)
            && found.fence == FenceReading::Present(change.fence.clone())
        {
            self.ttl.at_provider = self.ttl.at_provider.max(Some(accepted.ttl));
            return Ok(found);
        }
        Err(Finding::fail(
            step,
            format!(
                "the provider accepted {} under `{}`, but has {found}",
                change.rrset, change.fence
            ),
            "does another program change this zone? otherwise report this as a bug",
        ))
    }

    async fn hold<'c>(&self, change: &'c ConditionalWrite) -> Result<HeldWrite<'c>, Finding>
    where
        'a: 'c,
    {
        let step = subject::OUTDATED_WRITE;
        let held = self
            .call(step, self.scratch.scratch.hold_write(change))
            .await?;
        held.map_err(|error| failure(step, &error))
    }

    /// Sends a write that was held back while the record became `before`.
    async fn send_late(
        &mut self,
        held: HeldWrite<'_>,
        before: &Reading,
    ) -> Result<LateWrite, Finding> {
        let step = subject::OUTDATED_WRITE;
        let was_unsure = self.may_land_later;
        let answer = self.send(step, held).await?;

        // The record decides, not the answer: a write in several steps may notice the newer fence after it has changed the values.
        if self.read(step).await? != *before {
            self.may_land_later = was_unsure;
            return Ok(LateWrite::Accepted);
        }
        match answer {
            Err(ProviderError::Stale(words)) => Ok(LateWrite::Refused(words)),
            Err(error) => Err(failure(step, &error)),
            Ok(()) => Err(Finding::fail(
                step,
                "the provider reported success, and changed nothing",
                "do not use it with Quorate, which could not tell whether a switch took effect",
            )),
        }
    }

    async fn read(&self, step: &'static str) -> Result<Reading, Finding> {
        let found = self
            .call(step, self.scratch.provider.read(&self.scratch.record))
            .await?;
        found.map_err(|error| failure(step, &error))
    }

    /// As [`Self::call`] for a write, which may be applied although no answer comes.
    async fn send(
        &mut self,
        step: &'static str,
        write: HeldWrite<'_>,
    ) -> Result<Result<(), ProviderError>, Finding> {
        let answer = self.call(step, write).await;
        if matches!(answer, Err(_) | Ok(Err(ProviderError::Indeterminate(_)))) {
            self.may_land_later = true;
        }
        Ok(answer?.map(drop))
    }

    async fn call<T>(
        &self,
        step: &'static str,
        call: impl Future<Output = T>,
    ) -> Result<T, Finding> {
        let why = match timeout(CALL_TIMEOUT, self.leader.under_lease(call)).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(LeadershipLost)) => LeadershipLost.to_string(),
            Err(_) => format!(
                "the provider did not answer within {}",
                human_duration(CALL_TIMEOUT)
            ),
        };
        Err(Finding::fail(step, why, "run the test again"))
    }

    /// The time from `began` until every nameserver answers `wanted`.
    async fn wait_for_nameservers(
        &mut self,
        wanted: &RrSet,
        began: Instant,
    ) -> Result<Duration, Finding> {
        let ScratchRecord {
            record, provider, ..
        } = self.scratch;
        let unknown = |why: String, hint| {
            Finding::unknown(subject::PUBLICATION, format!("not measured: {why}"), hint)
        };
        if !provider.publishes_values(record) {
            return Err(unknown(
                "nameservers do not show this provider's values".to_owned(),
                "",
            ));
        }

        let _ = self
            .progress
            .send(format!("waiting until every nameserver answers {wanted}"));
        let first_round = Instant::now();
        let mut next_progress = first_round + PROGRESS_INTERVAL;
        loop {
            let nameservers = &self.leader.context.nameservers;
            let mut late = vec![];
            for reply in nameservers.ask_with_ttls(record, wanted).await {
                if let Some(ttl) = reply.higher_ttl {
                    let answered = Some((ttl, reply.line.server));
                    self.ttl.at_nameserver = self.ttl.at_nameserver.take().max(answered);
                } else if !reply.line.agrees {
                    late.push(reply.line);
                }
            }
            let Some(first) = late.iter().find(|line| line.contradicts()).or(late.first()) else {
                return Ok(began.elapsed());
            };
            let example = format!("{}: {}", first.server, first.answer);
            let so_far = human_duration(began.elapsed());

            let is_over = began.elapsed() >= self.max_publication;
            if late.iter().all(NameserverLine::is_silent)
                && (is_over || first_round.elapsed() >= SILENCE_TIMEOUT)
            {
                let hint = advice_on_silence(&**nameservers, record);
                return Err(unknown(example, hint));
            }
            if is_over || self.progress.is_closed() {
                return Err(Finding::fail(
                    subject::PUBLICATION,
                    format!("after {so_far}, not every nameserver answers {wanted}; {example}"),
                    "check that this provider serves the zone and notifies its secondaries, or wait longer with --max-wait",
                ));
            }

            if Instant::now() >= next_progress {
                next_progress += PROGRESS_INTERVAL;
                let _ = self
                    .progress
                    .send(format!("still waiting after {so_far}; {example}"));
            }
            sleep((began.elapsed() / 20).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)).await;
        }
    }

    /// Says what comes next. Ends the test if nobody listens.
    fn announce(&self, step: &'static str, line: String) -> Result<(), Finding> {
        let sent = self.progress.send(line);
        sent.map_err(|_| Finding::fail(step, "the person stopped the test", ""))
    }

    fn pass(&mut self, step: &'static str, detail: String) {
        self.report.findings.push(Finding::pass(step, detail));
    }

    fn note_write(&mut self, step: &'static str, found: &Reading, began: Instant) {
        let took = human_duration(began.elapsed());
        self.pass(step, format!("{found}, written and read back in {took}"));
    }

    fn note_publication(&mut self, publication: Result<Duration, Finding>) {
        match publication {
            Ok(took) => {
                self.report.publication = Some(took);
                let detail = format!(
                    "every nameserver answered the switch after {}",
                    human_duration(took)
                );
                self.pass(subject::PUBLICATION, detail);
            }
            Err(finding) => self.report.findings.push(finding),
        }
    }

    fn note_grade(&mut self, observed: Grade) {
        let expected = self.report.expected_grade;
        let meaning = match observed {
            Grade::A => "the provider refuses a write once the record or its marker has changed",
            Grade::B => "the provider refuses a write once the record that it names was replaced",
            Grade::C => "the provider refuses nothing, so Quorate finds and corrects a late write",
        };
        self.report.observed_grade = Some(observed);

        // With A and B alike, Quorate relies on the refusal.
        self.report.findings.push(if observed == Grade::C && expected != Grade::C {
            Finding::fail(
                subject::GRADE,
                format!("C, but Quorate relies on grade {expected}: a late write could undo a switch"),
                "do not use this server with Quorate; if it is the provider's own service, report this as a bug",
            )
        } else {
            Finding::pass(subject::GRADE, format!("{observed}: {meaning}"))
        });
    }
}

fn advice_on_silence(nameservers: &dyn Nameservers, record: &Record) -> &'static str {
    if nameservers.are_configured(record) {
        "check that each of the provider's `nameservers` serves this zone, and that the leader reaches it over UDP and TCP"
    } else {
        "if public DNS does not know the zone, set `nameservers` in the provider's table"
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::dns::nameservers::NameserverClient;
    use quorate_telling::fixtures::service;

    use super::*;

    #[test]
    fn nameservers_are_advised_only_where_they_are_not_set() {
        let app = service("app", &["eu", "us"]);
        let record = &app.records[0];
        let advice = |servers| {
            let client = NameserverClient::new([(record.provider.clone(), servers)].into(), vec![]);
            advice_on_silence(&client, record)
        };
        assert!(advice(vec![]).contains("set `nameservers`"));
        assert!(advice(vec!["127.0.0.1:9".parse().unwrap()]).contains("serves this zone"));
    }
}
