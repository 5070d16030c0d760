<?php

declare(strict_types=1);

namespace Quorate\Laravel\Console;

use Aws\DynamoDb\DynamoDbClient;
use Illuminate\Contracts\Foundation\Application;
use Quorate\Laravel\Aws\Clients;
use Quorate\Laravel\Aws\DynamoDb;
use Quorate\Laravel\Aws\RegionalConfig;
use Quorate\Laravel\Aws\Sections;
use Quorate\Laravel\Health\CheckList;
use Quorate\Laravel\Health\Warnings;
use Quorate\Laravel\Http\RouteGuard;
use Quorate\Laravel\Jobs\NodeLease;
use Quorate\Laravel\Region;
use Quorate\Laravel\RegionNotes;
use Quorate\Laravel\RuntimeEnvironment;

/** Looks for the mistakes that show only after a failover. It changes nothing and prints no credentials. */
final class Doctor
{
    /** The entries of Laravel's configuration that can use AWS, with the driver that does. */
    private const AWS_DRIVERS = ['cache.stores' => 'dynamodb', 'queue.connections' => 'sqs', 'filesystems.disks' => 's3'];

    /** Variables that often differ between regions, with the setting that a cached configuration froze them in. */
    private const FROZEN = [
        'AWS_ACCESS_KEY_ID' => 'quorate.aws.key',
        'DB_HOST' => 'database.connections.{database.default}.host',
        'REDIS_HOST' => 'database.redis.default.host',
        'AWS_BUCKET' => 'filesystems.disks.s3.bucket',
        'SESSION_DRIVER' => 'session.driver',
        'QUEUE_CONNECTION' => 'queue.default',
    ];

    public function __construct(private readonly Application $app, private readonly Region $region) {}

    /** @return iterable<Finding> */
    public function findings(): iterable
    {
        yield $this->region();
        yield $this->configurationCache();
        $usesAws = $this->tables() !== [] || $this->config("queue.connections.{$this->config('queue.default')}.driver") === 'sqs';
        $isGuessed = $usesAws && $this->region->hasDefaultAws($this->config('quorate.aws.regions'));
        yield from (new AwsRegionFindings($this->region, $this->app->make(NodeLease::class), $isGuessed))->findings();
        yield from $this->awsRegions();
        yield from $this->impossibleRequests();
        foreach ($this->app->make(Warnings::class)->all() as $warning) {
            yield Finding::warning('alert', $warning);
        }
        if ($this->region->aws !== null) {
            yield from (new ClientFindings($this->app, $this->region->aws))->findings();
        }
        yield $this->sessions();
        yield $this->healthRoute();
        yield from $this->app->make(ForwardingFindings::class)->findings();
        yield from $this->dependencies();
        foreach ($this->tables() as $table) {
            yield $this->table($table);
        }
        $withoutAnswer = $this->config('quorate.jobs.without_answer');
        if (! in_array($withoutAnswer, ['run', 'skip', null], true)) {
            yield Finding::warning('node', 'QUORATE_JOBS_WITHOUT_ANSWER is neither `run` nor `skip`, and counts as `skip`.');
        }
        yield from (new NodeFindings($this->app->make(NodeLease::class), $withoutAnswer === 'run'))->findings();
    }

    private function region(): Finding
    {
        $name = $this->region->name;
        if (! $this->region->isKnown()) {
            return Finding::problem('region', 'It has no name, so /health says DOWN. Set QUORATE_REGION to the name of this region in the service file of Quorate.');
        }
        if (! $this->config('quorate.region')) {
            return Finding::problem('region', "Its name is $name, from AWS_DEFAULT_REGION, which is the same everywhere in a new application. So no job for the active region runs. Set QUORATE_REGION in each region.");
        }
        $doubt = $this->app->make(RegionNotes::class)->doubt();
        if ($doubt !== null) {
            return Finding::problem('region', "$doubt. So no job for the active region runs. Set it in the environment of cron and the workers.");
        }
        if ($this->app->configurationIsCached() && RuntimeEnvironment::get('QUORATE_REGION') === null) {
            return Finding::warning('region', "The name $name is in the cached configuration only, and so in every region that gets this build. Set QUORATE_REGION in the environment of the process, not in .env.");
        }

        return Finding::ok('region', $this->region->aws === null ? "$name, without AWS" : "$name, with AWS in {$this->region->aws}");
    }

    private function configurationCache(): Finding
    {
        if (! $this->app->configurationIsCached()) {
            return Finding::ok('configuration', 'Not cached.');
        }
        $cached = filemtime($this->app->getCachedConfigPath());
        foreach ([...glob($this->app->configPath('*.php')), $this->app->environmentFilePath()] as $file) {
            if (is_file($file) && filemtime($file) > $cached) {
                return Finding::problem('configuration', basename($file).' is newer than the cached configuration. Run: php artisan config:cache');
            }
        }
        foreach (self::FROZEN as $variable => $key) {
            $value = RuntimeEnvironment::get($variable);
            $key = str_replace('{database.default}', (string) $this->config('database.default'), $key);
            // Without a cached key, AWS's clients read the environment by themselves.
            $isRead = $variable === 'AWS_ACCESS_KEY_ID' && ! $this->config($key);
            if ($value !== null && ! $isRead && $this->config($key) !== $value) {
                return Finding::problem('configuration', "It was cached with another $variable than this process has. Run this where the application runs, when it starts: php artisan config:cache");
            }
        }

        return Finding::ok('configuration', 'The cache is up to date.');
    }

    /** @return iterable<Finding> */
    private function awsRegions(): iterable
    {
        $here = $this->region->aws;
        if ($here === null || ! class_exists(DynamoDbClient::class)) {
            yield Finding::ok('aws', $here === null ? 'Not used.' : 'Laravel does not use it: aws/aws-sdk-php is not installed.');

            return;
        }
        $default = RuntimeEnvironment::get('AWS_DEFAULT_REGION');
        if ($default !== null && $default !== $here) {
            yield Finding::warning('aws', "AWS_DEFAULT_REGION is $default. AWS clients that the application makes by itself go there. Set it to $here.");
        }
        $sections = ['queue.failed' => $this->config('queue.failed.driver') === 'dynamodb'];
        foreach (self::AWS_DRIVERS as $group => $driver) {
            foreach ($this->config($group) ?? [] as $name => $section) {
                $sections["$group.$name"] = ($section['driver'] ?? null) === $driver;
            }
        }
        $elsewhere = 0;
        foreach (array_diff(array_keys(array_filter($sections)), (array) $this->config('quorate.aws.elsewhere')) as $key) {
            $region = RegionalConfig::regionOf($this->config($key));
            if ($region === null || $region === $here || RegionalConfig::belongsToAnotherProvider($key, $this->config($key))) {
                continue;
            }
            $elsewhere++;
            yield str_starts_with($key, 'filesystems.')
                ? Finding::warning($key, "It uses $region. If each region has its own bucket, add $key to QUORATE_AWS_REGIONAL.")
                : Finding::problem($key, "It uses $region, and this is $here: it fails together with $region. Add $key to aws.apply in config/quorate.php.");
        }
        if ($elsewhere === 0) {
            yield Finding::ok('aws', "Cache, queues and disks at AWS use $here.");
        }
    }

    /** @return iterable<Finding> */
    private function impossibleRequests(): iterable
    {
        $sections = $this->app->make(Sections::class);
        foreach ($sections->requested() as $key) {
            if (! is_array($this->config($key))) {
                yield Finding::problem($key, 'QUORATE_AWS_REGIONAL names it, but it does not exist. Write a name such as filesystems.disks.s3 or services.ses.');
            } elseif ($sections->belongsToAnotherProvider($key)) {
                yield Finding::warning($key, 'Its endpoint is outside AWS, so it keeps its region. Take it out of QUORATE_AWS_REGIONAL.');
            }
        }
    }

    private function sessions(): Finding
    {
        $driver = $this->config('session.driver');
        $connection = $this->config('session.connection') ?: $this->config('database.default');
        $onThisMachine = $driver === 'file' || ($driver === 'database' && $this->config("database.connections.$connection.driver") === 'sqlite');

        return $onThisMachine
            ? Finding::warning('sessions', 'They are on this machine only, so users must log in again after a failover. Keep them in a global table: SESSION_DRIVER=dynamodb')
            : Finding::ok('sessions', "Kept by the driver $driver. They must be in every region.");
    }

    private function healthRoute(): Finding
    {
        $path = '/'.ltrim((string) $this->config('quorate.routes.health'), '/');
        if (! $this->config('quorate.routes.enabled')) {
            return Finding::warning('route', 'QUORATE_ROUTES is off, so this package does not answer Quorate\'s probes.');
        }
        $other = $this->app->make(RouteGuard::class)->shadowedBy();

        return $other === null
            ? Finding::ok('route', "$path is answered by this package.")
            : Finding::problem('route', "$path is answered by $other. Set QUORATE_HEALTH_PATH=quorate/health, and probe that path.");
    }

    /** @return iterable<Finding> */
    private function dependencies(): iterable
    {
        $list = $this->app->make(CheckList::class);
        foreach ($list->checks() as $make) {
            $name = 'health check';
            try {
                $check = $make();
                $name = $check->name();
                if ($check->applies()) {
                    $check->run();
                    yield Finding::ok($name, 'It works.');
                }
            } catch (\Throwable $error) {
                $others = implode(',', array_diff($list->names(), [$name]));
                yield Finding::problem($name, $this->inOneLine($error)." Repair it. If the application does not need it, set QUORATE_HEALTH_CHECKS=$others");
            }
        }
    }

    /** @return list<string> the tables that the application uses, as far as its configuration says */
    private function tables(): array
    {
        $stores = [$this->config('cache.default')];
        if ($this->config('session.driver') === 'dynamodb') {
            $stores[] = $this->config('session.store') ?: 'dynamodb';
        }
        $tables = [$this->config('quorate.dynamodb.table')];
        foreach ($stores as $store) {
            if ($this->config("cache.stores.$store.driver") === 'dynamodb') {
                $tables[] = $this->config("cache.stores.$store.table");
            }
        }

        return array_values(array_unique(array_filter($tables)));
    }

    private function table(string $name): Finding
    {
        $subject = "table $name";
        try {
            $endpoint = $this->config('quorate.dynamodb.endpoint');
            $table = $this->app->make(Clients::class)->make(DynamoDb::class, $endpoint, retries: 0)->call('DescribeTable', ['TableName' => $name])['Table'] ?? [];
        } catch (\Throwable $error) {
            return Finding::warning($subject, 'Whether it is in other regions is not known: '.$this->inOneLine($error).' This takes the right dynamodb:DescribeTable.');
        }
        if (empty($table['StreamSpecification']['StreamEnabled'])) {
            $at = "--region {$this->region->aws} --table-name $name";

            return Finding::problem($subject, "It has no stream, which a table in several regions needs. Run: aws dynamodb wait table-exists $at && aws dynamodb update-table $at --stream-specification StreamEnabled=true,StreamViewType=NEW_AND_OLD_IMAGES");
        }
        if (empty($table['Replicas'])) {
            return Finding::problem($subject, "It is in this region only. Run, with the other region's name: quoratectl dynamodb replicate $name --region {$this->region->aws} --to REGION");
        }

        return Finding::ok($subject, 'It has a stream, and replicas in '.implode(', ', array_column($table['Replicas'], 'RegionName')).'.');
    }

    /** What an error says, without the credentials that the application is configured with. */
    private function inOneLine(\Throwable $error): string
    {
        $text = trim((string) preg_replace('/\s+/', ' ', $error->getMessage()));
        $secrets = array_filter([$this->config('quorate.aws.key'), $this->config('quorate.aws.secret'), $this->config('quorate.aws.token')]);
        $text = str_replace($secrets, '…', mb_strimwidth($text, 0, 240, '…'));

        return rtrim($text, '.').'.';
    }

    private function config(string $key): mixed
    {
        return $this->app->make('config')->get($key);
    }
}
