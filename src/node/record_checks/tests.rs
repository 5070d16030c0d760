//! The book of checks on a paused clock.

use tokio::time::sleep;

use super::*;
use quorate_core::fixtures::{Cluster, service};
use quorate_core::{NAMED_SERVICES_LIMIT, Service};

const FREE: Pace = Pace {
    longest_pause: Duration::ZERO,
    grants_whole_zones: false,
    calls: Calls::All,
};
const LIMITED: Pace = Pace {
    longest_pause: Duration::from_secs(90),
    ..FREE
};

fn book(services: usize, pace: Pace) -> Book {
    let services: Vec<Service> = (0..services)
        .map(|i| service(&format!("app-{i}"), &["eu", "us"]))
        .collect();
    let mut cluster = Cluster::three();
    for service in &services {
        cluster.apply_service(service);
    }
    let mut book = Book::default();
    book.follow(&cluster.state, |_| pace);
    book
}

/// Makes the checks that are due in so many seconds. Returns their number.
async fn check(
    book: &mut Book,
    seconds: usize,
    result: impl Fn(&Target) -> Result<(), WriteFailure>,
) -> usize {
    let mut checks = 0;
    for _ in 0..seconds {
        for target in book.due().into_iter().flat_map(|(_, due)| due) {
            book.note(&target, result(&target));
            checks += 1;
        }
        sleep(CHECK_PAUSE).await;
    }
    checks
}

fn refused(is_of_zone: bool) -> WriteFailure {
    WriteFailure {
        text: "refused".to_owned(),
        is_of_zone,
    }
}

fn failing(book: &Book) -> Vec<String> {
    let services = book.summary().services.into_iter();
    services
        .filter(|(_, why)| why.is_some())
        .map(|(name, _)| name.to_string())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn every_record_is_checked_once_a_minute_and_a_lost_right_is_its_own() {
    let mut book = book(200, FREE);
    assert_eq!(book.summary().services.len(), 200);
    assert_eq!(check(&mut book, 10, |_| Ok(())).await, 200);
    assert!(book.summary().services.is_empty());

    let lost = |target: &Target| match target.service.as_str() {
        "app-77" => Err(refused(false)),
        _ => Ok(()),
    };
    check(&mut book, 110, lost).await;
    assert_eq!(failing(&book), ["app-77"]);
    check(&mut book, 60, |_| Ok(())).await;
    assert_eq!(failing(&book), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn where_calls_are_limited_one_check_speaks_for_the_zone() {
    let pace = Pace {
        grants_whole_zones: true,
        ..LIMITED
    };
    let mut book = book(200, pace);
    assert_eq!(check(&mut book, 60, |_| Ok(())).await, 1);
    assert!(book.summary().services.is_empty());

    check(&mut book, 1, |_| Err(refused(true))).await;
    assert_eq!(failing(&book).len(), 200);
    assert_eq!(check(&mut book, 6, |_| Ok(())).await, 1);
    assert!(book.summary().services.is_empty());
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
    check(&mut book, 1, |_| Ok(())).await;
    sleep(3 * CHECK_INTERVAL).await;
    assert_eq!(failing(&book), ["app-0"]);
}

#[tokio::test(start_paused = true)]
async fn services_that_do_not_fit_into_a_report_count_as_unchecked() {
    let all = book(NAMED_SERVICES_LIMIT, FREE).summary();
    let more = book(NAMED_SERVICES_LIMIT + 5, FREE).summary();
    assert_eq!(more, all);
}

#[tokio::test(start_paused = true)]
async fn a_failed_drill_repeats_the_check_of_its_service() {
    let mut book = book(3, FREE);
    check(&mut book, 1, |_| Ok(())).await;
    book.doubt(&["app-1".parse().unwrap()].into());
    assert_eq!(check(&mut book, 2, |_| Err(refused(false))).await, 1);
    assert_eq!(failing(&book), ["app-1"]);
}

#[tokio::test(start_paused = true)]
async fn two_names_that_lose_their_rights_in_a_row_speak_for_the_zone() {
    for checked in [0, 5, 200] {
        let mut book = book(200, LIMITED);
        check(&mut book, checked, |_| Ok(())).await;
        assert_eq!(check(&mut book, 2, |_| Err(refused(false))).await, 2);
        assert_eq!(failing(&book).len(), 200);
        check(&mut book, 1, |_| Ok(())).await;
        assert_eq!(failing(&book).len(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn names_that_were_never_granted_do_not_speak_for_the_zone() {
    let mut book = book(9, LIMITED);
    let only_the_first = |target: &Target| match target.service.as_str() {
        "app-0" => Ok(()),
        _ => Err(refused(false)),
    };
    for _ in 0..200 {
        check(&mut book, 1, only_the_first).await;
        assert!(!failing(&book).contains(&"app-0".to_owned()));
    }
    assert_eq!(failing(&book).len(), 8);
}
