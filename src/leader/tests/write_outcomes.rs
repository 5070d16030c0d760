//! The evidence says what really became of a write.

use super::*;
use quorate_rules::DriftPolicy;

/// What the evidence of epoch 2 says of the one record, after writes with these fates.
async fn receipt_after(fates: &[Option<WriteFate>]) -> (String, World) {
    let world = World::switching(u32::MAX, Fault::Before);
    world.provider.fates.lock().unwrap().extend(fates);
    world.lead(|app| app.open().is_none()).await;
    let receipts = world.log.with_state(|state| {
        let switch = state.services()["app"].switches().next().unwrap();
        assert_eq!(
            (switch.epoch, switch.status()),
            (Epoch(2), SwitchStatus::Observed)
        );
        switch
            .evidence
            .get()
            .receipts
            .values()
            .cloned()
            .collect::<Vec<_>>()
    });
    (receipts.concat(), world)
}

#[tokio::test(start_paused = true)]
async fn a_receipt_is_the_last_writes_own_or_says_why_there_is_none() {
    let lost = "reads back as written, but the provider's receipt was lost: no answer to this one";
    let put_off = "reads back as written, but the provider's receipt was lost: one step is done, the next was put off";
    let (stale, gone, done) = (
        Some(WriteFate::Stale),
        Some(WriteFate::Lost { applied: false }),
        Some(WriteFate::Lost { applied: true }),
    );
    let off = |applied| {
        Some(WriteFate::PutOff {
            applied,
            seconds: 1,
        })
    };
    for (fates, receipt) in [
        (&[None][..], "ok"),
        (&[stale], "ok"),
        (&[gone], "ok"),
        (&[done], lost),
        (&[Some(WriteFate::Forgotten)], "ok"),
        // The last attempt of a round.
        (&[stale, gone, None], "ok"),
        (&[stale, stale, done], lost),
        (&[stale, stale, Some(WriteFate::Forgotten), None], "ok"),
        // In the next round.
        (&[gone, gone, gone, done], lost),
        (&[off(false)], "ok"),
        (&[off(true)], put_off),
    ] {
        assert_eq!(receipt_after(fates).await.0, receipt, "{fates:?}");
    }
}

/// What was written in the last of a round's attempts is read back in that round, and nobody is receipt of a trouble.
#[tokio::test(start_paused = true)]
async fn a_write_that_succeeds_at_the_last_attempt_does_not_stall_the_switch() {
    let world = World::switching(u32::MAX, Fault::Before);
    world
        .provider
        .fates
        .lock()
        .unwrap()
        .extend([Some(WriteFate::Stale), Some(WriteFate::Stale)]);
    let stalled = Arc::new(Mutex::new(None));
    let seen = stalled.clone();
    world
        .lead(move |app| {
            let mut seen = seen.lock().unwrap();
            *seen = seen.take().or_else(|| app.error().clone());
            app.open().is_none()
        })
        .await;
    assert_eq!(*stalled.lock().unwrap(), None);
    assert_eq!(world.writes(), [(2, rrset(1))]);
}

/// A record that was there when the leader first read it was not written by it.
#[tokio::test(start_paused = true)]
async fn a_record_that_was_written_before_the_first_reading_has_no_receipt() {
    let world = World::switching(u32::MAX, Fault::Before);
    *world.provider.record.lock().unwrap() = Reading {
        rrset: Some(rrset(1)),
        fence: FenceReading::Present(fence("prod", 2)),
    };
    world.lead(|app| app.open().is_none()).await;
    let receipts = world.log.with_state(|state| {
        state.services()["app"]
            .switches()
            .next()
            .unwrap()
            .evidence
            .get()
            .receipts
            .clone()
    });
    assert_eq!(
        (
            receipts.into_values().collect::<Vec<_>>().concat(),
            world.writes().len()
        ),
        ("an earlier leader wrote it under this epoch".into(), 0)
    );
}

/// A write that is dropped because no quorum confirms the leader may have been applied. The same leader continues.
#[tokio::test(start_paused = true)]
async fn a_write_that_was_given_up_with_its_lease_is_in_the_evidence() {
    let world = World::switching(u32::MAX, Fault::Before);
    world
        .provider
        .fates
        .lock()
        .unwrap()
        .extend([Some(WriteFate::Hangs)]);
    world.log.later.lock().unwrap().0 = Later::Silence;
    let confirmed_again = async {
        while world.provider.dropped.lock().unwrap().is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        world.log.later.lock().unwrap().0 = Later::Same;
        std::future::pending::<()>().await;
    };
    tokio::select! { () = world.lead(|app| app.open().is_none()) => {}, () = confirmed_again => {} }
    let receipts = world.log.with_state(|state| {
        state.services()["app"]
            .switches()
            .next()
            .unwrap()
            .evidence
            .get()
            .receipts
            .clone()
    });
    let lost = "reads back as written, but the provider's receipt was lost: the write was given up when no quorum confirmed";
    assert!(
        receipts.values().all(|receipt| receipt.starts_with(lost)) && receipts.len() == 1,
        "{receipts:?}"
    );
    assert_eq!(
        world.writes(),
        [(2, rrset(1))],
        "it was applied once, by the write that nobody heard of"
    );
}

/// A provider that asks for a pause between two steps gets it, as between two writes.
#[tokio::test(start_paused = true)]
async fn a_step_that_was_put_off_is_waited_for() {
    let began = Instant::now();
    let (receipt, _) = receipt_after(&[Some(WriteFate::PutOff {
        applied: false,
        seconds: 90,
    })])
    .await;
    let took = began.elapsed();
    assert!(
        receipt == "ok" && (Duration::from_secs(90)..Duration::from_secs(95)).contains(&took),
        "{took:?}"
    );
}

/// One provider puts its write off for an hour. Then no quorum confirms the write at the other one, for a moment.
#[tokio::test(start_paused = true)]
async fn a_write_that_was_not_confirmed_waits_for_no_other_provider() {
    let world = || World::new(Some(0), FenceReading::Absent, u32::MAX, Fault::Before);
    let (world, other) = (world(), world().provider);
    let mut app = world
        .log
        .with_state(|state| state.services()["app"].config().clone());
    let record = Record {
        provider: "other".parse().unwrap(),
        ..app.records[0].clone()
    };
    app.records.push(record);
    let (source, by) = (String::new(), String::new());
    let change = |confirmed| Action::ApplyService {
        service: Box::new(app),
        source,
        by,
        confirmed,
    };
    assert_eq!(world.commit(change(String::new())), Response::Done);
    world
        .provider
        .fates
        .lock()
        .unwrap()
        .push_back(Some(WriteFate::PutOff {
            applied: false,
            seconds: 3600,
        }));
    world.log.later.lock().unwrap().0 = Later::OneLost;

    let providers: [(_, Arc<dyn Provider>); 2] = [
        ("main".parse().unwrap(), world.provider.clone()),
        ("other".parse().unwrap(), other.clone()),
    ];
    let context = LeaderContext {
        providers: Providers::new(providers),
        ..World::context(other.clone())
    };
    world
        .lead_in(context, move |_| !other.writes.lock().unwrap().is_empty())
        .await;
    assert_eq!(world.writes(), [], "the first provider still waits");
}

/// The operator lets Quorate overwrite foreign values while a switch is stalled by one.
#[tokio::test(start_paused = true)]
async fn a_stalled_switch_follows_a_new_policy() {
    let world = World::switching(u32::MAX, Fault::Before);
    world.provider.record.lock().unwrap().rrset = Some(rrset(9));
    let operator = async {
        world
            .log
            .applied()
            .wait_for(|_| {
                world
                    .log
                    .with_state(|state| state.services()["app"].error().is_some())
            })
            .await
            .unwrap();
        let mut app = world
            .log
            .with_state(|state| state.services()["app"].config().clone());
        app.policy.drift = DriftPolicy::Correct;
        let (source, by, confirmed) = (String::new(), String::new(), String::new());
        assert_eq!(
            world.commit(Action::ApplyService {
                service: Box::new(app),
                source,
                by,
                confirmed
            }),
            Response::Done
        );
    };
    tokio::join!(world.lead(|app| app.open().is_none()), operator);
    assert_eq!(world.writes(), [(2, rrset(1))]);
}
