<?php

declare(strict_types=1);

namespace Quorate\Laravel\Schedule;

use Illuminate\Console\Events\ScheduledTaskFailed;
use Illuminate\Console\Events\ScheduledTaskFinished;
use Illuminate\Console\Events\ScheduledTaskStarting;
use Illuminate\Console\Scheduling\Event;
use Illuminate\Console\Scheduling\Schedule;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Contracts\Events\Dispatcher;
use Illuminate\Contracts\Foundation\Application;
use Psr\Log\LoggerInterface;
use Quorate\Laravel\Jobs\RegionAuthority;
use Quorate\Laravel\Jobs\RegionRole;

/** Runs a task outside of its schedule, with its conditions, its hooks and Laravel's events. */
final class CatchUp
{
    public function __construct(
        private readonly Application $app,
        private readonly Marks $marks,
        private readonly Dispatcher $events,
        private readonly LoggerInterface $log,
    ) {}

    /** @param  array<string, mixed>  $context  names the task in the log */
    public function runOnce(Task $task, int $epoch, array $context): void
    {
        try {
            // What may be over in a minute comes before the claim, which there is only one of.
            $mayRun = ! $this->isHeldBack($task->event) && $this->app->make(RegionAuthority::class)->role() === RegionRole::Active;
            if (! $mayRun || ! $this->marks->claimCatchUp($task, $epoch)) {
                return;
            }
            if (! $task->event->filtersPass($this->app)) {
                $this->log->warning('quorate: a scheduled task is not caught up, because its conditions do not hold', $context);

                return;
            }

            $this->log->info('quorate: catching up a scheduled task', $context);
            $this->events->dispatch(new ScheduledTaskStarting($task->event));
            $began = hrtime(true);
            $task->event->run($this->app);
            $this->events->dispatch(new ScheduledTaskFinished($task->event, round((hrtime(true) - $began) / 1e9, 2)));
            if ($task->event->exitCode && ! $task->event->runInBackground) {
                $this->log->error('quorate: a scheduled task failed while catching up', $context + ['exit_code' => $task->event->exitCode]);
            }
        } catch (\Throwable $error) {
            $this->events->dispatch(new ScheduledTaskFailed($task->event, $error));
            $this->app->make(ExceptionHandler::class)->report($error);
        }
    }

    /** By `php artisan down`, or by `schedule:pause` in the versions of Laravel that have it. */
    private function isHeldBack(Event $event): bool
    {
        if ($this->app->isDownForMaintenance() && ! $event->runsInMaintenanceMode()) {
            return true;
        }
        $canPause = method_exists($event, 'runsWhenPaused') && ! $event->runsWhenPaused() && (Schedule::$pausable ?? true);

        return $canPause && $this->app->make('cache')->get('illuminate:schedule:paused');
    }
}
