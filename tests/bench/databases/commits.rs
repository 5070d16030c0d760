//! The commits of one primary, in turns with its fence and without.

use std::process::Stdio;

use crate::common::databases::{
    Deployment, Fence, Kind, Probes, Server, Settings, Side, await_that,
};
use crate::each_round;
use crate::table::Table;

const LOAD: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/common/databases/load.php"
);
const CLIENTS: usize = 4;
const SECONDS_OF_A_TURN: f64 = 2.5;
const PRIMARY: Side = Side::West;

pub fn measure(table: &mut Table, rounds: u32) {
    for (kind, fence, name) in [
        (Kind::PostgreSql, Fence::Port, "postgresql, port fence"),
        (Kind::MariaDb, Fence::Port, "mariadb, port fence"),
        (Kind::PostgreSql, Fence::Commit, "postgresql, commit fence"),
    ] {
        let settings = Settings {
            lease: "10s",
            probes: Probes::Application,
            fence,
            ..Settings::USUAL
        };
        let Some(mut deployment) = Deployment::start(kind, 1, settings) else {
            continue;
        };
        deployment
            .server(PRIMARY)
            .sql("CREATE TABLE counted (number int)");
        if kind == Kind::PostgreSql {
            deployment
                .server(PRIMARY)
                .sql("GRANT ALL ON counted TO app");
        }
        // The standby would not share the primary's processors and disk.
        deployment.server_mut(PRIMARY.other()).crash();
        deployment.kill_watchdog(PRIMARY.other());

        for (has_fsync, disk) in [(false, "without fsync"), (true, "with fsync")] {
            configure(deployment.server_mut(PRIMARY), has_fsync);
            await_fenced_writes(&mut deployment, fence);
            commits_a_second(deployment.server(PRIMARY));
            for _ in each_round("databases", rounds) {
                let (fenced, free) = round(&mut deployment, fence);
                table.add(
                    &format!("commits a second {disk}, after removing the fence"),
                    name,
                    free,
                );
                table.add(
                    &format!("commits {disk}: the share with the fence (goal: 0.95)"),
                    name,
                    fenced / free,
                );
            }
        }
    }
}

/// The small buffers of the tests would be the limit.
fn configure(server: &mut Server, has_fsync: bool) {
    let sync = u8::from(has_fsync);
    match server.kind {
        Kind::PostgreSql => server.write("settings", &format!("fsync = {sync}\nshared_buffers = 128MB\nmax_wal_size = 1GB\nautovacuum = off\n")),
        Kind::MariaDb => server.write("settings.cnf", &format!(
            "[mariadbd]\ndebug_no_sync = 0\nsync_binlog = {sync}\ninnodb_flush_log_at_trx_commit = {}\ninnodb_buffer_pool_size = 256M\ninnodb_log_file_size = 256M\n", 2 - sync)),
    }
    server.crash();
    server.start();
}

fn await_fenced_writes(deployment: &mut Deployment, fence: Fence) {
    // A new watchdog lets clients write before it has the lease.
    if fence == Fence::Port {
        await_that("the fence is in force", || {
            let log = deployment.server(PRIMARY).read("watchdog.log");
            log.contains("open for writes") && log.contains("the server takes writes")
        });
    }
    deployment.add_clients(PRIMARY);
    deployment.await_write(PRIMARY);
    deployment.clients.clear();
}

/// With, without, without, with: a steady drift of the machine cancels out.
fn round(deployment: &mut Deployment, fence: Fence) -> (f64, f64) {
    let before = commits_a_second(deployment.server(PRIMARY));
    deployment.remove_fence(PRIMARY);
    let server = deployment.server(PRIMARY);
    let free = f64::midpoint(commits_a_second(server), commits_a_second(server));

    if fence == Fence::Commit {
        server.sql("ALTER SYSTEM SET synchronous_standby_names = 'quorate_1_writer'");
        server.sql("SELECT pg_reload_conf()");
    }
    server.write("watchdog.log", "");
    deployment.start_watchdog(PRIMARY);
    await_fenced_writes(deployment, fence);
    (
        f64::midpoint(before, commits_a_second(deployment.server(PRIMARY))),
        free,
    )
}

fn commits_a_second(server: &Server) -> f64 {
    let clients = [(); CLIENTS].map(|()| {
        server
            .client("php")
            .args([LOAD, &server.data_source(), &SECONDS_OF_A_TURN.to_string()])
            .stdout(Stdio::piped())
            .spawn()
    });
    let commits = clients.map(|client| {
        let output = client.unwrap().wait_with_output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout)
            .unwrap()
            .parse::<f64>()
            .unwrap()
    });
    commits.iter().sum::<f64>() / SECONDS_OF_A_TURN
}
