//! The mails that a server has put off for single recipients, as with greylisting.
//!
//! The channel's queue goes on meanwhile, because one full mailbox must not keep an alarm from the others. So only the node that sent
//! these mails has them, in memory and in its [`spool`].

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use lettre::Address;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::{Mailer, smtp::Rejection, spool};
use crate::SendError;

/// The first pause before a mail is sent again, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_secs(5), Duration::from_mins(5));
const LONGEST_WAIT: Duration = Duration::from_hours(24);
/// How many mails wait for one recipient. Beyond that, the oldest ones are given up.
const MAILS_LIMIT: usize = 100;

#[derive(Clone)]
struct Waiting {
    mail: Arc<[u8]>,
    since: Instant,
    file: Option<PathBuf>,
}

#[derive(Default)]
pub(super) struct Backlog {
    /// A recipient is in it for as long as a task sends its mails.
    queues: Mutex<BTreeMap<Address, VecDeque<Waiting>>>,
    spool: OnceLock<PathBuf>,
}

impl Backlog {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Address, VecDeque<Waiting>>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn has_mail_for(&self, recipient: &Address) -> bool {
        self.lock().contains_key(recipient)
    }

    /// Returns whether it is the first one.
    fn add(&self, recipient: &Address, waiting: Waiting) -> bool {
        let mut all = self.lock();
        let is_first = !all.contains_key(recipient);
        let mails = all.entry(recipient.clone()).or_default();
        mails.push_back(waiting);
        if mails.len() > MAILS_LIMIT {
            // The first one may be on its way.
            spool::remove(mails.remove(1).and_then(|it| it.file).as_deref());
            warn!(%recipient, "a recipient misses an alert: too many wait for it");
        }
        is_first
    }

    /// Takes the first mail off, and returns the next.
    fn advance(&self, recipient: &Address) -> Option<Waiting> {
        let mut all = self.lock();
        let mails = all.get_mut(recipient)?;
        spool::remove(mails.pop_front().and_then(|it| it.file).as_deref());
        let next = mails.front().cloned();
        if next.is_none() {
            all.remove(recipient);
        }
        next
    }
}

impl Mailer {
    /// Sends a mail to one recipient later, after those that wait already.
    pub(super) fn put_off(&self, recipient: Address, mail: Arc<[u8]>) {
        let directory = self.backlog.spool.get();
        let file = directory.and_then(|directory| spool::write(directory, &recipient, &mail));
        self.enqueue(recipient, mail, file);
    }

    /// Also sends the mails that an earlier process has left there, to those who are still recipients.
    pub(crate) fn keep_backlog_in(&self, directory: PathBuf) {
        for (file, recipient, mail) in spool::read(self.backlog.spool.get_or_init(|| directory)) {
            if self.recipients().any(|known| known == recipient) {
                self.enqueue(recipient, mail, Some(file));
            } else {
                spool::remove(Some(&file));
            }
        }
    }

    /// For a mailer that replaces another, whose tasks go on with their mails.
    pub(crate) fn keep_backlog_beside(&self, other: &Self) {
        if let Some(directory) = other.backlog.spool.get() {
            self.backlog.spool.get_or_init(|| directory.clone());
        }
    }

    fn enqueue(&self, recipient: Address, mail: Arc<[u8]>, file: Option<PathBuf>) {
        let since = Instant::now();
        let waiting = Waiting { mail, since, file };
        if self.backlog.add(&recipient, waiting.clone()) {
            tokio::spawn(self.clone().catch_up(recipient, waiting));
        }
    }

    async fn catch_up(self, recipient: Address, mut waiting: Waiting) {
        let mut pause = PAUSES.0;
        loop {
            sleep(pause).await;
            let sent = self
                .deliver(waiting.mail.clone(), vec![recipient.clone()])
                .await;
            let (why, may_pass) = match sent.map(|rejections| rejections.into_iter().next()) {
                Ok(None) => (None, false),
                Ok(Some(Rejection {
                    why, is_temporary, ..
                })) => (Some(why), is_temporary),
                Err(SendError::Unavailable(why)) => (Some(why), true),
                Err(SendError::Refused(why)) => (Some(why), false),
            };
            if may_pass && waiting.since.elapsed() < LONGEST_WAIT {
                pause = (pause * 2).clamp(PAUSES.0, PAUSES.1);
                continue;
            }

            match why {
                Some(why) => warn!(%recipient, "a recipient misses an alert: {why}"),
                None => {
                    info!(%recipient, "a recipient has got an alert that its server had put off")
                }
            }
            let Some(next) = self.backlog.advance(&recipient) else {
                return;
            };
            waiting = next;
            pause = Duration::ZERO;
        }
    }
}
