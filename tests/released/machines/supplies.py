"""The programs and secrets that cluster files name."""

import base64
import hashlib
import json
import os
import re
from collections.abc import Collection
from pathlib import Path

from network import HOME, REAL_PROGRAMS, ROOT, SHARED, Machine, require, run, shell

# Copying and summing the real programs would take longer than all else. This one also keeps the files that a machine checks.
WRAPPER = """#!/bin/sh
if [ "$1 $2" = 'check-config --config' ]; then
    checked={shared}/checked/${{MACHINE##*/}}
    rm -rf "$checked"
    cp -R "${{3%/*}}" "$checked" 2> /dev/null
    echo '{origin}' > "$checked/origin of the programs"
fi
exec {program} "$@"
"""
PATHS = re.compile(r'\b(?:\w+_file|file|program|ca|(?:http_)?certificate|(?:http_)?key) = "([^"]*[./-][^"]*)"')
PKI = ROOT / "pki"


def version() -> str:
    return run([f"{REAL_PROGRAMS}/quorated", "--version"]).text.split()[-1]


def write_programs(directory: Path, origin: str) -> None:
    directory.mkdir(parents=True)
    for name in ("quorated", "quoratectl"):
        (directory / name).write_text(WRAPPER.format(shared=SHARED, origin=origin, program=REAL_PROGRAMS / name))
        (directory / name).chmod(0o755)


def write_archive(directory: Path, origin: str) -> Path:
    content = ROOT / "archives" / origin.replace(" ", "-")
    write_programs(content / "bin", origin)
    archive = directory / f"quorate-{version()}-{os.uname().machine}.tar.gz"
    directory.mkdir(parents=True)
    shell(f"tar -czf {archive} -C {content} .; cd {directory}; sha256sum {archive.name} > SHA256SUMS")
    return archive


def prepare() -> None:
    """Programs in each form that a cluster file can name, and certificates for probes and pages."""
    write_programs(HOME / "programs", "a directory")
    write_archive(ROOT / f"mirror/releases/download/v{version()}", "the mirror")
    write_archive(HOME / "release", "the files of a release")
    write_archive(HOME / "archive", "an archive").rename(HOME / "quorate.tar.gz")
    shell(f"mkdir -m 777 {SHARED}/checked")
    require(f"pki init {PKI} --cluster other")
    require(f"pki issue {PKI} --node-id 1")


def content_of(path: str) -> str:
    """What is valid in a file of this name. Each secret is different, so that a mix-up shows."""
    name = Path(path).name
    secret = base64.b64encode(hashlib.sha256(path.encode()).hexdigest()[:24].encode()).decode()
    if name == "quorate.key":
        return f'key "quorate-key" {{ algorithm hmac-sha256; secret "{secret}"; }};\n'
    if name.endswith(".json"):
        return json.dumps({"type": "authorized_user", "client_id": "1", "client_secret": secret, "refresh_token": "b"})
    if name.endswith("url"):
        return f"http://127.0.0.1:9/{secret}\n"
    certificates = {".pem": "ca.crt", ".crt": "node-1.crt", ".key": "node-1.key"}
    if certificate := certificates.get(Path(name).suffix):
        return (PKI / certificate).read_text()
    return f"{secret}\n"


def provide(text: str, machines: Collection[Machine]) -> None:
    """Creates the files that a cluster file names, here and on the machines, unless they exist."""
    for path in PATHS.findall(text):
        is_program = f'program = "{path}"' in text
        content = f"#!/bin/sh\n# {path}\n" if is_program else content_of(path)
        if path.startswith("/"):
            for machine in machines:
                if not machine.path(path).exists():
                    machine.put(path, content, 0o755 if is_program else 0o640)
        else:
            file = HOME / path.removeprefix("~/")
            file.parent.mkdir(exist_ok=True)
            file.write_text(content)
