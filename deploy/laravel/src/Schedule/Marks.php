<?php

declare(strict_types=1);

namespace Quorate\Laravel\Schedule;

use Illuminate\Cache\ArrayStore;
use Illuminate\Cache\FileStore;
use Illuminate\Cache\NullStore;
use Illuminate\Cache\Repository as CacheRepository;
use Illuminate\Console\Scheduling\CacheEventMutex;
use Illuminate\Contracts\Cache\Repository;
use Illuminate\Contracts\Container\Container;
use Illuminate\Filesystem\Filesystem;
use Psr\Log\LoggerInterface;
use Quorate\Laravel\PrivateDirectory;
use Quorate\Laravel\Region;

/**
 * Remembers which due times a task has run for, and what has been done about the others.
 *
 * Each mark is in the scheduler's cache store, for other servers and regions. It is on this machine too, because that store may
 * be down, be cleared, or last for one process only.
 */
final class Marks
{
    /** More than the due times that {@see GapReview} looks at, together with the runs that can follow them meanwhile. */
    private const RUNS_KEPT = 60;

    /** Long enough for a monthly task to find its previous run. */
    private const RUN_SECONDS = 40 * 86_400;

    /** Longer than a gap counts as recent. */
    private const CLAIM_SECONDS = 3_600;

    private bool $cacheFailed = false;

    public function __construct(
        private readonly Container $app,
        private readonly PrivateDirectory $directory,
        private readonly Region $region,
        private readonly LoggerInterface $log,
    ) {}

    /** A store that hangs is tried once in each run of the scheduler, not once for each task. */
    public function tryCacheAgain(): void
    {
        $this->cacheFailed = false;
    }

    public function markRun(Task $task, int $due): void
    {
        $key = $this->runsKey($task);
        $append = static function (Repository $store) use ($key, $due): void {
            $runs = self::times($store->get($key));
            if (! in_array($due, $runs, true)) {
                $store->put($key, implode(',', array_slice([...$runs, $due], -self::RUNS_KEPT)), self::RUN_SECONDS);
            }
        };
        $this->onMachine($append);
        $this->inCache($task, $append);
    }

    /** @return list<int> the latest due times that some region has run the task for */
    public function runs(Task $task): array
    {
        $read = fn (Repository $store): array => self::times($store->get($this->runsKey($task)));

        return [...$this->onMachine($read) ?? [], ...$this->inCache($task, $read) ?? []];
    }

    /** Whether this process is the first of the region to report `$subject`. In doubt it is: twice is better than never. */
    public function claimReport(Task $task, string $subject): bool
    {
        $add = $this->add($task, "report:$subject");

        return $this->onMachine($add) !== false && $this->inCache($task, $add) !== false;
    }

    /** Whether this process is the one to catch up in `$epoch`. In doubt it is not, and a later one can still be. */
    public function claimCatchUp(Task $task, int $epoch): bool
    {
        $add = $this->add($task, "catch-up:$epoch");
        $inCache = $this->inCache($task, $add);
        if ($this->cacheFailed) {
            return false;
        }
        $onMachine = $this->onMachine($add);

        return ($inCache ?? $onMachine) === true && $onMachine !== false;
    }

    /** @return \Closure(Repository): bool */
    private function add(Task $task, string $subject): \Closure
    {
        $key = "{$this->runsKey($task)}:{$this->region->name}:$subject";

        return static fn (Repository $store): bool => $store->add($key, 'claimed', self::CLAIM_SECONDS);
    }

    private function runsKey(Task $task): string
    {
        return 'quorate:'.$this->app->make('config')->get('quorate.service').':'.$task->id();
    }

    /** @return list<int> */
    private static function times(mixed $stored): array
    {
        return is_scalar($stored) ? array_map('intval', explode(',', (string) $stored)) : [];
    }

    /** What `$use` returns; null if this machine cannot keep marks. */
    private function onMachine(\Closure $use): mixed
    {
        $directory = $this->directory->path();
        if ($directory === null) {
            return null;
        }
        // Several applications may run on a machine. Their paths change with each release, so their names tell them apart.
        $config = $this->app->make('config');
        $application = hash('sha256', serialize([$config->get('app.name'), $config->get('app.env'), $this->region->name]));
        try {
            return $use(new CacheRepository(new FileStore(new Filesystem, "$directory/schedule-$application")));
        } catch (\Throwable) {
            return null;
        }
    }

    /** What `$use` returns; null if the store fails, or keeps nothing for other processes. */
    private function inCache(Task $task, \Closure $use): mixed
    {
        if ($this->cacheFailed) {
            return null;
        }
        try {
            $mutex = $task->event->mutex;
            $cache = $this->app->make('cache')->store($mutex instanceof CacheEventMutex ? $mutex->store : null);

            return $cache->getStore() instanceof ArrayStore || $cache->getStore() instanceof NullStore ? null : $use($cache);
        } catch (\Throwable $error) {
            $this->cacheFailed = true;
            $this->log->warning('quorate: the cache store cannot keep the marks of scheduled tasks', ['error' => $error->getMessage()]);

            return null;
        }
    }
}
