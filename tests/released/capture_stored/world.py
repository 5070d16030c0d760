"""Everything outside the cluster: the regions, the provider's records, an action and a chat."""

import concurrent.futures
import http.server
import json
import sys
import threading

WORLD_ADDRESS = ("127.77.31.10", 18080)
WORLD = "{}:{}".format(*WORLD_ADDRESS)


class World(http.server.ThreadingHTTPServer):
    """One server plays all parts. Stories change its fields."""

    request_queue_size = 256

    def __init__(self):
        super().__init__(WORLD_ADDRESS, Answer)
        self.threads = concurrent.futures.ThreadPoolExecutor(256)
        self.lock = threading.Lock()
        self.records = {}
        self.dead_paths = set()
        self.refused_services = set()
        self.endless_steps = set()

    def process_request(self, request, client_address):
        # On a busy machine, starting a thread for each probe takes so long that all regions look dead.
        self.threads.submit(self.process_request_thread, request, client_address)

    def handle_error(self, request, client_address):
        # A node that stops closes its connections in the middle of a question.
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


class Answer(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self):
        is_dead = self.path in self.server.dead_paths
        word = "DOWN" if is_dead else "UP"
        self.answer(503 if is_dead else 200, {"status": word, "dependencies": {"database": word}, "errors": 0.25})

    def do_POST(self):
        question = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/chat":
            self.answer(200, {})
            return
        if self.path == "/action":
            is_endless = (question["service"], question["step"]) in self.server.endless_steps
            self.answer(202 if is_endless and question["call"] == "run" else 200, {"detail": "fine", "lag_ms": 120})
            return
        with self.server.lock:
            status, body = self.provide(question)
        self.answer(status, body)

    def provide(self, question):
        key = (question["record"]["name"].rstrip("."), question["record"]["type"])
        current = self.server.records.get(key, {"values": [], "ttl": None, "fence": None})
        if question["call"] == "read":
            return 200, current
        if question["service"] in self.server.refused_services:
            return 403, {"error": "the zone is locked"}
        expected = question["expected"]
        if sorted(current["values"]) != sorted(expected["values"]) or current["fence"] != expected["fence"]:
            return 409, {"error": "the record is not as expected"}
        self.server.records[key] = {name: question[name] for name in ("values", "ttl", "fence")}
        return 200, {"receipt": f"epoch {question['epoch']} of {question['service']} is written"}

    def answer(self, status, body):
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass
