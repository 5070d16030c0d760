<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests\Support;

/** `relay.php` in a process of its own. */
final class Relay
{
    public readonly int $port;

    private readonly Process $process;

    private readonly string $modeFile;

    public function __construct(int $target)
    {
        $this->modeFile = tempnam(sys_get_temp_dir(), 'quorate-relay-');
        file_put_contents($this->modeFile, 'open');
        touch("$this->modeFile.applied");
        $this->port = Process::freePort();
        $this->process = new Process(['php', __DIR__.'/relay.php', (string) $this->port, (string) $target, $this->modeFile]);
        $this->process->await('the relay is open', fn (): bool => file_get_contents("$this->modeFile.applied") === 'open');
    }

    /** Changes how it behaves; `relay.php` describes the modes. */
    public function mode(string $mode): void
    {
        file_put_contents($this->modeFile, $mode);
        Process::until("the relay's mode is $mode", fn (): bool => file_get_contents("$this->modeFile.applied") === $mode);
    }

    public function stop(): void
    {
        $this->process->stop();
        @unlink($this->modeFile);
        @unlink("$this->modeFile.applied");
    }
}
