"""The lease, as `quoratectl lease run` shows it to its command."""

import os
import time
from contextlib import suppress

from .call import number, variable
from .outcome import Failed


class Lease:
    def __init__(self) -> None:
        self.epoch = number("QUORATE_EPOCH")
        self._file = variable("QUORATE_LEASE_FILE")
        self.ends = 0.0

    def read(self) -> None:
        """Learns of renewals."""
        try:
            with open(self._file, encoding="ascii") as file:
                self.ends = int(file.read()) / 1000
        except (OSError, ValueError) as error:
            raise Failed(f"the end of the lease is unknown: {error}") from error

    def require(self) -> float:
        """The seconds that are left. Fails if there are none."""
        if self._left() <= 0:
            self.read()
        left = self._left()
        if left <= 0:
            raise Failed("the lease was not renewed in time")
        return left

    def _left(self) -> float:
        return self.ends - boot_time()


def boot_time() -> float:
    """Unlike the monotonic clock, this one counts the time for which the machine was suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def is_only_unrenewed() -> bool:
    """Whether `release` may let the last lease run to its end."""
    return os.environ.get("QUORATE_LOSS") == "unrenewed"


def report_commit(began: float) -> None:
    _report(str(int(1000 * began)))


def report_no_commit(reason: object) -> None:
    _report(" ".join(["0", *str(reason).split()]))


def _report(line: str) -> None:
    # A report that is missing raises the alarm. It must not also stop the writes.
    with suppress(OSError):
        if path := os.environ.get("QUORATE_COMMIT_FILE"):
            replace_file(path, f"{line}\n")


def replace_file(path: str, text: str) -> None:
    """A reader sees the old text or the new one."""
    with open(f"{path}.new", "w", encoding="utf-8") as file:
        file.write(text)
    os.rename(f"{path}.new", path)
