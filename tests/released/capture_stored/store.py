"""Keeps the store of node 1, with what the release shows of it."""

import functools
import gzip
import json
import tarfile

from cluster import NODES
from waiting import say


def describe(cluster, evidence_file, *flags):
    """What node 1 says of its state. Of the evidence, that is the summary with all hashes."""
    ask = functools.partial(ask_node_1, cluster, flags)
    services = ask("service list")
    names = [service["name"] for service in services["services"]]
    description = {
        "verdicts": ask("verdict list"),
        "services": services,
        "audit": ask("history audit", "--limit", 1000),
        "members": ask("member list"),
        "switches": {name: ask("switch list", name, "--limit", 1000) for name in names},
        "sources": {name: ask("service show", name) for name in names},
        "evidence": ask("history evidence", "--out", evidence_file),
    }
    if cluster.has_format_2:
        description["regions"] = ask("region list")
        incidents = ask("history incidents", "--limit", 200)["incidents"]
        description["incidents"] = [ask("history incidents", incident["id"]) for incident in incidents]
    if cluster.has_version_1:
        description["servers"] = ask("server list")
    # Only a quorum lists watchdogs, and a node alone gets a flag for stale reads.
    if cluster.has_version_1 and not flags:
        description["watchdogs"] = {name: ask("watchdog list", name) for name in names if name.startswith("guarded-")}
    return description


def ask_node_1(cluster, flags, command, *arguments):
    return cluster.ctl(command, *arguments, "--node", NODES[1], *flags)


def lasting_part(description):
    """The part of a description that does not depend on the moment or on a leader."""

    def without_read(answer):
        return {key: value for key, value in answer.items() if key != "read"}

    lasting = ("service", "epoch", "active_region", "phase", "frozen", "drift", "trouble", "stalled")
    return {
        "verdicts": [[verdict.get(key) for key in lasting] for verdict in description["verdicts"]["verdicts"]],
        "evidence": description["evidence"]["services"],
        "services": without_read(description["services"]),
        "audit": without_read(description["audit"]),
        "switches": {name: without_read(answer) for name, answer in description["switches"].items()},
    }


def pack(data, archive):
    def anonymise(entry):
        entry.uid = entry.gid = entry.mtime = 0
        entry.uname = entry.gname = ""
        return entry

    with gzip.GzipFile(archive, "wb", mtime=0) as zipped, tarfile.open(fileobj=zipped, mode="w") as tar:
        for path in sorted(data.iterdir()):
            if path.name not in ("lock", "history"):
                tar.add(path, path.name, filter=anonymise)


def keep_store(cluster, output, suffix):
    """Stops the cluster, and keeps node 1's store with what it must contain."""
    expected = describe(cluster, f"evidence{suffix}.json")
    # A node notes only a little later what is committed.
    cluster.await_index(cluster.members()["applied_index"] + 10)
    cluster.stop_all()
    archive = output / f"store{suffix}.tar.gz"
    pack(cluster.home / "data-1", archive)
    write_json(output / f"expected{suffix}.json", expected)

    # Alone, the node can have its state only from the archive.
    unpacked = cluster.home / f"unpacked{suffix}"
    unpacked.mkdir(mode=0o700)
    with tarfile.open(archive) as tar:
        tar.extractall(unpacked, filter="tar")
    cluster.start(1, "1s", unpacked.name)
    cluster.await_index(expected["members"]["applied_index"])
    found = lasting_part(describe(cluster, f"evidence{suffix}-again.json", "--consistency", "stale"))
    cluster.stop(1)
    for key, wanted in lasting_part(expected).items():
        if found[key] != wanted:
            raise RuntimeError(f"{archive.name} has other {key}: {found[key]}, expected {wanted}")
    say(f"{archive.name} opens again")


def write_json(path, value):
    path.write_text(json.dumps(value, indent=1, ensure_ascii=False) + "\n")
