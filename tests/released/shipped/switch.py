"""One switch of a database, with every command, argument and variable that the release documents.

This file plays the nodes and the watchdog's unit. Never change a title: the fixtures name it.
"""

import json
import os
import random
import shlex
import socket
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from servers import PATIENCE_SECONDS, MariaDb, PostgreSql, Server, until


class Switch:
    fence = ""

    def __init__(self, kind: type[Server], root: Path, copies: Path, cleanup: ExitStack) -> None:
        self.root = root
        self.cleanup = cleanup
        self.program = f"/usr/lib/quorate/actions/{kind.name}"
        self.unit = (copies / f"quorate-{kind.name}.service").read_text()
        self.facts: list[str] = []
        # On an address of its own, a server can have the default port.
        self.host = f"127.78.{random.randrange(256)}.{random.randrange(1, 255)}"
        self.west = kind(self.host, kind.default_port, copies, cleanup, self.fence)
        self.east = kind(self.host, kind.default_port + 1, copies, cleanup, self.fence)
        self.west.start_with(self.east)

    def run(self, command: list[str], environment: dict[str, str]) -> subprocess.CompletedProcess[str]:
        installed = [f"{self.root}{command[0]}", *command[1:]]
        done = subprocess.run(installed, env=environment, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
        print(done, file=sys.stderr)
        return done

    def note_command(self, title: str, server: Server, *arguments: str) -> None:
        self.facts.append(f"{title}: exit {self.run([self.program, *arguments], server.beside).returncode}")

    def call(self, action: str, west: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
        question = {"CALL": "run", "FROM": "west", "TO": "east", "EPOCH": "2", "PLANNED": "true", "TIMEOUT_MS": "60000"}
        environment = self.west.on_node | {f"QUORATE_{name}": value for name, value in question.items()} | variables
        return self.run([self.program, action, f"west={west or self.host}", f"east={self.host}:{self.east.port}"], environment)

    def note_call(self, title: str, action: str, west: str = "", **variables: str) -> None:
        done = self.call(action, west, **variables)
        self.facts.append(f"{action}, {title}: exit {done.returncode}")
        for key, value in json.loads(done.stdout or "{}").items():
            self.facts.append(f"{action}, {title}: {key} is {'a string' if isinstance(value, str) else value}")

    def note_state(self, title: str, server: Server) -> None:
        self.facts.append(f"{title}: {'writable' if server.is_writable() else 'read-only'} at {server.ask(server.mark_query)}")

    def unused_address(self, *, listens: bool) -> str:
        """It refuses connections, or never answers them."""
        holder = self.cleanup.enter_context(socket.socket())
        holder.bind((self.host, 0))
        if listens:
            holder.listen()
        return f"{self.host}:{holder.getsockname()[1]}"

    def hold_and_release(self, region: str, server: Server, epoch: int) -> None:
        (words,) = (shlex.split(line) for line in self.unit.splitlines() if line.startswith("ExecStart="))
        program, *arguments = words[words.index("--") + 1 :]
        lease = server.home / "lease"
        lease.write_text(str(int(1000 * (time.clock_gettime(time.CLOCK_BOOTTIME) + 600))))
        environment = server.beside | {"QUORATE_EPOCH": str(epoch), "QUORATE_LEASE_FILE": str(lease)}
        watchdog = subprocess.Popen([f"{self.root}{program}", *arguments], env=environment, stdout=sys.stderr)
        self.cleanup.callback(watchdog.kill)
        until("`hold` has an effect", lambda: watchdog.poll() is not None or server.is_writable())
        self.note_state(f"{region} during the unit's command", server)
        watchdog.terminate()
        watchdog.wait()

        done = self.run(shlex.split(words[words.index("--on-loss") + 1]), server.beside)
        self.note_state(f"{region} after the unit's --on-loss, with exit {done.returncode}", server)

    def check(self) -> None:
        until("the standby is connected", lambda: self.call("lag", QUORATE_CALL="check").returncode != os.EX_TEMPFAIL)
        for action in ("lag", "fence", "catch-up", "promote"):
            self.note_call("a check", action, QUORATE_CALL="check")
        self.note_call("a wrong password", "fence", QUORATE_CALL="check", **{self.west.password_variable: "wrong"})
        if isinstance(self.west, PostgreSql):
            self.note_call("an unknown PGUSER", "fence", QUORATE_CALL="check", PGUSER="nobody")
            self.note_call("PGSSLMODE requires TLS in vain", "fence", QUORATE_CALL="check", PGSSLMODE="require")

        closed = self.unused_address(listens=False)
        self.note_call("further addresses for replicas", "lag", f"{closed},[::1]:1,{self.host}", QUORATE_CALL="check")
        self.note_call("planned, the server is down", "fence", closed)
        self.note_call("an outage, the server is down", "fence", closed, QUORATE_PLANNED="false")
        began = time.monotonic()
        self.note_call("the server is silent", "fence", self.unused_address(listens=True), QUORATE_TIMEOUT_MS="200")
        # The default is a minute.
        self.facts.append(f"QUORATE_TIMEOUT_MS shortens the wait: {time.monotonic() - began < 45}")

    def play(self) -> None:
        for word in ("--help", "-h", "unknown"):
            self.note_command(word, self.west, word)
        if isinstance(self.west, MariaDb):
            self.note_command("rejoin HOST, without a copy", self.east, "rejoin", self.host)
            self.note_command("rejoin HOST --discard", self.east, "rejoin", self.host, "--discard")
            self.note_command("rejoin --discard HOST", self.east, "rejoin", "--discard", self.host)
        self.check()
        self.hold_and_release("west", self.west, 1)

        for action in ("fence", "catch-up", "promote"):
            self.note_call("a run", action)
        self.note_state("west after the switch", self.west)
        self.note_call("an older epoch", "fence", QUORATE_EPOCH="1")
        self.hold_and_release("east", self.east, 2)
        if isinstance(self.west, MariaDb):
            self.note_command("rejoin HOST:PORT", self.west, "rejoin", f"{self.host}:{self.east.port}")


class PortFenceSwitch(Switch):
    """This also plays the watchdog, which gives orders to the agent."""

    fence = "-port-fence"

    def note_order(self, title: str, server: Server, order: str, expected: str) -> None:
        """A watchdog repeats its order, so an agent may fail at first."""
        environment = server.beside | {"QUORATE_SERVICE": "app", "QUORATE_REGION": "west", "QUORATE_PORTS": str(server.port)}

        def answers() -> bool:
            command = [f"{self.root}{self.program}", "agent"]
            answer = subprocess.run(command, env=environment, input=f"{order}\n", stdout=subprocess.PIPE, text=True, check=False)
            print(answer, file=sys.stderr)
            return answer.stdout.strip() == expected

        until(f"{title} answers `{order}` with {expected}", answers)
        self.facts.append(f"{title} answers `{order}` with {expected}")

    def play(self) -> None:
        if isinstance(self.west, MariaDb):
            self.note_command("rejoin HOST --discard", self.east, "rejoin", self.host, "--discard")
        self.note_order("the primary", self.west, "look 1", "primary")
        self.note_order("the primary", self.west, "write 1", "committed")
        self.note_order("the replica", self.east, "stop 1", "replica")
        until("the standby is connected", lambda: self.call("lag", QUORATE_CALL="check").returncode == 0)
        self.note_call("a server that answers", "alive", QUORATE_CALL="check", QUORATE_TO="west")
        self.note_call("a dead server", "alive", self.unused_address(listens=False), QUORATE_CALL="check", QUORATE_TO="west")

        for action in ("fence", "catch-up", "promote"):
            self.note_call("a run", action)
        self.note_order("the old primary", self.west, "stop 2", "primary")
        self.note_order("the new primary", self.east, "write 2", "committed")
        self.facts.append(f"east is writable after the switch: {self.east.is_writable()}")
        self.note_command("unfence", self.west, "unfence")
        until("the old primary takes writes", self.west.is_writable)


def facts(kind: type[Server], root: Path, copies: Path) -> list[str]:
    """One switch under each fence that the release has settings for."""
    found = []
    for way in (Switch, PortFenceSwitch):
        if (copies / f"postgresql{way.fence}.conf").exists():
            with ExitStack() as cleanup:
                switch = way(kind, root, copies, cleanup)
                switch.play()
            found += [f"{kind.name}{way.fence} {fact}" for fact in switch.facts]
    return found
