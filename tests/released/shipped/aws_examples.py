"""The examples `rds` and `auto-scaling`, with the arguments that the release's copy shows. A script stands in for `aws`."""

import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

# A query that asks for them also gets the days of backups, and the status of a replica that works.
AWS = """#!/bin/sh
echo "$@" >> "$0.calls"
echo "$ANSWER"
case "$*" in *StatusInfos*) echo 7; echo replicating ;; esac
"""
REPLICA = "available arn:aws:rds:eu-west-1:123456789012:db:app-west"
# The program, the call, and what AWS says of the instance or group.
CASES = (
    ("rds", "check", REPLICA),
    ("rds", "check", "available None"),
    ("rds", "run", REPLICA),
    ("rds", "run", "available None"),
    ("auto-scaling", "check", "1 8 1"),
    ("auto-scaling", "check", "1 2 1"),
    ("auto-scaling", "run", "1 8 1"),
    ("auto-scaling", "run", "4 8 4"),
)


def facts(root: Path, copies: Path) -> Iterator[str]:
    for name, call, answer in CASES:
        (arguments,) = re.findall(r"^# +arguments = (.*)", (copies / name).read_text(), re.MULTILINE)
        with tempfile.TemporaryDirectory() as directory:
            aws = Path(directory, "aws")
            aws.write_text(AWS)
            aws.chmod(0o755)
            aws.with_suffix(".calls").touch()
            environment = {"PATH": f"{directory}:{os.defpath}", "ANSWER": answer, "STATE_DIRECTORY": directory}
            environment |= {"QUORATE_CALL": call, "QUORATE_FROM": "west", "QUORATE_TO": "east"}
            program = root / "usr/share/doc/quorate/examples/actions" / name
            done = subprocess.run([program, *json.loads(arguments)], env=environment, stdout=subprocess.DEVNULL, check=False)
            # Another operation would need a permission that the user's key lacks.
            calls = re.findall(r"^\S+ (\S+).* --region (\S+)", aws.with_suffix(".calls").read_text(), re.MULTILINE)
        operations = ", ".join(f"{operation} in {region}" for operation, region in sorted(set(calls)))
        yield f"{name}, {call} with `{answer}`: exit {done.returncode} after {operations}"
