"""Makes a MariaDB server a replica."""

import os
import re
import subprocess
import time
from contextlib import closing

from .call import Address
from .database import Detail, Position, State, connect_locally
from .mariadb import MariaDB
from .mariadb_client import client_options
from .mariadb_state import SYSTEM_DATABASES
from .mariadb_writers import STOP_EVENTS
from .outcome import Done, Failed
from .rejoin import Request, check_direction, find_primary, mark_of_replica
from .session import LOCAL_TIMEOUT, wait_until


def rejoin(request: Request) -> Done:
    password = os.environ.get("MYSQL_PWD")
    if not password:
        raise Failed("MYSQL_PWD is not set. The replica needs the password of the user quorate")

    address, discard = find_primary(MariaDB, request.servers), request.discard
    with closing(MariaDB(str(address), address, time.monotonic() + LOCAL_TIMEOUT)) as primary, connect_locally(MariaDB) as server:
        here = server.state(lock=True)
        there = primary.state()
        if here.position().origin == there.position().origin:
            raise Failed(f"{address} is this server, or has the same server_id")
        check_direction(here, there)
        if not discard and not here.position().offset:
            raise Failed("the server has no complete copy of the data. Add --discard to make one")
        if not discard and not there.has_taken_over(here.position()):
            raise Failed(f"the server has writes that {address} lacks. Save them with mariadb-dump, then add --discard")
        server.set_mark(here, mark_of_replica(here, there))
        server.run("STOP SLAVE")
        if discard:
            # Until the copy is complete, the server must not pass for a replica.
            server.run("RESET SLAVE ALL; RESET MASTER; SET GLOBAL gtid_slave_pos = ''")
        else:
            server.run("SET GLOBAL gtid_slave_pos = @@gtid_current_pos")
        unwanted = databases(server)
        wanted = databases(primary)
        position = there.position()
        has_tls = bool(primary.rows("SHOW SESSION STATUS LIKE 'Ssl_cipher'")[0]["Value"])

    if discard:
        replace_databases(address, unwanted, wanted)

    with connect_locally(MariaDB) as server:
        server.run(STOP_EVENTS)
        quoted = password.replace("\\", "\\\\").replace("'", "''")
        server.run(f"""
            CHANGE MASTER TO MASTER_HOST = '{address.host}', MASTER_PORT = {address.port}, MASTER_USER = 'quorate',
                MASTER_PASSWORD = '{quoted}', MASTER_SSL = {int(has_tls)}, MASTER_USE_GTID = slave_pos, MASTER_CONNECT_RETRY = 2;
            START SLAVE""")
        if not wait_until(lambda: follows(server.state(Detail.REPLICATION), address, position), server.deadline):
            raise Failed(f"the server receives nothing from {address}. SHOW SLAVE STATUS says why")
    return Done(f"the server is a replica of {address}")


def databases(server: MariaDB) -> list[str]:
    return [name for name in server.column("SHOW DATABASES") if name not in SYSTEM_DATABASES]


def follows(state: State, address: Address, position: Position) -> bool:
    return state.source() == address and state.follows(position)


def replace_databases(primary: Address, unwanted: list[str], wanted: list[str]) -> None:
    load = ["mariadb", *client_options(None), "--init-command=SET sql_log_bin = 0, foreign_key_checks = 0"]
    dump = ["mariadb-dump", *client_options(primary), "--single-transaction", "--master-data=2", "--gtid"]
    dump += ["--routines", "--events", "--hex-blob", "--databases", "--", *wanted]
    failure = Failed("the copy is incomplete. Run the command again")
    set_position = b""

    with subprocess.Popen(dump, stdout=subprocess.PIPE) as source, subprocess.Popen(load, stdin=subprocess.PIPE) as target:
        assert source.stdout and target.stdin
        for name in unwanted:
            target.stdin.write(f"DROP DATABASE `{name.replace('`', '``')}`;\n".encode())
        for line in source.stdout:
            if line.startswith(b"-- SET GLOBAL gtid_slave_pos="):
                set_position = line.removeprefix(b"-- ")
            # The copy of an enabled event would begin to write at once.
            if line.startswith(b"/*!50106 CREATE*/"):
                line = re.sub(rb"( ON COMPLETION (NOT )?PRESERVE) ENABLE ", rb"\1 DISABLE ON SLAVE ", line, count=1)
            target.stdin.write(line)
        if source.wait() != 0 or not set_position:
            raise failure
        target.stdin.write(set_position)
    if target.returncode != 0:
        raise failure
