"""The commit fence reports its commits, outlasts a restart of its watchdog, and gives way to the port fence. harness.py has the usage."""

import itertools
import re
import shlex
import time

from harness import (
    IS_POSTGRESQL,
    KIND,
    PATIENCE,
    PROGRAM,
    SHIPPED,
    Server,
    await_no_lag,
    call,
    check,
    fails,
    insert,
    passes,
    play,
    run,
    start_pair,
    switch,
    until,
)


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def await_commit(server: Server) -> None:
    began = now()
    until("a commit is reported", lambda: server.commit_file.exists() and int(server.commit_file.read_text().split()[0]) > 1000 * began)


def stop_unit(server: Server) -> float:
    """Returns the end of the last lease."""
    server.release("unrenewed")
    unit = SHIPPED.with_name(f"quorate-{KIND}.service").read_text()
    (command,) = re.findall(r"^ExecStopPost=-(.*)", unit, re.MULTILINE)
    server.do("beside", *(PROGRAM if word.endswith(KIND) else word for word in shlex.split(command)))
    return int((server.home / "lease").read_text()) / 1000


def commits_are_reported(west: Server, _east: Server) -> None:
    await_commit(west)
    read_only = "default_transaction_read_only" if IS_POSTGRESQL else "tx_read_only"
    west.configure(read_only, "on")
    until("the failure is reported", lambda: re.match(f"0 .*{read_only}", west.commit_file.read_text()))
    west.configure(read_only, "DEFAULT")
    await_commit(west)
    west.release("refused")
    assert west.commit_file.read_text() == "0 the server is read-only\n" and west.is_read_only()


def a_restart_within_the_lease_disturbs_nothing(west: Server, _east: Server) -> None:
    west.hold(1)
    writer = west.begin(f"BEGIN; {insert()}")
    # The index waits for the writer, and the dump for the lock.
    chores = [west.spawn("admin", f"CREATE INDEX {'CONCURRENTLY' if IS_POSTGRESQL else ''} again ON numbers (number)")]
    if IS_POSTGRESQL:
        west.do("admin", "CREATE TABLE locked ()")
        locker = west.begin("BEGIN; LOCK locked", "admin")
        chores += [locker, west.spawn("beside", "pg_dump", "postgres")]
        until("both wait", lambda: west.do("admin", "SELECT count(*) FROM pg_locks WHERE NOT granted") == "2")

    stop_unit(west)
    if IS_POSTGRESQL:
        west.reload()
    chores.append(west.spawn("app", insert()))
    west.hold(1)
    for session in writer, *chores:
        session.stdin.write("COMMIT;" if session is writer else "")
        session.stdin.close()
    assert [session.wait(PATIENCE) for session in (writer, *chores)] == [0] * (1 + len(chores))


def writes_end_with_the_lease_unless_the_watchdog_returns(west: Server, _east: Server) -> None:
    # On a busy machine, the watchdog needs a longer lease to return within it.
    for seconds in itertools.count(3, 3):
        west.end_hold()
        west.hold(1, seconds)
        end = stop_unit(west)
        west.hold(1)
        if now() < end:
            break
    until("the first lease is over", lambda: now() > end + 0.5)
    session = west.begin(f"BEGIN; {insert()}")

    west.end_hold()
    west.hold(1, seconds=3)
    end = stop_unit(west)
    until("the server makes itself read-only", west.is_read_only)
    print(f"read-only {now() - end:.2f} s after the end")
    session.communicate("COMMIT;", PATIENCE)
    assert session.returncode != 0


def move_to_port_fence(server: Server) -> None:
    (server.home / "port-fence").touch()
    if IS_POSTGRESQL:
        server.do("configure")
        server.reload()
    else:
        server.do("set-up")


def servers_with_different_fences_switch(west: Server, east: Server) -> None:
    east.obeys("stop 1", "replica")
    move_to_port_fence(east)
    for old, new, epoch in (west, east, 2), (east, west, 3):
        assert passes("promote", old, new)
        switch(old, new, epoch)
        new.gain_lease(epoch)
        new.do("app", insert())
        old.rejoin(new)
        await_no_lag(new, old)
        assert fails(call("promote", new, old, epoch - 1), "refuses epoch")
    east.obeys("stop 3", "replica")


def a_primary_changes_its_fence_while_it_writes(west: Server, east: Server) -> None:
    session = west.begin(f"BEGIN; {insert()}")
    west.obeys("write 3", "committed")
    move_to_port_fence(west)
    west.do("app", insert())
    west.obeys("write 3", "committed")
    west.release("refused")
    session.communicate("COMMIT;", PATIENCE)
    assert session.returncode == 0
    assert "epoch 3 (writer), with the port fence" in check("fence", west, east)["detail"]


def a_person_can_lift_the_commit_fence(west: Server, east: Server) -> None:
    run("fence", west, east, 1)
    west.do("beside", PROGRAM, "unfence")
    west.do("app", insert())
    if IS_POSTGRESQL:
        west.configure("synchronous_standby_names", "'quorate_1_writer'")
        west.configure("default_transaction_read_only", "DEFAULT")
    else:
        west.do("set-up")


play(
    start_pair,
    commits_are_reported,
    a_restart_within_the_lease_disturbs_nothing,
    writes_end_with_the_lease_unless_the_watchdog_returns,
    a_person_can_lift_the_commit_fence,
    servers_with_different_fences_switch,
    a_primary_changes_its_fence_while_it_writes,
)
