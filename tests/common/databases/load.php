<?php

// Commits single rows as fast as it can, and prints their number.
//
// usage: load.php DSN SECONDS

declare(strict_types=1);

[, $dsn, $seconds] = $argv;
$database = new PDO($dsn, 'app', 'app', [PDO::ATTR_EMULATE_PREPARES => false]);
$insert = $database->prepare('INSERT INTO counted VALUES (1)');
$end = hrtime(true) + (float) $seconds * 1e9;

for ($commits = 0; hrtime(true) < $end; $commits++) {
    $insert->execute();
}
echo $commits;
