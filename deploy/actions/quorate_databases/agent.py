"""The watchdog's child: it reads one order a line, and answers each with one line. watchdog.md has the protocol."""

import sys
import time
from abc import ABC, abstractmethod
from enum import Enum

from .call import variable
from .outcome import Failed, NotYet

# The watchdog wants an answer within three seconds.
ORDER_TIMEOUT = 2.8


class Answer(Enum):
    COMMITTED = "committed"
    PASSIVE = "passive"
    REPLICA = "replica"
    PRIMARY = "primary"


class Agent(ABC):
    """Orders raise `Failed` or `NotYet` to answer `failed`. Repeating one must change and log nothing."""

    @abstractmethod
    def connect(self, deadline: float) -> None:
        """Comes before each order, which should end by this monotonic time. Keeps a connection that exists."""

    @abstractmethod
    def disconnect(self) -> None:
        """Comes after a failure and at the end. It changes nothing in the server, and releases all locks."""

    @abstractmethod
    def port(self) -> int:
        """The server's TCP port. Comes after each order that has succeeded."""

    @abstractmethod
    def write(self, epoch: int) -> Answer:
        """Undoes `stop` unless the mark forbids it, and makes a test commit."""

    @abstractmethod
    def stop(self, epoch: int) -> Answer:
        """Stops all writes of a primary, and raises the mark of a replica."""

    @abstractmethod
    def look(self, epoch: int) -> Answer:
        """Changes nothing."""


def serve(agent: Agent) -> None:
    """Returns at the end of the input."""
    fenced_ports = [port.strip() for port in variable("QUORATE_PORTS").split(",")]
    try:
        for line in sys.stdin:
            print(answer_order(agent, line, fenced_ports), flush=True)
    finally:
        agent.disconnect()


def answer_order(agent: Agent, line: str, fenced_ports: list[str]) -> str:
    verb, _, epoch = line.strip().partition(" ")
    order = {"write": agent.write, "stop": agent.stop, "look": agent.look}.get(verb)
    if not order or not epoch.isdecimal():
        return "failed an order must be write, stop or look, with an epoch"

    try:
        agent.connect(time.monotonic() + ORDER_TIMEOUT)
        answer = order(int(epoch))
        port = agent.port()
    except (Failed, NotYet, OSError) as error:
        agent.disconnect()
        return " ".join(["failed", *str(error).split()])

    if str(port) not in fenced_ports:
        return f"failed the server listens on port {port}, which the watchdog does not fence. Add --port {port}"
    return answer.value
