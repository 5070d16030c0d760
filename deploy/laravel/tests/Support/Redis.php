<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests\Support;

/** A Redis server on loopback that keeps nothing. */
final class Redis
{
    public const PASSWORD = 'redis-password-of-a-test';

    public readonly int $port;

    private readonly Process $process;

    public function __construct()
    {
        $this->port = Process::freePort();
        $this->process = new Process([
            'redis-server', '--port', (string) $this->port, '--bind', '127.0.0.1', '--save', '', '--requirepass', self::PASSWORD,
        ]);
        $this->process->awaitAnswer($this->port, "PING\r\n", '-NOAUTH');
    }

    public function stop(): void
    {
        $this->process->stop();
    }
}
