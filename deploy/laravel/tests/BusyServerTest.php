<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests;

use PHPUnit\Framework\TestCase;
use Quorate\Laravel\Tests\Support\App;
use Quorate\Laravel\Tests\Support\FakeDynamoDb;
use Quorate\Laravel\Tests\Support\Process;
use Quorate\Laravel\Tests\Support\Redis;

/** The application's own process loses time in the middle of a check. /health does not blame the dependency. */
final class BusyServerTest extends TestCase
{
    /** Stops the process for longer than the budget, when a check first connects to Redis. */
    private const PAUSE_IN_REDIS_CHECK = <<<'PHP'
        spl_autoload_register(static function (string $class): void {
            if ($class === Illuminate\Redis\Connectors\PhpRedisConnector::class) {
                exec(sprintf('kill -STOP %1$d; sleep 1.7; kill -CONT %1$d', getmypid()));
            }
        }, prepend: true);
        PHP;

    private ?App $app = null;

    private ?Redis $redis = null;

    private ?FakeDynamoDb $dynamo = null;

    protected function tearDown(): void
    {
        $this->app?->stop();
        $this->redis?->stop();
        $this->dynamo?->stop();
        App::reset();
    }

    public function test_a_pause_does_not_make_redis_slow(): void
    {
        App::write(self::PAUSE_IN_REDIS_CHECK);
        $this->app = new App($this->startRedis());

        $this->assertHealth(200, ['redis' => 'UP']);
        self::assertStringContainsString('a health check was late', $this->app->log());
    }

    public function test_a_pause_does_not_make_dynamodb_time_out(): void
    {
        $this->dynamo = new FakeDynamoDb('ok');
        $this->app = new App(App::env($this->dynamo->endpoint));
        $this->dynamo->mode("pause {$this->app->pid()} 1700");

        $this->assertHealth(200, ['dynamodb' => 'UP']);
    }

    public function test_a_pause_does_not_hide_a_dead_redis(): void
    {
        App::write(self::PAUSE_IN_REDIS_CHECK);
        $this->app = new App($this->startRedis());
        $this->redis->stop();

        $this->assertHealth(503, ['redis' => 'DOWN']);
    }

    public function test_a_pause_adds_no_healthy_dependency_to_a_dead_one(): void
    {
        App::write(self::PAUSE_IN_REDIS_CHECK);
        $env = ['QUORATE_HEALTH_CHECKS' => 'dynamodb,redis'] + $this->startRedis();
        $this->app = new App(App::env('http://127.0.0.1:'.Process::freePort(), $env));

        $this->assertHealth(503, ['dynamodb' => 'DOWN', 'redis' => null]);
    }

    public function test_the_time_that_php_needs_in_every_attempt_does_not_count(): void
    {
        App::write(<<<'PHP'
            config(['quorate.health.budget' => 0.2]);
            app()->resolving('db', static function (): void {
                for ($end = hrtime(true) + 250e6; hrtime(true) < $end;);
            });
            PHP);
        $this->app = new App(['QUORATE_REGION' => 'gra', 'DB_CONNECTION' => 'sqlite']);

        $this->assertHealth(200, ['database' => 'UP']);
    }

    public function test_a_pause_is_also_forgiven_where_php_cannot_read_proc(): void
    {
        $hideProc = "ini_set('open_basedir', base_path().':/usr/share');";
        App::write($hideProc.self::PAUSE_IN_REDIS_CHECK);
        $this->app = new App($this->startRedis());

        $this->assertHealth(200, ['redis' => 'UP']);
    }

    /** @return array<string, string> the environment of an application that checks this Redis */
    private function startRedis(): array
    {
        $this->redis = new Redis;

        return [
            'QUORATE_REGION' => 'eu-west-3',
            'QUORATE_HEALTH_CHECKS' => 'redis',
            'REDIS_PORT' => (string) $this->redis->port,
            'REDIS_PASSWORD' => Redis::PASSWORD,
        ];
    }

    /** @param  array<string, ?string>  $dependencies */
    private function assertHealth(int $status, array $dependencies): void
    {
        $answer = $this->app->get('/health');
        self::assertSame($dependencies, $answer['json']['dependencies'] ?? null, $this->app->log());
        self::assertSame($status, $answer['status']);
    }
}
