"""What writes to MariaDB, also from the inside, and the statements that stop it."""


def is_switched_on(name: str) -> str:
    """Since MariaDB 12, `read_only` has words for values, and each word counts as the number 0."""
    return f"(CONCAT(@@global.{name}) IN ('1', 'ON', 'NO_LOCK', 'NO_LOCK_NO_ADMIN'))"


# An event runs with the rights of its definer, who can usually write to a read-only server.
IS_RUNNING_EVENT = "status = 'ENABLED' AND db <> 'quorate'"
# Replication disables all events in this way, with the primary as originator. No server has the id 0.
IS_STOPPED_EVENT = "status = 'SLAVESIDE_DISABLED' AND originator = 0"
EVENT_KEY = "CONCAT(HEX(db), '.', HEX(name))"

# A condition on the process list. The second part finds events that the user quorate has defined.
IS_OTHER_SESSION = """(user NOT IN ('quorate', 'system user', 'event_scheduler', 'unauthenticated user') AND command <> 'Binlog Dump'
    OR user = 'quorate' AND command = 'Connect' AND db <> 'quorate') AND id <> CONNECTION_ID()"""

# The error is that of a session that has left by itself.
END_SESSIONS = f"""BEGIN NOT ATOMIC
    DECLARE CONTINUE HANDLER FOR 1094 BEGIN END;
    FOR other IN (SELECT id FROM information_schema.processlist WHERE {IS_OTHER_SESSION}) DO KILL CONNECTION other.id; END FOR;
END"""

# Sessions end first, because read_only waits for their statements and table locks. The error is the timeout of that wait.
MAKE_READ_ONLY = f"""BEGIN NOT ATOMIC
    DECLARE CONTINUE HANDLER FOR 1205 BEGIN END;
    SET lock_wait_timeout = 1;
    REPEAT {END_SESSIONS}; SET GLOBAL read_only = ON; UNTIL {is_switched_on('read_only')} END REPEAT;
END"""


def _altering_events(condition: str, status: str, originator: str) -> str:
    """ALTER EVENT would give an event the account and the character set of this session."""
    return f"""BEGIN NOT ATOMIC
        FOR one IN (SELECT *, SUBSTRING_INDEX(definer, '@', -1) AS host FROM mysql.event WHERE {condition}) DO
            EXECUTE IMMEDIATE CONCAT('ALTER DEFINER = ', QUOTE(LEFT(one.definer, CHAR_LENGTH(one.definer) - CHAR_LENGTH(one.host) - 1)),
                IF(one.host = '', '', CONCAT('@', QUOTE(one.host))),
                ' EVENT `', REPLACE(one.db, '`', '``'), '`.`', REPLACE(one.name, '`', '``'), '` {status}');
            UPDATE mysql.event SET originator = {originator}, sql_mode = one.sql_mode, created = one.created, modified = one.modified,
                character_set_client = one.character_set_client, collation_connection = one.collation_connection,
                db_collation = one.db_collation, on_completion = one.on_completion
            WHERE db = one.db AND name = one.name;
        END FOR;
    END"""


STOP_EVENTS = _altering_events(IS_RUNNING_EVENT, "DISABLE ON SLAVE", "0")
RESUME_EVENTS = _altering_events(IS_STOPPED_EVENT, "ENABLE", "@@server_id")

RESUME_SOURCES = """BEGIN NOT ATOMIC
    DECLARE source_is_gone CONDITION FOR 1617;
    DECLARE CONTINUE HANDLER FOR source_is_gone BEGIN END;
    FOR one IN (SELECT name FROM quorate.stopped_sources) DO
        EXECUTE IMMEDIATE CONCAT('START SLAVE ', QUOTE(one.name));
        DELETE FROM quorate.stopped_sources WHERE name = one.name;
    END FOR;
END"""


def stopping_source(name: str) -> str:
    # The client has already escaped the backslashes in what it printed.
    quoted = "'" + name.replace("'", "''") + "'"
    return f"INSERT IGNORE INTO quorate.stopped_sources VALUES ({quoted}); STOP SLAVE {quoted}"
