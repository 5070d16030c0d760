<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests\Support;

/** A child process, killed by its id when it is no longer needed. */
final class Process
{
    /** @var resource */
    private $process;

    private readonly string $log;

    /**
     * @param  list<string>  $command
     * @param  array<string, string>  $env  all that the process gets, besides PATH
     */
    public function __construct(array $command, array $env = [], ?string $directory = null)
    {
        $this->log = tempnam(sys_get_temp_dir(), 'quorate-log-');
        $pipes = [];
        $this->process = proc_open(
            $command,
            [['file', '/dev/null', 'r'], ['file', $this->log, 'a'], ['file', $this->log, 'a']],
            $pipes,
            $directory,
            $env + ['AWS_EC2_METADATA_DISABLED' => 'true'] + array_intersect_key(getenv(), ['PATH' => true, 'TMPDIR' => true, 'QUORATE_TEST_RUN' => true]),
        );
    }

    public function log(): string
    {
        return (string) file_get_contents($this->log);
    }

    public function pid(): int
    {
        return proc_get_status($this->process)['pid'];
    }

    /** How long the process has used a processor or queued for one. Zero where the system does not tell. */
    public function busySeconds(): float
    {
        $statistics = "/proc/{$this->pid()}/schedstat";
        if (! is_readable($statistics)) {
            return 0.0;
        }
        [$running, $queued] = explode(' ', (string) file_get_contents($statistics));

        return ((int) $running + (int) $queued) / 1e9;
    }

    public function runs(): bool
    {
        return proc_get_status($this->process)['running'];
    }

    /** Waits for the end. */
    public function exitCode(float $seconds = 60): int
    {
        $end = microtime(true) + $seconds;
        // The code is there once only, in the first answer after the end.
        while (($status = proc_get_status($this->process))['running']) {
            if (microtime(true) > $end) {
                throw new \RuntimeException("not within $seconds s: the process ends");
            }
            usleep(20_000);
        }

        return $status['exitcode'];
    }

    public function stop(): void
    {
        if (is_resource($this->process)) {
            proc_terminate($this->process, 9);
            proc_close($this->process);
        }
        @unlink($this->log);
    }

    public function __destruct()
    {
        $this->stop();
    }

    /** A port of loopback that nothing listens on, below those that the kernel gives to clients. */
    public static function freePort(): int
    {
        for ($try = 0; $try < 100; $try++) {
            $port = random_int(20000, 32000);
            $server = @stream_socket_server("tcp://127.0.0.1:$port");
            if ($server !== false) {
                fclose($server);

                return $port;
            }
        }
        throw new \RuntimeException('no port is free');
    }

    public static function until(string $what, \Closure $condition, float $seconds = 20): void
    {
        $end = microtime(true) + $seconds;
        while (! $condition()) {
            if (microtime(true) > $end) {
                throw new \RuntimeException("not within $seconds s: $what");
            }
            usleep(20_000);
        }
    }
}
