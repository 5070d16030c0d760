"""The three steps of a switch between Patroni clusters."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from .call import Address, Call
from .epochs import Mark, Stage
from .outcome import Done, Failed, NotYet, Unreachable
from .patroni_api import Api
from .patroni_checks import require_unpaused
from .patroni_cluster import (
    BYSTANDER_TIMEOUT,
    SEARCH_TIMEOUT,
    Leader,
    ask_each,
    connect,
)
from .patroni_config import NO_SOURCE
from .patroni_wal import Wal
from .session import wait_until

POLL_INTERVAL = 0.15
# The share of the call's timeout in which the standby can catch up.
REPLAY_PATIENCE = 0.6


def persist(attempt: Callable[[], object], deadline: float) -> None:
    """The node would repeat the call too, but its pauses grow while users wait."""
    while True:
        try:
            attempt()
            return
        except (NotYet, Unreachable) as error:
            if time.monotonic() + 2 * POLL_INTERVAL >= deadline:
                raise NotYet(error) from error
        time.sleep(POLL_INTERVAL)


def fence(api: Api, call: Call) -> Done:
    """Patroni shuts the primary down cleanly, and starts it as a replica. That also stops whatever writes from inside it."""
    fenced = Mark(call.epoch, Stage.FENCED)
    old = Leader(api, call.old, call.deadline)
    config = old.config()
    config.mark.refuse_older(fenced, old.region)
    require_unpaused(config, old.region)

    change = config.raising(fenced)
    if not config.is_standby:
        change["standby_cluster"] = NO_SOURCE
        change["quorate"]["last_primary"] = old.address.host
    old.change_at(fenced, change)

    persist(lambda: final_position(Leader(api, call.old, call.deadline), call), call.deadline)
    return Done(f"{old.region} is fenced: it is a standby cluster")


def final_position(old: Leader, call: Call) -> Wal:
    """Proves that the cluster has no primary, and returns the end of all that it wrote."""
    if not old.runs_as("standby_leader"):
        raise NotYet(f"Patroni is still demoting {old.region}")
    last_primary = old.cached_config().section("quorate").get("last_primary")

    # A dead replica must not hold a planned switch. In an outage a silent member may be a primary that is cut off.
    def is_needed(member: Address) -> bool:
        return not call.is_planned or member == old.address or member.host == last_primary

    def read(member: Address) -> Wal:
        timeout = SEARCH_TIMEOUT if is_needed(member) else BYSTANDER_TIMEOUT
        with connect(old.region, member, min(call.deadline, time.monotonic() + timeout)) as server:
            return Wal.read(server)

    positions = []
    for member, reply in ask_each(call.old.addresses, read):
        if isinstance(reply, Wal):
            if not reply.is_replica:
                raise NotYet(f"{member.host} in {old.region} is still a primary")
            positions.append(reply)
        elif is_needed(member):
            raise NotYet(reply)
    return max(positions, key=lambda wal: (wal.timeline, wal.end))


def catch_up(api: Api, call: Call) -> Done:
    fenced = Mark(call.epoch, Stage.FENCED)
    old = Leader(api, call.old, call.deadline)
    config = old.config()
    config.mark.refuse_older(fenced, old.region)
    new = Leader(api, call.new, call.deadline)
    # A switch that is repeated finds the roles changed already.
    if call.old == call.new or (config.is_standby and new.runs_as("primary")):
        return Done(f"{new.region} is already promoted")

    try:
        position = final_position(old, call)
    except NotYet as error:
        if call.is_planned and config.is_standby:
            raise
        with old.database() as server:
            position = Wal.read(server)
        await_replay(new, position, call)
        return Done(f"{new.region} has reached {position}, but the fence of {old.region} is not proven: {error}")
    await_replay(new, position, call)

    # The old cluster has nothing left that the new one lacks, so it may follow it.
    config = old.config()
    config.mark.refuse_older(fenced, old.region)
    source = {"host": ",".join(member.host for member in call.new.addresses), "port": new.address.port}
    old.change_at(fenced, {"standby_cluster": dict.fromkeys(NO_SOURCE) | source | config.section("quorate", "standby_cluster")})
    return Done(f"{new.region} has reached {position}, the end of {old.region}", lag_ms=0)


def await_replay(new: Leader, position: Wal, call: Call) -> None:
    with new.database() as server:
        wal = Wal.read(server)
        if wal.has_replayed(position):
            return
        is_stranded = not wal.is_streaming and not wal.has_stored(position)
        slot = new.config().section("standby_cluster").get("primary_slot_name") if is_stranded else None
        with without_slot(new, slot):
            if not wait_until(lambda: Wal.read(server).has_replayed(position), call.after(REPLAY_PATIENCE)):
                raise NotYet(f"{new.region} has not reached {position} of {call.old.region}")


@contextmanager
def without_slot(standby: Leader, slot: str | None) -> Iterator[None]:
    """With a slot, Patroni connects only to a writable server, and a fenced cluster has none.

    The name of a slot alone does not make a standby cluster, so these changes demote nothing if they come late.
    """
    if slot:
        standby.change({"standby_cluster": {"primary_slot_name": None}})
    try:
        yield
    finally:
        if slot:
            standby.change({"standby_cluster": {"primary_slot_name": slot}})


def promote(api: Api, call: Call) -> Done:
    writer = Mark(call.epoch, Stage.WRITER)
    new = Leader(api, call.new, call.deadline)
    config = new.config()
    config.mark.refuse_older(writer, new.region)
    if config.is_standby:
        if config.mark == writer:
            raise Failed(f"{new.region} refuses epoch {call.epoch}: it has become a standby cluster again since then")
        # A paused leader would give up its lock instead.
        require_unpaused(config, new.region)

    new.change_at(writer, config.raising(writer) | {"standby_cluster": None})

    def require_primary() -> None:
        if not Leader(api, call.new, call.deadline).runs_as("primary"):
            raise NotYet(f"Patroni is still promoting {new.region}. Its log says why")

    persist(require_primary, call.deadline)
    return Done(f"{new.region} is promoted" if config.is_standby else f"{new.region} is a primary cluster, and may write")
