<?php

declare(strict_types=1);

namespace Quorate\Laravel\Health;

/**
 * Tells the time that PHP waits for a dependency from the time that PHP itself needs.
 *
 * @internal
 */
final class Stopwatch
{
    /** Linux counts here for how many nanoseconds this thread has run, and for how many it has waited for a processor. */
    private const SCHEDULER_STATISTICS = '/proc/thread-self/schedstat';

    private readonly float $start;

    private readonly ?float $busyAtStart;

    public function __construct()
    {
        $this->busyAtStart = self::readBusySeconds();
        $this->start = hrtime(true) / 1e9;
    }

    public function elapsedSeconds(): float
    {
        return hrtime(true) / 1e9 - $this->start;
    }

    /** The elapsed time in which PHP neither ran nor waited for a processor. It is all of the time if the system does not tell. */
    public function waitedSeconds(): float
    {
        $elapsed = $this->elapsedSeconds();
        $busy = self::readBusySeconds();
        if ($busy === null || $this->busyAtStart === null) {
            return $elapsed;
        }

        return max(0.0, $elapsed - ($busy - $this->busyAtStart));
    }

    private static function readBusySeconds(): ?float
    {
        // Other systems have no such file, and `open_basedir` may hide it.
        $statistics = (string) @file_get_contents(self::SCHEDULER_STATISTICS);
        if (preg_match('/^(?<running>\d+) (?<queued>\d+) /', $statistics, $nanoseconds) !== 1) {
            return null;
        }

        return ((float) $nanoseconds['running'] + (float) $nanoseconds['queued']) / 1e9;
    }
}
