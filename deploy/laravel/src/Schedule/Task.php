<?php

declare(strict_types=1);

namespace Quorate\Laravel\Schedule;

use Cron\CronExpression;
use Illuminate\Console\Application as Artisan;
use Illuminate\Console\Scheduling\CallbackEvent;
use Illuminate\Console\Scheduling\Event;

/** A scheduled task for the active region: what it is called, and when it is due. Times are Unix times. */
final class Task
{
    /** @param  int  $twin  how many tasks before it in the schedule have the same signature */
    public function __construct(public readonly Event $event, public readonly bool $catchesUp, private readonly int $twin = 0) {}

    /** The same on every server of every region, wherever PHP and the application are installed. */
    public function id(): string
    {
        return hash('sha256', $this->signature().$this->twin);
    }

    public function signature(): string
    {
        return serialize([$this->command() ?? $this->event->description, $this->event->expression, $this->zone()->getName()]);
    }

    public function name(): string
    {
        return $this->command() ?? $this->event->description ?? $this->callbackName();
    }

    /** The last time at which the task was due, not after `$time`. Null if it never is, as on 30 February. */
    public function lastDue(int $time): ?int
    {
        try {
            $cron = new CronExpression($this->event->expression);

            return $cron->getPreviousRunDate(new \DateTime("@$time"), 0, true, $this->zone()->getName())->getTimestamp();
        } catch (\RuntimeException) {
            return null;
        }
    }

    /** In the task's time zone, as its schedule is written. */
    public function format(int $time): string
    {
        return (new \DateTime("@$time"))->setTimezone($this->zone())->format(DATE_ATOM);
    }

    private function zone(): \DateTimeZone
    {
        $zone = $this->event->timezone ?: date_default_timezone_get();

        return $zone instanceof \DateTimeZone ? $zone : new \DateTimeZone($zone);
    }

    private function command(): ?string
    {
        return $this->event->command ? str_replace(Artisan::formatCommandString(''), '', $this->event->command) : null;
    }

    /** Laravel calls every callback without a name "Callback". */
    private function callbackName(): string
    {
        $callback = (new \ReflectionProperty(CallbackEvent::class, 'callback'))->getValue($this->event);
        if ($callback instanceof \Closure) {
            $function = new \ReflectionFunction($callback);

            return 'closure at '.basename((string) $function->getFileName()).':'.$function->getStartLine();
        }
        is_callable($callback, true, $name);

        return $name;
    }
}
