<?php

declare(strict_types=1);

namespace Quorate\Laravel\Health;

use GuzzleHttp\Exception\ConnectException;
use Symfony\Contracts\HttpClient\Exception\TransportExceptionInterface;

/**
 * One run of a check: what it threw, and how long it took.
 *
 * @internal
 */
final class Attempt
{
    private function __construct(
        public readonly Check $check,
        public readonly ?\Throwable $error,
        public readonly float $elapsedSeconds,
        public readonly float $waitedSeconds,
    ) {}

    public static function run(Check $check): self
    {
        $stopwatch = new Stopwatch;
        $error = null;
        try {
            $check->run();
        } catch (\Throwable $thrown) {
            $error = $thrown;
        }

        return new self($check, $error, $stopwatch->elapsedSeconds(), $stopwatch->waitedSeconds());
    }

    /** Each answer may come within its limit, but connecting takes several of them, and so does every page. */
    public function passedWithin(float $budget): bool
    {
        return $this->error === null && $this->waitedSeconds <= $budget;
    }

    /** Whether one of the package's own checks got no answer over HTTP. The package limits the whole time of such a request. */
    public function failedInBoundedRequest(): bool
    {
        if (! $this->check instanceof ManagedCheck && ! $this->check instanceof DynamoDbCheck) {
            return false;
        }
        for ($cause = $this->error; $cause !== null; $cause = $cause->getPrevious()) {
            if ($cause instanceof TransportExceptionInterface || $cause instanceof ConnectException) {
                return true;
            }
        }

        return false;
    }

    /** @return array{dependency: string, after_ms: int, waited_ms: int, error: string} for the log, if it did not pass */
    public function describeFailure(): array
    {
        $error = $this->error ?? new \RuntimeException('it works, but too slowly');

        return [
            'dependency' => $this->check->name(),
            'after_ms' => (int) round($this->elapsedSeconds * 1000),
            'waited_ms' => (int) round($this->waitedSeconds * 1000),
            'error' => $error::class.': '.$error->getMessage(),
        ];
    }
}
