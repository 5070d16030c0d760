-- What Quorate keeps in each MariaDB server under the commit fence; see databases.md. Run it as the user quorate.
-- Running it again keeps the epoch.

DELIMITER //
IF INET_ATON(SUBSTRING_INDEX(VERSION(), '-', 1)) < INET_ATON('10.5.2') THEN
    SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'Quorate needs MariaDB 10.5 or later';
END IF //
DELIMITER ;

-- Each server has a state of its own, so none of this is replicated.
SET sql_log_bin = 0, time_zone = '+00:00';
CREATE DATABASE IF NOT EXISTS quorate;
USE quorate;

CREATE TABLE IF NOT EXISTS state (
    id TINYINT PRIMARY KEY CHECK (id = 1),
    epoch BIGINT UNSIGNED NOT NULL DEFAULT 0,
    stage ENUM ('fenced', 'promoting', 'writer') NOT NULL DEFAULT 'writer',
    -- Seconds since 1970. The beginning shows a clock that was set back.
    writable_from DOUBLE NOT NULL DEFAULT 0,
    writable_until DOUBLE NOT NULL DEFAULT 0
) ENGINE = InnoDB;
INSERT IGNORE INTO state (id) VALUES (1);
-- A server has one fence.
DROP TABLE IF EXISTS port_fence;

-- Since MariaDB 12, read_only has words for values, so it is compared as a text.
DELIMITER //

-- The watchdog calls this at each renewal. The server does all of it, so a watchdog that hangs cannot stop halfway.
CREATE OR REPLACE PROCEDURE allow_writes(lease_epoch BIGINT UNSIGNED, lease_end DOUBLE)
BEGIN
    IF GET_LOCK('quorate', 30) IS NOT TRUE THEN
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'a step of a switch holds the lock';
    ELSEIF NOT EXISTS (SELECT 1 FROM state WHERE stage = 'writer' AND epoch <= lease_epoch) THEN
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'it refuses the lease: it is fenced, or at a later epoch';
    ELSEIF IS_FREE_LOCK('quorate.watch_lease') THEN
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the event quorate.watch_lease does not run';
    END IF;
    UPDATE state SET writable_from = UNIX_TIMESTAMP(NOW(6)), writable_until = lease_end;
    IF CONCAT(@@global.read_only) NOT IN ('0', 'OFF') AND UNIX_TIMESTAMP(NOW(6)) < lease_end THEN
        SET GLOBAL read_only = OFF;
    END IF;
    DO RELEASE_LOCK('quorate');
END //

CREATE OR REPLACE PROCEDURE stop_writes()
BEGIN
    DECLARE session_is_gone CONDITION FOR 1094;
    DECLARE lock_wait_timed_out CONDITION FOR 1205;
    DECLARE CONTINUE HANDLER FOR session_is_gone, lock_wait_timed_out BEGIN END;

    SET SESSION lock_wait_timeout = 1;
    WHILE CONCAT(@@global.read_only) IN ('0', 'OFF') DO
        -- Sessions end first, because read_only waits for their statements and table locks.
        FOR other IN (
            SELECT id FROM information_schema.processlist
            WHERE user NOT IN ('quorate', 'system user', 'event_scheduler', 'unauthenticated user')
                AND command <> 'Binlog Dump' AND id <> CONNECTION_ID()
        ) DO
            KILL CONNECTION other.id;
        END FOR;
        SET GLOBAL read_only = ON;
    END WHILE;
END //

-- Stops writes without the watchdog. One run keeps the lock and never ends; the schedule replaces a run that was killed.
CREATE OR REPLACE EVENT watch_lease ON SCHEDULE EVERY 1 SECOND DO
BEGIN
    DECLARE has_lease BOOL;

    IF GET_LOCK('quorate.watch_lease', 0) THEN
        -- This reads without a lock, and never waits for a renewal.
        SET SESSION sql_log_bin = 0, autocommit = 1, tx_isolation = 'READ-COMMITTED';
        LOOP
            IF CONCAT(@@global.read_only) IN ('0', 'OFF') THEN
                SELECT COUNT(*) INTO has_lease FROM state
                WHERE stage = 'writer' AND UNIX_TIMESTAMP(SYSDATE(6)) BETWEEN writable_from AND writable_until;
                IF NOT has_lease THEN
                    CALL stop_writes();
                END IF;
            END IF;
            DO SLEEP(0.1);
        END LOOP;
    END IF;
END //
