//! The witness of grade C: the fake of OVH with one service's record. It notes each publication and its sender.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Mutex;

use crate::common::fake_ovh::{FakeOvh, Fault as OvhFault};
use crate::torture::history::{History, Process, Type};
use crate::torture::services::Provider;
use crate::torture::witness::{self, Fault, RecordState, ZONE, lock};

/// The fake fails a given number of calls. No fault lasts for so many.
const FAILED_CALLS: usize = 2000;

pub struct Ovh {
    pub fake: FakeOvh,
    pub provider: Provider,
    service: &'static str,
    fault: Mutex<Fault>,
    noted: Mutex<Noted>,
}

/// What the history has already.
#[derive(Default)]
struct Noted {
    publications: usize,
    record: Option<RecordState>,
}

impl Ovh {
    pub async fn start(ip: Ipv4Addr, service: &'static str, provider: Provider) -> Self {
        Self {
            fake: FakeOvh::start_on(ip, ZONE).await,
            provider,
            service,
            fault: Mutex::new(Fault::None),
            noted: Mutex::default(),
        }
    }

    /// The record as it was last noted.
    pub fn record(&self) -> Option<RecordState> {
        lock(&self.noted).record.clone()
    }

    /// Takes on the fault that is due. It is read under the lock, because two threads begin and end faults.
    pub fn follow(&self, due: impl FnOnce() -> Fault) {
        let mut present = lock(&self.fault);
        let due = due();
        if *present == due {
            return;
        }
        *present = due;

        self.fake.clear_faults();
        let fault = match due {
            Fault::None | Fault::Hold | Fault::HoldQuestions => return,
            // The fake has no clock of its own: a call that hangs for ever is what a long delay looks like.
            Fault::Delay(_) => OvhFault::Hang,
            Fault::DropAnswer => OvhFault::Drop { applied: true },
            Fault::Busy => OvhFault::Error {
                status: 429,
                code: "TOO_MANY_REQUESTS",
                retry_after: Some(1),
            },
            Fault::Error => OvhFault::Error {
                status: 500,
                code: "INTERNAL_SERVER_ERROR",
                retry_after: None,
            },
        };
        for _ in 0..FAILED_CALLS {
            self.fake.fail_next("*", "/domain/zone", fault.clone());
        }
    }

    /// Adds what was published since the last call to the history. `sender` finds the node of an address.
    pub fn note_publications(&self, history: &History, sender: impl Fn(IpAddr) -> Option<u64>) {
        let mut noted = lock(&self.noted);
        let zones = self.fake.publications();
        let publishers = self.fake.publishers();
        for (zone, (at, from)) in zones.iter().zip(publishers).skip(noted.publications) {
            noted.publications += 1;
            let targets = |kind: &str, name: &str| -> Vec<String> {
                zone.iter()
                    .filter(|record| record.field_type == kind && record.sub_domain == name)
                    .map(|record| record.target.trim_matches('"').to_owned())
                    .collect()
            };
            let values = targets("A", self.service);
            let fences = targets("TXT", &format!("_quorate.{}", self.service));
            let epoch = fences.first().and_then(|fence| witness::epoch_of(fence));

            let before = noted.record.as_ref();
            let has_same_fence = before.is_some_and(|before| before.epoch == epoch);
            if has_same_fence && before.is_some_and(|before| before.values == values) {
                continue;
            }
            // OVH publishes the values first, and the fence later.
            let is_partial = has_same_fence || epoch.is_none();
            let outcome = if is_partial { "partial" } else { "accepted" };
            let write = witness::write(
                self.service,
                self.provider,
                sender(from),
                epoch,
                &values,
                outcome,
                None,
            );
            history.add(
                history.time(at),
                Process::Witness,
                Type::Info,
                "write",
                write,
            );
            noted.record = Some(RecordState {
                values,
                epoch,
                since: at,
            });
        }
    }
}
