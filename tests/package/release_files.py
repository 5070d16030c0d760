"""The files of a release, packed once for all tests of this directory. `tests/run.sh package` runs the tests."""

import atexit
import functools
import os
import shutil
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path

SOURCES = Path(__file__).resolve().parents[2]
MANIFEST = tomllib.loads((SOURCES / "Cargo.toml").read_text())["workspace"]["package"]
VERSION, REPOSITORY = MANIFEST["version"], MANIFEST["repository"]


@functools.cache
def packages() -> Path:
    """Packs small static programs that start the real ones: those would keep gzip and lintian busy for minutes."""
    home = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, home)
    programs = Path(os.environ.get("QUORATE_PROGRAMS", SOURCES / "target/debug")).resolve()
    for name in ("quorated", "quoratectl"):
        source = f'#include <unistd.h>\nint main(int count, char **words) {{ return execv("{programs / name}", words); }}'
        subprocess.run(["cc", "-static-pie", "-s", "-xc", "-", "-o", home / name], input=source, text=True, check=True)
    command = [SOURCES / "deploy/package", "--programs", home]
    subprocess.run(command, env=os.environ | {"CARGO_TARGET_DIR": str(home)}, stdout=subprocess.DEVNULL, check=True)
    return home / "packages"


def write_checksums(directory: Path) -> None:
    subprocess.run("sha256sum install.sh quorate* > SHA256SUMS", shell=True, cwd=directory, check=True)


class Case(unittest.TestCase):
    """A test with a directory of its own."""

    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.home / "stand-ins").mkdir()
        self.environment = {"PATH": f"{self.home}/stand-ins:{os.environ['PATH']}", "HOME": str(self.home), "LC_ALL": "C.UTF-8"}

    def stand_in(self, name, script):
        program = self.home / "stand-ins" / name
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)

    def call(self, *command, code=0, **variables):
        """Expects this exit code, and returns all output."""
        done = subprocess.run(command, cwd=self.home, env=self.environment | variables, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr
