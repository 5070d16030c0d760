<?php

declare(strict_types=1);

namespace Quorate\Laravel\Jobs;

/** A node gave no definite answer. The message holds no secret. */
final class NoAnswer extends \UnexpectedValueException
{
    /** @param  ?int  $status  of HTTP; null if the node did not answer at all */
    public function __construct(string $message, public readonly ?int $status = null)
    {
        parent::__construct($message);
    }
}
