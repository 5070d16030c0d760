<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests;

use PHPUnit\Framework\Attributes\DataProvider;
use Quorate\Laravel\Tests\Support\App;
use Quorate\Laravel\Tests\Support\FakeNode;
use Quorate\Laravel\Tests\Support\JobTestCase;

/** What the application learns from the cluster: the files of `cluster apply`, and the service file. */
final class ClusterFileTest extends JobTestCase
{
    private const TOKEN = 'the-token-of-a-test';

    public function test_the_files_of_cluster_apply_are_all_that_jobs_need(): void
    {
        $node = $this->node(FakeNode::ACTIVE + ['token' => self::TOKEN], 'IP:127.0.0.1');
        $env = self::withFilesFor($node) + self::env();
        App::artisan(['config:cache'], App::machine());
        App::artisan(['schedule:run'], $env);
        self::assertSame(1, self::runs(), self::log());
        self::assertSame('debian@203.0.113.10', $node->requests()[0]['server']);
    }

    public function test_settings_of_its_own_win_and_get_nothing_of_the_files(): void
    {
        [$listed, $own] = [$this->node(FakeNode::ACTIVE, 'IP:127.0.0.1'), $this->node(FakeNode::STANDBY)];
        App::artisan(['schedule:run'], self::withFilesFor($listed) + self::env($own));
        self::assertSame([0, []], [self::runs(), $listed->requests()]);
        self::assertSame([['path' => '/v1/services/app/regions/eu-west-3/lease', 'authorization' => null]], $own->requests());
    }

    /** @dataProvider awsRegions */
    #[DataProvider('awsRegions')]
    public function test_the_doctor_questions_the_aws_region(array $env, ?string $inFile, ?string $line): void
    {
        $node = $this->node(['status' => 200, 'body' => ['dynamodb' => $inFile ? ['table' => 'cache', 'region' => $inFile] : null]]);
        $stock = ['QUORATE_REGION' => 'gra', 'AWS_DEFAULT_REGION' => 'us-east-1', 'SESSION_DRIVER' => 'dynamodb'];
        $text = App::artisan(['quorate:doctor'], $env + $stock + self::env($node));
        if ($line === null) {
            self::assertStringNotContainsString('aws region:', $text);
        } else {
            self::assertStringContainsString($line, $text);
        }
    }

    public static function awsRegions(): array
    {
        $mapped = ['QUORATE_AWS_REGIONS' => 'gra=eu-west-3'];

        return [
            'the stock value against the file' => [[], 'eu-west-3', 'problem  aws region: The service file has the table of gra in eu-west-3, and the application uses us-east-1. Set QUORATE_AWS_REGIONS=gra=eu-west-3'],
            'a wrong entry' => [$mapped, 'ca-central-1', 'problem  aws region: The service file has the table of gra in ca-central-1'],
            'the stock value alone' => [[], null, 'problem  aws region: us-east-1 is only AWS_DEFAULT_REGION'],
            'another default alone' => [['AWS_DEFAULT_REGION' => 'eu-west-3'], null, 'warning  aws region: eu-west-3 is only AWS_DEFAULT_REGION'],
            'the file confirms the stock value' => [[], 'us-east-1', 'ok       aws region:'],
            'an entry' => [$mapped, null, null],
            'no use of AWS' => [['SESSION_DRIVER' => 'file', 'CACHE_DRIVER' => 'file'], null, null],
        ];
    }

    private static function withFilesFor(FakeNode $node): array
    {
        $directory = App::machine('files')['TMPDIR'];
        file_put_contents("$directory/nodes", "https://127.0.0.1:1\n$node->address\n");
        file_put_contents("$directory/token", self::TOKEN."\n");
        file_put_contents("$directory/name", "debian@203.0.113.10\n");
        copy($node->authority, "$directory/ca.crt");

        return ['QUORATE_JOBS_DIRECTORY' => $directory];
    }
}
