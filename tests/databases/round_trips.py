"""The steps of a planned switch under load, with TLS, SCRAM and servers that are 100 ms away. harness.py has the usage.

It prints the time, and asserts the number of round trips, which a busy machine does not change.
"""

import queue
import socket
import subprocess
import threading
import time
from contextlib import suppress

from harness import (
    CLEANUP,
    IS_POSTGRESQL,
    PROGRAM,
    Server,
    await_no_lag,
    play,
    start_pair,
    until,
)

ROUND_TRIP = 0.1
# Three connections, and the statements. TLS takes two round trips if the client first offers a curve that the server lacks.
MOST_ROUND_TRIPS = 3 * 7 + 5 if IS_POSTGRESQL else 3 * 5 + 7
# The primary may write a record of its own just before the catch-up, which then asks the replica again.
SPARE_ROUND_TRIPS = 1


class Relay:
    """Delays each direction by half a round trip, and a new connection by a whole one for TCP's handshake."""

    def __init__(self, server: Server) -> None:
        self.listener = CLEANUP.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.argument = f"{server.name}=127.0.0.1:{self.listener.getsockname()[1]},{server.address}"
        # The longest chain of delays that has led to what each side has received.
        self.chain = {"client": 0.0, "server": 0.0}
        threading.Thread(target=self.accept, args=[int(server.port)], daemon=True).start()

    def accept(self, port: int) -> None:
        while True:
            client, _ = self.listener.accept()
            self.chain = {"client": 1.0, "server": 1.5}
            time.sleep(ROUND_TRIP)
            server = socket.create_connection(("127.0.0.1", port))
            # The server learns of the connection half a round trip after the client.
            for arguments in (client, server, "client", "server", 0), (server, client, "server", "client", ROUND_TRIP / 2):
                threading.Thread(target=self.carry, args=arguments, daemon=True).start()

    def carry(self, source: socket.socket, target: socket.socket, sender: str, receiver: str, head_start: float) -> None:
        chain = self.chain
        packets = queue.SimpleQueue()
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        def deliver() -> None:
            with suppress(OSError):
                for due, length, data in iter(packets.get, None):
                    time.sleep(max(0, due - time.monotonic()))
                    chain[receiver] = length
                    target.sendall(data)
                target.shutdown(socket.SHUT_WR)

        threading.Thread(target=deliver, daemon=True).start()
        time.sleep(head_start)
        with suppress(OSError):
            while data := source.recv(65536):
                packets.put((time.monotonic() + ROUND_TRIP / 2, chain[sender] + 0.5, data))
        packets.put(None)


def require_tls(west: Server, east: Server) -> None:
    if IS_POSTGRESQL:
        west.do("admin", "ALTER ROLE quorate PASSWORD 'secret-of-a-test'")
        await_no_lag(west, east)
    for server in west, east:
        key, certificate = server.home / "key", server.home / "certificate"
        request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test", "-keyout", key, "-out", certificate]
        subprocess.run(request, capture_output=True, check=True)
        if IS_POSTGRESQL:
            (server.home / "data/pg_hba.conf").write_text("local all,replication all trust\nhostssl all,replication all all scram-sha-256\n")
            server.restart("ssl = on", f"ssl_key_file = '{key}'", f"ssl_cert_file = '{certificate}'")
        else:
            server.restart(f"ssl_key = {key}", f"ssl_cert = {certificate}", "require_secure_transport = ON")
    if not IS_POSTGRESQL:
        east.do("admin", "STOP SLAVE; CHANGE MASTER TO MASTER_SSL = 1; START SLAVE")
    west.gain_lease(1)
    await_no_lag(west, east)


def a_switch_takes_few_round_trips(west: Server, east: Server) -> None:
    pause = "DO 'BEGIN PERFORM pg_sleep(0.02); END'" if IS_POSTGRESQL else "DO SLEEP(0.02)"
    print(*(f"INSERT INTO numbers VALUES ({number}); {pause};\n" for number in range(500)), file=west.spawn("app").stdin, flush=True)
    until("the client writes", west.numbers)

    relays = Relay(west), Relay(east)
    variables = ["QUORATE_CALL=run", "QUORATE_EPOCH=2", "QUORATE_FROM=west", "QUORATE_TO=east"]
    round_trips = []
    began = time.monotonic()
    for action, used in ("fence", relays[:1]), ("catch-up", relays), ("promote", relays[1:]):
        if action == "catch-up":
            # Each look at a replica that a busy machine holds back would be one more round trip. The clock stands meanwhile.
            paused = time.monotonic()
            await_no_lag(west, east)
            began += time.monotonic() - paused
        print(east.do("beside", "env", *variables, PROGRAM, action, *(relay.argument for relay in relays)), f"after {time.monotonic() - began:.2f} s")
        round_trips.append(max(relay.chain["client"] for relay in used))
    print(f"the steps took {time.monotonic() - began:.2f} s, and {round_trips} round trips")
    assert sum(round_trips) <= MOST_ROUND_TRIPS + SPARE_ROUND_TRIPS and east.numbers() == west.numbers()


play(start_pair, require_tls, a_switch_takes_few_round_trips)
