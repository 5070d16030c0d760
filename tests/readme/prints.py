"""Compares what a guide shows with what a command printed. usage: prints.py SHOWN PRINTED

Spaces, empty lines, and what timing decides may differ. `…` stands for any text, and alone on its line for any lines.
"""

import difflib
import re
import sys
from pathlib import Path

VARYING = [
    (r"\x1b\[[0-9;]*[A-Za-z]", ""),
    (r"/\S*/laptop/home", "/home/ada"),
    (r"(\d{4}-\d\d-\d\d[ T])?\d\d:\d\d:\d\d(\.\d+)?", "TIME"),
    (r"\b\d+(\.\d+)? m?s\b", "DURATION"),
    (r" \(leader\)", ""),
    (r"[23] of 3 sites", "MOST sites"),
    # Notices of the same moment share a message, which names the cluster once.
    (r"\[prod\] ", ""),
    # The terminal of the test does not echo the answer.
    (r"\[y/N\] (y\n)?", "[y/N]\n"),
]


def lines(file):
    text = Path(file).read_text(encoding="utf-8")
    for pattern, replacement in VARYING:
        text = re.sub(pattern, replacement, text)
    return [" ".join(line.split()) + "\n" for line in text.splitlines() if line.strip()]


shown, printed = map(lines, sys.argv[1:])
expected = "".join(r"(.*\n)*" if line == "…\n" else re.escape(line).replace("…", ".*") for line in shown)
if not re.fullmatch(expected, "".join(printed)):
    sys.stdout.writelines(difflib.unified_diff(shown, printed, "the guide", "the command"))
    sys.exit(1)
