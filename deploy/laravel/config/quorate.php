<?php

// Publish this file with `php artisan vendor:publish --tag=quorate-config`. The environment is enough for most applications.
// The variables below that differ from region to region count when the process starts, even after `php artisan config:cache`.

return [

    // The name of this region in Quorate's service file. Without it, no job for the active region runs.
    'region' => env('QUORATE_REGION'),

    // The name of the service in Quorate.
    'service' => env('QUORATE_SERVICE', 'app'),

    'routes' => [
        // Whether the package serves its two paths at all.
        'enabled' => env('QUORATE_ROUTES', true),
        // Can this region serve? Asks the dependencies; 200 or 503.
        'health' => env('QUORATE_HEALTH_PATH', 'health'),
        // Does the process answer? Asks nothing; 200.
        'liveness' => env('QUORATE_LIVENESS_PATH', 'livez'),
        // For both. None by default: no session, no cookies, no database.
        'middleware' => [],
    ],

    'health' => [
        // What /health asks, in this order. `auto` is what the configuration of the application uses. Or name them: dynamodb,
        // database, redis, session, cache, queue, listeners (of Laravel's DiagnosingHealth event), spatie (every registered
        // check of spatie/laravel-health), and classes. In the environment, commas separate the names.
        'checks' => explode(',', env('QUORATE_HEALTH_CHECKS', 'auto')),
        // Seconds that a check waits for one answer of its dependency.
        'limit' => 1.0,
        // Seconds that a whole check may wait; a dependency that is slower twice in a row is DOWN. Once one has failed, no further
        // check begins after this time. Keep the sum of both below the timeout of Quorate's probe.
        'budget' => 1.5,
    ],

    // How this region's AWS services are reached.
    'aws' => [
        // The AWS region of each region whose name is another one: `gra=eu-west-3,bhs=ca-central-1`, or an array. A region that
        // is not listed and is not named like an AWS region uses AWS_DEFAULT_REGION, which the doctor questions.
        'regions' => env('QUORATE_AWS_REGIONS'),
        'default_region' => env('AWS_DEFAULT_REGION'),
        // The parts of Laravel's configuration that get this region. Take out what all regions share.
        'apply' => env('QUORATE_AWS_APPLY', true) ? [
            'cache.stores.dynamodb',
            'queue.connections.sqs',
            'queue.failed',
            'queue.batching',
        ] : [],
        // The disks and the mail service that exist in each region, and get this region too: `filesystems.disks.s3,services.ses`,
        // or an array. With `none`, all stay as they are. They also do without a value, but the package then names them.
        'regional' => env('QUORATE_AWS_REGIONAL'),
        // What uses another AWS region on purpose, by the names that `quorate:doctor` prints. It then raises no warning.
        'elsewhere' => [],
        // Empty: the chain of the AWS SDKs (environment, files, web identity, container, instance).
        'key' => env('AWS_ACCESS_KEY_ID'),
        'secret' => env('AWS_SECRET_ACCESS_KEY'),
        'token' => env('AWS_SESSION_TOKEN'),
        // Seconds that one request may take in all, and how often a failed one is repeated. They also hold for Laravel's own
        // dynamodb cache store.
        'timeout' => 2.0,
        'retries' => 2,
    ],

    'dynamodb' => [
        // A table that the application cannot do without; by default that of Laravel's cache store. Empty: none is asked.
        'table' => env('QUORATE_DYNAMODB_TABLE', env('DYNAMODB_CACHE_TABLE')),
        // The item that is read, as the API writes it. It need not exist; what is asked is whether the table answers.
        'key' => ['key' => ['S' => 'quorate-health']],
        // Seconds that the read may take in all. Only a read that is late is repeated, once.
        'timeout' => 1.0,
        // For a stand-in in tests; empty: AWS's own for the region.
        'endpoint' => env('QUORATE_DYNAMODB_ENDPOINT', env('DYNAMODB_ENDPOINT')),
    ],

    'forwarding' => [
        // Where nginx notes the other regions, which may forward visitors to this one. Empty: the package believes none of them.
        'directory' => env('QUORATE_FORWARDING_DIRECTORY', '/etc/quorate-forwarding'),
    ],

    // Jobs that run in the active region only: `->onlyInActiveRegion()` in the schedule, RunInActiveRegion for queues.
    'jobs' => [
        // Where `quoratectl cluster apply` keeps the nodes' addresses, token and authority. It counts unless you set one of those below.
        'directory' => env('QUORATE_JOBS_DIRECTORY', '/etc/quorate-jobs'),
        // The HTTP addresses of Quorate's nodes, `http` in their node.toml: an array, or separated by commas.
        'node' => env('QUORATE_NODE', 'http://127.0.0.1:7701'),
        // The token in the nodes' `http_token_file`, or a file that holds it. The file wins.
        'token' => env('QUORATE_NODE_TOKEN'),
        'token_file' => env('QUORATE_NODE_TOKEN_FILE'),
        // The file of the authority that signed the nodes' certificates. Empty: the authorities of this machine.
        'ca' => env('QUORATE_NODE_CA'),
        // Seconds that one node may take to answer.
        'timeout' => 1.0,
        // What happens when no node says which region is active. `skip`: no region runs the jobs, so none runs twice.
        // `run`: every region that has no answer runs them, so none is left out.
        'without_answer' => env('QUORATE_JOBS_WITHOUT_ANSWER', 'skip'),
    ],

];
