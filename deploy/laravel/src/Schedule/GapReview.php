<?php

declare(strict_types=1);

namespace Quorate\Laravel\Schedule;

use Illuminate\Contracts\Foundation\Application;
use Illuminate\Support\Facades\Date;
use Psr\Log\LoggerInterface;
use Quorate\Laravel\Jobs\NodeLease;
use Quorate\Laravel\Jobs\RegionAuthority;

/**
 * After a switch, finds the scheduled tasks that ran in no region. It logs them, and catches up those that ask for it.
 *
 * It comes after the tasks of `schedule:run`. Before them, a long run would push the scheduler past their minute.
 */
final class GapReview
{
    /** A node names the gap until the next switch. By then marks may be lost and tasks be new, so only a recent gap counts. */
    private const RECENT_MS = 10 * 60_000;

    private const MOST_DUE_TIMES = 20;

    public function __construct(
        private readonly Application $app,
        private readonly RegionalTasks $tasks,
        private readonly Marks $marks,
        private readonly CatchUp $catchUp,
        private readonly LoggerInterface $log,
    ) {}

    public function run(): void
    {
        $tasks = array_filter($this->tasks->all(), fn (Task $task): bool => $task->event->runsInEnvironment($this->app->environment()));
        $authority = $tasks === [] ? null : $this->app->make(RegionAuthority::class);
        if (! $authority instanceof NodeLease) {
            return;
        }
        $answer = $authority->answer();
        $age = $answer->since->age();
        if ($answer->gap === null || $answer->gap->endedMsAgo + $age * 1000 > self::RECENT_MS) {
            return;
        }

        $asked = (float) Date::now()->format('U.u') - $age;
        $began = (int) floor($asked - $answer->gap->beganMsAgo / 1000);
        $ended = (int) ceil($asked - $answer->gap->endedMsAgo / 1000);
        foreach ($tasks as $task) {
            $this->review($task, $answer->epoch, $began, $ended);
        }
    }

    private function review(Task $task, int $epoch, int $began, int $ended): void
    {
        $dueTimes = self::dueTimes($task, $began - $began % 60, $ended);
        if ($dueTimes === []) {
            return;
        }
        $runs = $this->marks->runs($task);
        // A task that was due just before the gap may have waited behind another one. That it has no mark says so only if the
        // marks of the former region arrive here, which the mark of its previous run shows.
        if ($dueTimes[0] < $began && ! in_array($task->lastDue($dueTimes[0] - 1), $runs, true)) {
            array_shift($dueTimes);
        }
        $missed = array_values(array_diff($dueTimes, $runs));

        // In a minute in which the task is due, some server may be about to run it. The next minute shows whether one did.
        $now = Date::now()->getTimestamp();
        $minute = $now - $now % 60;
        if ($missed === [] || max($missed) >= $minute) {
            return;
        }
        $context = ['task' => $task->name(), 'due' => array_map($task->format(...), $missed)];
        if ($this->marks->claimReport($task, "gap:$epoch")) {
            $gap = ['gap' => $task->format($began).' to '.$task->format($ended)];
            $this->log->warning('quorate: a scheduled task fell into the gap of a switch', $context + $gap);
        }

        $hasRunSince = max([0, ...$runs]) > max($missed);
        if ($task->catchesUp && ! $hasRunSince && $task->lastDue($now) !== $minute) {
            $this->catchUp->runOnce($task, $epoch, $context);
        }
    }

    /** @return list<int> the last due times from `$from` to `$until`, the earliest first */
    private static function dueTimes(Task $task, int $from, int $until): array
    {
        $times = [];
        $due = $task->lastDue($until);
        while ($due !== null && $due >= $from && count($times) < self::MOST_DUE_TIMES) {
            array_unshift($times, $due);
            $due = $task->lastDue($due - 1);
        }

        return array_values(array_unique($times));
    }
}
