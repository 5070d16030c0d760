"""Which files the package installs, and what its units and settings name."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

UNITS = "usr/lib/systemd/system/*"
SETTINGS = ("usr/share/quorate/*.conf", "usr/share/quorate/*.cnf")
EXAMPLES = "usr/share/doc/quorate/examples/**/*"
# Not the modules below a program's directory: only the program names them.
NAMED_BY_USERS = ("usr/bin/*", "usr/lib/quorate/*/*", "usr/lib/sysusers.d/*", "usr/share/quorate/**/*", UNITS, EXAMPLES)
UNIT_KEYS = ("User", "Group", "EnvironmentFile", "StateDirectory", "WantedBy")


def install(sources: Path, programs: Path, home: Path) -> Path:
    """Builds the package, and unpacks it. Returns the directory that stands for `/`."""
    # Compressing the real programs would take longer than all else.
    for name in ("quorated", "quoratectl"):
        (home / name).write_text(f'#!/bin/sh\nexec {shlex.quote(str(programs / name))} "$@"\n')
        (home / name).chmod(0o755)
    environment = os.environ | {"CARGO_TARGET_DIR": str(home)}
    subprocess.run([sources / "deploy/package", "--programs", home, "deb"], env=environment, stdout=sys.stderr, check=True)
    subprocess.run(["dpkg-deb", "--extract", *home.glob("packages/*.deb"), home / "root"], check=True)
    return home / "root"


def files(root: Path, *patterns: str) -> list[Path]:
    return sorted(path for pattern in patterns for path in root.glob(pattern) if path.is_file())


def copy_as_users_do(root: Path, copies: Path) -> None:
    copies.mkdir()
    for file in files(root, UNITS, *SETTINGS, "usr/share/quorate/*.sql", EXAMPLES):
        # The fixture `cli` has these two.
        if file.name not in ("node.toml", "service.toml"):
            shutil.copy(file, copies)


def facts(root: Path) -> Iterator[str]:
    for file in files(root, *NAMED_BY_USERS):
        yield f"/{file.relative_to(root)} is installed"
        if os.access(file, os.X_OK):
            yield f"/{file.relative_to(root)} is executable"

    for file in files(root, *SETTINGS):
        for key in re.findall(r"^\w+", file.read_text(), re.MULTILINE):
            yield f"{file.name} sets {key}"

    for file in files(root, UNITS):
        for key, value in re.findall(r"^(\w+)=(.*)", file.read_text(), re.MULTILINE):
            if key in UNIT_KEYS:
                yield f"{file.name} has {key}={value}"
            elif key.startswith("Exec"):
                for name in re.findall(r"\$\{\w+\}|/etc/[\w./-]+|/usr/lib/quorate/\S+ \w+", value):
                    yield f"{file.name} names {name} in {key}"
