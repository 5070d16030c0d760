"""How to connect to PostgreSQL."""

from __future__ import annotations

import os
from contextlib import suppress

from .call import Address
from .client import END_OF_ANSWER, Client, CommandClient

# The idle timeout takes the lock from a program that hangs. The empty list of libraries gets into a server whose writes are stopped.
SESSION_OPTIONS = (
    "-c idle_session_timeout=20s -c statement_timeout=0 -c lock_timeout=0 -c search_path=pg_catalog -c local_preload_libraries= "
    "-c client_min_messages=error -c log_min_error_statement=fatal -c standard_conforming_strings=on -c jit=off "
    r"-c default_transaction_isolation=read\ committed"
)
# An advisory lock belongs to one database, so all sessions must use the same.
DATABASE = "postgres"
SYSTEM_CLIENTS = ("/usr/bin/", "/usr/lib/postgresql/", "/usr/share/postgresql-common/")


class Psql(CommandClient):
    def __init__(self, options: list[str]) -> None:
        command = ["psql", "--no-psqlrc", "--no-password", "--quiet", "--no-align", "--field-separator=\t", "--pset=footer=off"]
        command += ["--set=ON_ERROR_STOP=1", "--set=VERBOSITY=terse", f"--dbname={DATABASE}", *options]
        super().__init__(command, {**os.environ, "PGAPPNAME": "quorate", "PGOPTIONS": SESSION_OPTIONS, "LC_ALL": "C"})

    def script(self, batch: list[str]) -> str:
        end = f"\\echo {END_OF_ANSWER}\n\\echo 1\n"
        return end + "".join(f"{item};\n{end}" for item in batch)


def connect(address: Address | None) -> Client:
    # Debian's psql knows where the local server is.
    if not address:
        return Psql([])

    user = remote_user()
    # Another psql may have a library or options of its own. A minimal Python lacks ctypes.
    if has_system_psql():
        with suppress(ImportError):
            from . import libpq

            if library := libpq.load():
                target = {"host": address.host, "port": str(address.port), "user": user, "dbname": DATABASE}
                return libpq.Pipeline(library, {**target, "application_name": "quorate", "options": SESSION_OPTIONS})
    return Psql([f"--host={address.host}", f"--port={address.port}", f"--username={user}"])


def connect_to_database(name: str) -> Client:
    """On this machine."""
    return Psql([f"--dbname=dbname={quote_option(name)}"])


def quote_option(value: str) -> str:
    """For a connection string."""
    return "'" + value.replace("\\", "\\\\").replace("'", "\\'") + "'"


def remote_user() -> str:
    return os.environ.get("PGUSER", "quorate")


def has_system_psql() -> bool:
    found = (os.path.realpath(f"{directory}/psql") for directory in os.get_exec_path())
    return next(filter(os.path.exists, found), "").startswith(SYSTEM_CLIENTS)
