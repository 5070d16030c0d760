<?php

declare(strict_types=1);

namespace Quorate\Laravel;

use Aws\DynamoDb\DynamoDbClient;
use Illuminate\Cache\CacheManager;
use Illuminate\Console\Events\CommandFinished;
use Illuminate\Console\Scheduling\Event;
use Illuminate\Contracts\Config\Repository;
use Illuminate\Contracts\Container\Container;
use Illuminate\Contracts\Http\Kernel;
use Illuminate\Foundation\Http\Events\RequestHandled;
use Illuminate\Foundation\Http\Middleware\PreventRequestsDuringMaintenance;
use Illuminate\Queue\Events\JobProcessing;
use Illuminate\Routing\Events\RouteMatched;
use Illuminate\Support\ServiceProvider;
use Psr\Log\LoggerInterface;
use Quorate\Laravel\Aws\Clients;
use Quorate\Laravel\Aws\DynamoDb;
use Quorate\Laravel\Aws\RegionalConfig;
use Quorate\Laravel\Aws\SdkClients;
use Quorate\Laravel\Aws\Sections;
use Quorate\Laravel\Console\DeployNotices;
use Quorate\Laravel\Console\DoctorCommand;
use Quorate\Laravel\Console\ServiceCommand;
use Quorate\Laravel\Forwarding\Peers;
use Quorate\Laravel\Forwarding\RestoreVisitor;
use Quorate\Laravel\Health\CheckList;
use Quorate\Laravel\Health\DynamoDbCheck;
use Quorate\Laravel\Health\Health;
use Quorate\Laravel\Http\RouteGuard;
use Quorate\Laravel\Jobs\AfterResponse;
use Quorate\Laravel\Jobs\JobGate;
use Quorate\Laravel\Jobs\JobsDirectory;
use Quorate\Laravel\Jobs\NodeAccess;
use Quorate\Laravel\Jobs\NodeLease;
use Quorate\Laravel\Jobs\RegionAuthority;
use Quorate\Laravel\Jobs\RunningJobs;
use Quorate\Laravel\Jobs\SharedAnswers;
use Quorate\Laravel\Schedule\GapReview;
use Quorate\Laravel\Schedule\Marks;
use Quorate\Laravel\Schedule\RegionalTasks;
use Symfony\Component\HttpClient\HttpClient;

/**
 * Laravel finds it through composer.json. Clients and checks are built on first use, and no class of an SDK is loaded before.
 *
 * What is shared here depends on the process alone, never on a request, so that it can outlive one (Octane).
 */
final class QuorateServiceProvider extends ServiceProvider
{
    private const CONFIG = __DIR__.'/../config/quorate.php';

    public function register(): void
    {
        $config = $this->app->make('config');
        $this->fillIn($config);
        if ($this->app->configurationIsCached()) {
            RuntimeEnvironment::override($config);
        }
        $region = Region::fromConfig($config->get('quorate'));
        $this->app->instance(Region::class, $region);
        // Installing the package alone must move nothing.
        if ($region->isExplicit && $region->aws !== null) {
            RegionalConfig::apply($config, $region->aws, (new Sections($config))->regional());
        }

        $this->registerClients();
        $this->registerHealth();
        $this->registerJobs();
        $this->registerSchedule();
        $this->registerForwarding();
    }

    public function boot(): void
    {
        if ($this->config('routes.enabled')) {
            $this->loadRoutesFrom(__DIR__.'/../routes/quorate.php');
            $this->keepLivenessDuringMaintenance();
            $this->app->make('events')->listen(RouteMatched::class, [RouteGuard::class, 'watch']);
        }
        if ($this->app->runningInConsole()) {
            $this->publishes([self::CONFIG => $this->app->configPath('quorate.php')], 'quorate-config');
            $this->commands([DoctorCommand::class, ServiceCommand::class]);
            $this->app->make('events')->listen(CommandFinished::class, static function (CommandFinished $finished): void {
                if (in_array($finished->command, DeployNotices::COMMANDS, true)) {
                    app(DeployNotices::class)->print($finished);
                }
            });
        }
    }

    private function registerClients(): void
    {
        $this->app->singleton(Clients::class, static fn (Container $app): Clients => new Clients(
            $app->make(Region::class),
            $app->make('config')->get('quorate.aws'),
        ));
        // The application's own client, for its region.
        $this->app->singleton(DynamoDb::class, static fn (Container $app): DynamoDb => $app->make(Clients::class)->make(
            DynamoDb::class,
            $app->make('config')->get('quorate.dynamodb.endpoint'),
        ));

        // The same of the official SDK. Not shared: a health check's copy of the application makes its own, with other limits.
        $this->app->bind(SdkClients::class, static fn (Container $app): SdkClients => new SdkClients(
            $app->make(Region::class),
            $app->make('config')->get('quorate.aws'),
        ));
        $this->app->singletonIf(DynamoDbClient::class, static fn (Container $app): DynamoDbClient => $app->make(SdkClients::class)->dynamoDb([
            'endpoint' => $app->make('config')->get('quorate.dynamodb.endpoint'),
        ]));
        // Laravel's cache store, which can also hold the sessions, makes a client without any time limit.
        $this->callAfterResolving('cache', static function (CacheManager $cache): void {
            $cache->extend('dynamodb', self::boundedStore());
        });
    }

    /** Makes Laravel's own store and gives it a client with limits. Laravel runs this as a method of its cache manager. */
    private static function boundedStore(): \Closure
    {
        return function (Container $app, array $config) {
            $repository = $this->createDynamodbDriver($config);
            $client = $app->make(SdkClients::class)->dynamoDb($config);
            // The store takes a client in its constructor only, whose other arguments differ between Laravel's versions.
            (function () use ($client): void {
                $this->dynamo = $client;
            })->call($repository->getStore());

            return $repository;
        };
    }

    private function registerHealth(): void
    {
        $this->app->singleton(DynamoDbCheck::class, static fn (Container $app): DynamoDbCheck => new DynamoDbCheck(
            $app->make(Clients::class),
            $app->make('config')->get('quorate.dynamodb'),
        ));
        $this->app->bind(Health::class, static fn (Container $app): Health => new Health(
            $app->make(Region::class),
            $app->make(CheckList::class)->checks(),
            (float) $app->make('config')->get('quorate.health.budget'),
            $app->make(LoggerInterface::class),
            (float) $app->make('config')->get('quorate.health.limit'),
        ));
    }

    private function registerJobs(): void
    {
        $this->app->bind(PrivateDirectory::class, static fn (): PrivateDirectory => new PrivateDirectory(sys_get_temp_dir()));
        $this->app->singleton(SharedAnswers::class, static fn (Container $app): SharedAnswers => new SharedAnswers(
            $app->make(PrivateDirectory::class),
            (float) $app->make('config')->get('quorate.jobs.timeout'),
        ));
        $this->app->bind(NodeLease::class, static function (Container $app): NodeLease {
            $jobs = JobsDirectory::complete($app->make('config')->get('quorate.jobs'));
            $limit = (float) $jobs['timeout'];

            return new NodeLease(
                // The node is near: a proxy for the way out does not reach it.
                HttpClient::create(['timeout' => $limit, 'max_duration' => $limit, 'max_redirects' => 0, 'no_proxy' => '*']),
                implode(',', (array) $jobs['node']),
                $app->make('config')->get('quorate.service'),
                $app->make(Region::class),
                $app->make(LoggerInterface::class),
                NodeAccess::fromConfig($jobs),
                $app->make(SharedAnswers::class),
                $app->make(RegionNotes::class),
            );
        });
        $this->app->bindIf(RegionAuthority::class, NodeLease::class);
        $this->app->bind(JobGate::class, static fn (Container $app): JobGate => new JobGate(
            $app->make(RegionAuthority::class),
            $app->make('config')->get('quorate.jobs.without_answer') === 'run',
        ));
        $this->app->singleton(RunningJobs::class);
        $this->app->make('events')->listen(JobProcessing::class, static fn (JobProcessing $event) => app(RunningJobs::class)->note($event));
        $this->app->make('events')->listen(RequestHandled::class, AfterResponse::begin(...));
    }

    private function registerSchedule(): void
    {
        $this->app->singleton(RegionalTasks::class);
        $this->app->singleton(Marks::class);
        Event::macro('onlyInActiveRegion', function (bool $catchUp = false): Event {
            app(RegionalTasks::class)->add($this, $catchUp);

            return $this;
        });
        $this->app->make('events')->listen(CommandFinished::class, static function (CommandFinished $finished): void {
            // `schedule:run --help` finishes under the same name in some versions.
            if ($finished->command === 'schedule:run' && app()->resolved(RegionalTasks::class) && ! $finished->input->hasParameterOption(['--help', '-h'])) {
                app(GapReview::class)->run();
                app(Marks::class)->tryCacheAgain();
            }
        });
    }

    private function registerForwarding(): void
    {
        $this->app->bind(Peers::class, static fn (Container $app): Peers => new Peers(
            (string) $app->make('config')->get('quorate.forwarding.directory'),
            $app->make(Region::class)->name,
        ));
        // Since Laravel 11, the application replaces the whole list when the kernel is resolved.
        $this->app->booted(function (): void {
            $this->callAfterResolving(Kernel::class, static function (object $kernel): void {
                if (method_exists($kernel, 'pushMiddleware')) {
                    $kernel->pushMiddleware(RestoreVisitor::class);
                }
            });
        });
    }

    /** A restarter must not take maintenance for a dead process. /health says 503 then, so that Quorate moves the traffic. */
    private function keepLivenessDuringMaintenance(): void
    {
        $path = $this->config('routes.liveness');
        $this->app->resolving(PreventRequestsDuringMaintenance::class, static function (object $middleware) use ($path): void {
            // Its list of exceptions is protected in every version, and has a public way in since Laravel 11 only.
            (function () use ($path): void {
                $this->except[] = $path;
            })->call($middleware);
        });
    }

    /**
     * Adds the defaults of what is missing, at the second level, too. Laravel's own way does neither for a part of a group nor for
     * a cached configuration: one from before the package was installed or updated must not keep the application from starting.
     */
    private function fillIn(Repository $config): void
    {
        $given = (array) $config->get('quorate');
        foreach (require self::CONFIG as $key => $default) {
            $given[$key] = is_array($default) ? ((array) ($given[$key] ?? [])) + $default : $given[$key] ?? $default;
        }
        $config->set('quorate', $given);
    }

    private function config(string $key): mixed
    {
        return $this->app->make('config')->get('quorate.'.$key);
    }
}
