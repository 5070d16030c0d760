<?php

declare(strict_types=1);

namespace Quorate\Laravel\Upgrade;

use Quorate\Laravel\Health\Report;

/**
 * The methods that {@see \Quorate\Laravel\Health\Health} had in earlier releases. Laravel's log of deprecations names their
 * successors.
 *
 * @internal
 */
trait EarlierHealthMethods
{
    /** @deprecated use report() */
    public function ask(): Report
    {
        @trigger_error('quorate: Health::ask() is deprecated; use Health::report()', E_USER_DEPRECATED);

        return $this->report();
    }
}
