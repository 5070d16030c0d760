<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests;

use PHPUnit\Framework\Attributes\DataProvider;
use PHPUnit\Framework\TestCase;
use Quorate\Laravel\Tests\Support\App;

/** The test's requests come from 127.0.0.1. */
final class ForwardingTest extends TestCase
{
    private const TRUSTS = <<<'PHP'
        config(['trustedproxy.proxies' => getenv('TRUSTED') ?: null]);
        class Proxies extends Illuminate\Http\Middleware\TrustProxies {}
        app(Illuminate\Contracts\Http\Kernel::class)->prependMiddleware(Proxies::class);
        Illuminate\Support\Facades\Route::get('who', fn () => request()->ip().' '.request()->getScheme());
        PHP;

    protected function setUp(): void
    {
        App::write(self::TRUSTS);
    }

    protected function tearDown(): void
    {
        App::reset();
    }

    /** @dataProvider requests */
    #[DataProvider('requests')]
    public function test_only_another_region_names_a_visitor(string $peers, string $trusted, string $mark, string $chain, string $seen): void
    {
        $app = new App(self::env($peers, $trusted));
        $answer = $app->get('/who', sent: ["Quorate-Here: $mark", "X-Forwarded-For: $chain", 'X-Forwarded-Proto: https']);
        $app->stop();
        self::assertSame($seen, $answer['body']);
    }

    public static function requests(): array
    {
        $own = "eu 203.0.113.10 us 127.0.0.1\n";

        return [
            'another region' => [$own, '', 'forwarded', '192.0.2.7', '192.0.2.7 https'],
            'a visitor who forges an address' => [$own, '', 'forwarded', '10.0.0.1, 192.0.2.7', '192.0.2.7 https'],
            'a visitor behind a trusted CDN' => [$own, '192.0.2.99', 'forwarded', '192.0.2.7, 192.0.2.99', '192.0.2.7 https'],
            'a stranger' => ["eu 203.0.113.10 us 198.51.100.20\n", '', 'forwarded', '192.0.2.7', '127.0.0.1 http'],
            'a server of another service' => ["eu 203.0.113.10\nblue 127.0.0.1\n", '', 'forwarded', '192.0.2.7', '127.0.0.1 http'],
            'a request of the other application itself' => [$own, '', 'yes', '192.0.2.7', '127.0.0.1 http'],
            'text that is no address' => [$own, '', 'forwarded', '<script>', '127.0.0.1 http'],
            'another region, before a local proxy' => ["eu 203.0.113.10 us 198.51.100.20\n", '127.0.0.1', 'forwarded', '192.0.2.7, 198.51.100.20', '192.0.2.7 https'],
            'a stranger, before a local proxy' => ["eu 203.0.113.10 us 198.51.100.20\n", '127.0.0.1', 'forwarded', '198.51.100.20, 192.0.2.8', '192.0.2.8 https'],
        ];
    }

    /** @dataProvider setUps */
    #[DataProvider('setUps')]
    public function test_the_doctor_wants_trust_in_the_other_region_only(string $peers, string $trusted, string $line): void
    {
        self::assertStringContainsString($line, App::artisan(['quorate:doctor'], self::env($peers, $trusted)));
    }

    public static function setUps(): array
    {
        $own = "eu 203.0.113.10 us 198.51.100.20\n";

        return [
            'the default' => [$own, '', 'ok       forwarding: Only the servers of your regions, 203.0.113.10, 198.51.100.20, may'],
            'trust in everybody' => [$own, '*', 'problem  forwarding: Anybody can choose'],
            'no word from nginx' => ['', '', 'has no service with this region'],
        ];
    }

    private static function env(string $peers, string $trusted): array
    {
        $directory = TEST_APP.'/storage/machines/forwarding';
        mkdir("$directory/state", recursive: true);
        file_put_contents("$directory/state/peers", $peers);

        return ['QUORATE_REGION' => 'eu', 'QUORATE_FORWARDING_DIRECTORY' => $directory, 'TRUSTED' => $trusted] + App::PATIENT;
    }
}
