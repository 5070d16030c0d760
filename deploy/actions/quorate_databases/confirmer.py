"""A synchronous standby of PostgreSQL that stores nothing, and confirms commits only during the lease.

The server acknowledges no commit without it. So writes stop by themselves when this process is killed, hangs, or sees the lease
end. pg_receivewal would write all WAL to the disk a second time, and after a pause it would confirm without a look at the clock.
"""

from __future__ import annotations

import select
import socket
import struct
import time
from typing import NoReturn

from .lease import Lease
from .outcome import Failed

PROTOCOL_VERSION = 3 << 16
# Seconds from 1970 to 2000, where PostgreSQL's time begins.
POSTGRESQL_TIME_ZERO = 946_684_800
ANSWER_TIMEOUT = 30
IDLE_INTERVAL = 0.5

HEADER = struct.Struct("!cI")
# Its kind, where its WAL begins, where the server's WAL ends, and the time.
WAL_HEADER = struct.Struct("!cQQq")
# Its kind, the positions written, flushed and applied, the time, and whether the server should answer.
STATUS_UPDATE = struct.Struct("!cQQQq?")


class Confirmer:
    def __init__(self, socket_path: str, user: str, standby_name: str, start: str) -> None:
        high, low = start.split("/")
        self._position = int(high, 16) << 32 | int(low, 16)
        self._received = bytearray()
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(ANSWER_TIMEOUT)
        self._socket.connect(socket_path)

        parameters = f"user\0{user}\0replication\0true\0application_name\0{standby_name}\0\0"
        self._send(b"", struct.pack("!I", PROTOCOL_VERSION) + parameters.encode())
        if any(self._await(b"R")):
            raise Failed(f"the server asks for a password. Add `local replication {user} peer` to pg_hba.conf")
        self._await(b"Z")
        self._send(b"Q", f"START_REPLICATION PHYSICAL {start}\0".encode())
        self._await(b"W")

    def close(self) -> None:
        self._socket.close()

    def confirm_during(self, lease: Lease) -> NoReturn:
        while True:
            while message := self._take():
                kind, body = message
                if kind == b"d" and body.startswith(b"w"):
                    self._position = WAL_HEADER.unpack_from(body)[1] + len(body) - WAL_HEADER.size

            # The clock is read after the position, so all that is confirmed was committed during the lease.
            left = lease.require()
            now = int((time.time() - POSTGRESQL_TIME_ZERO) * 1e6)
            self._send(b"d", STATUS_UPDATE.pack(b"r", self._position, self._position, self._position, now, False))

            ready, _, _ = select.select([self._socket], [], [], min(left, IDLE_INTERVAL))
            if ready:
                self._receive()

    def _send(self, kind: bytes, body: bytes) -> None:
        self._socket.sendall(kind + struct.pack("!I", 4 + len(body)) + body)

    def _receive(self) -> None:
        more = self._socket.recv(65536)
        if not more:
            raise Failed("the server closed the watchdog's connection")
        self._received += more

    def _take(self) -> tuple[bytes, bytearray] | None:
        """The next message, if all of it has arrived."""
        if len(self._received) < HEADER.size:
            return None
        kind, length = HEADER.unpack_from(self._received)
        end = len(kind) + length
        if len(self._received) < end:
            return None
        body = self._received[HEADER.size : end]
        del self._received[:end]

        if kind == b"E":
            fields = {field[:1]: field[1:] for field in body.decode(errors="replace").split("\0")}
            raise Failed(f"the server ended the watchdog's connection: {fields.get('M')}")
        return kind, body

    def _await(self, wanted: bytes) -> bytearray:
        while True:
            message = self._take()
            if message is None:
                self._receive()
            elif message[0] == wanted:
                return message[1]
