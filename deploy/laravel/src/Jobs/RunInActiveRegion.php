<?php

declare(strict_types=1);

namespace Quorate\Laravel\Jobs;

use Illuminate\Container\Container;
use Illuminate\Queue\Jobs\SyncJob;
use Psr\Log\LoggerInterface;

/**
 * Job middleware: the job runs in the active region only. Elsewhere it goes back to the queue for a while.
 *
 *     use InteractsWithQueue;
 *     public $tries = 0;
 *     public $maxExceptions = 3;
 *     public function middleware(): array { return [new RunInActiveRegion]; }
 */
final class RunInActiveRegion
{
    /** @param  ?int  $retryAfter  seconds until the job is tried again in a region that is not active; null deletes it there */
    public function __construct(private readonly ?int $retryAfter = 60) {}

    public function handle(object $job, callable $next): mixed
    {
        if ($this->retryAfter !== null) {
            self::requireThatItCanWait($job);
        }
        $mistake = method_exists($job, $this->retryAfter === null ? 'delete' : 'release')
            ? null
            : $job::class.' fails in a region that is not active. Add to the class: use \Illuminate\Queue\InteractsWithQueue;';
        // Resolved here: the middleware may have been stored with the job.
        if (Container::getInstance()->make(JobGate::class)->isOpen()) {
            // The job works here, and the team should know before a failover.
            if ($mistake !== null) {
                Container::getInstance()->make(LoggerInterface::class)->warning("quorate: $mistake");
            }

            return $next($job);
        }
        if ($mistake !== null) {
            throw new \LogicException($mistake);
        }

        return $this->retryAfter === null ? $job->delete() : $job->release($this->retryAfter);
    }

    /**
     * Laravel counts each return to the queue as a try, and gives a job one try by default. It would fail in the region that is
     * not active. This reports the mistake at once, and in every region.
     */
    private static function requireThatItCanWait(object $job): void
    {
        $queued = $job->job ?? null;
        if ($queued === null || $queued instanceof SyncJob || $queued->maxTries() === 0 || $queued->retryUntil() !== null) {
            return;
        }
        throw new \LogicException($job::class.' would use up its tries while it waits for its region to become active. Add to the class: public $tries = 0; public $maxExceptions = 3;');
    }
}
