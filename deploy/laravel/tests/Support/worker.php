<?php

// A worker that asks before every job, as the application's do.   php worker.php APPLICATION READY-FILE START-FILE SECONDS
//
// It begins when the lock on START-FILE is free, and prints how often it got each role.

declare(strict_types=1);

use Illuminate\Contracts\Console\Kernel;
use Quorate\Laravel\Jobs\JobGate;

$app = require "$argv[1]/bootstrap/app.php";
$app->make(Kernel::class)->bootstrap();
$app->make(JobGate::class);
file_put_contents($argv[2], '.', FILE_APPEND);
flock(fopen($argv[3], 'r'), LOCK_SH);

$roles = [];
$end = hrtime(true) + (float) $argv[4] * 1e9;
do {
    $roles[] = $app->make(JobGate::class)->role()->name;
    usleep(100_000);
} while (hrtime(true) < $end);
echo json_encode(array_count_values($roles));
