//! Commands and answers that grow with the services.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures::StreamExt;
use quorate::api::grpc::{history::Exports, verdict::Verdicts};
use quorate::api::http::Answers;
use quorate::api::metrics::{Counters, NodeAnswers};
use quorate::proto::v1::{WatchVerdictsRequest, verdict_service_server::VerdictService};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::Request;

use crate::cli::fake::VANISHING_PROVIDER;
use crate::cli::{Said, World};
use crate::page::fleet;

const FILES: usize = 40;
const RISE: &str = "\n[policy]\nrise = 5\n";
const SHORT_LEASE: &str = "\n[policy]\nlease = '5s'\n";

/// Applies a directory of new services. Also returns how many connections that took.
async fn apply(world: &World, file: impl Fn(usize) -> String) -> (Said, usize) {
    let directory = world.pki.file("services");
    fs::create_dir_all(&directory).unwrap();
    for i in 0..FILES {
        fs::write(directory.join(format!("{i:02}.toml")), file(i)).unwrap();
    }

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = listener.local_addr().unwrap().to_string();
    let node = world.server.address;
    let connections = Arc::new(AtomicUsize::new(0));
    let counted = connections.clone();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            counted.fetch_add(1, Relaxed);
            let mut server = TcpStream::connect(node).await.unwrap();
            client
                .set_nodelay(true)
                .and(server.set_nodelay(true))
                .unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    let mut command = vec!["service", "apply", "--yes", directory.to_str().unwrap()];
    // The command sends a lost file again until its timeout.
    if world.fake.lost_file.lock().unwrap().is_some() {
        command.push("--timeout=3s");
    }
    let said = world.run_at(&proxy, "admin-ada", &command).await;
    (said, connections.load(Relaxed))
}

/// Checks that the cluster has just these files, and that the command has named them in their order.
fn assert_created(world: &World, said: &Said, files: impl Iterator<Item = usize>) {
    let wanted: Vec<_> = files.map(fleet::name).collect();
    let named = said
        .out
        .lines()
        .filter_map(|line| line.strip_suffix(": created"));
    assert_eq!(named.collect::<Vec<_>>(), wanted, "{}", said.err);

    let state = fleet::state_of(&world.fake);
    let revision = |name: &String| state.services()[name.as_str()].revision();
    assert!(wanted.iter().map(revision).is_sorted());
    let present = state.services().keys().map(ToString::to_string);
    let new: BTreeSet<_> = present.filter(|name| name != "app").collect();
    assert_eq!(new, BTreeSet::from_iter(wanted));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_shares_its_calls_and_ends_with_a_summary() {
    let world = World::new().await;
    let (said, connections) = apply(&world, fleet::file).await;
    assert_created(&world, &said, 0..FILES);
    // The list, the previews and the files. A busy machine may need some more calls for the previews.
    assert!(connections < FILES / 2, "{connections} connections");
    let confirmations = world.fake.confirmations.load(Relaxed);
    assert!(confirmations < FILES / 2, "{confirmations} confirmations");
    assert_eq!(said.out.lines().last(), Some("in all: 40 created"));

    let (said, _) = apply(&world, |i| fleet::file(i) + if i < 2 { RISE } else { "" }).await;
    let summary = said.out.lines().last();
    assert_eq!(summary, Some("in all: 2 changed, 38 unchanged"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_warning_of_many_files_comes_once() {
    let world = World::new().await;
    let file = |i| format!("{}{}{SHORT_LEASE}", "\n".repeat(i), fleet::file(i));
    let (said, _) = apply(&world, file).await;
    let warnings: Vec<_> = said.out.lines().filter(|it| it.contains("lease")).collect();
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(warnings[0].starts_with("warning: api-1, billing-1, "));
    assert!(warnings[0].contains(" and 32 more: "), "{warnings:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_file_is_applied_after_a_refusal() {
    for refused in [0, 1, 26, FILES - 1] {
        let world = World::new().await;
        let provider = |i| {
            if i == refused {
                VANISHING_PROVIDER
            } else {
                "main"
            }
        };
        let file = |i| fleet::file(i).replace("\"main\"", &format!("\"{}\"", provider(i)));
        let (said, _) = apply(&world, file).await;
        assert_created(&world, &said, 0..refused);
        let left = format!("{} of 40 files left\n", FILES - refused);
        assert!(said.out.ends_with(&left), "{}", said.out);
        assert!(!said.err.contains("may be applied"), "{}", said.err);
        said.complains(&format!(
            "{refused:02}.toml: no node that answers has the provider"
        ));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_goes_on_after_an_election() {
    for lost in [0, 26] {
        let world = World::new().await;
        *world.fake.lost_file.lock().unwrap() = Some(fleet::name(lost));
        let elect = async {
            while world.fake.fails.lock().unwrap().is_none() {
                sleep(Duration::from_millis(10)).await;
            }
            *world.fake.lost_file.lock().unwrap() = None;
            *world.fake.fails.lock().unwrap() = None;
        };
        let ((said, _), ()) = tokio::join!(apply(&world, fleet::file), elect);
        assert_eq!(said.ends(0).out.lines().last(), Some("in all: 40 created"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier: changed"]
async fn no_file_is_called_applied_after_a_lost_one() {
    for (is_metered, lost) in [(false, 0), (false, 26), (true, 26)] {
        let world = World::new().await;
        world.fake.is_metered.store(is_metered, Relaxed);
        *world.fake.lost_file.lock().unwrap() = Some(fleet::name(lost));
        let (said, _) = apply(&world, fleet::file).await;
        assert_created(&world, &said, 0..lost);
        said.complains(&format!("{lost:02}.toml: the leader changed"));
        said.complains("files after it may be applied too");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn evidence_goes_into_a_directory_service_by_service() {
    let world = World::new().await;
    let file = world.pki.file("new.toml");
    fs::write(&file, fleet::file(0)).unwrap();
    world
        .run(&["service", "apply", "--yes", file.to_str().unwrap()])
        .await
        .ends(0);

    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().to_str().unwrap();
    world
        .run(&["history", "evidence", "--out", out])
        .await
        .ends(0);
    for name in ["app", &fleet::name(0)] {
        let file = format!("{out}/{name}.json");
        world.run(&["history", "verify", &file]).await.ends(0);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "tier: changed"]
async fn watchers_do_not_read_the_state_for_each_entry() {
    const SERVICES: usize = 100;
    const ENTRIES: usize = 200;
    let fake = fleet::calm(SERVICES);
    let server = Verdicts::new(fake.clone(), CancellationToken::new(), Exports::default());
    let mut watchers = vec![];
    for _ in 0..4 {
        let watch = server.watch_verdicts(Request::new(WatchVerdictsRequest::default()));
        let mut messages = watch.await.unwrap().into_inner();
        assert_eq!(messages.by_ref().take(SERVICES).count().await, SERVICES);
        watchers.push(messages);
    }

    fake.state_reads.store(0, Relaxed);
    for _ in 0..ENTRIES {
        fake.apply(quorate::rules::Action::Unfreeze { service: None });
        sleep(Duration::from_millis(1)).await;
    }
    let reads = fake.state_reads.load(Relaxed);
    assert!(reads < ENTRIES / 4, "{reads} reads");

    let service = fleet::name(7).parse().unwrap();
    fake.apply(quorate::rules::Action::RemoveService { service });
    for mut messages in watchers {
        assert!(messages.next().await.unwrap().unwrap().removed);
    }
}

#[test]
fn each_series_comes_once_and_below_its_metric() {
    let counters = Counters::default();
    metrics::with_local_recorder(&counters, || {
        for service in ["api-1", "removed"] {
            metrics::counter!("quorate_switches_total", "service" => service, "cause" => "failover").increment(2);
        }
    });
    let text: String = NodeAnswers::new(fleet::outage(6), counters)
        .metrics()
        .collect();

    let mut seen = BTreeSet::new();
    let mut metric = "none yet";
    for line in text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with("# HELP"))
    {
        let (series, _) = line.rsplit_once(' ').unwrap();
        assert!(seen.insert(series), "twice: {line}");
        match series.strip_prefix("# TYPE ") {
            Some(name) => metric = name,
            None => assert!(series.starts_with(metric), "{line} below {metric}"),
        }
    }
    assert!(text.contains("_total{service=\"api-1\",cause=\"failover\"} 2\n"));
    assert!(text.contains("_total{service=\"api-1\",cause=\"manual\"} 0\n"));
    assert!(!text.contains("service=\"removed\""));
}
