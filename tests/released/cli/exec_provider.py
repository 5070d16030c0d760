"""A provider of the type `exec` that passes its question on to the world's webhook:   exec_provider.py HOST:PORT"""

import http.client
import os
import sys

connection = http.client.HTTPConnection(sys.argv[1])
connection.request("POST", "/provider", sys.stdin.buffer.read())
answer = connection.getresponse()
print(answer.read().decode())
sys.exit({200: os.EX_OK, 409: os.EX_DATAERR}.get(answer.status, os.EX_UNAVAILABLE))
