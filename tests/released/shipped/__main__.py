"""Observes the programs of deploy/actions as the package installs them, and prints one fact a line.

usage: python3 -B tests/released/shipped capture RELEASE SOURCES PROGRAMS   writes tests/fixtures/released/RELEASE/shipped, once
       python3 -B tests/released/shipped observe RELEASE SOURCES PROGRAMS   prints what holds of these sources

SOURCES is a checkout, and PROGRAMS the directory with its `quorated` and `quoratectl`. Users copy settings, units and examples, and
an upgrade leaves their copies alone. So the programs come from SOURCES, and those files from the release's fixture.
"""

import shutil
import sys
import tempfile
from pathlib import Path

import aws_examples
import package
import switch
from servers import MariaDb, PostgreSql

FIXTURES = Path(__file__).resolve().parents[2] / "fixtures/released"


def observe(root: Path, copies: Path) -> str:
    facts = [*package.facts(root), *aws_examples.facts(root, copies)]
    for kind in (PostgreSql, MariaDb):
        facts += switch.facts(kind, root, copies)
    return "".join(f"{fact}\n" for fact in facts)


def main(mode: str, release: str, sources: str, programs: str) -> None:
    fixture = FIXTURES / release / "shipped"
    with tempfile.TemporaryDirectory() as directory:
        root = package.install(Path(sources).resolve(), Path(programs).resolve(), Path(directory))
        if mode == "observe":
            print(observe(root, fixture), end="")
            return
        copies = Path(directory, "copies")
        package.copy_as_users_do(root, copies)
        (copies / "facts.txt").write_text(observe(root, copies))
        # This fails if the fixture exists.
        shutil.copytree(copies, fixture)


if __name__ == "__main__":
    if len(sys.argv) != 5 or sys.argv[1] not in ("capture", "observe"):
        sys.exit(__doc__)
    main(*sys.argv[1:])
