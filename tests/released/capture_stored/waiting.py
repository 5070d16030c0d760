"""Waits for conditions, and shows the progress."""

import time

PATIENCE_SECONDS = 90


def until(what, look, seconds=PATIENCE_SECONDS, pause=0.4):
    deadline = time.monotonic() + seconds
    while not (found := look()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s in vain for this: {what}")
        time.sleep(pause)
    return found


def say(text):
    print(time.strftime("%T"), text, flush=True)
