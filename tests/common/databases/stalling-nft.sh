#!/bin/bash
# Stands first in a watchdog's PATH, as `nft`. A call with the words in the file `stall` stops the watchdog, and creates
# `stall.reached`. It goes on when the test removes that file, and removes `stall` if it succeeds.
set -euo pipefail
PATH=${PATH#*:}
[[ $* == *"$(< stall)"* ]] || exec nft "$@"

kill -STOP "$PPID"
touch stall.reached
while [[ -e stall.reached ]]; do sleep 0.1; done
nft "$@"
rm stall
