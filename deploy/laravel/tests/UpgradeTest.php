<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests;

use PHPUnit\Framework\TestCase;
use Psr\Log\NullLogger;
use Quorate\Laravel\Aws\Clients;
use Quorate\Laravel\Aws\DynamoDb;
use Quorate\Laravel\Health\Health;
use Quorate\Laravel\Region;

/** Code that was written for earlier releases gets the same answers, and a warning that names the successor. */
final class UpgradeTest extends TestCase
{
    /** @var list<string> */
    private array $warnings = [];

    protected function setUp(): void
    {
        set_error_handler(function (mixed ...$error): bool {
            $this->warnings[] = $error[1];

            return true;
        }, E_USER_DEPRECATED);
    }

    protected function tearDown(): void
    {
        restore_error_handler();
    }

    public function test_a_region_is_made_from_its_name(): void
    {
        self::assertSame('gra', Region::of(' gra ')->name);
        self::assertSame(['quorate: Region::of() is deprecated; use Region::fromConfig()'], $this->warnings);
        self::assertFalse(Region::of(null)->isKnown());
    }

    public function test_a_region_looks_up_its_aws_region(): void
    {
        $region = new Region('gra', null);
        self::assertSame('eu-west-3', $region->aws(['gra' => 'eu-west-3']));
        self::assertSame(['quorate: Region::aws() is deprecated; use Region::awsOrFail()'], $this->warnings);
        self::assertSame('gra', $region->aws(['bhs' => 'ca-central-1']));
        // Callers pass the setting `aws.regions`, which can be a text or null.
        self::assertSame('eu-west-3', $region->aws('gra=eu-west-3'));
        self::assertSame('gra', $region->aws(null));
    }

    public function test_clients_look_up_the_aws_region_in_their_settings(): void
    {
        $clients = new Clients(Region::of('gra'), ['regions' => ['gra' => 'eu-west-3'], 'key' => 'k', 'secret' => 's']);
        self::assertSame('eu-west-3', $clients->make(DynamoDb::class)->getConfiguration()->get('region'));
    }

    public function test_health_is_asked(): void
    {
        $report = (new Health(new Region('gra', null), [], 1.0, new NullLogger))->ask();
        self::assertSame('{"status":"UP","dependencies":{},"region":"gra"}', json_encode($report->toArray()));
        self::assertSame(['quorate: Health::ask() is deprecated; use Health::report()'], $this->warnings);
    }
}
