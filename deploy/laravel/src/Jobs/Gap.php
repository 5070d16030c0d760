<?php

declare(strict_types=1);

namespace Quorate\Laravel\Jobs;

/** The time around a switch in which jobs may have run in no region. It counts back from the question to the node. */
final class Gap
{
    public function __construct(public readonly int $beganMsAgo, public readonly int $endedMsAgo) {}

    /** Reads `gap` of a node's answer. Null if there is none, or if it makes no sense: the lease holds without it. */
    public static function parse(mixed $gap): ?self
    {
        $began = $gap['began_ms_ago'] ?? null;
        $ended = $gap['ended_ms_ago'] ?? null;

        return is_int($began) && is_int($ended) && $began >= $ended && $ended >= 0 ? new self($began, $ended) : null;
    }

    /** @return array{began_ms_ago: int, ended_ms_ago: int} */
    public function toArray(): array
    {
        return ['began_ms_ago' => $this->beganMsAgo, 'ended_ms_ago' => $this->endedMsAgo];
    }
}
