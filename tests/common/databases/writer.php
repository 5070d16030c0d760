<?php

// Writes numbered rows for ever, and notes each that was acknowledged, with the nanoseconds of its beginning and its end.
// The notes have a file of their own, because the driver prints the warnings of the server.
//
// usage: writer.php DSN FIRST_NUMBER BEGIN_STATEMENT NOTES [FAILURES]

declare(strict_types=1);

[, $dsn, $first, $begin, $notes] = $argv;
$failures = $argv[5] ?? '/dev/null';
$database = null;

for ($number = (int) $first; true; $number++) {
    usleep(50_000);
    $began = hrtime(true);
    try {
        $database ??= new PDO($dsn, 'app', 'app');
        $database->exec($begin);
        $database->exec("INSERT INTO numbers VALUES ($number)");
        $database->exec('COMMIT');
        file_put_contents($notes, sprintf("%d %d %d\n", $number, $began, hrtime(true)), FILE_APPEND);
    } catch (PDOException $error) {
        file_put_contents($failures, strtr($error->getMessage(), "\n", ' ') . "\n", FILE_APPEND);
        // It keeps its session for as long as the server lets it.
        try {
            $database?->exec('ROLLBACK');
        } catch (PDOException) {
            $database = null;
        }
    }
}
