#!/usr/bin/env python3
"""An example of a program for `type = "exec"`: keeps records in a JSON file, and writes them only if they are as expected.

usage: exec-example.py FILE, with one question of Quorate on standard input

Replace the file by your own store. Reading, comparing and writing must be one transaction there. `service` in a question tells
which service asks, for programs that serve several.
"""

import fcntl
import json
import os
import sys


def change(path, question):
    """Answers a question, or returns None if the record is not as expected. The lock makes it one transaction."""
    with open(path + ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            with open(path) as file:
                records = json.load(file)
        except FileNotFoundError:
            records = {}
        record = question["record"]
        key = f"{record['name']} {record['type']}"
        current = records.get(key, {"values": [], "ttl": None, "fence": None})
        if question["call"] == "read":
            return current
        expected = question["expected"]
        if sorted(current["values"]) != sorted(expected["values"]) or current["fence"] != expected["fence"]:
            return None
        records[key] = {name: question[name] for name in ("service", "values", "ttl", "fence")}
        with open(path + ".new", "w") as file:
            json.dump(records, file)
            file.flush()
            os.fsync(file.fileno())
        os.rename(path + ".new", path)
        return {"receipt": f"epoch {question['epoch']} of {question['service']} in {question['cluster']} is in {path}"}


if __name__ == "__main__":
    asked = json.load(sys.stdin)
    if asked["call"] not in ("read", "write"):
        print(f"the call {asked['call']} is unknown", file=sys.stderr)
        sys.exit(78)
    answer = change(sys.argv[1], asked)
    if answer is None:
        print("the record is not as expected", file=sys.stderr)
        sys.exit(65)
    json.dump(answer, sys.stdout)
