<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests\Support;

use PHPUnit\Framework\Assert;

/** The application behind PHP's own web server. */
final class App
{
    public const KEY = 'AKIDEXAMPLEOFATEST';

    public const SECRET = 'not-even-this-may-leave';

    /** The environment for a test in which no dependency is slow. */
    public const PATIENT = ['TEST_PATIENT' => '1'];

    private readonly Process $process;

    public readonly int $port;

    private readonly string $temporaryFiles;

    /** @param  array<string, string>  $env */
    public function __construct(array $env)
    {
        file_put_contents(TEST_APP.'/storage/logs/laravel.log', '');
        $this->port = Process::freePort();
        $server = ['php', '-S', "127.0.0.1:$this->port", '-t', 'public', 'public/index.php'];
        $env += self::machine("web-$this->port");
        $this->temporaryFiles = $env['TMPDIR'];
        $this->process = new Process($server, $env, TEST_APP);
        // PHP's server refuses an unknown method itself, so the application sees no request before those of the test.
        $this->process->awaitAnswer($this->port, "READY / HTTP/1.0\r\n\r\n", ' 501 ');
    }

    /** The environment of a deployment in eu-west-3 whose DynamoDB is at `endpoint`. */
    public static function env(string $endpoint, array $more = []): array
    {
        return $more + [
            'QUORATE_REGION' => 'eu-west-3',
            'QUORATE_DYNAMODB_TABLE' => 'orders',
            'QUORATE_DYNAMODB_ENDPOINT' => $endpoint,
            'AWS_ACCESS_KEY_ID' => self::KEY,
            'AWS_SECRET_ACCESS_KEY' => self::SECRET,
        ];
    }

    public static function artisan(array $arguments, array $env = []): string
    {
        return self::run($arguments, $env)[1];
    }

    /** @return array{0: int, 1: string} the exit code and the output of an artisan command */
    public static function run(array $arguments, array $env = []): array
    {
        $process = new Process(['php', 'artisan', ...$arguments], $env, TEST_APP);

        return [$process->exitCode(), $process->log()];
    }

    /** The environment of a machine with temporary files of its own. */
    public static function machine(string $name = 'one'): array
    {
        @mkdir($directory = TEST_APP."/storage/machines/$name", 0700, true);

        return ['TMPDIR' => $directory];
    }

    /** Gives the application a file of PHP. It runs `boot.php` as a service provider's boot(). */
    public static function write(string $code, string $file = 'boot.php'): void
    {
        @mkdir(TEST_APP.'/app/Scenario');
        file_put_contents(TEST_APP."/app/Scenario/$file", "<?php
$code
");
    }

    /** Removes what a test may have left in the application, which all tests share. */
    public static function reset(): void
    {
        foreach (['bootstrap/cache/config.php', 'bootstrap/cache/routes-v7.php', 'storage/framework/down', 'config/quorate.php', 'storage/ran'] as $file) {
            @unlink(TEST_APP."/$file");
        }
        array_map('unlink', glob(TEST_APP.'/storage/framework/cache/quorate-*'));
        $made = array_map(static fn (string $path): string => escapeshellarg(TEST_APP."/$path"), ['app/Scenario', 'storage/machines', 'storage/framework/cache/data']);
        exec('rm -rf '.implode(' ', $made));
    }

    /**
     * `waited` is the part of `seconds` in which PHP needed no processor. Use it for upper limits: on a busy machine,
     * compiling the framework alone takes seconds.
     *
     * @return array{status: int, headers: string, body: string, json: ?array, seconds: float, waited: float} status 0 when no answer came in time
     */
    public function get(string $path, string $method = 'GET', int $patience = 30, array $sent = []): array
    {
        $busyBefore = $this->process->busySeconds();
        $began = microtime(true);
        $context = stream_context_create(['http' => ['method' => $method, 'header' => $sent, 'ignore_errors' => true, 'timeout' => $patience]]);
        $body = @file_get_contents("http://127.0.0.1:$this->port$path", false, $context);
        $headers = implode("\n", $http_response_header ?? []);
        $seconds = microtime(true) - $began;

        return [
            'status' => (int) (explode(' ', $headers)[1] ?? 0),
            'headers' => $headers,
            'body' => (string) $body,
            'json' => json_decode((string) $body, true),
            'seconds' => $seconds,
            'waited' => $seconds - ($this->process->busySeconds() - $busyBefore),
        ];
    }

    /** Makes the next request to /health run the checks, without waiting for the last result to get old. */
    public function forgetHealth(): void
    {
        array_map('unlink', glob("$this->temporaryFiles/quorate-jobs-*/health-*"));
    }

    /** The header `Quorate-Warning` of a new result of /health, which must be UP. */
    public function warning(): ?string
    {
        $this->forgetHealth();
        $answer = $this->get('/health');
        Assert::assertSame([200, 'UP'], [$answer['status'], $answer['json']['status'] ?? null], $this->log());

        return preg_match('/^Quorate-Warning: (.*)$/mi', $answer['headers'], $found) === 1 ? $found[1] : null;
    }

    public function pid(): int
    {
        return $this->process->pid();
    }

    public function log(): string
    {
        return (string) file_get_contents(TEST_APP.'/storage/logs/laravel.log');
    }

    public function stop(): void
    {
        $this->process->stop();
    }
}
