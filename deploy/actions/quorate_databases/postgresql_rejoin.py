"""Makes a PostgreSQL server a replica. Nothing that only this server has is discarded without a person's word."""

from __future__ import annotations

import base64
import os
import re
import shutil
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

from . import postgresql_sql as sql
from .call import Address
from .database import Detail, State, connect_locally
from .outcome import Denied, Done, Failed, NotYet, Unreachable
from .postgresql import PostgreSQL
from .postgresql_client import DATABASE, quote_option, remote_user
from .postgresql_installation import (
    Installation,
    Unfinished,
    become_owner,
    run,
    write_durably,
)
from .postgresql_parting import Parting, examine, timeline_of
from .postgresql_processes import Postmaster
from .postgresql_state import (
    BEFORE_STOP,
    PAST_THE_FENCE,
    parse_altered,
    primary_options,
    settings_before_stop,
)
from .rejoin import NOWHERE, Request, check_direction, find_primary, mark_of_replica
from .session import LOCAL_TIMEOUT, wait_until

# A checkpoint, or the reading of much WAL, takes its time.
LONG_TIMEOUT = 600
# A server that was started a moment ago must come up, and be stopped by its agent.
START_PATIENCE = 5
# What a replica takes over from this command's environment.
OPTIONS = {"password": "PGPASSWORD", "passfile": "PGPASSFILE", "sslmode": "PGSSLMODE", "sslrootcert": "PGSSLROOTCERT"}
OPTIONS |= {"sslcert": "PGSSLCERT", "sslkey": "PGSSLKEY", "channel_binding": "PGCHANNELBINDING"}
IDENTITY = "SELECT concat(extract(epoch FROM pg_postmaster_start_time()), current_setting('data_directory'))"


def rejoin(request: Request) -> Done:
    unfinished = Unfinished()
    unfinished.await_turn(lambda: say("waiting for another rejoin"))
    become_owner()
    address = find_primary(PostgreSQL, request.servers)
    postmaster = Postmaster.find()
    if postmaster and (why := postmaster.why_no_sessions()):
        raise Failed(f"the server of this machine admits no session: {why}. End all its processes, and start it again")
    wait_until(is_ready, time.monotonic() + START_PATIENCE)
    try:
        with connect_locally(PostgreSQL) as server:
            server.await_connection()
    except Denied:
        raise
    except Unreachable as error:
        installation = unfinished.read()
        if not installation or postmaster:
            raise Failed(f"{error}. Start the server first: its watchdog keeps clients out") from error
        finish(request, address, installation, unfinished)
    else:
        unfinished.remove()
        if follows(address):
            return Done(f"the server is a replica of {address} already")
        with connect_locally(PostgreSQL) as server:
            installation = Installation.of(server)
        begin(request, address, installation, unfinished)

    if not wait_until(lambda: follows(address), time.monotonic() + 2 * LOCAL_TIMEOUT):
        raise Failed(f"the server receives nothing from {address} yet. Its log says why")
    return Done(f"the server is a replica of {address}")


def is_ready() -> bool:
    try:
        with connect_locally(PostgreSQL) as server:
            return server.state(Detail.REPLICATION).is_read_only()
    except (Failed, NotYet):
        return False


def begin(request: Request, address: Address, installation: Installation, unfinished: Unfinished) -> None:
    with connect_locally(PostgreSQL) as server, connect(address) as primary:
        if server.value(IDENTITY) == primary.value(IDENTITY):
            raise Failed(f"{address} is this server")
        here, there = server.state(), primary.state()
        check_direction(here, there)
        server.deadline = primary.deadline = time.monotonic() + LONG_TIMEOUT
        for session in server, primary:
            session.run("SET idle_session_timeout = 0")
        parting = examine(server, here, primary, there, installation)
    kept = place_for_copy(request, installation) if parting.loss else None
    if parting.loss or parting.needs_copy:
        ask(request, address, parting, kept)

    installation = prepare(address)
    say("stopping the server")
    installation.stop()
    try:
        if kept:
            keep(installation, kept)
        needs_copy = parting.needs_copy or obstacle_in_dry_run(address, installation)
        if needs_copy and not parting.needs_copy:
            ask(request, address, Parting(None, needs_copy), None)
    except BaseException:
        installation.start()
        raise

    unfinished.write(installation)
    try:
        if needs_copy:
            copy(address, installation)
        else:
            say(f"rewinding it to {address}")
            rewind(address, installation, "--write-recovery-conf")
    except BaseException:
        say("The server is stopped, and its data directory is incomplete. Do not start it: run this command again")
        raise
    start_as_replica(installation, unfinished)


def finish(request: Request, address: Address, installation: Installation, unfinished: Unfinished) -> None:
    """An earlier call has ended while it changed the data."""
    with connect(address) as primary:
        state = primary.state()
    if state.is_read_only():
        raise Failed(f"{address} takes no writes. Name the primary")
    ask(request, address, Parting(None, "an earlier rejoin has not ended"), None)
    copy(address, installation)
    start_as_replica(with_source(installation, address), unfinished)


def say(progress: str) -> None:
    print(progress, file=sys.stderr, flush=True)


def connect(address: Address) -> closing[PostgreSQL]:
    return closing(PostgreSQL(str(address), address, time.monotonic() + LOCAL_TIMEOUT))


def follows(address: Address) -> bool:
    try:
        with connect_locally(PostgreSQL) as server:
            state = server.state(Detail.REPLICATION)
        if not state.is_replica() or state.source() != address:
            return False
        with connect(address) as primary:
            return state.follows(primary.state(Detail.REPLICATION).position())
    except (Failed, NotYet):
        return False


def ask(request: Request, address: Address, parting: Parting, kept: Path | None) -> None:
    if parting.loss:
        say(f"This server has what {address} lacks, and a rejoin discards it: {parting.loss}")
        say(f"Its data will be kept in {kept}" if kept else "NO COPY will be kept")
    if parting.needs_copy:
        say(f"The server's data must be replaced by a new copy, because {parting.needs_copy}")
    if request.discard:
        return
    if not sys.stdin.isatty():
        harm = f"the server has writes that {address} lacks" if parting.loss else "the server needs a new copy"
        raise Failed(f"{harm}. Nothing was changed. To go on, run `{sys.argv[0]} rejoin {address}` at a terminal, or add --discard")
    print("Go on? [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Failed("nothing was changed")


def place_for_copy(request: Request, installation: Installation) -> Path | None:
    if request.keep == NOWHERE:
        return None
    data = Path(installation.data)
    parent = Path(request.keep or data.parent).resolve()
    advice = f"Add `--keep DIRECTORY`, or `--keep {NOWHERE}`"
    replaced = [Path(name) for name in (installation.data, installation.wal, *installation.tablespaces) if name]
    if any(parent == directory or directory in parent.parents for directory in replaced):
        raise Failed(f"a rejoin replaces all in {parent}, so no copy can be kept there. {advice}")
    if not parent.is_dir() or not os.access(parent, os.W_OK):
        raise Failed(f"the server's user cannot keep a copy in {parent}. {advice}")
    sizes = subprocess.run(["du", "--summarize", "--dereference", "--block-size=1", data], capture_output=True, text=True, check=False)
    size = int(sizes.stdout.split()[0])
    # The rewind needs room for the primary's WAL too.
    if shutil.disk_usage(parent).free < 1.2 * size:
        raise Failed(f"{parent} has too little room for a copy of {size >> 20} MB. {advice}")
    return parent / time.strftime(f"{data.name}-before-rejoin-%Y%m%d-%H%M%S", time.gmtime())


def keep(installation: Installation, kept: Path) -> None:
    say(f"copying its data to {kept}")
    kept.mkdir(mode=0o700)
    try:
        run("cp", "--archive", "--dereference", "--reflink=auto", "--no-target-directory", installation.data, str(kept))
        # Debian has these files elsewhere, and the copy should start by itself.
        for name, text in ("postgresql.conf", b""), ("pg_hba.conf", b"local all all peer\n"), ("pg_ident.conf", b""):
            if not (kept / name).exists():
                write_durably(kept / name, text)
        run("sync", "--file-system", str(kept))
    except BaseException:
        shutil.rmtree(kept)
        raise


def prepare(address: Address) -> Installation:
    """Readies both servers. Returns the installation with the settings of a replica."""
    with connect_locally(PostgreSQL) as server, connect(address) as primary:
        # A person may have taken long to answer.
        here, there = server.state(lock=True), primary.state()
        check_direction(here, there)
        server.set_mark(here, mark_of_replica(here, there))
        if slot := server.value("SHOW primary_slot_name"):
            primary.run(f"""SELECT pg_create_physical_replication_slot({sql.literal(slot)}, true)
                WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = {sql.literal(slot)})""")
        settings = {**settings_before_stop(here), BEFORE_STOP: None, "primary_conninfo": source(address, here)}
        installation = with_settings(Installation.of(server), settings)

        # pg_rewind reads the primary's timeline from its last checkpoint.
        if not primary.holds(f"(pg_control_checkpoint()).timeline_id = {timeline_of(there)}"):
            primary.deadline = time.monotonic() + LONG_TIMEOUT
            primary.run("CHECKPOINT")
    return installation


def source(address: Address, here: State) -> str:
    """A server that has been a replica before keeps its account and options."""
    options = primary_options(here)
    if not options:
        options = {option: quote_option(os.environ[name]) for option, name in OPTIONS.items() if name in os.environ}
        options["user"] = quote_option(remote_user())
    options.pop("hostaddr", None)
    # A fenced PostgreSQL 14 refuses replicas too.
    options.setdefault("options", quote_option(PAST_THE_FENCE))
    options |= {"host": quote_option(address.host), "port": str(address.port)}
    return " ".join(f"{option}={value}" for option, value in options.items())


def with_source(installation: Installation, address: Address) -> Installation:
    """The primary may have changed since the note was written. In a connection string, the last value of an option counts."""
    content = base64.b64decode(installation.own_files[f"{installation.data}/postgresql.auto.conf"]).decode(errors="surrogateescape")
    earlier = parse_altered(content)["primary_conninfo"]
    return with_settings(installation, {"primary_conninfo": f"{earlier} host={quote_option(address.host)} port={address.port}"})


def with_settings(installation: Installation, settings: dict[str, str | None]) -> Installation:
    """Changes the file of ALTER SYSTEM that will be put back. `None` removes a setting."""
    name = f"{installation.data}/postgresql.auto.conf"
    lines = base64.b64decode(installation.own_files.get(name, "")).decode(errors="surrogateescape").splitlines()
    lines = [line for line in lines if re.split("[ =]", line.strip())[0].lower() not in settings]
    lines += [f"{key} = " + sql.literal(value.replace("\\", "\\\\")) for key, value in settings.items() if value is not None]
    content = "".join(f"{line}\n" for line in lines).encode(errors="surrogateescape")
    return installation._replace(own_files={**installation.own_files, name: base64.b64encode(content).decode()})


def connection(address: Address) -> str:
    options = {"host": address.host, "port": str(address.port), "user": remote_user(), "dbname": DATABASE}
    # The primary may be without its lease for a moment, and then ends or refuses other sessions.
    options |= {"application_name": "quorate", "options": PAST_THE_FENCE}
    return " ".join(f"{option}={quote_option(value)}" for option, value in options.items())


def rewind(address: Address, installation: Installation, option: str) -> None:
    target = f"--target-pgdata={installation.data}"
    run(installation.program("pg_rewind"), target, f"--source-server={connection(address)}", "--no-ensure-shutdown", option)


def obstacle_in_dry_run(address: Address, installation: Installation) -> str | None:
    try:
        rewind(address, installation, "--dry-run")
    except Failed as error:
        return f"it cannot be rewound ({error})"
    return None


def copy(address: Address, installation: Installation) -> None:
    say(f"copying all data from {address}")
    command = [installation.program("pg_basebackup"), f"--dbname={connection(address)}", f"--pgdata={installation.data}"]
    command += ["--checkpoint=fast", "--no-password", "--write-recovery-conf", "--progress"]
    if installation.wal:
        command.append(f"--waldir={installation.wal}")
    installation.erase()
    if subprocess.run(command, check=False).returncode != 0:
        raise Failed("the copy is incomplete. Run the command again")


def start_as_replica(installation: Installation, unfinished: Unfinished) -> None:
    installation.put_back_own_files()
    # pg_rewind makes none if it has nothing to do.
    write_durably(Path(installation.data, "standby.signal"), b"")
    unfinished.remove()
    say("starting the server")
    installation.start()
