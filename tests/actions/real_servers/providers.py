"""The examples for HAProxy, exec and webhook, where something is set up wrongly. usage: providers.py DEPLOY_DIRECTORY [TEST…]"""

import hmac
import http.client
import json
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from contextlib import closing
from pathlib import Path
from typing import Any

DEPLOY = Path(sys.argv.pop(1))
DONE, UNKNOWN, REFUSED = 0, 1, 78


def question(call: str) -> str:
    record = {"zone": "example.com", "name": "app.example.com", "type": "POOL", "ttl": 0}
    change = {"values": ["green"], "ttl": 0, "fence": "v=1 cluster=prod epoch=7", "expected": {"values": ["blue"], "fence": None}}
    return json.dumps({"call": call, "service": "app", "cluster": "prod", "epoch": 7, "record": record, **change})


class Example(unittest.TestCase):
    command: list[str | Path]

    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def spawn(self, *command: str | Path, **options: Any) -> subprocess.Popen[str]:
        process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **options))
        self.addCleanup(process.kill)
        return process

    def expect(self, call: str, code: int, words: str) -> None:
        done = subprocess.run([sys.executable, *self.command], input=question(call), capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done)
        self.assertIn(words, done.stdout + done.stderr)


class HaProxy(Example):
    def start(self, level: str = "admin", map_kind: str | None = "map", green: str = "") -> None:
        fences, config, program = (self.home / name for name in ("quorate.map", "haproxy.cfg", "example.py"))
        fences.touch()
        program.write_text((DEPLOY / "haproxy-example.py").read_text().replace("/etc/haproxy/quorate.map", str(fences)))
        rule = f"http-request set-var(txn.quorate) str(app),{map_kind}({fences})" if map_kind else ""
        with socket.create_server(("127.0.0.1", 0)) as api:
            config.write_text(f"""
                global
                    maxconn 10
                    stats socket fd@{api.fileno()} level {level}
                backend app
                    mode http
                    {rule}
                    server blue 127.0.0.1:1 weight 100
                    server green 127.0.0.1:2 weight 0 {green}\n""")
            self.spawn("haproxy", "-q", "-db", "-f", config, pass_fds=[api.fileno()])
            self.address = api.getsockname()
        self.command = [program, f"127.0.0.1:{self.address[1]}"]
        self.assertIn("HAProxy", self.tell("show info"))

    def tell(self, command: str) -> str:
        with socket.create_connection(self.address, timeout=90) as api, api.makefile() as answer:
            api.sendall(f"{command}\n".encode())
            return answer.read()

    def test_a_socket_that_cannot_write_fails_the_read(self) -> None:
        self.start(level="operator")
        self.expect("read", REFUSED, "operator")

    def test_a_missing_map_is_no_missing_fence(self) -> None:
        self.start(map_kind=None)
        self.expect("read", REFUSED, "Unknown map identifier")

    def test_a_fence_that_was_not_stored_gets_no_receipt(self) -> None:
        self.start(map_kind="map_str_ip")
        self.expect("write", UNKNOWN, "unable to parse")

    def test_a_server_in_maintenance_gets_traffic_only_when_it_is_ready(self) -> None:
        self.start(green="disabled")
        self.expect("write", REFUSED, "maintenance")
        self.tell("set server app/green state ready")
        self.expect("write", DONE, "receipt")
        self.expect("read", DONE, '{"values": ["green"], "fence": "v=1 cluster=prod epoch=7"}')

    def test_an_unknown_call_is_no_read(self) -> None:
        self.start()
        self.expect("remove", REFUSED, "remove is unknown")


class Store(Example):
    def post(self, call: str, store: Path) -> tuple[int, str]:
        endpoint = self.spawn(sys.executable, DEPLOY / "webhook-example.py", "0", store, env={"QUORATE_SECRET": "secret"})
        port, now, body = int(endpoint.stdout.readline()), int(time.time()), question(call)
        signature = hmac.new(b"secret", f"{now}.{body}".encode(), "sha256").hexdigest()
        with closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
            connection.request("POST", "/", body, {"Quorate-Signature": f"t={now},v1={signature}"})
            response = connection.getresponse()
            return response.status, json.load(response)["error"]

    def test_an_unknown_call_is_no_write(self) -> None:
        self.command = [DEPLOY / "exec-example.py", self.home / "records"]
        self.expect("remove", REFUSED, "remove is unknown")
        self.assertEqual(self.post("remove", self.home / "records"), (400, "the call remove is unknown"))

    def test_the_webhook_says_what_is_wrong_with_its_store(self) -> None:
        status, words = self.post("read", self.home / "missing/records")
        self.assertEqual(status, 500)
        self.assertIn("No such file", words)


unittest.main()
