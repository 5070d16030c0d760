<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests;

use PHPUnit\Framework\Attributes\DataProvider;
use Psr\Log\NullLogger;
use Quorate\Laravel\Console\NodeFindings;
use Quorate\Laravel\Jobs\NodeAccess;
use Quorate\Laravel\Jobs\NodeLease;
use Quorate\Laravel\Region;
use Quorate\Laravel\Tests\Support\App;
use Quorate\Laravel\Tests\Support\FakeNode;
use Quorate\Laravel\Tests\Support\JobTestCase;
use Quorate\Laravel\Tests\Support\Process;
use Symfony\Component\HttpClient\MockHttpClient;
use Symfony\Component\HttpClient\Response\MockResponse;

/** Several nodes, their token and their certificates: for jobs, and for the doctor. */
final class NodesTest extends JobTestCase
{
    private const TOKEN = 'the-token-of-a-test';

    private const GUARDED = FakeNode::ACTIVE + ['token' => self::TOKEN];

    /** @dataProvider clusters */
    #[DataProvider('clusters')]
    public function test_nodes_are_asked_until_one_says_yes_or_no(array $answers, string $withoutAnswer, int $runs): void
    {
        $nodes = array_map($this->node(...), $answers);
        App::artisan(['schedule:run'], self::env(...$nodes) + ['QUORATE_JOBS_WITHOUT_ANSWER' => $withoutAnswer]);
        self::assertSame($runs, self::runs(), self::log());
    }

    public static function clusters(): array
    {
        $unknownService = ['status' => 404, 'body' => ['why' => 'there is no service', 'is_known' => true]];
        $ended = ['status' => 200, 'body' => ['epoch' => 3, 'expires_in_ms' => 0]];

        return [
            'the third has the lease' => [[FakeNode::HANGS, FakeNode::CUT_OFF, FakeNode::ACTIVE], 'skip', 1],
            'the first knows no such service' => [[$unknownService, FakeNode::ACTIVE], 'skip', 1],
            'the first wants a token' => [[self::GUARDED, FakeNode::ACTIVE], 'skip', 1],
            'the second says no' => [[FakeNode::CUT_OFF, FakeNode::STANDBY], 'run', 0],
            'a no is final' => [[FakeNode::STANDBY, FakeNode::ACTIVE], 'run', 0],
            'none can tell' => [[FakeNode::CUT_OFF, FakeNode::CUT_OFF], 'skip', 0],
            'none can tell, and jobs run without an answer' => [[FakeNode::CUT_OFF, FakeNode::CUT_OFF], 'run', 1],
            'a lease that has ended' => [[$ended], 'skip', 0],
        ];
    }

    public function test_the_setting_can_be_an_array_and_have_spaces(): void
    {
        $dead = $this->node(FakeNode::ACTIVE);
        $alive = $this->node(FakeNode::ACTIVE);
        $dead->stop();
        App::artisan(['schedule:run'], ['QUORATE_NODE' => " $dead->address/ , $alive->address/,"] + self::env());
        file_put_contents(TEST_APP.'/config/quorate.php', "<?php return ['jobs' => ['node' => ['$dead->address', '$alive->address']]];");
        App::artisan(['schedule:run'], self::env());
        self::assertSame(2, self::runs(), self::log());
        self::assertSame('/v1/services/app/regions/eu-west-3/lease', $alive->requests()[0]['path']);
    }

    public function test_the_next_process_begins_with_the_node_that_answered_last(): void
    {
        $hanging = $this->node(FakeNode::HANGS);
        $alive = $this->node(FakeNode::ACTIVE);
        Process::until('the second node is asked three times', static function () use ($hanging, $alive): bool {
            App::artisan(['schedule:run'], self::env($hanging, $alive));

            return count($alive->requests()) >= 3;
        });
        self::assertCount(1, $hanging->requests());

        $hanging->answer(FakeNode::ACTIVE);
        $alive->stop();
        Process::until('the first node is asked again', static function () use ($hanging, $alive): bool {
            App::artisan(['schedule:run'], self::env($hanging, $alive));

            return count($hanging->requests()) >= 2;
        });
        self::assertSame('', self::log());
    }

    public function test_the_doctor_asks_every_node(): void
    {
        $nodes = array_map($this->node(...), [FakeNode::ACTIVE, FakeNode::CUT_OFF, FakeNode::ACTIVE]);
        $nodes[2]->stop();
        [$status, $text] = App::run(['quorate:doctor'], self::env(...$nodes));
        self::assertStringContainsString("ok       node: {$nodes[0]->address} says that jobs run in this region.", $text);
        self::assertStringContainsString("warning  node: {$nodes[1]->address} gives no answer: no leader is known.", $text);
        self::assertStringContainsString("warning  node: {$nodes[2]->address} gives no answer", $text);
        self::assertSame(3, substr_count($text, ' node: '), $text);
        self::assertSame(0, $status, $text);

        self::assertStringContainsString('warning  node: QUORATE_NODE names only one node', App::artisan(['quorate:doctor'], self::env($nodes[0], $nodes[0])));
        self::assertStringContainsString('No node answers. Jobs for the active region do not run here', App::artisan(['quorate:doctor'], self::env($nodes[1], $nodes[2])));
        $mistyped = ['QUORATE_JOBS_WITHOUT_ANSWER' => 'true'] + self::env($nodes[0]);
        self::assertStringContainsString('is neither `run` nor `skip`', App::artisan(['quorate:doctor'], $mistyped));
    }

    /** @dataProvider configurations */
    #[DataProvider('configurations')]
    public function test_token_and_authority_count_when_the_process_starts(bool $isPublished, ?array $cachedWith): void
    {
        $node = $this->node(self::GUARDED, 'IP:127.0.0.1');
        if ($isPublished) {
            $earlier = "['node' => env('QUORATE_NODE'), 'timeout' => 1.0, 'without_answer' => 'skip']";
            file_put_contents(TEST_APP.'/config/quorate.php', "<?php return ['jobs' => $earlier];");
        }
        if ($cachedWith !== null) {
            self::assertSame(0, App::run(['config:cache'], $cachedWith)[0]);
        }
        $env = self::env($node) + ['QUORATE_NODE_CA' => $node->authority];
        file_put_contents($file = "{$env['TMPDIR']}/token", self::TOKEN."\r\nthe-next-token\r\n");

        App::artisan(['schedule:run'], $env + ['QUORATE_NODE_TOKEN' => self::TOKEN]);
        App::artisan(['schedule:run'], $env + ['QUORATE_NODE_TOKEN_FILE' => $file]);
        self::assertSame(2, self::runs(), self::log());
        App::artisan(['schedule:run'], $env + ['QUORATE_NODE_TOKEN' => 'another']);
        self::assertSame(2, self::runs());
    }

    public static function configurations(): array
    {
        return [
            'plain' => [false, null],
            'published by an earlier release' => [true, null],
            'published and cached' => [true, []],
            'cached with other values' => [false, ['QUORATE_NODE_TOKEN' => 'old', 'QUORATE_NODE_TOKEN_FILE' => '/missing', 'QUORATE_NODE_CA' => '/missing']],
        ];
    }

    /** @dataProvider mistakes */
    #[DataProvider('mistakes')]
    public function test_a_mistake_is_a_problem_and_shows_no_token(array $mistake, string $problem, string $name = 'IP:127.0.0.1'): void
    {
        $node = $this->node(self::GUARDED, $name);
        $env = $mistake + self::env($node) + ['QUORATE_NODE_CA' => $node->authority, 'QUORATE_NODE_TOKEN' => self::TOKEN];
        [$status, $text] = App::run(['quorate:doctor', '-vvv'], $env);
        self::assertMatchesRegularExpression("/^problem  node: .*$problem/m", $text);
        self::assertSame(1, $status);

        $text .= App::artisan(['schedule:run', '-vvv'], $env);
        self::assertSame(0, self::runs());
        self::assertStringContainsString('the active region is unknown', self::log());
        self::assertStringNotContainsString('the-token', $text.self::log());
        self::assertNotContains('Bearer '.self::TOKEN, array_column($node->requests(), 'authorization'));
    }

    public static function mistakes(): array
    {
        return [
            'a wrong token, which the node quotes' => [['QUORATE_NODE_TOKEN' => 'the-token-of-another'], 'refuses the token'],
            'no token' => [['QUORATE_NODE_TOKEN' => ''], 'asks for a token'],
            'a token of two lines' => [['QUORATE_NODE_TOKEN' => "the-token\nand-more"], 'has a line break'],
            'the token in place of its file' => [['QUORATE_NODE_TOKEN_FILE' => self::TOKEN], 'QUORATE_NODE_TOKEN_FILE is empty or cannot be read'],
            'no authority' => [['QUORATE_NODE_CA' => ''], 'is not trusted'],
            'an authority that is missing' => [['QUORATE_NODE_CA' => '/missing'], 'QUORATE_NODE_CA cannot be read'],
            'a file that is no authority' => [['QUORATE_NODE_CA' => __FILE__], 'is not trusted'],
            'a certificate for another name' => [[], 'is not trusted', 'DNS:other.test'],
        ];
    }

    public function test_a_dead_node_is_not_taken_for_a_bad_certificate(): void
    {
        $node = $this->node(FakeNode::ACTIVE, 'IP:127.0.0.1');
        $node->stop();
        [$status, $text] = App::run(['quorate:doctor'], self::env($node));
        self::assertStringContainsString("warning  node: $node->address gives no answer", $text);
        self::assertSame(0, $status, $text);
    }

    public function test_the_token_follows_no_redirect(): void
    {
        $target = $this->node(FakeNode::ACTIVE);
        $node = $this->node(['status' => 307, 'body' => [], 'location' => "$target->address/"]);
        App::artisan(['schedule:run'], self::env($node) + ['QUORATE_NODE_TOKEN' => self::TOKEN]);
        self::assertSame('Bearer '.self::TOKEN, $node->requests()[0]['authorization']);
        self::assertSame([], $target->requests());
        self::assertSame(0, self::runs());
    }

    public function test_the_doctor_warns_of_a_token_that_crosses_the_network_unencrypted(): void
    {
        // This client opens no connection.
        $http = new MockHttpClient(static fn (): MockResponse => new MockResponse(json_encode(FakeNode::ACTIVE['body'])));
        $warnings = static function (string $token) use ($http): array {
            $nodes = 'http://127.0.0.1:1,http://localhost:1,http://[::1]:1,https://n1.test,http://me:secret@127.0.0.1.n2.test';
            $lease = new NodeLease($http, $nodes, 'app', new Region('gra', null), new NullLogger, new NodeAccess($token));
            $findings = iterator_to_array((new NodeFindings($lease, false))->findings(), false);

            return array_column(array_filter($findings, static fn (object $finding): bool => $finding->level !== 'ok'), 'text');
        };
        self::assertSame([], $warnings(''));
        self::assertCount(1, $warnings(self::TOKEN));
        self::assertStringStartsWith('The token goes to http://127.0.0.1.n2.test unencrypted.', $warnings(self::TOKEN)[0]);
    }
}
