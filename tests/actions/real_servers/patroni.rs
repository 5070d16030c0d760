//! Two real Patroni clusters of one member each, of which one is the other's standby.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use nix::sys::signal::Signal;
use quorate::rules::RuleOutcome::{Fail, Pass, Unknown};
use serde_json::json;

use super::{START_TIMEOUT, output, shell, until_it_passes};
use crate::actions::{back, check, example, expect, gate, parse, run};
use crate::common::cluster::{until, write_secret};
use crate::common::daemon::{Daemon, http_status};
use crate::common::{python, servers::vacant, skip};

const POSTGRESQL: &str = "/usr/lib/postgresql/15/bin";

struct Site {
    api: SocketAddr,
    port: u16,
    _patroni: Daemon,
}

impl Site {
    fn start(dir: &Path, bin: &Path, name: &str, primary: Option<&Self>) -> Self {
        let [api, database, raft] = [(); 3].map(|()| vacant());
        let mut config = json!({
            "scope": name,
            "name": name,
            "restapi": { "listen": api, "connect_address": api, "authentication": { "username": "ada", "password": "hunter2" } },
            "raft": { "self_addr": raft, "data_dir": dir.join(format!("{name}-raft")) },
            "watchdog": { "mode": "off" },
            "bootstrap": { "dcs": { "loop_wait": 1 }, "initdb": ["no-sync"] },
            "postgresql": {
                "listen": database,
                "connect_address": database,
                "bin_dir": POSTGRESQL,
                "data_dir": dir.join(name),
                "pgpass": dir.join(format!("{name}.pgpass")),
                "authentication": { "superuser": { "username": "postgres" }, "replication": { "username": "replicator" } },
                "parameters": { "unix_socket_directories": dir },
                "basebackup": { "checkpoint": "fast" },
            },
        });
        if let Some(primary) = primary {
            config["bootstrap"]["dcs"]["standby_cluster"] =
                json!({ "host": "127.0.0.1", "port": primary.port });
        }
        fs::write(dir.join(format!("{name}.yml")), config.to_string()).unwrap();
        // PostgreSQL refuses to run as root.
        let script = format!("exec unshare --map-user=nobody patroni {name}.yml");
        let log = dir.join(format!("{name}.log"));
        let mut patroni = Daemon::spawn(&mut shell(dir, bin, &script), &log);
        patroni.stop_with(Signal::SIGTERM);
        patroni.await_answer(|| http_status(api, "GET /leader") == Some(200));
        Self {
            api,
            port: database.port(),
            _patroni: patroni,
        }
    }

    fn sql(&self, sql: &str) -> String {
        let script = format!(
            "psql -qAt -h 127.0.0.1 -p {} -U postgres -c '{sql}'",
            self.port
        );
        output(shell(Path::new("/"), Path::new(POSTGRESQL), &script))
    }

    /// Returns when the member has heard of it.
    fn set_pause(&self, is_paused: bool) {
        let curl = |rest: &str| {
            let script = format!("curl -fs -m 30 -u ada:hunter2 http://{}/{rest}", self.api);
            output(shell(Path::new("/"), Path::new(POSTGRESQL), &script))
        };
        let change = json!({ "pause": is_paused.then_some(true) });
        curl(&format!("config -X PATCH -d '{change}'"));
        until("Patroni obeys", START_TIMEOUT, || {
            (curl("patroni").contains("\"pause\"") == is_paused).then_some(())
        });
    }

    /// Returns how many rows there are then.
    fn write_row(&self) -> String {
        self.sql("create table if not exists rows (); insert into rows default values; select count(*) from rows")
    }
}

#[tokio::test]
#[ignore = "tier: release"]
async fn two_clusters_swap_their_roles() {
    if !Path::new(POSTGRESQL).exists() {
        return skip("postgresql-15 is not installed");
    }
    let Some(bin) = python::environment(&[
        "patroni==4.1.5",
        "pysyncobj==0.3.17",
        "psycopg2-binary==2.9.13",
    ]) else {
        return;
    };
    let home = tempfile::tempdir().unwrap();
    let dir = home.path();
    let west = Site::start(dir, &bin, "west", None);
    let east = Site::start(dir, &bin, "east", Some(&west));
    let mut text = example("patroni.toml").replace("/etc/quorate", dir.to_str().unwrap());
    for (name, site) in [("west", &west), ("east", &east)] {
        text = text.replace(
            &format!("https://db.{name}.example.com:8008"),
            &format!("http://{}", site.api),
        );
        text = text.replace(
            &format!("db.{name}.example.com\", port = 5432"),
            &format!("127.0.0.1\", port = {}", site.port),
        );
    }
    assert!(!text.contains("example.com"));
    let load = |pair: &[u8]| {
        write_secret(
            &dir.join("patroni.authorization"),
            &format!("Basic {}", data_encoding::BASE64.encode(pair)),
        );
        parse(&text).unwrap()
    };
    expect(&load(b"ada:wrong"), check("patroni-promote"), Fail).await;
    let actions = load(b"ada:hunter2");

    until_it_passes(&actions, check("patroni-streaming")).await;
    for (site, call) in [
        (&west, check("patroni-demote")),
        (&east, gate("patroni-standby")),
        (&east, check("patroni-streaming")),
        (&east, check("patroni-promote")),
    ] {
        site.set_pause(true);
        let detail = expect(&actions, call, Fail).await;
        assert!(detail.contains("/pause is true"), "{detail}");
        site.set_pause(false);
    }

    // Such a standby still streams.
    east.sql("select pg_wal_replay_pause()");
    for call in [gate("patroni-standby"), check("patroni-streaming")] {
        let detail = expect(&actions, call, Fail).await;
        assert!(detail.contains("/xlog/paused is true"), "{detail}");
    }
    east.sql("select pg_wal_replay_resume()");

    for (old, new, is_back, rows) in [(&west, &east, false, "2"), (&east, &west, true, "4")] {
        let directed = |call| if is_back { back(call) } else { call };
        until_it_passes(&actions, directed(run("patroni-streaming"))).await;
        expect(&actions, directed(gate("patroni-standby")), Pass).await;
        expect(&actions, directed(back(gate("patroni-standby"))), Fail).await;
        for step in ["patroni-streaming", "patroni-demote", "patroni-promote"] {
            expect(&actions, directed(check(step)), Pass).await;
        }

        old.write_row();
        expect(&actions, directed(run("patroni-demote")), Pass).await;
        assert_eq!(old.sql("select pg_is_in_recovery()"), "t");
        expect(&actions, directed(run("patroni-promote")), Pass).await;
        assert_eq!(new.write_row(), rows);
        expect(&actions, directed(run("patroni-promote")), Pass).await;
    }

    until("east has all rows", START_TIMEOUT, || {
        (east.sql("select count(*) from rows") == "4").then_some(())
    });
    drop(west);
    expect(&actions, gate("patroni-standby"), Pass).await;
    expect(&actions, run("patroni-demote"), Unknown).await;
    expect(&actions, run("patroni-promote"), Pass).await;
    assert_eq!(east.write_row(), "5");

    east.set_pause(true);
    let detail = expect(&actions, back(run("patroni-demote")), Fail).await;
    // A paused Patroni would leave its server running when it ends.
    east.set_pause(false);
    assert!(detail.contains("/pause is true"), "{detail}");
}
