"""What writes from inside a server stops at the fence and goes on afterwards, or a check names it. harness.py has the usage."""

import time
from pathlib import Path

from harness import (
    HAS_PORT_FENCE,
    IS_POSTGRESQL,
    PORTS,
    Server,
    await_no_lag,
    call,
    check,
    holds_only_planned,
    insert,
    passes,
    play,
    run,
    start_pair,
    switch,
    until,
    warns,
)

HAS_CRON = any(Path("/usr/lib/postgresql").glob("*/lib/pg_cron.so"))
# Each writer writes at least once in this time.
QUIET_SECONDS = 1.5
USE_SHOP = "\\connect shop\n" if IS_POSTGRESQL else "USE shop; "
upstream = Server("upstream", PORTS[2])
(upstream.home / "port-fence").touch()


def in_shop(server: Server, sql: str) -> str:
    """The programs connect to another database than this."""
    session = server.spawn("admin")
    answer, error = session.communicate(f"{USE_SHOP}{sql};")
    assert session.returncode == 0, error
    return answer.strip()


def orders(server: Server) -> int:
    return int(server.read(f"{USE_SHOP}SELECT count(*) FROM orders"))


def goes_on(server: Server) -> None:
    before = orders(server)
    until(f"the writer goes on at {server.name}", lambda: orders(server) > before)


def is_quiet(server: Server) -> bool:
    before = orders(server)
    time.sleep(QUIET_SECONDS)
    return orders(server) == before


def definitions(server: Server) -> str:
    if IS_POSTGRESQL:
        return server.do("admin", "SELECT subname, subenabled FROM pg_subscription ORDER BY 1")
    return server.do("admin", "SELECT name, status = 'ENABLED', definer, sql_mode, time_zone FROM mysql.event WHERE db = 'shop' ORDER BY 1")


def start_writers(west: Server, east: Server) -> None:
    upstream.create()
    for server in east, west:
        server.restart("max_prepared_transactions = 2" if IS_POSTGRESQL else "event_scheduler = ON")
    west.gain_lease(1)
    west.do("admin", "CREATE DATABASE shop")
    in_shop(west, "CREATE TABLE orders (number serial PRIMARY KEY)")
    if IS_POSTGRESQL:
        upstream.restart("wal_level = logical")
        upstream.do("admin", "CREATE TABLE orders (number serial PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE orders")
        print("INSERT INTO orders DEFAULT VALUES \\watch 0.02", file=upstream.spawn("admin").stdin, flush=True)
        source = f"CONNECTION 'host={upstream.home} port={upstream.port} dbname=postgres' PUBLICATION feed"
        in_shop(west, f"""CREATE SUBSCRIPTION "it's; a $$feed" {source} WITH (slot_name = feed)""")
        in_shop(west, f"CREATE SUBSCRIPTION retired {source} WITH (connect = false)")
    else:
        for name, status in ("`it's; a ``feed//`", "ENABLE"), ("retired", "DISABLE"), ("dormant", "DISABLE ON SLAVE"):
            in_shop(west, f"CREATE DEFINER = root@localhost EVENT {name} ON SCHEDULE EVERY 1 SECOND {status} DO INSERT INTO orders VALUES ()")
    goes_on(west)
    await_no_lag(west, east)


def they_stop_without_the_lease(west: Server, _east: Server) -> None:
    before = definitions(west)
    west.lose_lease(1)
    assert is_quiet(west)
    west.gain_lease(1)
    goes_on(west)
    assert definitions(west) == before

    if not HAS_PORT_FENCE:
        west.end_hold()
        west.hold(1, seconds=2)
        west.release("unrenewed")
        until("the writer stops without a watchdog", lambda: is_quiet(west))
        west.gain_lease(1)
        goes_on(west)


def they_go_on_after_an_abort(west: Server, east: Server) -> None:
    run("fence", west, east, 2)
    assert is_quiet(west)
    west.await_end_of_hold()
    run("promote", east, west, 3)
    west.gain_lease(3)
    goes_on(west)


def they_go_on_at_the_new_primary(west: Server, east: Server) -> None:
    before = definitions(west)
    prepare = "BEGIN; {}; PREPARE TRANSACTION 'x'" if IS_POSTGRESQL else "XA START 'x'; {}; XA END 'x'; XA PREPARE 'x'"
    finish = "COMMIT PREPARED 'x'" if IS_POSTGRESQL else "XA COMMIT 'x'"
    west.do("app", prepare.format("INSERT INTO numbers VALUES (-1)"))
    assert passes("fence", west, east) and passes("promote", west, east)
    run("fence", west, east, 4)
    # PostgreSQL's commit fence would let it wait for ever.
    if HAS_PORT_FENCE or not IS_POSTGRESQL:
        assert west.attempt("app", finish).returncode != 0

    west.await_end_of_hold()
    # A person enables the writer behind the fence.
    if IS_POSTGRESQL:
        in_shop(west, """BEGIN READ WRITE; SET synchronous_commit = local; ALTER SUBSCRIPTION "it's; a $$feed" ENABLE; COMMIT""")
    else:
        in_shop(west, "ALTER DEFINER = root@localhost EVENT `it's; a ``feed//` ENABLE")
    goes_on(west)
    until("nothing is lost", lambda: call("catch-up", west, east, 4).get("lag_ms") == 0)
    assert is_quiet(west)
    until("both have the same rows", lambda: orders(east) == orders(west))

    run("promote", west, east, 4)
    east.gain_lease(4)
    goes_on(east)
    assert definitions(east) == before
    if IS_POSTGRESQL:
        assert in_shop(east, "SELECT max(number) - count(*) FROM orders") == "0"
    east.do("app", finish)
    assert "-1" in east.numbers()

    west.rejoin(east)
    await_no_lag(east, west)
    switch(east, west, 5)
    west.gain_lease(5)
    goes_on(west)
    east.rejoin(west, "--discard")
    await_no_lag(west, east)
    assert IS_POSTGRESQL or "\t1\t" not in definitions(east)


def what_stays_behind_in_postgresql_is_named(west: Server, east: Server) -> None:
    west.restart("wal_level = logical")
    west.gain_lease(5)
    in_shop(west, "SELECT pg_create_logical_replication_slot('debezium', 'test_decoding'); CREATE UNLOGGED TABLE carts (id int)")
    answer = check("fence", west, east)
    assert warns(answer, "slots debezium") and warns(answer, "unlogged tables in the databases shop")
    west.do("admin", "SELECT pg_drop_replication_slot('debezium')")

    east.restart("max_logical_replication_workers = 0", "max_prepared_transactions = 2")
    assert holds_only_planned("promote", west, east, "it's; a $$feed")


def jobs_of_pg_cron_stop_and_go_on(west: Server, east: Server) -> None:
    if not HAS_CRON:
        return
    in_shop(west, """ALTER SUBSCRIPTION "it's; a $$feed" DISABLE; TRUNCATE orders; CREATE PROCEDURE work() LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO orders DEFAULT VALUES; END'""")
    cron = ["shared_preload_libraries = pg_cron", "cron.database_name = shop", "cron.use_background_workers = on"]
    west.restart(*cron)
    west.gain_lease(5)
    assert holds_only_planned("promote", west, east, "pg_cron")

    # Other schedules would take a minute.
    in_shop(west, "CREATE EXTENSION pg_cron; SELECT cron.schedule('@reboot', 'CALL work(); SELECT pg_sleep(3600)')")
    await_no_lag(west, east)
    east.restart(*cron, "max_prepared_transactions = 2")
    is_working = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_cron' AND backend_xid IS NOT NULL"
    west.restart(*cron)
    west.gain_lease(5)
    until("the job runs", lambda: west.do("admin", is_working))
    assert check("fence", west, east)["exit"] == 0
    switch(west, east, 6)
    assert not west.read(is_working)
    east.gain_lease(6)
    until("the job runs at the new primary", lambda: east.do("admin", is_working))


def what_stays_behind_in_mariadb_is_named(west: Server, east: Server) -> None:
    in_shop(west, "CREATE TABLE carts (id int) ENGINE = MEMORY")
    assert warns(check("fence", west, east), "shop.carts")
    east.do("admin", "STOP SLAVE; SET GLOBAL replicate_ignore_table = 'shop.carts'; START SLAVE")
    await_no_lag(west, east)
    answer = check("promote", west, east)
    assert warns(answer, "Replicate_Ignore_Table") and warns(answer, "after an outage")
    east.do("admin", "SET sql_log_bin = 0; UPDATE mysql.event SET originator = 0 WHERE db = 'shop' AND name LIKE '%feed%'")
    assert not warns(check("promote", west, east), "after an outage")


def further_sources_are_named_and_stopped(west: Server, east: Server) -> None:
    upstream.configure("gtid_domain_id", "7")
    account = "MASTER_USER = 'quorate', MASTER_PASSWORD = 'secret-of-a-test', MASTER_USE_GTID = no"
    west.do("admin", f"CHANGE MASTER 'erp' TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {upstream.port}, {account}; START SLAVE 'erp'")
    assert holds_only_planned("fence", west, east, "sources erp")
    if HAS_PORT_FENCE:
        west.lose_lease(5)
        upstream.do("admin", insert())
        assert is_quiet(west) and not upstream.numbers() & west.numbers()
        west.gain_lease(5)
        until("the source goes on", lambda: upstream.numbers() <= west.numbers())
    west.do("admin", "STOP SLAVE 'erp'; RESET SLAVE 'erp' ALL")


def accounts_that_get_past_read_only_are_named(west: Server, east: Server) -> None:
    west.do("beside", "mariadb", f"--socket={west.home}/socket", "-e", "CREATE ROLE mighty; GRANT ALL ON *.* TO mighty; GRANT mighty TO app")
    assert holds_only_planned("fence", west, east, "app@%")
    assert check("fence", west, east, "HARMLESS_WRITERS=backup@%, app@%")["exit"] == 0
    run("fence", west, east, 6)
    answer = call("catch-up", west, east, 6)
    assert warns(answer, "app@%") and "lag_ms" not in answer

    # The declaration is wrong.
    writer = west.spawn("app")
    print("SET ROLE mighty;\nDELIMITER //\nFOR n IN 1000..99999 DO INSERT INTO numbers VALUES (n); DO SLEEP(0.001); END FOR//", file=writer.stdin, flush=True)
    until("the account writes", lambda: "1000" in west.numbers())
    until("the catch-up notices", lambda: "still takes writes" in call("catch-up", west, east, 6, "HARMLESS_WRITERS=app@%")["detail"])


OF_POSTGRESQL = what_stays_behind_in_postgresql_is_named, jobs_of_pg_cron_stop_and_go_on
OF_MARIADB = what_stays_behind_in_mariadb_is_named, further_sources_are_named_and_stopped, accounts_that_get_past_read_only_are_named

play(
    start_pair,
    start_writers,
    they_stop_without_the_lease,
    they_go_on_after_an_abort,
    they_go_on_at_the_new_primary,
    *(OF_POSTGRESQL if IS_POSTGRESQL else OF_MARIADB),
)
