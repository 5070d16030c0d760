"""The steps and the commit fence against two real servers. harness.py has the usage."""

import os
import signal
import time
from contextlib import ExitStack

from harness import (
    IS_POSTGRESQL,
    PATIENCE,
    PROGRAM,
    Server,
    await_no_lag,
    call,
    fails,
    insert,
    passes,
    play,
    run,
    until,
)


def servers_start_read_only(west: Server, east: Server) -> None:
    west.do("create")
    west.start()
    if IS_POSTGRESQL:
        east.do("copy", west.address)
        east.start()
    else:
        east.do("create")
        east.start()
        west.do("set-up")
        east.do("set-up")
        assert "no complete copy" in east.attempt("rejoin", west.address).stderr
        east.rejoin(west, "--discard")
    assert west.is_read_only() and west.acknowledges_nothing()
    assert east.refuses_lease(1)

    watchdog = west.hold(1)
    west.do("app", insert())
    # Nobody is there to clean up after the crash.
    watchdog.send_signal(signal.SIGSTOP)
    west.crash()
    answer = call("lag", west, east, 1)
    assert answer["exit"] == 0 and "lag_ms" not in answer
    assert call("fence", west, east, 2, "QUORATE_PLANNED=false")["exit"] == 1
    assert call("fence", west, east, 2, "QUORATE_PLANNED=true")["exit"] == os.EX_TEMPFAIL
    west.start()
    assert west.is_read_only() and west.acknowledges_nothing()
    watchdog.kill()


def writes_end_without_the_watchdog(west: Server, _east: Server) -> None:
    for fault in signal.SIGKILL, signal.SIGSTOP:
        watchdog = west.hold(1, seconds=1.5)
        watchdog.send_signal(fault)
        end = int((west.home / "lease").read_text()) / 1000
        time.sleep(max(0, end - time.clock_gettime(time.CLOCK_BOOTTIME)))
        if not IS_POSTGRESQL:
            until("the server makes itself read-only", west.is_read_only)
        client = west.insist()
        watchdog.send_signal(signal.SIGCONT)
        watchdog.wait(PATIENCE)
        west.do("beside", PROGRAM, "release")
        assert client.wait(PATIENCE) != 0, fault


def checks_change_nothing_and_find_mistakes(west: Server, east: Server) -> None:
    west.hold(1)
    await_no_lag(west, east)
    for action in "fence", "catch-up", "promote":
        assert passes(action, west, east)
    if IS_POSTGRESQL:
        west.reload()
    west.do("app", insert())

    assert fails(call("lag", west, east, 1, old_address=east.address), "which is not west")
    assert fails(call("lag", west, east, 1, "QUORATE_TO=north"), "no server for north")
    assert call("fence", west, east, 2, "QUORATE_CALL=check", "PGPASSWORD=wrong", "MYSQL_PWD=wrong")["exit"] == 1
    change = "ALTER ROLE app SET synchronous_commit" if IS_POSTGRESQL else "SET GLOBAL gtid_strict_mode"
    west.do("admin", f"{change} = off")
    assert fails(call("fence", west, east, 2, "QUORATE_CALL=check"), change.split()[-1])
    west.do("admin", f"{change} = on")


def a_replica_that_is_behind_is_waited_for(west: Server, east: Server) -> None:
    await_no_lag(west, east)
    with ExitStack() as stall:
        if IS_POSTGRESQL:
            receiver = int(east.do("admin", "SELECT pid FROM pg_stat_wal_receiver"))
            os.kill(receiver, signal.SIGSTOP)
            stall.callback(os.kill, receiver, signal.SIGCONT)
        else:
            stall.callback(east.begin("LOCK TABLES numbers READ").kill)
        west.do("app", insert())
        written = time.monotonic()
        assert call("catch-up", west, east, 2, "QUORATE_TIMEOUT_MS=2000")["exit"] == os.EX_TEMPFAIL
        age_ms = 1000 * (time.monotonic() - written)
        assert call("lag", west, east, 1, "QUORATE_TIMEOUT_MS=2000").get("lag_ms", age_ms) >= age_ms
    # Without a fence, more may follow.
    assert "lag_ms" not in call("catch-up", west, east, 2)


def a_replica_that_is_cut_off_is_unknown(west: Server, east: Server) -> None:
    with ExitStack() as repair:
        if IS_POSTGRESQL:
            rules = west.home / "data/pg_hba.conf"
            repair.callback(west.reload)
            repair.callback(rules.write_text, rules.read_text())
            rules.write_text(f"host replication all all reject\n{rules.read_text()}")
            west.reload()
            east.crash()
            east.start()
        else:
            connect_as = "STOP SLAVE; CHANGE MASTER TO MASTER_USER = '{}'; START SLAVE"
            repair.callback(east.do, "admin", connect_as.format("quorate"))
            east.do("admin", connect_as.format("nobody"))
        for action in "lag", "catch-up":
            answer = call(action, west, east, 2, "QUORATE_CALL=check")
            assert answer["exit"] == os.EX_TEMPFAIL and "receives nothing" in answer["detail"]
    await_no_lag(west, east)


def a_replica_that_has_stopped_names_its_error(west: Server, east: Server) -> None:
    if IS_POSTGRESQL:
        return
    east.do("admin", "SET sql_log_bin = 0; INSERT INTO numbers VALUES (0)")
    west.do("app", "INSERT INTO numbers VALUES (0)")
    until("the gate fails", lambda: fails(call("lag", west, east, 1), "Last_SQL_Errno 1062"))
    east.do("admin", "SET sql_log_bin = 0; DELETE FROM numbers WHERE number = 0; START SLAVE")
    await_no_lag(west, east)


def no_session_gets_past_the_fence(west: Server, east: Server) -> None:
    sessions = [west.begin(sql) for sql in ("COMMIT", "BEGIN", f"BEGIN; {insert()}")]
    before = west.numbers()
    if IS_POSTGRESQL:
        sessions.append(west.begin("BEGIN READ WRITE; SET synchronous_commit = off"))
    assert call("fence", west, east, 2)["exit"] == 0
    for session in sessions:
        session.communicate(f"{insert()}; COMMIT;\n", PATIENCE)
        assert session.returncode != 0
    assert west.numbers() == before
    west.await_end_of_hold()
    assert west.refuses_lease(1) and west.acknowledges_nothing()


def an_abort_lifts_the_fence(west: Server, east: Server) -> None:
    run("promote", east, west, 3)
    assert west.is_read_only() and west.refuses_lease(1)
    west.hold(3)
    assert fails(call("fence", west, east, 2), "refuses epoch 2")
    west.do("app", insert())


def steps_and_whole_switches_can_be_repeated(west: Server, east: Server) -> None:
    for action in "fence", "fence", "catch-up":
        run(action, west, east, 4)
    assert call("catch-up", west, east, 4)["lag_ms"] == 0
    for action, epoch in ("promote", 4), ("promote", 4), ("fence", 5), ("catch-up", 5), ("promote", 5):
        run(action, west, east, epoch)
    assert east.is_read_only() and east.numbers() == west.numbers()
    east.hold(5)
    east.do("app", insert())

    assert fails(call("lag", east, west, 5), "no replica")
    assert fails(call("catch-up", east, west, 6), "no replica")
    assert fails(call("promote", east, west, 1, "QUORATE_CALL=check"), "ahead of the service")
    west.rejoin(east)
    await_no_lag(east, west)
    assert fails(call("promote", east, west, 3), "refuses epoch 3")


def a_primary_that_was_never_fenced_rejoins(west: Server, east: Server) -> None:
    run("promote", east, west, 6)
    for _ in range(3):
        east.do("app", insert())
    east.watchdog.kill()
    east.watchdog.wait()
    east.do("beside", PROGRAM, "release")
    if not IS_POSTGRESQL:
        assert "not the newest primary" in west.attempt("rejoin", east.address, "--discard").stderr
    west.hold(6)
    west.do("app", insert())

    if IS_POSTGRESQL:
        # Without pg_rewind, it keeps its own last writes and its old mark.
        east.crash()
        (east.home / "data/standby.signal").touch()
        east.start()
        assert fails(call("lag", west, east, 6), "receives nothing")
        assert fails(call("promote", west, east, 5), "refuses epoch 5")
    refusal = east.attempt("rejoin", west.address)
    assert "has writes that" in refusal.stderr, refusal
    east.rejoin(west, "--discard")
    await_no_lag(west, east)
    until("both have the same rows", lambda: east.numbers() == west.numbers())
    assert fails(call("promote", west, east, 5), "refuses epoch 5")
    assert fails(call("fence", east, west, 4), "refuses epoch 4")
    assert east.refuses_lease(5)


play(
    servers_start_read_only,
    writes_end_without_the_watchdog,
    checks_change_nothing_and_find_mistakes,
    a_replica_that_is_behind_is_waited_for,
    a_replica_that_is_cut_off_is_unknown,
    a_replica_that_has_stopped_names_its_error,
    no_session_gets_past_the_fence,
    an_abort_lifts_the_fence,
    steps_and_whole_switches_can_be_repeated,
    a_primary_that_was_never_fenced_rejoins,
)
