"""Prints what a program may rely on in a node's metrics and HTTP routes, one fact a line.

usage: http_facts.py SOURCES PROGRAMS [EXPECTED...]

SOURCES is a checkout, and PROGRAMS the directory with its `quorated` and `quoratectl`. Three nodes run on loopback, and one
service fails over, because some metrics appear only then.

Without EXPECTED it waits until the nodes show every metric that the sources name, and fails if they do not. With such files
of facts it waits for these facts instead, and prints what it has seen even if some never appear.
"""

import http.client
import json
import os
import re
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

sys.dont_write_bytecode = True

import http_situations
from cli.world import World

LOOPBACK = "127.0.0.1"
SITES = ["paris", "oslo", "rome"]
# The first lease takes half a minute, and the machine may be busy.
PATIENCE_SECONDS = 120
# Labels whose values the user chooses. The values of all others are words that queries rely on.
NAMED_BY_USERS = {"service", "region", "member", "site", "provider", "channel", "step"}


def until(what, look):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        if found := look():
            return found
        time.sleep(0.2)
    sys.exit(f"waited in vain for this: {what}")


def gather(look, expected):
    """All that `look` returns until the expected facts are among it, or the time is up."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    facts = look()
    while not expected <= facts and time.monotonic() < deadline:
        time.sleep(1)
        facts |= look()
    return facts


def in_background(work):
    threading.Thread(target=work, daemon=True).start()


class Region(ThreadingHTTPServer):
    """Answers probes with its status."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(self.server.status)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__((LOOPBACK, 0), self.Handler)
        self.status = 200
        in_background(self.serve_forever)


def start_nameserver(records):
    """Answers every question with the addresses that the example of an exec provider has stored for `app`. Returns its port."""
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind((LOOPBACK, 0))

    def serve():
        while True:
            query, client = server.recvfrom(4096)
            question = query[12 : query.index(0, 12) + 5]
            stored = json.loads(records.read_text()) if records.exists() else {}
            answers = [
                struct.pack("!HHHIH", 0xC00C, 1, 1, record["ttl"], 4) + socket.inet_aton(value)
                for record in stored.values()
                if record["service"] == "app"
                for value in record["values"]
            ]
            header = query[:2] + struct.pack("!HHHHH", 0x8400, 1, len(answers), 0, 0)
            server.sendto(header + question + b"".join(answers), client)

    in_background(serve)
    return server.getsockname()[1]


def get(port, path):
    """The status, the media type and the body. A stream of events has no end, so its body is left out."""
    connection = http.client.HTTPConnection(LOOPBACK, port, timeout=20)
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        kind = answer.getheader("Content-Type", "").split(";")[0]
        return answer.status, kind, "" if kind == "text/event-stream" else answer.read().decode()
    except OSError:
        return 0, "", ""
    finally:
        connection.close()


def provider_example(sources: Path) -> Path:
    """Users keep their copy of the example, so the nodes get that of a release if the environment names one."""
    return Path(os.environ.get("EXEC_EXAMPLE", sources / "deploy/exec-example.py"))


class Cluster:
    def __init__(self, sources, programs, home, cleanup):
        self.programs = programs
        self.home = home
        self.world = World(programs)
        ports = [self.world.reserve_port() for _ in range(2 * len(SITES))]
        self.addresses = [f"{LOOPBACK}:{port}" for port in ports[::2]]
        self.http_ports = ports[1::2]
        self.run("quoratectl", "pki", "init", "pki", "--cluster", "facts")
        self.run("quoratectl", "pki", "issue", "pki", "--person", "ada", "--role", "admin")
        self.public_port = self.world.reserve_port()
        records = home / "records.json"
        self.provider = (
            f"[provider.main]\ntype = 'exec'\ngrade = 'B'\nprogram = '{sys.executable}'\n"
            f"arguments = ['{provider_example(sources)}', '{records}']\n"
            f"nameservers = ['{LOOPBACK}:{start_nameserver(records)}']\n"
        )
        for index in range(len(SITES)):
            self.start_node(index, cleanup)

    def run(self, program, *arguments, check=True):
        command = [self.programs / program, *arguments]
        done = subprocess.run(command, cwd=self.home, env={}, capture_output=True, text=True, check=False)
        if check and done.returncode != 0:
            sys.exit(f"{command} failed: {done.stderr}")
        return done

    def succeeds(self, *arguments):
        nodes = ["--node", ",".join(self.addresses)]
        identity = ["--ca", "pki/ca.crt", "--cert", "pki/admin-ada.crt", "--key", "pki/admin-ada.key"]
        done = self.run("quoratectl", *nodes, *identity, *arguments, check=False)
        print(done.stderr, end="", file=sys.stderr)
        return done.returncode == 0

    def start_node(self, index, cleanup):
        node = index + 1
        address = self.addresses[index]
        text = (
            f"[node]\ncluster = 'facts'\nid = {node}\nsite = '{SITES[index]}'\ndata = '{self.home}/data-{node}'\n"
            f"listen = '{address}'\nadvertise = '{address}'\nhttp = '{LOOPBACK}:{self.http_ports[index]}'\n"
            f"[tls]\nca = '{self.home}/pki/ca.crt'\ncertificate = '{self.home}/pki/node-{node}.crt'\n"
            f"key = '{self.home}/pki/node-{node}.key'\n{self.provider}"
        )
        text += "[probes]\nallow = ['127.0.0.0/8']\n"
        text += "[notify.works]\ntype = 'exec'\nprogram = '/bin/cat'\n"
        text += "[notify.fails]\ntype = 'exec'\nprogram = '/bin/false'\n"
        text += http_situations.node_settings(self.world)
        if node == 1:
            text = text.replace("[tls]", f"public_http = '{LOOPBACK}:{self.public_port}'\n[tls]")
        config = self.home / f"node-{node}.toml"
        config.write_text(text)
        self.run("quoratectl", "pki", "issue", "pki", "--node-id", str(node))
        self.run("quorated", "init", "--config", config)
        command = ["setpriv", "--pdeathsig", "KILL", self.programs / "quorated", "run", "--config", config]
        environment = self.world.environment
        process = cleanup.enter_context(subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=sys.stderr))
        cleanup.callback(process.kill)
        until("the node answers", lambda: get(self.http_ports[index], "/livez")[0] == 200)

    def form(self):
        members = [f"{index + 1}={site}@{self.addresses[index]}" for index, site in enumerate(SITES)]
        until("the cluster is formed", lambda: self.succeeds("member", "init", *members))

    def apply(self, regions):
        text = "name = 'app'\n[[record]]\nprovider = 'main'\nzone = 'example.test'\nname = 'app'\ntype = 'A'\nttl = 30\n"
        for number, (name, region) in enumerate(regions.items(), start=1):
            text += (
                f"[[region]]\nname = '{name}'\nvalues = {{ A = ['192.0.2.{number}'] }}\n"
                f"probe = {{ http = 'http://{LOOPBACK}:{region.server_port}/', interval = '1s', timeout = '900ms' }}\n"
            )
        text += "[policy]\nsteady = '1s'\n"
        (self.home / "app.toml").write_text(text)
        until("the service is applied", lambda: self.succeeds("service", "apply", "app.toml", "--yes"))

    def insist(self, *arguments: str) -> None:
        until(f"{arguments} succeeds", lambda: self.succeeds(*arguments))

    def verdicts(self, service: str) -> list[dict]:
        """That of the service, if node 1 has it."""
        status, _, body = get(self.http_ports[0], "/v1/verdicts")
        verdicts = json.loads(body)["verdicts"] if status == 200 else []
        return [verdict for verdict in verdicts if verdict["service"] == service]

    def await_up(self, service: str) -> None:
        def sites_up() -> set[int]:
            return {region["sites_up"] for verdict in self.verdicts(service) for region in verdict["regions"]}

        until(f"all sites see {service} up", lambda: sites_up() == {len(SITES)})

    def serves(self, region):
        verdicts = self.verdicts("app")
        return any(verdict["phase"] == "serving" and verdict["active_region"] == region for verdict in verdicts)

    def metrics(self):
        return "".join(get(port, "/metrics")[2] for port in self.http_ports)


def metric_facts(text):
    types = dict(re.findall(r"^# TYPE (\w+) (\w+)$", text, re.MULTILINE))
    facts = {f"metric {name} is a {kind}" for name, kind in types.items()}
    for name, labels in re.findall(r"^(\w+)\{(.*)\} ", text, re.MULTILINE):
        metric = name if name in types else name.rsplit("_", 1)[0]
        for label, value in re.findall(r'(\w+)="([^"]*)"', labels):
            facts.add(f"metric {metric} has the label {label}")
            # Which findings a node has at this moment depends on timing.
            if label not in NAMED_BY_USERS and metric != "quorate_finding":
                facts.add(f"metric {metric} has {label}={value}")
    return facts


def route_facts(port, route):
    """Asks for the active region, for the other one, and for one that does not exist."""
    facts = set()
    for region in ["east", "west", "nowhere"] if "{region}" in route else [None]:
        status, kind, body = get(port, route.format(service="app", region=region))
        request = f"GET {route} for {region}" if region else f"GET {route}"
        facts.add(f"{request} answers {status} as {kind}")
        if kind == "application/json":
            facts |= {f"{request} has {key}: {type(value).__name__}" for key, value in json.loads(body).items()}
    return facts


def public_facts(port: int) -> set[str]:
    """Health checks compare the body too."""
    facts = set()
    for region in ("east", "west", "nowhere"):
        status, _, body = get(port, f"/v1/services/asked/regions/{region}/active")
        facts.add(f"the public port answers {status} with {body.strip()!r} for {region}")
    return facts


def main(sources, programs, expected, home, cleanup):
    code = "".join(file.read_text() for file in sorted(sources.glob("src/**/*.rs")))
    routes = re.findall(r'\.route\(\s*"([^"]+)"', code)
    # The page has a table of its files.
    routes += re.findall(r'\(\s*"(/[^"]*)",[^()]*include_str!', code)
    metrics = set(re.findall(r'(?:counter|gauge|histogram)!\(\s*"(quorate_\w+)"', code))

    regions = {"west": Region(), "east": Region()}
    cluster = Cluster(sources, programs, home, cleanup)
    # Only a node that cannot record counts missed entries.
    shutil.rmtree(home / "data-3/history")
    cluster.form()
    cluster.apply(regions)
    until("the record is adopted", lambda: cluster.serves("west"))
    up = re.compile(r'^quorate_region_verdict\{.*"west".*\} 1$', re.MULTILINE)
    until("west is up", lambda: up.search(cluster.metrics()))
    regions["west"].status = 503
    until("the service fails over", lambda: cluster.serves("east"))
    http_situations.bring_about(cluster.world, home, cluster.insist, cluster.await_up)

    port = cluster.http_ports[0]

    def look():
        public = public_facts(cluster.public_port)
        return metric_facts(cluster.metrics()).union(public, *(route_facts(port, route) for route in routes))

    if not expected:
        for lease in (route.format(service="app", region="east") for route in routes if route.endswith("/lease")):
            until("east has the lease", lambda lease=lease: get(port, lease)[0] == 200)
        until(f"the nodes show all of {sorted(metrics)}", lambda: metrics <= set(cluster.metrics().split()))
    print("\n".join(sorted(gather(look, expected))))


if __name__ == "__main__":
    lines = {line for file in sys.argv[3:] for line in Path(file).read_text().splitlines()}
    # The provider's program outlives its killed node for a moment, and may still write here.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory, ExitStack() as stack:
        main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve(), lines, Path(directory), stack)
