<?php

declare(strict_types=1);

namespace Quorate\Laravel\Jobs;

/**
 * A moment that every process of this machine can tell the age of.
 *
 * It takes two clocks: the time of day can jump, and the monotonic clock stands still while the machine sleeps.
 */
final class Moment
{
    /** @param  string  $boot  tells the starts of the machine apart, because each resets the monotonic clock */
    public function __construct(public readonly float $monotonic, public readonly float $timeOfDay, public readonly string $boot) {}

    public static function now(): self
    {
        // Only Linux names its starts. Elsewhere the two clocks disagree after one.
        static $boot = null;
        $boot ??= trim((string) @file_get_contents('/proc/sys/kernel/random/boot_id'));

        return new self(hrtime(true) / 1e9, microtime(true), $boot);
    }

    /** Seconds since this moment by the clock that says more; infinite if the clocks cannot tell. */
    public function age(): float
    {
        $now = self::now();
        $ages = [$now->monotonic - $this->monotonic, $now->timeOfDay - $this->timeOfDay];

        return $now->boot === $this->boot && min($ages) >= 0 ? max($ages) : INF;
    }
}
