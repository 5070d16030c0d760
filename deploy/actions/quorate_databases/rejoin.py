"""What `rejoin` has in common for all kinds of databases: its arguments, and the choice of the primary."""

from __future__ import annotations

import os
import time
from contextlib import closing
from typing import NamedTuple

from .call import Address
from .database import Database, State
from .epochs import Mark, Stage
from .outcome import Failed, NotYet

SEARCH_TIMEOUT = 5
NOWHERE = "nowhere"


class Request(NamedTuple):
    servers: list[Address]
    discard: bool
    # An absolute path, or NOWHERE.
    keep: str | None

    @classmethod
    def parse(cls, arguments: list[str], default_port: int) -> Request | None:
        """`None` for another command, or wrong usage."""
        if arguments[:1] != ["rejoin"]:
            return None
        words = [word for word in arguments[1:] if word != "--discard"]
        keep = None
        if "--keep" in words[:-1]:
            keep = words.pop(words.index("--keep") + 1)
            words.remove("--keep")
        if not words or any(word.startswith("-") for word in words):
            return None
        if keep and keep != NOWHERE:
            keep = os.path.abspath(keep)
        return cls([Address.parse(word, default_port) for word in words], "--discard" in arguments, keep)


def find_primary(kind: type[Database], servers: list[Address]) -> Address:
    """The one that was promoted last. `check_direction` judges it."""
    if len(servers) == 1:
        return servers[0]
    marks: dict[Address, Mark] = {}
    reasons = []
    for address in servers:
        try:
            with closing(kind(str(address), address, time.monotonic() + SEARCH_TIMEOUT)) as server:
                state = server.state()
            if state.is_replica() or state.is_read_only():
                raise Failed(f"{address} takes no writes")
            marks[address] = state.mark()
        except (Failed, NotYet) as error:
            reasons.append(str(error))
    if not marks:
        raise Failed("none of the servers is the primary: " + "; ".join(reasons))
    return max(marks, key=marks.__getitem__)


def check_direction(server: State, primary: State) -> None:
    """Typed on the wrong machine, `rejoin` would destroy the newer data."""
    if not server.is_read_only():
        raise Failed("the server is writable. Run this beside the one that is to become the replica, while its watchdog runs")
    mark = primary.mark()
    if primary.is_replica() or mark.stage != Stage.WRITER or mark < server.mark():
        raise Failed(f"{primary.name} is not the newest primary: it is at {mark}, and this server at {server.mark()}")


def mark_of_replica(server: State, primary: State) -> Mark:
    return max(server.mark(), Mark(primary.mark().epoch, Stage.FENCED))
