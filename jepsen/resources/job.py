"""A stubborn job: it works until SIGKILL, and notes its pid and the monotonic time in the file that its argument names."""

import os
import signal
import sys
import time


def work(path: str) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    with open(path, "a", buffering=1, encoding="ascii") as ticks:
        while True:
            ticks.write(f"{os.getpid()} {time.monotonic_ns()}\n")
            time.sleep(0.05)


if __name__ == "__main__":
    work(sys.argv[1])
