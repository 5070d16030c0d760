"""Real database servers with the settings of a release."""

import getpass
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

PASSWORD = "secret-of-a-test"
PATIENCE_SECONDS = 90


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"waited in vain for this: {what}")
        time.sleep(0.2)


class Server(ABC):
    name: str
    default_port: int
    password_variable: str
    # The query for the epoch and the stage. The guide tells users to set them, and they outlive an upgrade.
    mark_query: str
    read_only_query: str
    client: tuple[str, ...]

    def __init__(self, host: str, port: int, copies: Path, cleanup: ExitStack, fence: str = "") -> None:
        """`fence` is the ending of the names of the settings: none for the commit fence."""
        self.fence = fence
        self.host = host
        self.port = port
        self.copies = copies
        self.cleanup = cleanup
        self.home = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        directories = [*sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True), os.environ["PATH"], "/usr/sbin"]
        self.on_node = {"PATH": ":".join(map(str, directories)), self.password_variable: PASSWORD}
        self.beside = dict(self.on_node)

    @abstractmethod
    def start_with(self, standby: "Server") -> None:
        """Creates and starts this server and its standby."""

    def run(self, *command: str, given: str = "", check: bool = True) -> str:
        done = subprocess.run(command, env=self.beside, cwd=self.home, input=given, capture_output=True, text=True, check=False)
        if check and done.returncode != 0:
            sys.exit(str(done))
        return done.stdout.strip()

    def ask(self, sql: str) -> str:
        """Empty if the server does not answer."""
        return self.run(*self.client, given=sql, check=False)

    def serve(self, stop: signal.Signals, *command: str) -> None:
        process = subprocess.Popen(command, env=self.beside, cwd=self.home, stdin=subprocess.DEVNULL, stdout=sys.stderr)
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.send_signal, stop)
        until(f"{self.name} answers", lambda: self.ask("SELECT 1"))

    def is_writable(self) -> bool:
        return self.ask(self.read_only_query) in ("off", "0")


class PostgreSql(Server):
    name = "postgresql"
    default_port = 5432
    password_variable = "PGPASSWORD"
    mark_query = "SHOW synchronous_standby_names"
    read_only_query = "SHOW transaction_read_only"
    client = ("psql", "--no-psqlrc", "--no-align", "--tuples-only", "--dbname=postgres")
    # The server refuses to run as root.
    unprivileged = ("unshare", "--map-user=65534", "--map-group=65534")

    def start_with(self, standby: "PostgreSql") -> None:
        (self.home / "password").write_text(PASSWORD)
        access = ("--username=quorate", "--pwfile=password", "--auth-local=trust", "--auth-host=password")
        self.run(*self.unprivileged, "initdb", *access, "--no-sync", "--wal-segsize=1", "data")
        self.start()
        source = f"--dbname=postgresql://quorate@{self.host}:{self.port}"
        standby.run("pg_basebackup", source, "--pgdata=data", "--write-recovery-conf", "--checkpoint=fast", "--no-sync")
        standby.start()

    def start(self) -> None:
        self.beside |= {"PGHOST": str(self.home), "PGPORT": str(self.port), "PGUSER": "quorate"}
        released = (self.copies / f"postgresql{self.fence}.conf").read_text().replace("/run/postgresql", str(self.home))
        (self.home / "data/postgresql.conf").write_text(
            f"{released}listen_addresses = '{self.host}'\nport = {self.port}\nunix_socket_directories = '{self.home}'\n"
            "shared_buffers = 8MB\ndynamic_shared_memory_type = mmap\nfsync = off\n"
        )
        self.serve(signal.SIGQUIT, *self.unprivileged, "setpriv", "--pdeathsig", "QUIT", "postgres", "-D", "data")


class MariaDb(Server):
    name = "mariadb"
    default_port = 3306
    password_variable = "MYSQL_PWD"
    mark_query = "SELECT CONCAT(epoch, ' ', stage) FROM quorate.state"
    read_only_query = "SELECT @@read_only"
    client = ("mariadb", "--defaults-file=my.cnf", "--user=quorate", "--batch", "--skip-column-names")

    def start_with(self, standby: "MariaDb") -> None:
        self.configure()
        standby.configure()
        self.run("mariadb-install-db", f"--defaults-file={self.home}/my.cnf", "--force", "--skip-test-db", "--skip-log-bin")
        shutil.copytree(self.home / "data", standby.home / "data")
        self.start()
        standby.start()
        self.run(*self.client, given="CREATE DATABASE app")

    def configure(self) -> None:
        self.beside["MARIADB_DEFAULTS_FILE"] = f"{self.home}/my.cnf"
        released = (self.copies / f"mariadb{self.fence}.cnf").read_text()
        (self.home / "my.cnf").write_text(
            f"{released}user = {getpass.getuser()}\ndatadir = {self.home}/data\ntmpdir = {self.home}\n"
            f"bind_address = {self.host}\nport = {self.port}\nserver_id = {self.port}\nskip_name_resolve\n"
            "innodb_log_file_size = 4M\ninnodb_buffer_pool_size = 16M\ndebug_no_sync\n"
            f"[client-server]\nsocket = {self.home}/socket\n"
        )

    def start(self) -> None:
        (self.home / "init.sql").write_text(f"SET sql_log_bin = 0;\nGRANT ALL ON *.* TO quorate IDENTIFIED BY '{PASSWORD}';\n")
        options = (f"--defaults-file={self.home}/my.cnf", f"--init-file={self.home}/init.sql")
        if self.fence:
            options += tuple(re.findall(r"MYSQLD_OPTS=(\S+)", (self.copies / "mariadb-read-only.conf").read_text()))
        self.serve(signal.SIGKILL, "setpriv", "--pdeathsig", "KILL", "mariadbd", *options)
        self.run(*self.client, given=(self.copies / f"mariadb{self.fence}.sql").read_text())
        if not self.fence:
            until("the event runs", lambda: self.ask("SELECT IS_FREE_LOCK('quorate.watch_lease')") == "0")
