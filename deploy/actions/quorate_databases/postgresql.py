"""A PostgreSQL server, as the steps see it."""

import glob
import math
import os
import re
import time
from contextlib import closing

from .call import Address
from .database import Database, Position
from .epochs import Mark, Stage
from .outcome import Failed, NotYet
from .session import Session, wait_until

LOCK = int.from_bytes(b"quorate", "big")
LOCAL_TIMEOUT = 30
# The idle timeout takes the lock from a program that hangs.
SESSION_OPTIONS = (
    "-c idle_session_timeout=20s -c statement_timeout=0 -c search_path=pg_catalog "
    "-c client_min_messages=error -c log_min_error_statement=fatal"
)


def standby_name(mark: Mark) -> str:
    """The mark is kept as the name of the synchronous standby, so one change stores the epoch and shuts out older watchdogs."""
    return f"quorate_{mark.epoch}_{mark.stage.name.lower()}"


def remote_client() -> str:
    """Debian's `psql` is a Perl script that looks for local servers first, which a gate would pay for every few seconds."""
    found = (os.path.realpath(f"{directory}/psql") for directory in os.get_exec_path())
    if next(filter(os.path.exists, found), "").endswith("/pg_wrapper"):
        return max(glob.glob("/usr/lib/postgresql/[1-9][0-9]/bin/psql"), default="psql")
    return "psql"


class PostgreSQL(Database):
    default_port = 5432

    def __init__(self, name: str, address: Address | None, deadline: float) -> None:
        command = [remote_client() if address else "psql"]
        command += ["--no-psqlrc", "--no-password", "--quiet", "--no-align", "--field-separator=\t"]
        command += ["--pset=footer=off", "--set=ON_ERROR_STOP=1", "--set=VERBOSITY=terse"]
        # An advisory lock belongs to one database, so all must use the same.
        command += ["--dbname=postgres"]
        environment = {**os.environ, "PGAPPNAME": "quorate", "PGOPTIONS": SESSION_OPTIONS}
        if address:
            command += [f"--host={address.host}", f"--port={address.port}"]
            environment.setdefault("PGUSER", "quorate")
        Session.__init__(self, name, command, deadline, environment)

    def holds(self, condition: str) -> bool:
        return self.value(f"SELECT {condition}") == "t"

    def check_setup(self) -> None:
        if not self.holds("current_setting('is_superuser')::bool"):
            raise Failed(f"{self.name}: the role of the action must be a superuser")
        self.writable_file()
        if self.holds("""current_setting('synchronous_commit') IN ('off', 'local') OR EXISTS (
                SELECT FROM pg_db_role_setting, unnest(setconfig) AS setting
                WHERE setting ~* '^synchronous_commit=(off|local|false|no|0)$')"""):
            raise Failed(f"{self.name}: synchronous_commit is off or local for the server, a database or a role. Set it to on")

    def writable_file(self) -> str:
        """The file that the configuration includes after it has made the server read-only."""
        path = self.value(r"""
            SELECT path FROM pg_file_settings,
                substring(pg_read_file(sourcefile) FROM '(?n)^include_if_exists[ =]+''(/.*quorate.*\.conf)''') AS path
            WHERE name = 'default_transaction_read_only' AND setting = 'on' AND path IS NOT NULL""")
        if not path:
            raise Failed(
                f"{self.name} does not start read-only, or includes no file like /…/quorate….conf. "
                "Add Quorate's postgresql.conf to its configuration"
            )
        return path

    def lock(self) -> None:
        self.run(f"SELECT pg_advisory_lock({LOCK})")

    def mark(self) -> Mark:
        # From the files, because a reload reaches this session only after a while.
        name = self.value("SELECT setting FROM pg_file_settings WHERE name = 'synchronous_standby_names' ORDER BY seqno DESC")
        found = re.fullmatch(r"quorate_([0-9]+)_(fenced|promoting|writer)", name)
        if not found:
            raise Failed(f"{self.name}: synchronous_standby_names is '{name}', not that of Quorate's postgresql.conf")
        return Mark.parse(found[1], found[2])

    def set_mark(self, mark: Mark) -> None:
        # A node cannot remove the watchdog's file, but ALTER SYSTEM overrides it.
        read_only = "on" if mark.stage == Stage.FENCED else "DEFAULT"
        self.run(f"""
            ALTER SYSTEM SET synchronous_standby_names = '{standby_name(mark)}';
            ALTER SYSTEM SET default_transaction_read_only = {read_only}""")
        self.reload("synchronous_standby_names", standby_name(mark))

    def reload(self, setting: str, expected: str) -> None:
        self.run("SELECT pg_reload_conf()")
        if not wait_until(lambda: self.value(f"SHOW {setting}") == expected, self.deadline):
            raise Failed(f"{self.name}: {setting} did not become {expected}. Look for errors in pg_file_settings")

    def is_replica(self) -> bool:
        return self.holds("pg_is_in_recovery()")

    def source(self) -> Address | None:
        pairs = re.findall(r"(\w+)\s*=\s*('(?:\\.|[^'\\])*'|\S*)", self.value("SHOW primary_conninfo"))
        settings = {key: value.strip("'") for key, value in pairs}
        host = settings.get("host") or settings.get("hostaddr")
        port = settings.get("port") or str(self.default_port)
        return Address(host, int(port)) if host and port.isdecimal() else None

    def position(self) -> Position:
        # The control file learns of a new timeline only at the next checkpoint. The name of the WAL file begins with it.
        row = self.rows("""
            SELECT system_identifier, lsn, pg_walfile_name(lsn) AS file, extract(epoch FROM clock_timestamp()) AS time
            FROM pg_control_system(), pg_current_wal_flush_lsn() AS lsn""")[0]
        timeline = int(row["file"][:8], 16)
        return Position(f"{row['system_identifier']}/{timeline}", row["lsn"], float(row["time"]))

    def follows(self, position: Position) -> bool:
        # An old primary that was not rewound can be further on in its own timeline, and connects again and again.
        return position.origin == self.value("""
            SELECT system_identifier || '/' || received_tli FROM pg_control_system(), pg_stat_wal_receiver
            WHERE status = 'streaming'""")

    def has_followed(self, position: Position) -> bool:
        return position.origin == self.value("""
            SELECT system_identifier || '/' || min_recovery_end_timeline FROM pg_control_system(), pg_control_recovery()""")

    def has(self, position: Position) -> bool:
        # After a restart, the first stays at the beginning of a WAL file until the primary writes something new.
        return self.holds(f"greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) >= '{position.offset}'")

    def lag_ms(self, position: Position) -> int | None:
        # Both times are from the primary's clock.
        last_commit = self.value("SELECT extract(epoch FROM pg_last_xact_replay_timestamp())")
        return max(0, math.ceil(1000 * (position.time - float(last_commit)))) if last_commit else None

    def has_taken_over(self, position: Position) -> bool:
        system, timeline = self.position().origin.split("/")
        other_system, other_timeline = position.origin.split("/")
        return system == other_system and int(timeline) > int(other_timeline)

    def fence(self) -> None:
        self.stop_writes()
        # A commit of our own brings asynchronous commits to the disk, where the position counts them.
        self.run("SET synchronous_commit = local; SELECT pg_logical_emit_message(true, 'quorate', 'fence')")

    def stop_writes(self) -> None:
        self.run("SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name ~ '^quorate_[0-9]+_writer$'")
        self.reload("default_transaction_read_only", "on")
        # The default reaches idle sessions, but not transactions that have begun.
        ended = self.column("""
            SELECT pid, pg_terminate_backend(pid) FROM pg_stat_activity
            WHERE backend_type = 'client backend' AND state <> 'idle'
                AND (application_name <> 'quorate' OR datname <> 'postgres')""")
        are_gone = f"NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid = ANY ('{{{','.join(ended)}}}'))"
        if not wait_until(lambda: self.holds(are_gone), self.deadline):
            raise NotYet(f"{self.name} still has open transactions")

    def promote(self) -> None:
        self.run("SELECT pg_promote(wait => false) WHERE pg_is_in_recovery()")
        if not wait_until(lambda: not self.is_replica(), self.deadline):
            raise NotYet(f"{self.name} is still replaying what it has received")


def local_server() -> "closing[PostgreSQL]":
    return closing(PostgreSQL("the server", None, time.monotonic() + LOCAL_TIMEOUT))
