//! The book of checks on a paused clock.

use tokio::time::advance;

use super::*;
use quorate_rules::NAMED_SERVICES_LIMIT;
use quorate_telling::fixtures::{Cluster, service};

const MINUTE: u32 = 60;
const HOUR: u32 = 60 * MINUTE;
const FREE: Pace = Pace {
    check_every: Schedule::CHECK_EVERY,
    price: CheckPrice::ONE_REFUSED_WRITE,
    longest_pause: Duration::ZERO,
    calls: Calls::All,
    reloads: 0,
};
const LIMITED: Pace = Pace {
    longest_pause: Duration::from_secs(90),
    ..FREE
};

fn cluster(services: usize) -> Cluster {
    let mut cluster = Cluster::three();
    for i in 0..services {
        cluster.apply_service(&service(&format!("app-{i}"), &["eu", "us"]));
    }
    cluster
}

fn book(services: usize, pace: Pace) -> Book {
    let mut book = Book::default();
    book.follow(&cluster(services).state, |_| pace);
    book
}

/// A book whose records have all passed.
async fn settled(services: usize, pace: Pace) -> Book {
    let mut book = book(services, pace);
    let is_first = |job: &Job| job.reason == Reason::Change;
    while check(&mut book, 1, passes).await.iter().any(is_first) {}
    book
}

/// Makes the checks that are due in so many seconds, and returns them.
async fn check(book: &mut Book, seconds: u32, fault: impl Fn(&Job) -> Option<Cause>) -> Vec<Job> {
    let mut made = vec![];
    for _ in 0..seconds {
        let mut results = vec![];
        for job in book.due().into_values().flatten() {
            if !is_pointless(&job, &results) {
                let why = "refused".to_owned();
                let result = fault(&job).map_or(Ok(()), |cause| Err(WriteFailure { why, cause }));
                made.push(job.clone());
                results.push((job, result));
            }
        }
        note_results(book, results);
        advance(CHECK_PAUSE).await;
    }
    made
}

fn passes(_: &Job) -> Option<Cause> {
    None
}

fn may_only_read(job: &Job) -> Option<Cause> {
    (job.reason != Reason::Read).then_some(Cause::Record)
}

fn is_of(job: &Job, service: &str) -> bool {
    job.target.service.as_str() == service
}

fn failing(book: &Book) -> Vec<String> {
    let services = book.summary().services.into_iter();
    services
        .filter(|(_, why)| why.is_some())
        .map(|(name, _)| name.to_string())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_day_has_the_printed_cost_and_keeps_every_period() {
    for (records, price) in [
        (1, CheckPrice::ONE_REFUSED_WRITE),
        (100, CheckPrice::ONE_REFUSED_WRITE),
        (1, CheckPrice::ONLY_A_READ),
        (100, CheckPrice::ONLY_A_READ),
    ] {
        let mut book = settled(records, Pace { price, ..FREE }).await;
        // A day has four such rounds.
        let all = check(&mut book, 6 * HOUR, passes).await;
        let full: Vec<_> = all.iter().filter(|it| it.reason != Reason::Read).collect();
        println!(
            "TABLE: {records} records, {price:?}: {} checks in 6 h, {} in full",
            all.len(),
            full.len()
        );

        let check_every = FREE.check_every;
        let printed = Schedule {
            check_every,
            price,
            records,
        }
        .daily_cost();
        let times =
            |checks: usize, calls: u32| f64::from(u32::try_from(checks).unwrap() * calls * 4);
        let calls = times(all.len(), price.read) + times(full.len(), price.rights);
        let refused_writes = times(full.len(), price.refused_writes);
        assert_eq!(
            (calls, refused_writes),
            (printed.calls, printed.refused_writes)
        );

        assert!(all.is_sorted_by(|a, b| b.planned_at - a.planned_at <= CHECK_INTERVAL));
        assert!(full.is_sorted_by(|a, b| b.planned_at - a.planned_at <= Duration::from_mins(15)));
        let checked: BTreeSet<_> = full.iter().map(|it| &it.target.record).collect();
        assert_eq!(checked.len(), records);
    }
}

#[tokio::test(start_paused = true)]
async fn one_lost_right_shows_within_the_period_and_is_the_records_own() {
    for minutes in [1, 30] {
        let check_every = Duration::from_mins(minutes.into());
        let mut book = settled(
            200,
            Pace {
                check_every,
                ..FREE
            },
        )
        .await;
        let lost = |job: &Job| may_only_read(job).filter(|_| is_of(job, "app-77"));
        check(&mut book, minutes * MINUTE, lost).await;
        assert_eq!(failing(&book), ["app-77"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_may_only_read_shows_in_minutes_and_is_not_tried_for_each_record() {
    for records in [1, 50] {
        let mut book = settled(records, FREE).await;
        check(&mut book, 15 * MINUTE, may_only_read).await;
        assert_eq!(failing(&book).len(), records);

        check(&mut book, HOUR, may_only_read).await;
        let retries = check(&mut book, HOUR, may_only_read).await.len();
        assert_eq!(retries, 12);
        check(&mut book, 5 * MINUTE, passes).await;
        assert_eq!(failing(&book), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_zone_that_fails_gets_ever_fewer_checks_and_one_ends_the_failure() {
    for (cause, each_hour) in [(Cause::Zone, 12), (Cause::NoAnswer, 60)] {
        let mut book = book(50, FREE);
        assert_eq!(check(&mut book, 25, |_| Some(cause)).await.len(), 5);
        assert_eq!((failing(&book).len(), book.unwritable().len()), (50, 50));
        assert_eq!(check(&mut book, 1, passes).await.len(), 1);
        assert_eq!(failing(&book), [""; 0]);

        check(&mut book, HOUR, |_| Some(cause)).await;
        assert_eq!(
            check(&mut book, HOUR, |_| Some(cause)).await.len(),
            each_hour
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_does_not_make_up_for_a_full_check_without_an_answer() {
    let mut book = settled(3, FREE).await;
    let only_reads = |job: &Job| may_only_read(job).map(|_| Cause::NoAnswer);
    check(&mut book, 15 * MINUTE, only_reads).await;
    for _ in 0..5 * MINUTE {
        assert_eq!(failing(&book).len(), 3);
        check(&mut book, 1, only_reads).await;
    }
}

#[tokio::test(start_paused = true)]
async fn one_record_that_never_gets_an_answer_does_not_keep_its_zone_failed() {
    let mut book = book(3, FREE);
    let hangs = |job: &Job| is_of(job, "app-1").then_some(Cause::NoAnswer);
    check(&mut book, 8, hangs).await;
    for _ in 0..HOUR {
        assert_eq!(failing(&book), ["app-1"]);
        check(&mut book, 1, hangs).await;
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_start_no_record_waits_long_for_a_result() {
    for (pace, seconds) in [(FREE, 10), (LIMITED, 1)] {
        let mut book = book(200, pace);
        assert_eq!(book.summary().services.len(), 200);
        check(&mut book, seconds, passes).await;
        assert!(book.summary().services.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_file_and_a_reload_are_checked_at_once_also_during_a_check() {
    let (mut cluster, mut book) = (cluster(3), settled(3, FREE).await);
    cluster.apply_service(&service("app-1", &["eu", "us", "ap"]));
    book.follow(&cluster.state, |_| FREE);
    let under_way: Vec<_> = book.due().into_values().flatten().collect();
    assert!(matches!(&under_way[..], [job] if is_of(job, "app-1")));

    advance(CHECK_PAUSE).await;
    book.follow(&cluster.state, |_| Pace { reloads: 1, ..FREE });
    book.note(&under_way[0], Ok(()));
    assert_eq!(check(&mut book, 1, passes).await.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn an_inspection_with_another_result_repeats_the_check() {
    let mut book = settled(3, FREE).await;
    let record = service("app-1", &["eu", "us"]).records[0].to_string();
    book.compare(&[(record.clone(), Some(false))].into());
    assert!(book.due().is_empty());

    book.compare(&[(record.clone(), Some(true))].into());
    check(&mut book, 1, may_only_read).await;
    assert_eq!(failing(&book), ["app-1"]);
    book.compare(&[(record, Some(false))].into());
    check(&mut book, 1, passes).await;
    assert_eq!(failing(&book), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_record_that_an_inspection_leaves_out_is_checked_next() {
    let mut book = settled(3, FREE).await;
    let record = service("app-1", &["eu", "us"]).records[0].to_string();
    book.compare(&[(record, None)].into());
    check(&mut book, 1, may_only_read).await;
    assert_eq!(failing(&book), ["app-1"]);
}

#[tokio::test(start_paused = true)]
async fn no_check_is_due_without_calls_and_an_old_result_counts_as_failed() {
    let without_calls = Pace {
        calls: Calls::OnlyUrgent,
        ..LIMITED
    };
    assert!(book(1, without_calls).due().is_empty());
    let paused = Pace {
        calls: Calls::Paused,
        ..FREE
    };
    assert_eq!(failing(&book(1, paused)), ["app-0"]);

    let mut book = book(1, FREE);
    check(&mut book, 1, passes).await;
    advance(3 * CHECK_INTERVAL).await;
    assert_eq!(failing(&book), ["app-0"]);
}

#[tokio::test(start_paused = true)]
async fn services_that_do_not_fit_into_a_report_count_as_unchecked() {
    let all = book(NAMED_SERVICES_LIMIT, FREE).summary();
    let more = book(NAMED_SERVICES_LIMIT + 5, FREE).summary();
    assert_eq!(more, all);
}

#[tokio::test(start_paused = true)]
async fn two_names_that_lose_their_rights_in_a_row_speak_for_the_zone() {
    for mut book in [book(200, LIMITED), settled(200, LIMITED).await] {
        while failing(&book).is_empty() {
            check(&mut book, 1, may_only_read).await;
        }
        check(&mut book, 1, may_only_read).await;
        assert_eq!(failing(&book).len(), 200);
        check(&mut book, 1, passes).await;
        assert_eq!(failing(&book).len(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn names_that_were_never_granted_do_not_speak_for_one_that_has_passed() {
    let mut book = book(9, LIMITED);
    let only_the_first = |job: &Job| may_only_read(job).filter(|_| !is_of(job, "app-8"));
    for _ in 0..200 {
        check(&mut book, 1, only_the_first).await;
        assert!(!failing(&book).contains(&"app-8".to_owned()));
    }
    assert_eq!(failing(&book).len(), 8);
}

#[tokio::test(start_paused = true)]
async fn a_book_that_follows_changes_has_the_records_of_a_new_one() {
    let owners = |book: &Book| {
        let jobs = book.due().into_values().flatten();
        jobs.map(|job| (job.target.service, job.target.record))
            .collect::<BTreeSet<_>>()
    };
    let mut heir = service("heir", &["eu", "us"]);
    heir.records = service("app-2", &["eu", "us"]).records;
    let mut inherited = cluster(1);
    inherited.apply_service(&heir);
    let mut observed = cluster(1);
    heir.observe_only = true;
    observed.apply_service(&heir);

    let mut book = Book::default();
    for (cluster, records) in [
        (cluster(3), 3),
        (inherited, 2),
        (observed, 1),
        (cluster(0), 0),
    ] {
        let mut new = Book::default();
        new.follow(&cluster.state, |_| FREE);
        book.follow(&cluster.state, |_| FREE);
        assert_eq!(owners(&book), owners(&new));
        assert_eq!(owners(&book).len(), records);
    }
}
