"""Building blocks for statements that wait and fail inside PostgreSQL, and so cost no round trip."""

from __future__ import annotations

LOCK = int.from_bytes(b"quorate", "big")
FIRST_WAIT = 0.004
WAIT_GROWTH = 4


def literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def require(condition: str, error: str) -> str:
    return f"DO $$ BEGIN IF ({condition}) IS NOT TRUE THEN RAISE USING MESSAGE = {literal(error)}; END IF; END $$"


def waits(seconds: float, first: float = FIRST_WAIT) -> list[float]:
    """Growing waits, which add up to these seconds."""
    return [round(seconds, 3)] if seconds <= first else [first, *waits(seconds - first, WAIT_GROWTH * first)]


def alter_system(name: str, value: str | None) -> str:
    if value is None:
        assignment = "DEFAULT"
    elif name.endswith("_libraries"):
        assignment = ", ".join(literal(library.strip(' "')) for library in value.split(","))
    else:
        assignment = literal(value)
    # ALTER SYSTEM accepts a name with a dot only if the session has seen it.
    introduction = f"RESET {name}; " if "." in name else ""
    return f"{introduction}ALTER SYSTEM SET {name} = {assignment}"


def reload(patience: float, expected: str = "true") -> list[str]:
    """A session reads the files only between two statements. When it has, every new session gets the new values too."""
    is_done = f"pg_conf_load_time()::text <> current_setting('quorate.loaded') AND {expected}"
    return [
        "SELECT set_config('quorate.loaded', pg_conf_load_time()::text, false), pg_reload_conf()",
        *(f"SELECT pg_sleep({seconds}) WHERE NOT ({is_done})" for seconds in waits(patience)),
        require(is_done, "a reload did not have its effect. Look for errors in pg_file_settings"),
    ]


def local_transaction(body: str) -> str:
    """Runs PL/pgSQL on a primary whose writes may be stopped."""
    return f"BEGIN READ WRITE; SET LOCAL synchronous_commit = local; DO $$ BEGIN {body} END $$; COMMIT"
