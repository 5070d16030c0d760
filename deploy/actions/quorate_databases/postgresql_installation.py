"""A PostgreSQL server as its machine knows it: its files, and how it is stopped and started."""

from __future__ import annotations

import base64
import fcntl
import json
import os
import pwd
import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from .outcome import Failed
from .postgresql import PostgreSQL
from .postgresql_processes import Postmaster

OWNER = "postgres"
# pg_ctl's own limit is a minute, which a checkpoint or a recovery can exceed.
LONGEST_WAIT = "--timeout=86400"
OWN_FILES = """
    SELECT sourcefile FROM pg_file_settings
    UNION SELECT setting FROM pg_settings WHERE name ~ '^(config|hba|ident|ssl_.*)_file$' AND setting <> ''"""


def become_owner() -> None:
    """PostgreSQL's programs refuse root. Only this process can become root again: its children cannot."""
    with suppress(KeyError):
        owner = pwd.getpwnam(OWNER)
        if os.geteuid() == 0:
            os.initgroups(OWNER, owner.pw_gid)
            os.setresgid(owner.pw_gid, owner.pw_gid, owner.pw_gid)
            os.setresuid(owner.pw_uid, owner.pw_uid, 0)
            os.environ.update(HOME=owner.pw_dir, USER=OWNER, LOGNAME=OWNER)
    os.chdir("/")


@contextmanager
def as_caller() -> Iterator[None]:
    """As root, if root has started this program."""
    real, effective, caller = os.getresuid()
    os.setresuid(caller, caller, caller)
    try:
        yield
    finally:
        os.setresuid(real, effective, caller)


def run(*command: str, environment: dict[str, str] | None = None) -> None:
    done = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode != 0:
        raise Failed(" ".join(done.stderr.split()) or f"{command[0]} has failed")


class Installation(NamedTuple):
    programs: str
    data: str
    # systemd's, if that runs the server. Otherwise pg_ctl gets the options and the log.
    unit: str
    options: str
    log: str
    # Where pg_wal and the tablespaces are, if they are links.
    wal: str
    tablespaces: list[str]
    # The settings and certificates in the data directory, in Base64. A copy of the primary would replace them.
    own_files: dict[str, str]

    @classmethod
    def of(cls, server: PostgreSQL) -> Installation:
        data = Path(server.value("SHOW data_directory")).resolve()
        if not os.access(data, os.W_OK):
            raise Failed(f"this user may not write to {data}. Run the command as root, or as the user of the server")
        postmaster = Postmaster(int((data / "postmaster.pid").read_text().split()[0]), data, "")
        if not postmaster.is_visible():
            raise Failed("the server's process cannot be seen. If it runs in a container, this command cannot restart it")
        process = Path("/proc", str(postmaster.pid))
        log = (process / "fd/2").resolve()
        named = (data / name for name in server.column(OWN_FILES))
        own = {file for file in (*named, *data.glob("*.conf")) if data in file.resolve().parents and file.is_file()}
        return cls(
            programs=os.path.dirname(os.readlink(process / "exe")),
            data=str(data),
            unit=unit_of(process),
            options=shlex.join((process / "cmdline").read_text().rstrip("\0").split("\0")[1:]),
            log=str(log if log.is_file() else data.parent / f"{data.name}.log"),
            wal=str((data / "pg_wal").resolve()) if (data / "pg_wal").is_symlink() else "",
            tablespaces=[str(link.resolve()) for link in (data / "pg_tblspc").iterdir() if link.is_symlink()],
            own_files={str(file): base64.b64encode(file.read_bytes()).decode() for file in own},
        )

    def program(self, name: str) -> str:
        return f"{self.programs}/{name}"

    def stop(self) -> None:
        if self.unit:
            with as_caller():
                run("systemctl", "stop", self.unit)
        else:
            run(self.program("pg_ctl"), "stop", f"--pgdata={self.data}", "--mode=fast", LONGEST_WAIT)

    def start(self) -> None:
        if self.unit:
            with as_caller():
                run("systemctl", "start", self.unit)
            return
        # The server must not inherit a password.
        plain = {name: value for name, value in os.environ.items() if name.startswith(("PATH", "HOME", "LANG", "LC_"))}
        options = [f"--pgdata={self.data}", f"--log={self.log}", f"--options={self.options}", LONGEST_WAIT]
        run(self.program("pg_ctl"), "start", *options, environment=plain)

    def put_back_own_files(self) -> None:
        for directory in {Path(name).parent for name in self.own_files}:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            for file in directory.glob("*.conf"):
                file.unlink()
        for name, content in self.own_files.items():
            write_durably(Path(name), base64.b64decode(content))

    def erase(self) -> None:
        """The directories stay, because they may be mount points or have a parent that belongs to root."""
        for directory in filter(None, (self.wal, *self.tablespaces, self.data)):
            for entry in Path(directory).iterdir():
                if entry.is_dir() and not entry.is_symlink():
                    shutil.rmtree(entry)
                else:
                    entry.unlink()


def unit_of(process: Path) -> str:
    """Empty unless the server is the main process of a unit."""
    unit = ""
    for group in (process / "cgroup").read_text().splitlines():
        name = group.rpartition("/")[2]
        if name.endswith(".service") and os.path.isdir("/run/systemd/system"):
            # Without D-Bus, only root gets an answer.
            with as_caller():
                main = subprocess.run(["systemctl", "show", "--property=MainPID", "--value", name], capture_output=True, text=True, check=False)
            unit = name if main.returncode != 0 or main.stdout.strip() == process.name else unit
    if unit and os.getresuid()[2] != 0:
        raise Failed(f"systemd runs the server as {unit}. Run the command as root")
    if not unit and "INVOCATION_ID" in os.environ and not os.isatty(0):
        raise Failed("systemd does not run the server, which would end with the unit that starts it. Run the command by hand")
    return unit


def write_durably(file: Path, content: bytes) -> None:
    with open(file, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as output:
        output.write(content)
        output.flush()
        os.fsync(output.fileno())


class Unfinished:
    """A note that lasts while the data directory is of no use, so that a later `rejoin` can go on without the server."""

    def __init__(self) -> None:
        home = os.environ.get("XDG_STATE_HOME") or f"{pwd.getpwuid(os.getuid()).pw_dir}/.local/state"
        self._file = Path(home, "quorate", f"rejoin-{os.environ.get('PGPORT', '5432')}.json")

    def await_turn(self, before_waiting: Callable[[], None]) -> None:
        """The turn lasts as long as this process."""
        self._file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        lock = os.open(self._file.with_suffix(".lock"), os.O_RDONLY | os.O_CREAT, 0o600)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            before_waiting()
            fcntl.flock(lock, fcntl.LOCK_EX)

    def read(self) -> Installation | None:
        with as_caller():
            if not self._file.exists():
                return None
            installation = Installation(**json.loads(self._file.read_text()))
            written = self._file.stat().st_mtime
        # A person may have repaired the server, and each start writes this file.
        started = Path(installation.data, "postmaster.opts")
        return None if started.exists() and started.stat().st_mtime > written else installation

    def write(self, installation: Installation) -> None:
        with as_caller():
            write_durably(self._file, json.dumps(installation._asdict()).encode())

    def remove(self) -> None:
        with as_caller():
            self._file.unlink(missing_ok=True)
