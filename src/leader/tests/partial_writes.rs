//! A provider that writes in steps, and a leader that was lost between two of them.

use super::*;

/// Values of both regions, as between the first step and the last.
fn between(fence: FenceReading) -> Reading {
    let values = rrset(0).values.union(&rrset(1).values).cloned().collect();
    Reading {
        rrset: Some(RrSet { values, ..rrset(0) }),
        fence,
    }
}

fn world(found: Reading, writes_atomically: bool) -> World {
    let mut world = World::switching(u32::MAX, Fault::Before);
    let provider = Arc::get_mut(&mut world.provider).unwrap();
    (provider.grade, provider.writes_atomically) = (Grade::C, writes_atomically);
    *provider.record.get_mut().unwrap() = found;
    world
}

/// Invariant 10: a lost leader costs time and needs no operator. The next epoch may have begun meanwhile.
#[tokio::test(start_paused = true)]
async fn a_successor_completes_a_partial_write() {
    for epoch in [1, 2] {
        let world = world(between(FenceReading::Present(fence("prod", epoch))), false);
        world.lead(|app| app.open().is_none()).await;
        assert_eq!(world.writes(), [(2, rrset(1))], "found under epoch {epoch}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_mixture_that_our_writes_cannot_leave_is_a_conflict() {
    let ours = FenceReading::Present(fence("prod", 2));
    let strange = RrSet {
        values: rrset(0).values.union(&rrset(9).values).cloned().collect(),
        ..rrset(0)
    };
    for (found, writes_atomically) in [
        (between(ours.clone()), true),
        (between(FenceReading::Absent), false),
        (
            Reading {
                rrset: Some(strange),
                fence: ours,
            },
            false,
        ),
    ] {
        let world = world(found, writes_atomically);
        let held = |app: &ServiceState| {
            app.error()
                .as_ref()
                .is_some_and(|why| why.contains("are not the values of one region"))
        };
        world.lead(held).await;
        assert_eq!(world.writes(), []);
    }
}

/// A step of a superseded write that comes late is undone, as grade C promises: within one reconcile interval.
#[tokio::test(start_paused = true)]
async fn a_step_that_comes_late_is_undone() {
    let world = world(
        Reading {
            rrset: Some(rrset(0)),
            fence: FenceReading::Present(fence("prod", 1)),
        },
        false,
    );
    world.lead(|app| app.open().is_none()).await;
    *world.provider.record.lock().unwrap() = between(FenceReading::Present(fence("prod", 2)));
    let provider = world.provider.clone();
    world
        .lead(move |_| provider.writes.lock().unwrap().len() == 2)
        .await;
    assert_eq!(world.writes(), [(2, rrset(1)), (2, rrset(1))]);
}

/// A load balancer starts with the values of its configuration, which nobody decided now.
#[tokio::test(start_paused = true)]
async fn a_provider_that_restarts_and_forgets_is_written_again() {
    for forgets in [true, false] {
        let mut world = World::switching(u32::MAX, Fault::Before);
        Arc::get_mut(&mut world.provider).unwrap().forgets = forgets;
        world.lead(|app| app.open().is_none()).await;
        let restarted = Reading {
            rrset: Some(rrset(0)),
            fence: FenceReading::Absent,
        };
        *world.provider.record.lock().unwrap() = restarted.clone();
        let provider = world.provider.clone();
        let is_written = move || *provider.record.lock().unwrap() != restarted;
        world
            .lead(move |app| app.drift().is_some() || is_written())
            .await;
        let expected = if forgets {
            vec![(2, rrset(1)); 2]
        } else {
            vec![(2, rrset(1))]
        };
        assert_eq!(world.writes(), expected);
    }
}
