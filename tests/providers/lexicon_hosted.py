"""Tests `deploy/providers/lexicon` with the real lexicon against fakes of Gandi and deSEC on loopback.

The fakes follow api.gandi.net/docs/livedns, github.com/AnalogJ/lexicon/issues/726, and desec.readthedocs.io.
"""

import json
import os
import runpy
import sys
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from unittest.mock import patch
from urllib.parse import parse_qsl, urlsplit

import requests

PROGRAM = runpy.run_path(str(Path(__file__).parents[2] / "deploy/providers/lexicon"))
ZONE = "example.test"
TOKEN = "fake-token-that-is-longer-than-a-key"
A, B, C = (f"192.0.2.{last}" for last in range(1, 4))

Reply = tuple[int, Any]


class Handler(BaseHTTPRequestHandler):
    server: "Api"

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        _, domain, *path = filter(None, url.path.removeprefix(self.server.base).split("/"))
        self.server.calls.append(self.command)
        if self.server.refusal:
            status, reply = self.server.refusal
        elif self.headers["Authorization"] != f"{self.server.scheme} {TOKEN}":
            status, reply = 401, {"detail": "Invalid token."}
        elif domain != ZONE:
            status, reply = 404, {"detail": "Not found."}
        elif not path:
            status, reply = 200, {"name": ZONE}
        else:
            status, reply = self.server.answer(self.command, path[1:], dict(parse_qsl(url.query, keep_blank_values=True)), body)
        self.send_response(status)
        if status == 429:
            self.send_header("Retry-After", "79200")
        self.end_headers()
        if status != 204:
            self.wfile.write(json.dumps(reply).encode())

    do_PUT = do_POST = do_PATCH = do_DELETE = do_GET

    def log_message(self, *_: Any) -> None:
        pass


class Api(HTTPServer):
    base: str
    scheme: str

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        # The TTL and the values of each name and type.
        self.sets = {("@", "NS"): (3600, ["ns.example.net."]), ("www", "A"): (7200, [A])}
        self.calls: list[str] = []
        self.refusal: Reply | None = None
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def answer(self, method: str, path: list[str], query: dict[str, str], body: Any) -> Reply:
        raise NotImplementedError


class LiveDns(Api):
    base, scheme = "/v5/livedns", "Bearer"

    def answer(self, method: str, path: list[str], query: dict[str, str], body: Any) -> Reply:
        rows = {
            (name, rtype): {"rrset_name": name, "rrset_type": rtype, "rrset_ttl": ttl, "rrset_values": values}
            for (name, rtype), (ttl, values) in self.sets.items()
        }
        key = tuple(path)
        if method in ("PUT", "POST"):
            ttl = body.get("rrset_ttl", 10800)
            if ttl < 300:
                return 400, {"errors": [{"name": "rrset_ttl", "description": f"{ttl} is less than minimum value 300"}]}
            values = ['"' + value.strip('"') + '"' if key[1] == "TXT" else value for value in body["rrset_values"]]
            self.sets[key] = (ttl, values)
            return 201, {"message": "DNS Record Created"}
        if not path:
            return 200, list(rows.values())
        if key not in rows:
            return 404, {"message": "Can't find the DNS record"}
        if method == "DELETE":
            del self.sets[key]
            return 204, None
        return 200, rows[key]


class Desec(Api):
    base, scheme = "/api/v1", "Token"

    def answer(self, method: str, path: list[str], query: dict[str, str], body: Any) -> Reply:
        if method == "GET":
            rows = [
                {"subname": name.strip("@"), "name": f"{name}.{ZONE}.".removeprefix("@."), "type": rtype, "ttl": ttl, "records": values}
                for (name, rtype), (ttl, values) in self.sets.items()
            ]
            rows = [row for row in rows if query.items() <= row.items()]
            return (200, rows) if len(rows) <= 500 else (400, {"detail": "Pagination required."})
        for row in body if isinstance(body, list) else [body]:
            key = (row["subname"] or "@", row["type"])
            ttl = int(row.get("ttl") or self.sets[key][0])
            if ttl < 3600:
                return 400, [{"ttl": ["Ensure this value is greater than or equal to 3600."]}]
            self.sets[key] = (ttl, row["records"])
            if not row["records"]:
                del self.sets[key]
        return 200, body


def run_at(port: int, file: str, question: str) -> tuple[int, Any, str]:
    """Runs the program. lexicon has no option for the address of these APIs, so each request is turned to the fake."""
    send = requests.adapters.HTTPAdapter.send

    def send_to_fake(adapter: Any, request: Any, **_: Any) -> Any:
        request.url = f"http://127.0.0.1:{port}{request.path_url}"
        return send(adapter, request)

    with patch.object(requests.adapters.HTTPAdapter, "send", send_to_fake), patch.object(requests.Session, "send", requests.Session.send):
        return PROGRAM["run"](file, question)


def allow_only_loopback(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "socket.getaddrinfo" and arguments[0] != "127.0.0.1":
        raise OSError("the program has left the fake")


class Hosted(unittest.TestCase):
    def start(self, provider: str) -> None:
        self.api = self.enterContext({"gandi": LiveDns, "desec": Desec}[provider]())
        self.addCleanup(self.api.shutdown)
        self.file = self.enterContext(tempfile.NamedTemporaryFile()).name
        Path(self.file).write_text(f"provider = '{provider}'\n[options]\nauth_token = '{TOKEN}'\n")
        self.record = {"zone": ZONE, "name": f"www.{ZONE}", "type": "A", "ttl": 3600}
        self.epoch = 0

    def ask(self, call: str = "read", **more: Any) -> tuple[int, Any, str]:
        self.api.calls.clear()
        question = {"version": 1, "call": call, "record": self.record, "fence_name": f"_quorate.{self.record['name']}"}
        return run_at(self.api.server_port, self.file, json.dumps(question | more))

    def switch(self, *values: str) -> str:
        """Returns the message of a failure."""
        self.epoch += 1
        fence = f"v=1 cluster=prod epoch={self.epoch}"
        return self.ask("write", expected=self.ask()[1], values=values, ttl=self.record["ttl"], epoch=self.epoch, fence=fence)[2]

    def test_every_kind_of_change_leaves_the_wanted_ttl(self) -> None:
        for provider in ("gandi", "desec"):
            self.start(provider)
            for ttl, values in [(3600, [A]), (3600, [B]), (5000, [B, C]), (3600, [B, C]), (3600, [C])]:
                with self.subTest(provider, ttl=ttl, values=values):
                    self.record["ttl"] = ttl
                    self.assertEqual((self.switch(*values), self.api.sets["www", "A"]), ("", (ttl, values)))

    def test_the_apex_and_a_cname_are_written_and_removed(self) -> None:
        for provider in ("gandi", "desec"):
            for name, rtype, value, stored in [("@", "A", B, B), ("cdn", "CNAME", "us.example.net", "us.example.net.")]:
                self.start(provider)
                before = dict(self.api.sets)
                self.record |= {"name": f"{name}.{ZONE}".removeprefix("@."), "type": rtype}
                self.assertEqual((self.switch(value), self.api.sets[name, rtype]), ("", (3600, [stored])))
                self.assertEqual((self.ask("remove", expected=self.ask()[1])[0], self.api.sets), (0, before))

    def test_the_lowest_ttl_of_gandi_reaches_quorate(self) -> None:
        self.start("gandi")
        self.record["ttl"] = 60
        self.assertEqual((self.switch(B), self.ask()[1]["ttl"]), ("", 300))

    def test_the_calls_that_the_guide_counts(self) -> None:
        for provider, counts in [("gandi", (2, 8, 2)), ("desec", (1, 5, 2))]:
            self.start(provider)
            self.switch(A)
            self.ask()
            of_read = len(self.api.calls)
            self.assertEqual(self.switch(B), "")
            with self.subTest(provider):
                self.assertEqual((of_read, len(self.api.calls), sum(call != "GET" for call in self.api.calls)), counts)

    def test_a_zone_that_desec_does_not_list_at_once(self) -> None:
        self.start("desec")
        self.api.sets |= {(f"host{number}", "A"): (3600, [C]) for number in range(501)}
        self.record["name"] = f"new.{ZONE}"
        self.assertEqual((self.switch(B), self.ask()[1]["values"], len(self.api.calls)), ("", [B], 3))

    def test_a_missing_zone_is_not_an_absent_record(self) -> None:
        for provider in ("gandi", "desec"):
            self.start(provider)
            self.record |= {"zone": "other.test", "name": "www.other.test"}
            self.assertEqual(self.ask()[0], 77)

    def test_a_refusal_has_the_words_of_the_api_unless_they_hold_the_token(self) -> None:
        self.start("desec")
        self.record["ttl"] = 60
        self.assertIn("greater than or equal to 3600", self.switch(B))
        self.api.refusal = (403, {"detail": f"not with {TOKEN}"})
        self.assertEqual(self.ask()[2], "the API answered 403: check the credentials\n")

    def test_a_pause_of_desec_reaches_quorate(self) -> None:
        self.start("desec")
        self.api.refusal = (429, {"detail": "Request was throttled."})
        with patch("time.sleep"):
            self.assertEqual((self.ask()[:2], self.api.calls), ((75, {"retry_after": 79200}), ["GET"]))


if __name__ == "__main__":
    sys.addaudithook(allow_only_loopback)
    os.environ.clear()
    unittest.main()
