"""PostgreSQL's client library in pipeline mode, which sends a whole batch in one round trip.

psql waits for the answer to each statement, and ALTER SYSTEM cannot share one with others. Between continents, that adds seconds to a switch.
"""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Iterator
from ctypes import CDLL, CFUNCTYPE, c_char_p, c_void_p
from queue import Empty, SimpleQueue

from .client import GOODBYE_TIMEOUT, Client, ClientError, Row

# From libpq-fe.h.
CONNECTION_OK = 0
PQERRORS_TERSE = 0
PGRES_COMMAND_OK = 1
PGRES_TUPLES_OK = 2

# Semicolons within quotes and comments end no statement.
STATEMENT = re.compile(r"""(?:'[^']*'|"[^"]*"|(\$\w*\$).*?\1|--[^\n]*|[^;])+""", re.DOTALL)
IGNORE_NOTICE = CFUNCTYPE(None, c_void_p, c_char_p)(lambda _argument, _text: None)


def load() -> CDLL | None:
    """The system's library, unless it is missing or has no pipelines."""
    try:
        library = CDLL("libpq.so.5")
    except OSError:
        return None
    if not hasattr(library, "PQenterPipelineMode"):
        return None
    for function in library.PQconnectdbParams, library.PQgetResult:
        function.restype = c_void_p
    for function in library.PQerrorMessage, library.PQresultErrorMessage, library.PQfname, library.PQgetvalue:
        function.restype = c_char_p
    return library


def with_commits(batch: list[str]) -> Iterator[tuple[int, str]]:
    """Each statement with the index of its item. A pipeline would be one transaction, while psql commits each statement."""
    is_in_transaction = False
    for index, item in enumerate(batch):
        for statement in filter(None, (found[0].strip() for found in STATEMENT.finditer(item))):
            is_in_transaction |= statement.startswith("BEGIN")
            if is_in_transaction or statement.startswith("ALTER SYSTEM"):
                yield index, statement
            else:
                yield from ((index, "BEGIN"), (index, statement), (index, "COMMIT"))
            is_in_transaction &= not statement.startswith("COMMIT")


class Pipeline(Client):
    """The library's calls block. So a thread makes them, and several connections proceed at once."""

    def __init__(self, library: CDLL, parameters: dict[str, str]) -> None:
        self._library = library
        self._batches: SimpleQueue[list[str] | None] = SimpleQueue()
        self._answers: SimpleQueue[list[list[Row]] | ClientError] = SimpleQueue()
        self._thread = threading.Thread(target=self._serve, args=[parameters], daemon=True)
        self._thread.start()

    def send(self, batch: list[str]) -> None:
        self._batches.put(batch)

    def receive(self, deadline: float) -> list[list[Row]]:
        try:
            answer = self._answers.get(timeout=max(0, deadline - time.monotonic()))
        except Empty:
            raise TimeoutError from None
        if isinstance(answer, ClientError):
            # It also answers all later questions.
            self._answers.put(answer)
            raise answer
        return answer

    def close(self) -> None:
        self._batches.put(None)
        self._thread.join(GOODBYE_TIMEOUT)

    def _serve(self, parameters: dict[str, str]) -> None:
        library = self._library
        texts = c_char_p * (len(parameters) + 1)
        keys = texts(*map(str.encode, parameters))
        values = texts(*map(str.encode, parameters.values()))
        connection = c_void_p(library.PQconnectdbParams(keys, values, 0))
        try:
            self._require(connection, library.PQstatus(connection) == CONNECTION_OK)
            self.has_connected = True
            library.PQsetErrorVerbosity(connection, PQERRORS_TERSE)
            library.PQsetNoticeProcessor(connection, IGNORE_NOTICE, None)
            self._require(connection, library.PQenterPipelineMode(connection))
            while (batch := self._batches.get()) is not None:
                self._answers.put(self._exchange(connection, batch) if batch else [])
        except ClientError as error:
            self._answers.put(error)
        finally:
            library.PQfinish(connection)

    def _exchange(self, connection: c_void_p, batch: list[str]) -> list[list[Row]]:
        library = self._library
        statements = list(with_commits(batch))
        for _, statement in statements:
            self._require(connection, library.PQsendQueryParams(connection, statement.encode(), 0, None, None, None, None, 0))
        # After an error, the server skips everything up to this point.
        self._require(connection, library.PQpipelineSync(connection))

        tables: list[list[Row]] = [[] for _ in batch]
        for index, _ in statements:
            while result := c_void_p(library.PQgetResult(connection)):
                tables[index] += self._take_rows(result)
        library.PQclear(c_void_p(library.PQgetResult(connection)))
        self._require(connection, library.PQstatus(connection) == CONNECTION_OK)
        return tables

    def _take_rows(self, result: c_void_p) -> list[Row]:
        library = self._library
        try:
            if library.PQresultStatus(result) not in (PGRES_COMMAND_OK, PGRES_TUPLES_OK):
                raise ClientError(library.PQresultErrorMessage(result).decode(errors="replace"))
            names = [library.PQfname(result, column).decode() for column in range(library.PQnfields(result))]
            return [
                {name: library.PQgetvalue(result, row, column).decode(errors="replace") for column, name in enumerate(names)}
                for row in range(library.PQntuples(result))
            ]
        finally:
            library.PQclear(result)

    def _require(self, connection: c_void_p, has_succeeded: int) -> None:
        if not has_succeeded:
            raise ClientError(self._library.PQerrorMessage(connection).decode(errors="replace"))
