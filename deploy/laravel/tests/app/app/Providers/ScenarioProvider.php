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
        $scenario = dirname(__DIR__).'/Scenario/boot.php';
        if (is_file($scenario)) {
            require $scenario;
        }
    }
}
