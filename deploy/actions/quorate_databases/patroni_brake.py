"""Stops the writes that get past the closed port, with settings that override Patroni's own."""

from __future__ import annotations

import json
import re

from . import postgresql_sql as sql
from . import postgresql_writers as writers
from .database import State
from .patroni_config import Config
from .postgresql import PostgreSQL
from .postgresql_state import BEFORE_STOP, READ_ONLY, STANDBY_NAMES, altered, setting

# Patroni must keep its own session, and be able to open a new one. So sessions are not shut out, as they are at a single server.
IS_WRITING_CLIENT = f"{writers.IS_CLIENT} AND backend_xid IS NOT NULL AND application_name <> 'Patroni heartbeat'"
SETTINGS = (READ_ONLY, STANDBY_NAMES)
IMPOSSIBLE_COUNT = 9999


def apply(server: PostgreSQL, state: State, config: Config | None) -> None:
    """Ordinary writes fail. After `BEGIN READ WRITE` a commit waits for more synchronous replicas than exist."""
    wanted = {READ_ONLY: "on"}
    present = setting(state, STANDBY_NAMES)
    # With quorum commit, Patroni would conclude from the number that each replica has every commit.
    if not (config.uses_quorum_commit if config else present.startswith("ANY ")):
        # The names stay, or Patroni would forget which replica it may promote.
        counted = re.fullmatch(r"(?i)\s*(?:first|any)?\s*[0-9]+\s*\((.*)\)\s*", present)
        names = (counted[1] if counted else present) or "quorate_stopped"
        wanted[STANDBY_NAMES] = f"{IMPOSSIBLE_COUNT} ({names})"

    stored = altered(state)
    if all(stored.get(name) == value == setting(state, name) for name, value in wanted.items()):
        return
    # The note is written first and removed last, since the agent can be killed in between.
    if BEFORE_STOP not in stored:
        server.run(sql.alter_system(BEFORE_STOP, json.dumps({name: stored[name] for name in SETTINGS if name in stored})))
    server.batch(*(sql.alter_system(name, value) for name, value in wanted.items()), *sql.reload(server.patience()))


def release(server: PostgreSQL, state: State) -> None:
    if note := altered(state).get(BEFORE_STOP):
        restoring = [sql.alter_system(name, json.loads(note).get(name)) for name in SETTINGS]
        server.batch(*restoring, *sql.reload(server.patience()), sql.alter_system(BEFORE_STOP, None))


def stop_writers(server: PostgreSQL) -> None:
    # Clients end first, because they may hold locks on subscriptions.
    server.batch(
        f"DO $$ {writers.end_processes(IS_WRITING_CLIENT, server.patience())} $$",
        sql.local_transaction(writers.STOP_SUBSCRIPTIONS),
        f"DO $$ {writers.end_processes(writers.IS_INNER_WRITER, server.patience())} $$",
    )


def resume_writers(server: PostgreSQL) -> None:
    server.batch(sql.local_transaction(writers.RESUME_SUBSCRIPTIONS), *sql.reload(server.patience()))
