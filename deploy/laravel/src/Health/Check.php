<?php

declare(strict_types=1);

namespace Quorate\Laravel\Health;

/**
 * One dependency that this region cannot serve without.
 *
 * A check must limit its own time, because PHP cannot interrupt it. It must not cache a success, which would hide an outage.
 * A check that is late may run twice for one answer.
 */
interface Check
{
    /** The dependency's name in the answer, the same in every region: Quorate compares them. */
    public function name(): string;

    /** False when the dependency is not configured, so that there is nothing to check. */
    public function applies(): bool;

    /**
     * Returns when the dependency works.
     *
     * @throws \Throwable when it does not; the text goes to the log and never into the answer
     */
    public function run(): void;
}
