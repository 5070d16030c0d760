"""The checks refuse a standby that could not take writes, and keep the lag of one that restarts. harness.py has the usage."""

import os
import signal
import socket
from contextlib import ExitStack

from harness import (
    HAS_PORT_FENCE,
    IS_POSTGRESQL,
    PROGRAM,
    Server,
    await_no_lag,
    call,
    check,
    fails,
    holds_only_planned,
    insert,
    play,
    start_pair,
    until,
)


def is_refused(west: Server, east: Server, words: str) -> bool:
    return all(fails(check(action, west, east, "QUORATE_PLANNED=false"), words) for action in ("lag", "promote"))


def a_standby_without_an_agent_holds_a_planned_switch(west: Server, east: Server) -> None:
    if HAS_PORT_FENCE:
        assert fails(call("promote", west, east, 1000, "QUORATE_CALL=check"), "no agent")


def a_standby_that_shuts_out_the_application_holds_a_planned_switch(west: Server, east: Server) -> None:
    if not IS_POSTGRESQL:
        return
    client = west.spawn("beside", "psql", "-At", f"postgresql://app:app@{west.address}/postgres")
    print("SELECT 1;", file=client.stdin, flush=True)
    assert client.stdout.readline() == "1\n"
    rules = east.home / "data/pg_hba.conf"
    usual = rules.read_text()
    for wrong in f"host all app 0.0.0.0/0 reject\n{usual}", usual.replace("all all password", "quorate all password"):
        rules.write_text(wrong)
        assert holds_only_planned("promote", west, east, "does not admit app to postgres")
    rules.write_text(f"host all app 192.0.2.0/24 reject\n{usual}")
    until("the check passes", lambda: check("promote", west, east)["exit"] == 0)
    client.kill()


def a_named_database_must_take_writes(west: Server, _: Server) -> None:
    if not IS_POSTGRESQL or not HAS_PORT_FENCE:
        return
    for sql in "CREATE DATABASE shop", "CREATE DATABASE archive", "ALTER DATABASE archive SET default_transaction_read_only = on":
        west.do("admin", sql)
    for names, answer in ("shop, archive", "the database archive"), ("shop", "committed"):
        west.agent = west.spawn("beside", "env", f"QUORATE_PORTS={west.port}", f"WRITABLE_DATABASES={names}", PROGRAM, "agent")
        west.obeys("write 1", answer)


def a_standby_that_restarts_is_unknown(west: Server, east: Server) -> None:
    assert check("lag", west, east, "PGPASSWORD=wrong", "MYSQL_PWD=wrong")["exit"] == 1
    east.process.send_signal(signal.SIGINT if IS_POSTGRESQL else signal.SIGTERM)
    while east.process.poll() is None:
        assert call("lag", west, east, 1)["exit"] != 1
    assert call("lag", west, east, 1)["exit"] == os.EX_TEMPFAIL
    west.crash()
    assert call("lag", west, east, 1)["exit"] == os.EX_TEMPFAIL

    east.launch()
    while (code := call("lag", west, east, 1)["exit"]) != 0:
        assert code == os.EX_TEMPFAIL
    until("it can be promoted", lambda: check("promote", west, east, "QUORATE_PLANNED=false")["exit"] == 0)
    west.start()
    assert call("lag", west, east, 1)["exit"] != 1
    west.gain_lease(1)
    await_no_lag(west, east)


def replay_that_is_far_behind_holds_a_planned_switch(west: Server, east: Server) -> None:
    with ExitStack() as stall:
        stall.callback(east.begin("BEGIN; LOCK numbers IN ACCESS SHARE MODE" if IS_POSTGRESQL else "LOCK TABLES numbers READ").kill)
        west.do("app", f"TRUNCATE numbers; {insert()}")
        until("the check notices", lambda: holds_only_planned("promote", west, east, "far behind"))
    until("the check passes", lambda: check("promote", west, east)["exit"] == 0)


def a_missing_synchronous_replica_is_refused(west: Server, east: Server) -> None:
    if IS_POSTGRESQL and not HAS_PORT_FENCE:
        return
    name = "synchronous_standby_names" if IS_POSTGRESQL else "rpl_semi_sync_master_enabled"
    if not IS_POSTGRESQL:
        east.configure("rpl_semi_sync_master_timeout", "3600000")
    east.configure(name, "'*'" if IS_POSTGRESQL else "ON")
    assert fails(check("promote", west, east), "lacks a") and check("lag", west, east)["exit"] == os.EX_TEMPFAIL
    east.configure(name, "DEFAULT")


def replay_that_would_not_finish_is_refused(west: Server, east: Server) -> None:
    if not IS_POSTGRESQL:
        east.do("admin", "STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 3600; START SLAVE")
        assert is_refused(west, east, "MASTER_DELAY")
        east.do("admin", "STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 0; START SLAVE UNTIL master_gtid_pos = '0-1-99999'")
        assert is_refused(west, east, "UNTIL")
        east.do("admin", "STOP SLAVE; START SLAVE")
        return
    east.do("admin", "SELECT pg_wal_replay_pause()")
    assert is_refused(west, east, "paused")
    east.restart("recovery_min_apply_delay = 1h", "recovery_target_name = later")
    assert is_refused(west, east, "recovery_min_apply_delay") and is_refused(west, east, "recovery_target_name")
    east.restart()


def a_standby_that_would_stay_read_only_is_refused(west: Server, east: Server) -> None:
    if not IS_POSTGRESQL:
        east.configure("tx_read_only", "ON")
        assert is_refused(west, east, "tx_read_only")
        return
    (east.home / "settings").write_text("work_men = 1MB\n")
    assert fails(check("promote", west, east), "settings:1")
    east.restart("default_transaction_read_only = on")
    assert fails(check("promote", west, east), "default_transaction_read_only")
    if not HAS_PORT_FENCE:
        rules = east.home / "data/pg_hba.conf"
        rules.write_text(rules.read_text().replace("local all,replication", "local all"))
        assert fails(check("promote", west, east), "local replication")


def a_standby_with_less_than_its_primary_is_refused(west: Server, east: Server) -> None:
    if not IS_POSTGRESQL:
        return
    west.restart("max_connections = 150")
    # Only the primary knows its value, and these checks do not wait for a slow one.
    until("the checks compare the two", lambda: is_refused(west, east, "max_connections = 100, below the 150"))
    until("the standby stops replaying", lambda: is_refused(west, east, "paused"))
    west.crash()
    assert is_refused(west, east, "paused")


def a_promotion_does_not_wait_for_the_next_attempt_to_connect(west: Server, east: Server) -> None:
    if not IS_POSTGRESQL:
        return
    # The dead primary's address is silent, like that of a dead host.
    with socket.create_server(("127.0.0.1", int(west.port))):
        east.restart("max_connections = 150", "wal_retrieve_retry_interval = 1h")
        # This ends the first attempt, after which the server keeps the interval.
        receiver = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'walreceiver'"
        until("it tries to connect", lambda: east.do("admin", receiver))
        assert call("promote", west, east, 2, "QUORATE_PLANNED=false", "QUORATE_TIMEOUT_MS=20000")["exit"] == 0


play(
    start_pair,
    a_standby_without_an_agent_holds_a_planned_switch,
    a_standby_that_shuts_out_the_application_holds_a_planned_switch,
    a_named_database_must_take_writes,
    a_standby_that_restarts_is_unknown,
    replay_that_is_far_behind_holds_a_planned_switch,
    a_missing_synchronous_replica_is_refused,
    replay_that_would_not_finish_is_refused,
    a_standby_that_would_stay_read_only_is_refused,
    a_standby_with_less_than_its_primary_is_refused,
    a_promotion_does_not_wait_for_the_next_attempt_to_connect,
)
