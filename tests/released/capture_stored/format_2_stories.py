"""What only a store of format 2 or later can hold.

Each era leaves its own service in the middle of each story. So the snapshot has every situation, and the log after it has too.
"""

from typing import Any

from cluster import Cluster
from service import HOSTS, Service
from world import WORLD

STEPS = """
[[gate]]
action = "work"
max_lag = "1m"
interval = "10s"

[[step]]
name = "scale-up"
phase = "prepare"
action = "work"

[[step]]
name = "fence"
phase = "fence"
action = "work"
outage = "try"

[[step]]
phase = "fence"
wait = "lease"
unless = "fence"

[[step]]
name = "promote"
phase = "promote"
action = "work"
timeout = "2h"

[[step]]
name = "purge"
phase = "after"
action = "work"
optional = true
"""


class TwoServers(Service):
    """Each region has two addresses, and needs one of them."""

    def values(self, kind: str, region: str) -> list[str]:
        return [f"192.0.2.{self.hosts[region] + server}" for server in (0, 1)]

    def probes(self, region: str) -> str:
        return ", ".join(
            f'{{ http = "http://{WORLD}/{self.name}/{address}", address = "{address}", interval = "4s", timeout = "3900ms" }}'
            for address in self.values("A", region)
        )


def all_active(cluster: Cluster, era: str) -> None:
    """Three regions are active, and one leaves. It stays down, so its incident stays open."""
    service = Service(cluster, f"everywhere-{era}", tuple(HOSTS), 'active = "all"\nmin_active = 2')
    service.create()
    service.wait("has three regions", lambda seen: len(seen["active_regions"]) == 3 and seen["phase"] == "serving")
    service.kill("north")
    service.wait("has two regions", lambda seen: len(seen["active_regions"]) == 2 and seen["phase"] == "serving")


def dead_server(cluster: Cluster, era: str) -> None:
    """The record leaves out one address of the active region."""
    service = TwoServers(cluster, f"servers-{era}")
    service.region_keys = "min_up = 1\n"
    service.create()
    cluster.world.dead_paths.add(f"/{service.name}/192.0.2.11")
    service.wait("drops it", lambda seen: seen["regions"][0]["dropped_addresses"] and seen["phase"] == "serving")


def drain(cluster: Cluster, era: str) -> None:
    """A drain moves every service of its region, so this region has a name of its own. The late drain has an end."""
    service = Service(cluster, f"drained-{era}")
    service.hosts = {f"south-{era}": 40, "east": HOSTS["east"]}
    service.create()
    end = ["--for", "4h"] if era == "late" else []
    cluster.ctl(f"region drain south-{era} --reason", "new routers", *end)
    service.await_serving("east")


def start_switch_with_steps(cluster: Cluster, name: str) -> Service:
    """Returns when the switch waits for approval. A person starts it, because a freeze withdraws an automatic one."""
    service = Service(cluster, name, policy='promotion = "always-ask"')
    service.guards = STEPS
    service.create()
    cluster.insist(f"switch start {name} --to east --reason", "planned move to east")
    service.wait("waits for approval", lambda seen: seen["step_progress"]["held_by"] == "approval")
    return service


def waiting_approval(cluster: Cluster, era: str) -> None:
    """The prepare phase is over, and nobody approves."""
    start_switch_with_steps(cluster, f"asking-{era}")


def running_step(cluster: Cluster, era: str) -> None:
    """The old region is fenced, and the promotion does not end."""

    def is_promoting(seen: dict[str, Any]) -> bool:
        steps = seen["step_progress"]["switch"]["steps"]
        return any(step["name"] == "promote" and step["status"] == "running" for step in steps)

    service = start_switch_with_steps(cluster, f"promoting-{era}")
    cluster.world.endless_steps.add((service.name, "promote"))
    cluster.ctl("switch approve", service.name)
    service.wait("is promoting", is_promoting)


def finished_steps(cluster: Cluster, era: str) -> None:
    """A switch goes through all its steps, so the evidence has them."""
    service = start_switch_with_steps(cluster, f"moved-{era}")
    cluster.ctl("switch approve --wait", service.name)


STORIES = [all_active, dead_server, drain, waiting_approval, running_step, finished_steps]
