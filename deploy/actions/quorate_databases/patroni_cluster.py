"""The members of one region's Patroni cluster, and its leader."""

from __future__ import annotations

import queue
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import TypeVar

from .call import Address, Server
from .epochs import Mark
from .outcome import Failed, NotYet, Unreachable
from .patroni_api import Api, Json
from .patroni_config import NO_CHANGE, Config
from .postgresql import PostgreSQL

Reply = TypeVar("Reply")

# In an outage, each second of waiting for a dead cluster keeps users waiting too.
SEARCH_TIMEOUT = 3
# How long to wait for a member that a switch can do without.
BYSTANDER_TIMEOUT = 1.5


def ask_each(members: list[Address], ask: Callable[[Address], Reply]) -> Iterator[tuple[Address, Reply | Failed | NotYet]]:
    """Asks all at once, and yields the replies as they come, so that a silent member delays no other."""
    replies: queue.Queue[tuple[Address, Reply | Failed | NotYet]] = queue.Queue()

    def collect(member: Address) -> None:
        try:
            replies.put((member, ask(member)))
        except (Failed, NotYet) as error:
            replies.put((member, error))

    for member in members:
        threading.Thread(target=collect, args=[member], daemon=True).start()
    for _ in members:
        yield replies.get()


def connect(region: str, member: Address, deadline: float) -> closing[PostgreSQL]:
    return closing(PostgreSQL(f"{region} ({member.host})", member, deadline))


class Leader:
    """The member that has the leader's lock: the primary, or the leader of a standby cluster."""

    def __init__(self, api: Api, cluster: Server, deadline: float) -> None:
        self.api = api
        self.cluster = cluster
        self.region = cluster.region
        self.deadline = deadline
        self.address, self.status = self._find()

    def _find(self) -> tuple[Address, Json]:
        deadline = min(self.deadline, time.monotonic() + SEARCH_TIMEOUT)
        errors = []
        for member, reply in ask_each(self.cluster.addresses, lambda member: self.api.get(member.host, "/leader", deadline)):
            if isinstance(reply, dict):
                return member, reply
            errors.append(str(reply))
        raise Unreachable(f"{self.region} has no leader that answers: {'; '.join(sorted(errors))}")

    def runs_as(self, role: str) -> bool:
        return self.status.get("role") == role and self.status.get("state") == "running"

    def database(self) -> closing[PostgreSQL]:
        return connect(self.region, self.address, self.deadline)

    def members(self) -> list[Json]:
        """Those whose Patroni has been in touch with the store within `ttl`."""
        return list(self.api.get(self.address.host, "/cluster", self.deadline).get("members", []))

    def cached_config(self) -> Config:
        return Config(self.api.get(self.address.host, "/config", self.deadline))

    def config(self) -> Config:
        return self.change(NO_CHANGE)

    def change(self, change: Json) -> Config:
        return Config(self.api.patch_config(self.address.host, change, self.deadline))

    def change_at(self, mark: Mark, change: Json) -> None:
        """For a caller that has compared the mark. Another switch can still come between that and this."""
        found = self.change(change).mark
        if found > mark:
            raise Failed(f"{self.region} reached {found} while epoch {mark.epoch} changed it. Correct its standby_cluster")
