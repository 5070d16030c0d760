"""Patroni's REST API."""

from __future__ import annotations

import base64
import http.client
import json
import os
import ssl
import time
from contextlib import closing
from http import HTTPStatus
from typing import Any

from .outcome import Failed, NotYet, Silent, Unreachable

Json = dict[str, Any]

LONGEST_ANSWER = 1 << 20
LONGEST_QUOTE = 100


class Conflict(NotYet):
    """Somebody else changed the configuration at the same moment."""


def tls_context(ca: str | None, certificate: str | None) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cafile=ca)
        if certificate:
            context.load_cert_chain(certificate)
    except OSError as error:
        raise Failed(f"the file of --ca or --certificate cannot be used: {error}") from error
    return context


class Api:
    """It uses no proxy and follows no redirect, so the password goes only to the hosts of the arguments."""

    def __init__(self, port: int, tls: ssl.SSLContext | None) -> None:
        self.port = port
        self.tls = tls

    def get(self, host: str, path: str, deadline: float) -> Json:
        return self._request(host, "GET", path, None, deadline)

    def patch_config(self, host: str, change: Json, deadline: float) -> Json:
        """Patroni merges the change atomically, and returns the result."""
        while True:
            try:
                return self._request(host, "PATCH", "/config", json.dumps(change), deadline)
            except Conflict:
                time.sleep(0.05)

    def _request(self, host: str, method: str, path: str, body: str | None, deadline: float) -> Json:
        name = f"Patroni at {host}"
        headers = {}
        if body and (credentials := os.environ.get("PATRONI_CREDENTIALS")):
            headers["Authorization"] = f"Basic {base64.b64encode(credentials.encode()).decode()}"

        try:
            with closing(self._connection(host, deadline)) as connection:
                connection.connect()
                # A program that was held up beyond its time sends nothing.
                connection.sock.settimeout(time_left(deadline))
                connection.request(method, path, body, headers)
                response = connection.getresponse()
                text = response.read(LONGEST_ANSWER)
        except TimeoutError as error:
            raise Silent(f"{name} did not answer in time") from error
        except ssl.SSLCertVerificationError as error:
            raise Failed(f"{name}: {error.verify_message}. Look at --ca") from error
        except (OSError, UnicodeError, http.client.HTTPException) as error:
            raise Unreachable(f"{name}: {error}") from error

        if response.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            raise Failed(f"{name} denies access{explanation(text)}. Look at PATRONI_CREDENTIALS, --certificate and its allowlist")
        if response.status == HTTPStatus.CONFLICT:
            raise Conflict
        if response.status != HTTPStatus.OK:
            raise Unreachable(f"{name} answers {path} with {response.status}{explanation(text)}")
        answer = parse_object(text)
        if answer is None:
            raise Failed(f"{name} answers {path} with no JSON object. Look at --api-port")
        return answer

    def _connection(self, host: str, deadline: float) -> http.client.HTTPConnection:
        if self.tls:
            return http.client.HTTPSConnection(host, self.port, timeout=time_left(deadline), context=self.tls)
        return http.client.HTTPConnection(host, self.port, timeout=time_left(deadline))


def parse_object(text: bytes) -> Json | None:
    try:
        answer = json.loads(text)
    except ValueError:
        return None
    return answer if isinstance(answer, dict) else None


def explanation(text: bytes) -> str:
    """Patroni refuses with its status or with a short sentence. A longer text is left out, because a cut could hide a secret from the node."""
    status = parse_object(text) or {}
    words = ", ".join(f"{key}: {status[key]}" for key in ("state", "role", "pause") if key in status)
    words = words or text.decode(errors="replace").strip()
    return f" ({words})" if 0 < len(words) <= LONGEST_QUOTE else ""


def time_left(deadline: float) -> float:
    seconds = deadline - time.monotonic()
    if seconds <= 0:
        raise TimeoutError
    return seconds
