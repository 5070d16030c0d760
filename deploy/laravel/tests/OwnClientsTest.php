<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests;

use Illuminate\Config\Repository;
use PHPUnit\Framework\Attributes\DataProvider;
use Quorate\Laravel\Aws\ClientSource;
use Quorate\Laravel\Tests\Support\App;
use Quorate\Laravel\Tests\Support\FakeDynamoDb;
use Quorate\Laravel\Tests\Support\FakeNode;
use Quorate\Laravel\Tests\Support\JobTestCase;

/** The doctor finds the DynamoDB clients that a team makes for the default region, and no fault in a correct application. */
final class OwnClientsTest extends JobTestCase
{
    /** The region is in a variable, so that only a look at the finished client shows it. */
    private const PROVIDER = <<<'PHP'
        use Illuminate\Cache\DynamoDbStore;

        $settings = ['region' => %s, 'endpoint' => env('DYNAMODB_ENDPOINT')];
        $sdk = fn () => new Aws\DynamoDb\DynamoDbClient($settings + ['version' => 'latest', 'credentials' => ['key' => 'k', 'secret' => 's']]);
        $async = fn () => new Quorate\Laravel\Aws\DynamoDb($settings + ['accessKeyId' => 'k', 'accessKeySecret' => 's']);
        $store = fn () => app('cache')->repository(new DynamoDbStore($sdk(), 'cache'));

        class Orders
        {
            public function __construct(private object $client) {}
        }

        %s
        PHP;

    private FakeDynamoDb $dynamo;

    protected function setUp(): void
    {
        parent::setUp();
        $this->dynamo = new FakeDynamoDb('ok');
    }

    protected function tearDown(): void
    {
        $this->dynamo->stop();
        parent::tearDown();
    }

    /** @dataProvider providers */
    #[DataProvider('providers')]
    public function test_a_client_of_a_provider(string $code, string $name): void
    {
        App::write(sprintf(self::PROVIDER, "env('AWS_DEFAULT_REGION')", $code));
        [$status, $text] = $this->doctor();
        self::assertMatchesRegularExpression('/^problem  '.preg_quote($name, '/').': Its DynamoDb\w* uses us-east-1, and this is eu-west-3.* Give it /m', $text);
        self::assertStringContainsString('1 to repair', $text);
        self::assertSame(1, $status);

        // With the repair that the doctor names.
        preg_match("/Give it 'region' => (\\S+)\\. /", $text, $advice);
        App::write(sprintf(self::PROVIDER, $advice[1], $code));
        [$status, $text] = $this->doctor();
        self::assertSame(0, $status, $text);
    }

    public static function providers(): array
    {
        return [
            'under its class' => ['$this->app->singleton(Aws\DynamoDb\DynamoDbClient::class, $sdk);', 'Aws\DynamoDb\DynamoDbClient'],
            'under any name' => ['$this->app->bind("orders", $sdk);', 'orders'],
            'as an instance' => ['$this->app->instance("orders", $async());', 'orders'],
            'inside a service' => ['$this->app->singleton("orders", fn () => new Orders((object) ["all" => [$async()]]));', 'orders'],
            'for one class' => ['$this->app->when(Orders::class)->needs("\$client")->give($sdk);', 'Orders'],
            'by a decorator' => ['$this->app->extend("translation.loader", fn () => new Orders($sdk()));', 'translation.loader'],
            'in place of the dynamodb store' => ['app("cache")->extend("dynamodb", $store);', 'cache.stores.dynamodb'],
            'in a store of its own' => [
                'app("cache")->extend("ours", $store); config(["cache.stores.ours.driver" => "ours", "cache.default" => "ours"]);',
                'cache.stores.ours',
            ],
            'in a session handler' => [
                'app("session")->extend("ours", fn () => new Illuminate\Session\CacheBasedSessionHandler($store(), 5)); config(["session.driver" => "ours"]);',
                'session',
            ],
        ];
    }

    /** @dataProvider correctProviders */
    #[DataProvider('correctProviders')]
    public function test_the_doctor_passes(string $code, array $env = []): void
    {
        App::write(sprintf(self::PROVIDER, "env('AWS_DEFAULT_REGION')", $code));
        [$status, $text] = $this->doctor($env);
        self::assertSame(0, $status, $text);
    }

    public static function correctProviders(): array
    {
        return [
            'the default region is this one' => ['$this->app->bind("orders", $sdk);', ['AWS_DEFAULT_REGION' => 'eu-west-3']],
            'another region on purpose' => [
                '$this->app->singleton("archive", $sdk); $this->app->bind("orders", fn () => new Orders(app("archive"))); config(["quorate.aws.elsewhere" => ["archive"]]);',
            ],
            'a queue of the old region' => [
                'config(["queue.connections.old" => ["driver" => "sqs", "region" => "us-east-1"], "quorate.aws.elsewhere" => ["queue.connections.old"]]);',
            ],
            'a global service' => ['$this->app->bind("sts", fn () => new AsyncAws\Core\Sts\StsClient($settings));'],
            'a service that cannot be made' => ['$this->app->bind("user", fn () => throw new Exception("no request"));'],
            'a service that holds itself' => ['$loop = new stdClass; $loop->all = [$loop]; $loop->all[] = &$loop->all; $this->app->instance("loop", $loop);'],
        ];
    }

    public function test_a_client_that_a_page_makes(): void
    {
        $page = static fn (string $region) => App::write("function page() {\n return new Aws\\DynamoDb\\DynamoDbClient(['region' => $region]); }", 'page.php');
        $page("env('AWS_DEFAULT_REGION', 'us-east-1')");
        [$status, $text] = $this->doctor();
        self::assertStringContainsString('problem  app/Scenario/page.php: Its DynamoDbClient in line 3 uses us-east-1', $text);
        self::assertSame(1, $status);
        self::assertSame(0, $this->doctor(['AWS_DEFAULT_REGION' => 'eu-west-3'])[0]);

        $page("'us-east-1'");
        [$status, $text] = $this->doctor();
        self::assertStringContainsString('warning  app/Scenario/page.php: Its DynamoDbClient in line 3 uses us-east-1', $text);
        self::assertSame(0, $status);
    }

    /** @dataProvider sources */
    #[DataProvider('sources')]
    public function test_what_the_source_shows(string $code, array $expected): void
    {
        $config = new Repository(['services' => ['default' => 'us-east-1', 'archive' => 'eu-north-1'], 'quorate' => ['aws' => ['default_region' => 'us-east-1']]]);
        $before = $_SERVER;
        $_SERVER['AWS_REGION'] = $_SERVER['AWS_DEFAULT_REGION'] = 'us-east-1';
        $clients = iterator_to_array((new ClientSource($config))->clientsIn("<?php $code;"), false);
        $_SERVER = $before;
        self::assertSame($expected, array_column($clients, 'isDefault', 'region'));
    }

    public static function sources(): array
    {
        $default = ['us-east-1' => true];

        return [
            ['new DynamoDbClient(["http" => ["a" => f(1, 2)], "region" => getenv("AWS_DEFAULT_REGION") ?: "x",])', $default],
            ["new DynamoDbClient(args: ['region' => env('NOT_SET', env('AWS_DEFAULT_REGION'))])", $default],
            ["use Aws\\DynamoDb\\DynamoDbClient as Db; new Db(['region' => config('services.default')])", $default],
            ['use AsyncAws\DynamoDb\DynamoDbClient; new DynamoDbClient', $default],
            ["new \\AsyncAws\\DynamoDb\\DynamoDbClient(['profile' => 'p'])", $default],
            ["new DynamoDbClient(['region' => config('services.archive')])", ['eu-north-1' => false]],
            ["new \\AsyncAws\\DynamoDb\\DynamoDbClient(['profile' => 'p'] + \$more)", []],
            ['new \AsyncAws\DynamoDb\DynamoDbClient([...$more])', []],
            ['new \AsyncAws\DynamoDb\DynamoDbClient($settings)', []],
            ["new DynamoDbClient(['region' => \$region ?? env('AWS_DEFAULT_REGION')])", []],
            ["new DynamoDbClient(['region' => env('AWS_DEFAULT_REGION', 'a') === f('b') ? g() : h()])", []],
            ["/* new DynamoDbClient(['region' => env('AWS_DEFAULT_REGION')]) */", []],
            ["new DynamoDbClient(['region' =>", []],
        ];
    }

    /** @return array{0: int, 1: string} */
    private function doctor(array $env = []): array
    {
        $aws = ['AWS_DEFAULT_REGION' => 'us-east-1', 'DYNAMODB_ENDPOINT' => $this->dynamo->endpoint, 'AWS_ACCESS_KEY_ID' => App::KEY, 'AWS_SECRET_ACCESS_KEY' => App::SECRET];

        return App::run(['quorate:doctor'], $env + $aws + self::env($this->node(FakeNode::ACTIVE)));
    }
}
