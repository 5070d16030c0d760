"""What only a cluster of version 1 or later can hold. Each era leaves its own service in each situation."""

import contextlib
import subprocess
from collections.abc import Iterator
from typing import Any

from cluster import Cluster
from format_2_stories import STEPS, TwoServers
from service import Service
from waiting import until
from world import WORLD, WORLD_ADDRESS

WATCHED = """
name = "{name}"
mode = "answer"

[dns]
zone = "example.test"
names = ["{name}.example.test"]
values = {{ west = ["192.0.2.10"], east = ["192.0.2.20"] }}
nameservers = ["{nameserver}"]
max_delay = "5s"

[[region]]
name = "west"
probe.http = "http://{world}/{name}/west"

[[region]]
name = "east"
probe.http = "http://{world}/{name}/east"
"""


def drained_server(cluster: Cluster, era: str) -> None:
    """A drain takes an address from every service, so this one has addresses of its own. The late drain has an end."""
    service = TwoServers(cluster, f"spared-{era}", policy='overload = "spread"')
    service.hosts["west"] = 50 if era == "early" else 60
    service.region_keys = "min_up = 1\n"
    service.create()
    end = ["--for", "4h"] if era == "late" else []
    cluster.ctl("server drain", service.value("A", "west"), "--reason", "new disks", *end)


def declared_outage(cluster: Cluster, era: str) -> None:
    """A person says that the database is dead, although its probe passes."""
    service = Service(cluster, f"declared-{era}", policy='database_probe = "work"')
    service.guards = STEPS
    service.create()
    cluster.insist(f"switch start {service.name} --to east --outage --wait --reason", "the disk has failed")


def watched_name(cluster: Cluster, era: str) -> None:
    """The nodes watch a name whose nameserver does not answer."""
    service = Service(cluster, f"watched-{era}")
    text = WATCHED.format(name=service.name, world=WORLD, nameserver=f"{WORLD_ADDRESS[0]}:5300")
    (cluster.home / f"{service.name}.toml").write_text(text)
    cluster.ctl("service apply --yes", f"{service.name}.toml")
    service.wait("has no answer", lambda seen: any(finding["kind"] == "wrong-answer" for finding in seen["findings"]))


@contextlib.contextmanager
def running(cluster: Cluster, command: str) -> Iterator[None]:
    words = [cluster.programs / "quoratectl", *command.split()]
    with subprocess.Popen(words, cwd=cluster.home, env=cluster.environment, stdin=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.terminate()


def paused_fence(cluster: Cluster, era: str) -> None:
    """The primary has the port fence, and the standby the commit fence. Both watchdogs stop during a pause."""
    name = f"guarded-{era}"
    service = Service(cluster, name, policy='lease = "10s"')
    service.guards = STEPS
    service.create()

    def watchdogs() -> list[dict[str, Any]]:
        return cluster.look("watchdog list", name).get("watchdogs", [])

    def have_reported() -> bool:
        listed = watchdogs()
        return len(listed) == 2 and any(watchdog["committed_ms_ago"] is not None for watchdog in listed)

    with (
        running(cluster, f"watchdog run {name} west --port 5432 --exempt 127.77.31.0/24 --vouch 127.77.31.20:7703 --state-dir fences"),
        running(cluster, f"lease run {name} east --watchdog --on-loss /bin/true -- /bin/sleep 600"),
    ):
        until(f"the watchdogs of {name} have reported", have_reported)
        cluster.insist("watchdog pause", name, "--reason", "new network")
    until(f"the watchdogs of {name} are silent", lambda: [of["is_running"] for of in watchdogs()] == [False, False])


STORIES = [drained_server, declared_outage, watched_name, paused_fence]
