#!/usr/bin/env python3
"""An example of a program for `type = "exec"` with `rollouts = true`: divides the traffic of a HAProxy backend between its servers.

usage: haproxy-example.py HOST:PORT, HAProxy's runtime API, with one question of Quorate on standard input

The record's name is the backend, and each region is one of its servers. The marker (`fence`) is an entry of the map in MAP. HAProxy forgets
weights and marker when it restarts; Quorate then writes them again.
"""

import json
import socket
import sys
from urllib.parse import quote, unquote

MAP = "/etc/haproxy/quorate.map"
# The bits of `srv_admin_state` that keep new traffic from a server. 0x04 only tells that the configuration had disabled it.
IN_MAINTENANCE_OR_DRAINED = ~0x04


def ask(command):
    """Sends one line of commands, which HAProxy carries out one after the other, and returns what it says."""
    host, port = sys.argv[1].rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=5) as api:
        api.sendall(command.encode() + b"\n")
        return api.makefile().read().strip()


def fail(code, message):
    print(message, file=sys.stderr)
    sys.exit(code)


def read_fence(backend: str) -> "str | None":
    said = ask(f"show map {MAP}")
    entries = [line.split() for line in said.splitlines()]
    # An entry begins with its address. Anything else is an error, and no empty map.
    if not all(entry[0].startswith("0x") for entry in entries):
        fail(78, f"HAProxy cannot show the map {MAP}: {said}")
    return next((unquote(entry[2]) for entry in entries if len(entry) == 3 and entry[1] == backend), None)


def read(backend):
    # The nodes check this provider only by reading, and a lower level can read but not write.
    if (level := ask("show cli level")) != "admin":
        fail(78 if level else 1, f"the socket needs `level admin`. HAProxy said: {level or 'nothing'}")
    lines = ask(f"show servers state {backend}").splitlines()
    if len(lines) < 2 or not lines[1].startswith("#"):
        fail(78, f"HAProxy has no backend {backend}: {' '.join(lines)}")
    names = lines[1].lstrip("# ").split()
    servers = [dict(zip(names, line.split())) for line in lines[2:] if line]
    weights = {server["srv_name"]: int(server["srv_uweight"]) for server in servers}
    values = [name if weight == 100 else f"{weight}% {name}" for name, weight in weights.items() if weight > 0]
    disabled = {server["srv_name"] for server in servers if int(server["srv_admin_state"]) & IN_MAINTENANCE_OR_DRAINED}
    return weights, disabled, {"values": values, "fence": read_fence(backend)}


def write(backend, question):
    weights, disabled, current = read(backend)
    expected = question["expected"]
    if sorted(current["values"]) != sorted(expected["values"]) or current["fence"] != expected["fence"]:
        fail(65, "the backend is not as expected")
    wanted = dict.fromkeys(weights, 0)
    for value in question["values"]:
        percent, _, name = value.rpartition("% ")
        if name not in wanted:
            fail(78, f"backend {backend} has no server {name}: it has {', '.join(weights)}")
        wanted[name] = int(percent or 100)
        if name in disabled and wanted[name] > weights[name]:
            fail(78, f"{backend}/{name} is in maintenance or drained. Tell HAProxy: set server {backend}/{name} state ready")
    # Servers that get more come first, so that one always has traffic.
    order = sorted(wanted, key=lambda name: weights[name] - wanted[name])
    said = ask("; ".join(f"set server {backend}/{name} weight {wanted[name]}" for name in order))
    if said:
        fail(1, f"HAProxy said: {said}")
    said = ask(f"del map {MAP} {backend}; add map {MAP} {backend} {quote(question['fence'], safe='')}")
    # HAProxy confirms a command by silence, and a connection that breaks is silent too.
    weights, _, current = read(backend)
    if weights != wanted or current["fence"] != question["fence"]:
        fail(1, f"after the write, {backend} has {current}. HAProxy said: {said or 'nothing'}")
    return {"receipt": f"weights of {backend}: {wanted}"}


if __name__ == "__main__":
    asked = json.load(sys.stdin)
    if asked["call"] not in ("read", "write"):
        fail(78, f"the call {asked['call']} is unknown")
    name = asked["record"]["name"].removesuffix("." + asked["record"]["zone"])
    json.dump(write(name, asked) if asked["call"] == "write" else read(name)[2], sys.stdout)
