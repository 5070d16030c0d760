"""What MariaDB says about itself, and what that means. Each fact is the rows of one query."""

from __future__ import annotations

from .call import Address
from .client import Row
from .database import Fence, Position, State
from .epochs import Mark
from .findings import not_harmless
from .mariadb_client import is_older_than
from .mariadb_writers import (
    EVENT_KEY,
    IS_OTHER_SESSION,
    IS_RUNNING_EVENT,
    IS_STOPPED_EVENT,
    is_switched_on,
)
from .outcome import Failed, NotYet

SETTINGS_THAT_MUST_BE_ON = ["log_bin", "log_slave_updates", "gtid_strict_mode", "sync_binlog", "innodb_flush_log_at_trx_commit"]
SWITCHES = [*SETTINGS_THAT_MUST_BE_ON, "read_only", "tx_read_only", "innodb_read_only"]
SWITCHES += ["rpl_semi_sync_master_enabled", "rpl_semi_sync_master_wait_no_slave"]
SETTINGS = ["server_id", "port", "max_connections", "event_scheduler", "rpl_semi_sync_master_timeout"]
SETTINGS += ["gtid_current_pos", "gtid_slave_pos", "gtid_binlog_state"]
SYSTEM_DATABASES = ("information_schema", "mysql", "performance_schema", "quorate", "sys")
# The bits in mysql.global_priv that get past read_only: READ_ONLY ADMIN, and before MariaDB 10.11 also SUPER.
READ_ONLY_ADMIN = f"(1 << 33 | {is_older_than('10.11.0')} << 15)"


def if_table_exists(statement: str) -> str:
    return f"BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR 1146 BEGIN END; {statement}; END"


REPLICATION_FACTS = {
    "sources": "SHOW ALL SLAVES STATUS",
    "port_fence": if_table_exists("SELECT was_primary FROM quorate.port_fence"),
    "status": "SHOW GLOBAL STATUS WHERE Variable_name IN ('Threads_connected', 'Rpl_semi_sync_master_clients', 'Rpl_semi_sync_master_status')",
    "settings": "SELECT UNIX_TIMESTAMP(NOW(6)) AS time, "
    + ", ".join([f"{is_switched_on(name)} AS {name}" for name in SWITCHES] + [f"@@global.{name} AS {name}" for name in SETTINGS]),
}

FENCE_FACTS = {
    "state": if_table_exists("""
        SELECT epoch, stage, NOT IS_FREE_LOCK('quorate.watch_lease') AS is_watched,
            stage = 'writer' AND UNIX_TIMESTAMP(NOW(6)) BETWEEN writable_from AND writable_until AS has_lease FROM quorate.state"""),
    "events": f"SELECT CONCAT(db, '.', name) AS name FROM mysql.event WHERE {IS_RUNNING_EVENT}",
    "stopped_events": f"SELECT CONCAT(db, '.', name) AS name, {EVENT_KEY} AS id FROM mysql.event WHERE {IS_STOPPED_EVENT}",
    "stopped_sources": if_table_exists("SELECT name FROM quorate.stopped_sources"),
    "waiting_commits": """SELECT state AS name FROM information_schema.processlist
        WHERE time > 2 AND (state LIKE 'Waiting for semi-sync ACK%' OR state LIKE 'Waiting for someone to free space%')""",
    # Every installation has local administrators. They count only while one works in a database of the application.
    "privileged": f"""
        WITH RECURSIVE holders (user, host) AS (
            SELECT user, host FROM mysql.global_priv WHERE CAST(JSON_VALUE(priv, '$.access') AS UNSIGNED) & {READ_ONLY_ADMIN}
            UNION SELECT granted.user, granted.host FROM mysql.roles_mapping AS granted, holders
            WHERE granted.role = holders.user AND holders.host = '')
        SELECT CONCAT(user, '@', host) AS name FROM holders JOIN mysql.global_priv USING (user, host)
        WHERE user <> 'quorate' AND (host <> '' OR user = 'PUBLIC') AND NOT JSON_CONTAINS(priv, '{{"account_locked": true}}')
            AND (user NOT IN ('root', 'mysql', 'debian-sys-maint') OR host NOT IN ('localhost', '127.0.0.1', '::1', LOWER(@@hostname))
                OR user IN (SELECT user FROM information_schema.processlist
                    WHERE {IS_OTHER_SESSION} AND command <> 'Connect' AND db NOT IN {SYSTEM_DATABASES}))""",
}


def setting(state: State, name: str) -> str:
    return str(state.facts["settings"][0][name])


def is_on(state: State, name: str) -> bool:
    return setting(state, name) == "1"


def status(state: State, name: str) -> str:
    return next((str(row["Value"]) for row in state.facts["status"] if row["Variable_name"] == name), "")


def names(state: State, fact: str) -> list[str]:
    return [row["name"] for row in state.facts[fact]]


def running_sources(state: State) -> list[str]:
    """The further sources of a primary, which have names."""
    return [row["Connection_name"] for row in state.facts["sources"] if row["Connection_name"] and row["Slave_SQL_Running"] != "No"]


def replication(state: State) -> Row:
    sources: list[Row] = state.facts["sources"]
    if len(sources) != 1 or sources[0]["Connection_name"] or sources[0]["Using_Gtid"] == "No":
        named = "".join(f", and not from '{row['Connection_name']}'" for row in sources if row["Connection_name"])
        raise Failed(f"{state.name} must replicate from one unnamed source, with GTIDs{named}")
    return sources[0]


def parse_gtids(gtids: str) -> list[tuple[str, int]]:
    """The domain and server of each, and its number."""
    parts = (gtid.strip().rpartition("-") for gtid in gtids.split(",") if gtid)
    return [(writer, int(number)) for writer, _, number in parts]


def includes(history: str, position: str) -> bool:
    """Both are lists of GTIDs. Numbers count only within one server's writes, because two primaries use the same numbers."""
    newest = dict(sorted(parse_gtids(history)))
    return all(newest.get(writer, 0) >= number for writer, number in parse_gtids(position))


class MariaDBState(State):
    def is_replica(self) -> bool:
        sources = self.facts["sources"]
        # A primary may take rows from further sources, which have names. A server that has never been writable is no such primary.
        if not self.is_read_only() or self.facts["port_fence"] == [{"was_primary": "1"}]:
            return any(not source["Connection_name"] for source in sources)
        return bool(sources)

    def source(self) -> Address | None:
        source = replication(self)
        # A replica whose primary is dead says `Connecting`. The texts of errors may quote rows, so they stay in the server.
        if "No" in (source["Slave_IO_Running"], source["Slave_SQL_Running"]):
            errors = "".join(f", with {key} {source[key]}" for key in ("Last_IO_Errno", "Last_SQL_Errno") if source[key] != "0")
            raise Failed(f"{self.name} has stopped replicating{errors}. SHOW SLAVE STATUS says why")
        return Address(source["Master_Host"], int(source["Master_Port"]))

    def position(self) -> Position:
        return Position(setting(self, "server_id"), setting(self, "gtid_current_pos"), float(setting(self, "time")))

    def follows(self, position: Position) -> bool:
        source = replication(self)
        return source["Slave_IO_Running"] == "Yes" and source["Master_Server_Id"] == position.origin

    def has_other_history(self, position: Position) -> bool:
        # After a restart, the id is 0 until the replica has connected.
        return replication(self)["Master_Server_Id"] not in ("0", position.origin)

    def has(self, position: Position) -> bool:
        # Only what was applied counts, because a restart discards the relay log.
        return includes(setting(self, "gtid_slave_pos"), position.offset)

    def has_applied(self, earlier: State) -> bool:
        return includes(self._history(), replication(earlier)["Gtid_IO_Pos"])

    def lag_ms(self, position: Position) -> int | None:
        # Seconds_Behind_Master is no bound: it ignores what has not arrived.
        return None

    def has_taken_over(self, position: Position) -> bool:
        return includes(self._history(), position.offset)

    def _history(self) -> str:
        return f"{setting(self, 'gtid_binlog_state')},{setting(self, 'gtid_slave_pos')}"

    def is_read_only(self) -> bool:
        return is_on(self, "read_only")

    def port(self) -> int:
        return int(setting(self, "port"))

    def fence(self) -> Fence:
        if not self.facts["state"]:
            raise Failed(f"{self.name} is set up for no fence. Run mariadb-port-fence.sql, or mariadb.sql for the commit fence")
        return Fence.PORT if self.facts["port_fence"] else Fence.COMMIT

    def check_setup(self) -> None:
        if wrong := [name for name in SETTINGS_THAT_MUST_BE_ON if not is_on(self, name)]:
            raise Failed(f"{self.name}: {', '.join(wrong)} must be as in Quorate's mariadb.cnf")
        is_watched = setting(self, "event_scheduler") == "ON" and any(row["is_watched"] == "1" for row in self.facts["state"])
        if not self.facts["port_fence"] and not is_watched:
            # It begins up to a second after the server.
            raise NotYet(
                f"{self.name}: the event quorate.watch_lease does not run. It needs mariadb.cnf and mariadb.sql. "
                "For the port fence, run mariadb-port-fence.sql instead"
            )

    def mark(self) -> Mark:
        self.fence()
        (row,) = self.facts["state"]
        return Mark.parse(row["epoch"], row["stage"])

    def writers(self) -> list[str]:
        if not self.is_read_only():
            return ["all clients"]
        return [f"the event {name}" for name in names(self, "events")] + [f"the source {name}" for name in running_sources(self)]

    def unstoppable_writers(self) -> list[str]:
        return not_harmless(names(self, "privileged"))

    def needs_opening(self) -> bool:
        return self.is_read_only() or bool(self.facts["stopped_events"] or self.facts["stopped_sources"])

    def needs_settling(self) -> bool:
        return not self.is_read_only()
