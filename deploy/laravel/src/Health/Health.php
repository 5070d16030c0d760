<?php

declare(strict_types=1);

namespace Quorate\Laravel\Health;

use Psr\Log\LoggerInterface;
use Quorate\Laravel\Region;
use Quorate\Laravel\Upgrade\EarlierHealthMethods;

/** Runs every check once and reports the results. Nothing is cached. */
final class Health
{
    use EarlierHealthMethods;

    /**
     * @param  list<\Closure(): Check>  $checks
     * @param  float  $budget  seconds that one check may take; after this time in all, no further check begins if one has failed
     */
    public function __construct(
        private readonly Region $region,
        private readonly array $checks,
        private readonly float $budget,
        private readonly LoggerInterface $log,
    ) {}

    public function report(): Report
    {
        $end = microtime(true) + $this->budget;
        $dependencies = [];
        $broken = false;
        foreach ($this->checks as $make) {
            try {
                $check = $make();
                if (! $check->applies()) {
                    continue;
                }
                // After a failure the answer is DOWN in any case, and must arrive before the probe gives up.
                $isOver = microtime(true) > $end && in_array(false, $dependencies, true);
                $dependencies[$check->name()] = $isOver ? null : $this->isHealthy($check);
            } catch (\Throwable $error) {
                // There is no check, so there is no name to list.
                $broken = true;
                $this->log->error('quorate: a health check could not be created', ['error' => $error->getMessage()]);
            }
        }
        if (! $this->region->isKnown()) {
            $broken = true;
            $this->log->error('quorate: QUORATE_REGION is not set, so /health says DOWN');
        }

        // The checks' connections are held by objects that refer to each other. Under Octane they would pile up, to hundreds.
        gc_collect_cycles();

        return new Report($this->region->name, $dependencies, $broken);
    }

    private function isHealthy(Check $check): bool
    {
        $start = microtime(true);
        try {
            $check->run();
            // Each answer came within its limit, but connecting takes several of them, and so does every page.
            if (microtime(true) - $start > $this->budget) {
                throw new \RuntimeException('it works, but too slowly');
            }

            return true;
        } catch (\Throwable $error) {
            $this->log->warning('quorate: a health check failed', [
                'dependency' => $check->name(),
                'after_ms' => (int) round((microtime(true) - $start) * 1000),
                'error' => $error::class.': '.$error->getMessage(),
            ]);

            return false;
        }
    }
}
