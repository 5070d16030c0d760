"""What a cluster needs around it, all on loopback: two regions, a DNS provider with its nameserver, DynamoDB, and nodes."""

import json
import os
import socket
import socketserver
import struct
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HOST = "127.0.0.1"
REGIONS = {"eu": "127.0.0.2", "us": "127.0.0.3"}
SITES = {1: "paris", 2: "oslo", 3: "rome", 4: "berlin", 5: "madrid"}
NO_RECORD = {"values": [], "ttl": None, "fence": None}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.path.strip("/") in self.server.world.dead_regions:
            self.server.world.failed_checks += 1
            self.answer(503, {"status": "DOWN", "dependencies": {"database": "DOWN"}})
        else:
            self.answer(200, {"status": "UP"})

    def do_POST(self):
        question = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        world = self.server.world
        if self.path == "/provider":
            self.answer(*world.provider(question))
        elif self.path == "/notices":
            self.answer(200, {})
        else:
            operation = self.headers["X-Amz-Target"].split(".")[-1]
            region = self.headers["Authorization"].split("/")[2]
            is_node = "Credential=node/" in self.headers["Authorization"]
            self.answer(*world.dynamodb(region, operation, question, is_node=is_node))

    def answer(self, status, body):
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        if self.path == "/cached":
            self.send_header("Age", "5")
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


class HttpServer(ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, *_):
        """Probes close their connections whenever they like."""


class Nameserver(socketserver.BaseRequestHandler):
    """Answers A and TXT from the provider's records (RFC 1035, section 4)."""

    def handle(self):
        query, channel = self.request
        labels = []
        end = 12
        while query[end]:
            labels.append(query[end + 1 : end + 1 + query[end]].decode().lower())
            end += 1 + query[end]
        (kind,) = struct.unpack_from("!H", query, end + 1)
        record = self.server.world.records.get(".".join(labels).removeprefix("_quorate."), NO_RECORD)
        values = []
        if kind == 1:
            # During a rollout, a nameserver answers with one of the weighted values.
            values = [socket.inet_aton(value.split()[-1]) for value in record["values"][:1]]
        elif kind == 16 and record["fence"]:
            values = [bytes([len(record["fence"])]) + record["fence"].encode()]
        answer = query[:2] + struct.pack("!5H", 0x8400, 1, len(values), 0, 0) + query[12 : end + 5]
        for value in values:
            answer += struct.pack("!3HIH", 0xC00C, kind, 1, 60, len(value)) + value
        channel.sendto(answer, self.client_address)


class World:
    def __init__(self, programs):
        self.programs = programs
        self.dead_regions = set()
        self.failed_checks = 0
        self.failing_calls = set()
        self.records = {}
        self.item = None
        self.replica_statuses = []
        self.nodes = {}
        self.reserved = []
        self.port = self.serve(HttpServer((HOST, 0), Handler))
        self.region_ports = {name: self.serve(HttpServer((host, 0), Handler)) for name, host in REGIONS.items()}
        self.dns_port = self.serve(socketserver.UDPServer((HOST, 0), Nameserver))
        self.closed_port = self.reserve_port()
        self.grpc = {node: f"{HOST}:{self.reserve_port()}" for node in SITES}
        self.http = {node: f"{HOST}:{self.reserve_port()}" for node in SITES}
        here = str(Path.cwd())
        self.environment = {
            "HOME": here,
            "TMPDIR": here,
            "PATH": os.environ["PATH"],
            "QUORATE_CONFIG": "context.toml",
            "CREDENTIALS_DIRECTORY": here,
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def serve(self, server):
        server.world = self
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return server.server_address[1]

    def reserve_port(self):
        """A port that refuses connections. The kernel gives it to nobody else, but a node can listen on it."""
        holder = socket.socket()
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind((HOST, 0))
        self.reserved.append(holder)
        return holder.getsockname()[1]

    def provider(self, question):
        if question["call"] in self.failing_calls:
            return 400, {"error": "out of order"}
        name = question["record"]["name"].rstrip(".")
        record = self.records.get(name, NO_RECORD)
        if question["call"] == "read":
            return 200, record
        if question["expected"]["fence"] != record["fence"]:
            return 409, {"error": "the record is not as expected"}
        if question["call"] == "remove":
            self.records.pop(name, None)
            return 200, {"receipt": "removed"}
        self.records[name] = {key: question[key] for key in NO_RECORD}
        return 200, {"receipt": "written"}

    def dynamodb(self, region, operation, question, *, is_node):
        """One table with a replica that never lags. A further replica goes through its statuses, one for each look of a command."""
        if region == "us-west-2" and not self.replica_statuses:
            return 400, {"__type": "ResourceNotFoundException"}
        if operation == "GetItem":
            return 200, {"Item": self.item} if self.item else {}
        if operation == "PutItem":
            if question["ConditionExpression"].startswith("attribute_exists"):
                return 400, {"__type": "ConditionalCheckFailedException"}
            self.item = question["Item"]
            return 200, {}
        if operation == "UpdateTable":
            self.replica_statuses = ["CREATING", "ACTIVE"]
            return 200, {}
        replicas = [{"RegionName": name, "ReplicaStatus": "ACTIVE"} for name in ("eu-west-3", "us-east-1")]
        if self.replica_statuses:
            replicas.append(
                {
                    "RegionName": "us-west-2",
                    "ReplicaStatus": self.replica_statuses[0],
                    "ReplicaStatusDescription": "copied",
                    "ReplicaStatusPercentProgress": "50",
                }
            )
            # The nodes look at any moment, and must not use up a status.
            if not is_node:
                self.replica_statuses = self.replica_statuses[-1:]
        return 200, {
            "Table": {
                "TableStatus": "ACTIVE",
                "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
                "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
                "BillingModeSummary": {"BillingMode": "PAY_PER_REQUEST"},
                "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
                "GlobalTableVersion": "2019.11.21",
                "Replicas": replicas,
            }
        }

    def start(self, words, **options):
        """Starts one of the two programs. It ends with this script, however that ends."""
        line = ["setpriv", "--pdeathsig", "KILL", self.programs / words[0], *words[1:]]
        environment = self.environment | ({"AWS_ACCESS_KEY_ID": "node"} if words[0] == "quorated" else {})
        return subprocess.Popen(line, env=environment, stdin=subprocess.DEVNULL, text=True, **options)

    def start_node(self, node):
        with Path(f"node-{node}.log").open("w") as log:
            self.nodes[node] = self.start(["quorated", "run", "-c", f"node-{node}.toml"], stdout=log, stderr=log)

    def stop_nodes(self):
        """Returns their exit codes."""
        for process in self.nodes.values():
            process.terminate()
        codes = {node: process.wait() for node, process in self.nodes.items()}
        self.nodes = {}
        return codes
