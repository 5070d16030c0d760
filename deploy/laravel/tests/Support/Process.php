<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests\Support;

/** A child process, killed by its id when it is no longer needed. */
final class Process
{
    private const FIRST_PORT = 20_000;

    private const BLOCK_SIZE = 32;

    private const BLOCK_COUNT = 375;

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

    /** Waits until this server is ready. If it ends, this fails at once with its log. */
    public function await(string $what, \Closure $isReady): void
    {
        self::until($what, function () use ($what, $isReady): bool {
            $ready = $isReady();

            return $this->runs() ? $ready : throw new \RuntimeException("the process ended before $what:\n".$this->log());
        });
    }

    /** Waits until the server's answer to a request has this text. An open port is not enough: the server may still fail. */
    public function awaitAnswer(int $port, string $request, string $text): void
    {
        $this->await("port $port answers $text", static function () use ($port, $request, $text): bool {
            $stream = @stream_socket_client("tcp://127.0.0.1:$port");
            if ($stream === false) {
                return false;
            }
            stream_set_timeout($stream, 2);
            @fwrite($stream, $request);

            return str_contains((string) @fread($stream, 1024), $text);
        });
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

    /**
     * A port of loopback that nothing listens on, below those that the kernel gives to clients.
     *
     * A process owns a block of ports while it listens on the block's first one, so tests that run side by side never get the
     * same port. Quorate's own tests follow the same rule.
     */
    public static function freePort(): int
    {
        static $guards = [], $owned = [];

        for ($try = 0; $try < 1000; $try++) {
            if ($owned === []) {
                $first = self::FIRST_PORT + self::BLOCK_SIZE * random_int(0, self::BLOCK_COUNT - 1);
                if ($guard = @stream_socket_server("tcp://127.0.0.1:$first")) {
                    $guards[] = $guard;
                    $owned = range($first + 1, $first + self::BLOCK_SIZE - 1);
                }

                continue;
            }
            $port = array_pop($owned);
            if ($server = @stream_socket_server("tcp://127.0.0.1:$port")) {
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
