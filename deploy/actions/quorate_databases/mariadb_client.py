"""How to connect to MariaDB."""

from __future__ import annotations

import os

from .call import Address
from .client import END_OF_ANSWER, CommandClient

# The wait timeout takes the lock from a program that hangs.
SESSION_OPTIONS = """SET sql_log_bin = 0, autocommit = 1, sql_mode = '', time_zone = '+00:00', wait_timeout = 20,
    max_statement_time = 0, sql_safe_updates = 0, tx_read_only = 0, tx_isolation = 'READ-COMMITTED'"""
# With a delimiter of its own, the client sends a whole batch in one round trip.
DELIMITER = "//"


def is_older_than(version: str) -> str:
    return f"(INET_ATON(SUBSTRING_INDEX(VERSION(), '-', 1)) < INET_ATON('{version}'))"


REFUSE_OLD_SERVER = f"""IF {is_older_than("10.5.2")} THEN
    SET @refusal = CONCAT('Quorate needs MariaDB 10.5 or later, and this is ', VERSION());
    SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = @refusal;
END IF"""


def client_options(address: Address | None) -> list[str]:
    file = os.environ.get("MARIADB_DEFAULTS_FILE")
    options = [f"--defaults-file={file}" if file else "--no-defaults", "--user=quorate", "--default-character-set=utf8mb4"]
    if address:
        options += ["--protocol=tcp", f"--host={address.host}", f"--port={address.port}"]
    return options


class MariaDBClient(CommandClient):
    def __init__(self, address: Address | None) -> None:
        command = ["mariadb", *client_options(address), "--batch", "--unbuffered", "--column-names"]
        super().__init__([*command, "--skip-reconnect", "--skip-force", f"--delimiter={DELIMITER}"], dict(os.environ))

    def script(self, batch: list[str]) -> str:
        first = "DO 0" if self.has_connected else f"{REFUSE_OLD_SERVER}; {SESSION_OPTIONS}"
        return "; ".join(f"{item}; SELECT 1 AS {END_OF_ANSWER}" for item in (first, *batch)) + f"{DELIMITER}\n"
