"""PostgreSQL's processes on this machine. They can be seen and ended when the server admits no session."""

from __future__ import annotations

import errno
import os
import re
import signal
import socket
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from .agent import SHUTTING_DOWN

SOCKET_DIRECTORIES = ("/run/postgresql", "/tmp")
# In the title of a process. A replica's connection writes nothing, and neither do the nodes.
WRITER_TITLE = re.compile(r"postgres: .*( \[local\]|\([0-9]+\)|logical replication .*worker|pg_cron (?!launcher))")
HARMLESS_TITLE = re.compile(r": (walsender|quorate postgres) ")


class Postmaster(NamedTuple):
    """It may be dead. A session that is busy outlives it, and goes on committing."""

    pid: int
    data: Path
    address: str

    @classmethod
    def find(cls) -> Postmaster | None:
        """By the lock file beside its socket."""
        host = os.environ.get("PGHOST", "")
        ports = (os.environ.get("PGPORT") or os.environ.get("QUORATE_PORTS") or "5432").split(",")
        for directory in [host] if host.startswith("/") else SOCKET_DIRECTORIES:
            for port in ports:
                with suppress(OSError, ValueError):
                    path = f"{directory}/.s.PGSQL.{port.strip()}"
                    pid, data, *_ = Path(f"{path}.lock").read_text().splitlines()
                    return cls(int(pid), Path(data), path)
        return None

    def is_visible(self) -> bool:
        """One in a container is not: its number means another process here."""
        return self._is_of_server(self.pid)

    def why_no_sessions(self) -> str | None:
        """Why it would begin no session, although those that exist may work."""
        if not self.is_visible():
            with socket.socket(socket.AF_UNIX) as probe:
                probe.setblocking(False)
                return "its postmaster is dead" if probe.connect_ex(self.address) == errno.ECONNREFUSED else None
        with suppress(OSError):
            if Path(f"/proc/{self.pid}/stat").read_bytes().rpartition(b")")[2].split()[0] in b"Tt":
                return "its postmaster is suspended"
            if "stopping" in (self.data / "postmaster.pid").read_text().split():
                return SHUTTING_DOWN
        return None

    def end_sessions(self, spared: int) -> None:
        """Of a primary. No commit is acknowledged after the signal has arrived."""
        if os.path.exists(self.data / "standby.signal"):
            return
        for pid in filter(self._is_of_server, map(int, filter(str.isdecimal, os.listdir("/proc")))):
            with suppress(OSError):
                title = Path(f"/proc/{pid}/cmdline").read_bytes().decode(errors="replace")
                if pid != spared and WRITER_TITLE.match(title) and not HARMLESS_TITLE.search(title):
                    os.kill(pid, signal.SIGTERM)

    def _is_of_server(self, pid: int) -> bool:
        try:
            return os.path.samefile(f"/proc/{pid}/cwd", self.data)
        except OSError:
            return False
