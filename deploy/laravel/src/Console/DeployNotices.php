<?php

declare(strict_types=1);

namespace Quorate\Laravel\Console;

use Aws\DynamoDb\DynamoDbClient;
use Illuminate\Console\Events\CommandFinished;
use Quorate\Laravel\Aws\Sections;
use Quorate\Laravel\Region;
use Symfony\Component\Console\Output\ConsoleOutputInterface;
use Symfony\Component\Console\Output\OutputInterface;

/**
 * Says what the package needs to know, in the output of `composer update` and of a deploy. Nobody has to ask the doctor for it.
 *
 * It fails no command, because a machine that only builds has no region.
 *
 * @internal
 */
final class DeployNotices
{
    /** Composer runs the first one. */
    public const COMMANDS = ['package:discover', 'config:cache', 'optimize'];

    public function __construct(private readonly Region $region, private readonly Sections $sections) {}

    public function print(CommandFinished $finished): void
    {
        $output = $finished->output instanceof ConsoleOutputInterface ? $finished->output->getErrorOutput() : $finished->output;
        foreach ($this->notices() as $notice) {
            $output->writeln("quorate: $notice", OutputInterface::OUTPUT_RAW);
        }
    }

    /** @return iterable<string> */
    private function notices(): iterable
    {
        if (! $this->region->isExplicit) {
            yield 'QUORATE_REGION is not set here. Without it, no job for the active region runs, and Laravel keeps its own AWS regions. Set it for cron, the workers and PHP-FPM.';
        }
        // Laravel reaches S3 and SES only through that SDK.
        foreach (class_exists(DynamoDbClient::class) ? $this->sections->undecided() : [] as $key) {
            $kept = "$key keeps its own region (".($this->sections->regionOf($key) ?: 'none').'), which 0.4.0 replaced by the local one.';
            yield $this->sections->belongsToAnotherProvider($key)
                ? "$kept Its endpoint is outside AWS. QUORATE_AWS_REGIONAL=none ends this message."
                : "$kept If each region has its own, add $key to QUORATE_AWS_REGIONAL. Otherwise set that to none.";
        }
    }
}
