<?php

declare(strict_types=1);

namespace App\Providers;

use Illuminate\Support\Carbon;
use Illuminate\Support\ServiceProvider;

/** Lets a test set the time of day, and add code as a team's own provider would. */
final class ScenarioProvider extends ServiceProvider
{
    public function boot(): void
    {
        if (getenv('TEST_NOW')) {
            Carbon::setTestNow(getenv('TEST_NOW'));
        }
        // For tests that are not about time: a busy machine must not make a dependency look slow.
        if (getenv('TEST_PATIENT')) {
            config([
                'quorate.health.budget' => 20.0,
                'quorate.health.limit' => 10.0,
                'quorate.aws.timeout' => 10.0,
                'quorate.dynamodb.timeout' => 10.0,
                'quorate.jobs.timeout' => 5.0,
            ]);
        }
        $scenario = dirname(__DIR__).'/Scenario/boot.php';
        if (is_file($scenario)) {
            require $scenario;
        }
    }
}
