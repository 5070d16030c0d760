-- What Quorate keeps in each MariaDB server under the port fence; see databases.md. Run it as the user quorate.
-- It stops no write. Running it again keeps the epoch, and so does running it on a server that has the commit fence.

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
    -- Only the commit fence uses these.
    writable_from DOUBLE NOT NULL DEFAULT 0,
    writable_until DOUBLE NOT NULL DEFAULT 0
) ENGINE = InnoDB;
INSERT IGNORE INTO state (id) VALUES (1);

-- The further sources of a primary that the fence has stopped.
CREATE TABLE IF NOT EXISTS stopped_sources (name VARCHAR(191) CHARACTER SET utf8mb4 PRIMARY KEY) ENGINE = InnoDB;

-- The row tells Quorate's programs that the server has the port fence.
CREATE TABLE IF NOT EXISTS port_fence (
    id TINYINT PRIMARY KEY CHECK (id = 1),
    was_primary BOOL NOT NULL DEFAULT FALSE,
    test_commits BIGINT UNSIGNED NOT NULL DEFAULT 0
) ENGINE = InnoDB;
INSERT IGNORE INTO port_fence (id) VALUES (1);

-- This ends the commit fence. A run of its event outlives the event.
DROP EVENT IF EXISTS watch_lease;
SET @watch = IS_USED_LOCK('quorate.watch_lease');
EXECUTE IMMEDIATE IFNULL(CONCAT('KILL ', @watch), 'DO 0');
DROP PROCEDURE IF EXISTS allow_writes;
DROP PROCEDURE IF EXISTS stop_writes;
