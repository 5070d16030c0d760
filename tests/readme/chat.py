"""Stands in for Slack's webhook and PagerDuty on loopback. Appends messages to FILE, and pages to FILE.pages. usage: chat.py FILE"""

import json
import sys
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from threading import Thread


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/v2/enqueue":
            status, file = 202, sys.argv[1] + ".pages"
            text = f"{message['event_action']} {message['payload']['summary']}"
        elif "text" in message:
            status, file, text = 200, sys.argv[1], message["text"]
        else:
            self.send_error(400)
            return
        with open(file, "a", encoding="utf-8") as received:
            received.write(text + "\n")
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(b"ok")


# Two addresses, because they are also a node's two controls.
for address in "127.0.0.1", "127.0.0.2":
    Thread(target=ThreadingTCPServer((address, 8065), Webhook).serve_forever).start()
