"""One connection to a server."""

from __future__ import annotations

import re
import time
from collections.abc import Callable

from .client import Client, ClientError, Row
from .outcome import Denied, Down, Failed, NotYet, Silent, Unreachable

FIRST_PAUSE = 0.01
LONGEST_PAUSE = 0.2
LOCAL_TIMEOUT = 30
# A statement of ours begins an error with this if a later attempt may succeed.
NOT_YET = "not yet: "


class Session:
    # Patterns for the errors that mean `Down` and `Denied`.
    down_errors: str
    denied_errors: str

    def __init__(self, name: str, client: Client, deadline: float) -> None:
        self.name = name
        self.deadline = deadline
        self._client = client

    def close(self) -> None:
        self._client.close()

    def await_connection(self) -> None:
        if not self._client.has_connected:
            self.batch()

    def answers(self) -> bool:
        try:
            self.run("SELECT 1")
        except (Failed, NotYet):
            return False
        return True

    def send(self, *batch: str) -> None:
        """Begins one round trip. Each item has statements, of which at most one returns rows."""
        self._client.send(list(batch))

    def receive(self) -> list[list[Row]]:
        try:
            return self._client.receive(self.deadline)
        except TimeoutError:
            raise Silent(f"{self.name} did not answer in time") from None
        except ClientError as error:
            raise self._failure(" ".join(str(error).split())) from None

    def batch(self, *batch: str) -> list[list[Row]]:
        self.send(*batch)
        return self.receive()

    def rows(self, sql: str) -> list[Row]:
        return self.batch(sql)[0]

    def run(self, sql: str) -> None:
        self.rows(sql)

    def column(self, sql: str) -> list[str]:
        return [next(iter(row.values())) for row in self.rows(sql)]

    def value(self, sql: str) -> str:
        """Empty if there is no row."""
        return next(iter(self.column(sql)), "")

    def patience(self) -> float:
        """The seconds for which a statement may wait in the server, and still say in time what it has waited for."""
        return max(0.01, 0.8 * (self.deadline - time.monotonic()))

    def _failure(self, reason: str) -> Failed | NotYet:
        if NOT_YET in reason:
            return NotYet(f"{self.name}: {reason.partition(NOT_YET)[2]}")
        message = f"{self.name}: {reason}"
        # A name with several addresses has an error for each. One denial shows that the server lives.
        if not self._client.has_connected and re.search(self.denied_errors, reason):
            return Denied(message)
        if re.search(self.down_errors, reason):
            return Down(message)
        return Failed(message) if self._client.has_connected else Unreachable(message)


def wait_until(condition: Callable[[], bool], deadline: float) -> bool:
    """Whether the condition came true in time. It is asked at least once."""
    pause = FIRST_PAUSE
    while not condition():
        if time.monotonic() + pause >= deadline:
            return False
        time.sleep(pause)
        pause = min(2 * pause, LONGEST_PAUSE)
    return True
