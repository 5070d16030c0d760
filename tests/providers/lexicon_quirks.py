"""Tests `deploy/providers/lexicon` with the quirks of lexicon's providers. No test uses the network."""

import fcntl
import importlib
import io
import itertools
import json
import logging
import os
import pkgutil
import runpy
import sys
import tempfile
import unittest
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock, patch
from urllib.parse import urlsplit

import requests

PROGRAM = SimpleNamespace(**runpy.run_path(str(Path(__file__).parents[2] / "deploy/providers/lexicon")))
DIGITALOCEAN = PROGRAM.import_provider("digitalocean").Provider
ZONE = "ha.example.test"
SECRET = "fake-token-4711"
A, B, C, D = (f"192.0.2.{last}" for last in range(1, 5))


def forbid_network(event, _):
    if event in ("socket.connect", "socket.getaddrinfo", "socket.sendto"):
        print(f"the program uses the network: {event}", file=sys.stderr, flush=True)
        os._exit(1)


def fence(epoch):
    return f"v=1 cluster=prod epoch={epoch}"


class Quirks(unittest.TestCase):
    """lexicon's `digitalocean` runs against a list of rows. A test replaces one of its methods to imitate another provider."""

    def setUp(self):
        self.file = Path(self.enterContext(tempfile.TemporaryDirectory())) / "lexicon.toml"
        self.configure()
        self.fill(("www", "A", A), ("_quorate.www", "TXT", fence(9)))
        self.enterContext(patch.object(requests.adapters.HTTPAdapter, "send", self.send))
        self.enterContext(patch("time.sleep"))

    def configure(self, more="", provider="digitalocean", option="auth_token"):
        self.file.write_text(f"provider = '{provider}'\n{more}\n[options]\n{option} = '{SECRET}'\n")
        self.file.chmod(0o640)

    def fill(self, *rows):
        self.ids = itertools.count(1)
        self.rows = [{"id": next(self.ids), "name": name, "type": rtype, "data": data, "ttl": 600} for name, rtype, data in rows]
        self.requests = []
        # The status for the request with that number. With None, no answer comes.
        self.faults = {}

    def data(self, name):
        return sorted(row["data"] for row in self.rows if row["name"] == name)

    def send(self, request, **_):
        response = requests.Response()
        response.status_code = self.faults.get(len(self.requests), 200)
        response.url, response.request = f"{request.url}?key={SECRET}", request
        self.requests.append(request)
        if response.status_code is None:
            raise requests.ConnectionError(response.url)
        body = self.serve(request.method, urlsplit(request.url).path, json.loads(request.body or "{}")) if response.ok else SECRET
        response.raw = io.BytesIO(json.dumps(body).encode())
        return response

    def serve(self, method, path, body):
        """Raises every TTL to 600."""
        named = [row for row in self.rows if path.endswith(f"/{row['id']}")]
        if method == "POST":
            self.rows.append(body | {"id": next(self.ids), "ttl": 600})
        elif method == "PUT":
            named[0].update(body, ttl=600)
        elif method == "DELETE":
            self.rows.remove(named[0])
        return {"domain_records": self.rows}

    def question(self, host="www.", rtype="A", **more):
        record = {"zone": ZONE, "name": host + ZONE, "type": rtype, "ttl": 60}
        return json.dumps({"version": 1, "call": "read", "record": record, "fence_name": f"_quorate.{host}{ZONE}"} | more)

    def ask(self, **question):
        with patch.object(requests.Session, "send", requests.Session.send):
            code, answer, message = PROGRAM.run(str(self.file), self.question(**question))
        self.assertNotIn(SECRET, f"{answer}{message}")
        return code, answer

    def switch(self, values, epoch=10, faults=None, **record):
        _, expected = self.ask(**record)
        self.requests, self.faults = [], faults or {}
        code, _ = self.ask(call="write", expected=expected, values=values, ttl=60, epoch=epoch, fence=fence(epoch), **record)
        self.faults = {}
        return code

    def test_any_request_can_fail(self):
        changes = [([A], [A]), ([A], [B]), ([A, B], [C, D])]
        for in_place, (old, new), status in itertools.product(["true", "false"], changes, [403, 429, 502]):
            self.configure(f"update_in_place = {in_place}")
            for number in itertools.count():
                self.fill(("_quorate.www", "TXT", fence(9)), *(("www", "A", value) for value in old))
                code = self.switch(new, faults={number: status})
                if number == len(self.requests):
                    self.assertEqual(code, 0)
                    break
                accepted = self.requests if status == 502 else self.requests[:-1]
                is_touched = any(request.method != "GET" for request in accepted)
                self.assertEqual(code, {403: (77, 1), 429: (75, 69), 502: (75, 1)}[status][is_touched])
                self.assertTrue(self.data("www") and self.data("_quorate.www"))
                if status != 502:
                    continue
                if self.ask()[1] != {"values": new, "ttl": 600, "fence": fence(10)}:
                    self.assertEqual(self.switch(new), 0)
                self.assertEqual((self.data("www"), self.data("_quorate.www")), (new, [fence(10)]))

    def test_the_calls_that_the_guide_counts(self):
        self.assertEqual((self.ask()[0], len(self.requests)), (0, 1))
        self.assertEqual((self.switch([B]), len(self.requests)), (0, 5))

    def test_a_half_written_fence_refuses_the_older_epoch(self):
        self.fill(("www", "A", A), ("_quorate.www", "TXT", fence(9)), ("_quorate.www", "TXT", f'"{fence(10)}"'))
        self.assertEqual(self.switch([B], epoch=9), 65)

    def test_a_foreign_text_beside_the_fence_is_reported(self):
        for text in ("mine", "v=1 cluster=other epoch=11"):
            self.fill(("_quorate.www", "TXT", fence(9)), ("_quorate.www", "TXT", text))
            self.assertIn("several texts", self.ask()[1]["fence"])

    def test_an_apex_called_at_and_a_raised_ttl(self):
        self.fill(("@", "A", A), ("@", "A", B), ("www", "A", A))
        self.assertEqual(self.ask(host=""), (0, {"values": [A, B], "ttl": 600, "fence": None}))
        self.assertEqual(self.switch([C], host=""), 0)
        self.assertEqual((self.data("@"), self.data("www")), ([C], [A]))
        self.assertEqual(self.ask(host=""), (0, {"values": [C], "ttl": 600, "fence": fence(10)}))

    def test_a_cname_is_updated_in_place_or_refused(self):
        self.fill(("www", "CNAME", "EU.example.net"))
        self.assertEqual(self.switch(["us.example.net"], rtype="CNAME"), 0)
        self.assertEqual((self.rows[0]["id"], self.data("www")), (1, ["us.example.net."]))
        self.configure("update_in_place = false")
        self.assertEqual(self.ask(rtype="CNAME")[0], 0)
        self.assertEqual((self.switch(["eu.example.net"], rtype="CNAME"), self.requests), (78, []))

    def test_a_loose_filter_deletes_no_neighbour(self):
        self.fill(("www", "A", A), ("www", "A", B), ("old.www", "A", A))
        real = DIGITALOCEAN.list_records
        with patch.object(DIGITALOCEAN, "list_records", lambda it, rtype, _, content=None: real(it, rtype, None, content)):
            self.assertEqual(self.switch([B]), 0)
        self.assertEqual((self.data("www"), self.data("old.www")), ([B], [A]))

    def test_a_deletion_that_takes_the_whole_set_is_repaired(self):
        self.fill(("www", "A", A), ("www", "A", B))
        real = DIGITALOCEAN.delete_record
        with patch.object(DIGITALOCEAN, "delete_record", lambda *arguments: real(*arguments[:-1])):
            self.assertEqual(self.switch([B]), 1)
        self.assertEqual(self.data("www"), [B])

    def test_a_creation_without_effect_deletes_nothing(self):
        self.fill(("www", "A", A), ("www", "A", B), ("_quorate.www", "TXT", fence(9)))
        for create in (lambda *_: True, lambda *_: False):
            with patch.object(DIGITALOCEAN, "create_record", create):
                self.assertEqual(self.switch([C]), 1)
            self.assertEqual(self.data("www"), [A, B])

    def test_a_swallowed_error_is_not_an_absent_record(self):
        real = DIGITALOCEAN.list_records

        def swallow(*arguments):
            try:
                return real(*arguments)
            except (OSError, PROGRAM.Failure):
                return []

        for faults in ({0: 400}, {0: 403}, {0: 500}, {0: None}, {0: 404, 1: 404, 2: 404}):
            self.requests, self.faults = [], faults
            with patch.object(DIGITALOCEAN, "list_records", swallow):
                self.assertIn(self.ask()[0], (75, 77))

    def test_an_error_before_the_last_page_is_not_swallowed(self) -> None:
        def list_records(provider: Any, *_: str) -> list[Any]:
            with suppress(OSError):
                provider._get("/first-page")
            provider._get("/last-page")
            return [{"type": "A", "name": "other", "content": A}]

        self.faults = {0: 400}
        with patch.object(DIGITALOCEAN, "list_records", list_records):
            self.assertEqual(self.ask()[0], 77)

    def update_at(self, name: str) -> str:
        """The calls that lexicon's own `update_record` makes for `www`, whose TTL is 3600 and should be 900."""
        row = {"id": 1, "type": "A", "name": "www", "data": A, "content": A, "ttl": 3600}
        config = importlib.import_module("lexicon.config").ConfigResolver()
        keys = ("token", "application_key", "application_secret", "consumer_key")
        options = {f"auth_{key}": SECRET for key in keys} | {"auth_entrypoint": "ovh-eu"}
        config.with_dict({"provider_name": name, "domain": ZONE, "ttl": 900, name: options})
        module = PROGRAM.import_provider(name)
        module.tldextract = SimpleNamespace(extract=PROGRAM.split_zone)
        provider = module.Provider(config)
        provider.domain_id = ZONE
        provider._request = provider._api = api = MagicMock(return_value={"record": row, "result": row, "success": True})
        api.nameserver.updateRecord.return_value = {"code": 1000}
        provider.list_records = lambda *_: [row]
        provider._get_record = lambda _: row
        provider._find_matching_records = lambda *_: ([row], [row])

        PROGRAM.repair(provider, name, 900, PROGRAM.Calls())
        provider.update_record(f"{ZONE}/www.{ZONE}/A", "A", f"www.{ZONE}", B)
        return str(api.mock_calls)

    def test_an_update_asks_for_the_ttl(self) -> None:
        for name in ("godaddy", "infomaniak", "inwx", "linode", "linode4", "njalla", "nsone", "ovh", "vultr"):
            with self.subTest(name):
                self.assertRegex(self.update_at(name), "'ttl(_sec)?': 900")

    def test_an_update_at_cloudflare_leaves_the_proxy_on(self) -> None:
        self.assertIn("call('PATCH'", self.update_at("cloudflare"))

    def test_the_largest_page_is_asked_for(self) -> None:
        self.ask()
        self.assertEqual(urlsplit(self.requests[0].url).query, "per_page=200")

    def test_godaddy_gets_the_zone_of_the_question_and_one_write_at_a_time(self):
        self.configure(provider="godaddy", option="auth_key")
        self.faults = {0: 401}
        with patch.object(fcntl, "flock") as lock:
            self.assertEqual(self.ask(call="write")[0], 77)
        lock.assert_called_once()
        self.assertEqual([urlsplit(request.url).path for request in self.requests], [f"/v1/domains/{ZONE}"])

    def test_mistakes_in_the_file(self):
        mistakes = [{"more": SECRET}, {"more": "ttl = 1"}, {"provider": "auto"}, {"provider": "nobody"}, {"option": SECRET}]
        for mistake in mistakes:
            self.configure(**mistake)
            self.assertEqual(self.ask()[0], 78, mistake)
        self.configure()
        self.file.chmod(0o644)
        self.assertEqual((self.ask()[0], self.requests), (78, []))

    def test_the_file_as_editors_save_it(self):
        text = self.file.read_text().replace("digitalocean", "DigitalOcean")
        for encoding in ("utf-8-sig", "utf-16"):
            self.file.write_text(text, encoding=encoding)
            self.assertEqual(self.ask()[0], 0, encoding)

    def test_what_lexicon_prints_reaches_nobody(self):
        def list_records(*_):
            print(SECRET, flush=True)
            logging.getLogger("lexicon").error(SECRET)
            raise ValueError(SECRET)

        reader, writer = os.pipe()
        child = os.fork()
        if child == 0:
            os.dup2(writer, 1)
            os.dup2(writer, 2)
            DIGITALOCEAN.list_records = list_records
            sys.argv, sys.stdin = ["lexicon", str(self.file)], io.StringIO(self.question())
            os._exit(PROGRAM.main())
        os.close(writer)
        with open(reader) as output:
            self.assertEqual(output.read(), "lexicon raised ValueError in list_records\n{}")
        self.assertEqual(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), 75)

    def test_the_tables_name_providers_of_lexicon(self):
        names = {module.name for module in pkgutil.iter_modules(sys.modules["lexicon._private.providers"].__path__)}
        repaired = (PROGRAM.QUOTABLE, PROGRAM.TTL_FIELDS, PROGRAM.INVENTS_TTL, PROGRAM.PAGE_SIZES)
        for table in (PROGRAM.UPDATES_IN_PLACE, PROGRAM.RELATIVE_TARGETS, PROGRAM.REWRITES_ZONE, PROGRAM.UNSUPPORTED, *repaired):
            self.assertEqual(set(table) - names, set())


if __name__ == "__main__":
    sys.addaudithook(forbid_network)
    os.environ.clear()
    unittest.main()
