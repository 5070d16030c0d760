//! The two leases of a service. They move together, except that the writer's wait may end earlier.

use crate::model::names::{LogTime, RegionName};
use crate::writer::lease::{JobLease, LongerLeases};

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Leases {
    /// Where jobs may run.
    pub(super) jobs: Option<JobLease>,
    /// Where the database may write. `None`: the same, because no step has moved the writer yet.
    pub(super) writer: Option<JobLease>,
    pub(super) longer: Option<LongerLeases>,
}

impl Leases {
    pub fn jobs(&self) -> Option<&JobLease> {
        self.jobs.as_ref()
    }

    /// `None` while it is that for jobs.
    pub fn writer(&self) -> Option<&JobLease> {
        self.writer.as_ref()
    }

    pub fn longer(&self) -> Option<LongerLeases> {
        self.longer
    }

    pub fn have_begun_to_wait(&self) -> bool {
        self.jobs
            .iter()
            .chain(&self.writer)
            .all(JobLease::has_begun_to_wait)
    }

    pub fn pass_to(&mut self, primary: &RegionName, stopped: LogTime, now: LogTime) {
        self.jobs.get_or_insert_with(|| JobLease::new(primary));
        self.both()
            .for_each(|lease| lease.pass_to(primary, stopped, now));
    }

    pub fn suspend(&mut self, stopped: LogTime, now: LogTime) {
        if self.writer.is_none() {
            self.writer = self.jobs.clone();
        }
        self.both().for_each(|lease| lease.suspend(stopped, now));
    }

    pub fn begin_wait(&mut self, now: LogTime, end: LogTime) {
        self.both().for_each(|lease| lease.begin_wait(now, end));
    }

    pub fn repeat_writers_wait(&mut self) {
        if let Some(lease) = &mut self.writer {
            lease.wait_again();
        }
    }

    pub fn end_writers_wait(&mut self, now: LogTime) {
        if let Some(lease) = &mut self.writer {
            lease.end_wait(now);
        }
    }

    pub fn note_longer(&mut self, longer: Option<LongerLeases>) {
        self.longer = longer;
    }

    /// No longer lease was given after `now`.
    pub fn date_longer(&mut self, now: LogTime) {
        if let Some(longer) = &mut self.longer {
            longer.last_given.get_or_insert(now);
        }
    }

    /// Nobody knows who holds them, so the next primary waits for a whole lease.
    pub fn forget_holders(&mut self) {
        self.continue_from(Self::default());
    }

    /// For replays: takes the holders of another state.
    pub fn continue_from(&mut self, other: Self) {
        *self = Self {
            longer: self.longer,
            ..other
        };
    }

    fn both(&mut self) -> impl Iterator<Item = &mut JobLease> {
        self.jobs.iter_mut().chain(&mut self.writer)
    }
}
