<?php

declare(strict_types=1);

namespace Quorate\Laravel\Console;

use Aws\DynamoDb\DynamoDbClient;
use Illuminate\Container\Container;

/** Lists the services that may hold an AWS client of the application's own. Other packages' services are left unmade. */
final class OwnServices
{
    public function __construct(private readonly Container $app) {}

    /** @return iterable<string, \Closure(): mixed> how to make each service, by the name that the doctor calls it */
    public function all(): iterable
    {
        yield from $this->configured();

        $bindings = $this->app->getBindings();
        $instances = $this->property('instances');
        $extenders = $this->property('extenders');
        foreach (array_keys($bindings + $instances + [DynamoDbClient::class => true]) as $name) {
            $makers = [$bindings[$name]['concrete'] ?? null, ...$extenders[$name] ?? []];
            if (isset($instances[$name]) || preg_match('/aws|dynamo/i', (string) $name) === 1 || array_filter($makers, $this->isOwn(...)) !== []) {
                yield (string) $name => fn (): mixed => $this->app->make($name);
            }
        }

        // What `when(…)->needs(…)->give(…)` has bound.
        foreach ($this->app->contextual as $class => $needs) {
            foreach (array_filter($needs, $this->isOwn(...)) as $maker) {
                yield (string) $class => fn (): mixed => $maker($this->app);
            }
        }
    }

    /** @return iterable<string, \Closure(): mixed> what the managers make, perhaps with a driver from `extend` */
    private function configured(): iterable
    {
        $config = $this->app->make('config');
        foreach ($config->get('cache.stores') ?? [] as $name => $store) {
            // Some of these connect when they are made, and none has a client of AWS.
            if (! in_array($store['driver'] ?? null, ['memcached', 'redis', 'database', 'apc'], true)) {
                yield "cache.stores.$name" => fn (): mixed => $this->app->make('cache')->store($name);
            }
        }
        yield 'session' => fn (): mixed => $this->app->make('session')->driver()->getHandler();
        yield 'queue.connections.'.$config->get('queue.default') => fn (): mixed => $this->app->make('queue')->connection();
    }

    /** Whether this is a closure of the application, or one that makes a class of the application. */
    private function isOwn(mixed $maker): bool
    {
        if (! $maker instanceof \Closure) {
            return false;
        }
        $source = new \ReflectionFunction($maker);
        $class = $source->getStaticVariables()['concrete'] ?? null;
        try {
            if (is_string($class) && class_exists($class)) {
                $source = new \ReflectionClass($class);
            }
        } catch (\Throwable) {
            // A class that cannot be loaded makes no client.
            return false;
        }

        $file = (string) $source->getFileName();
        $base = realpath($this->app->make('path.base')).DIRECTORY_SEPARATOR;

        return str_starts_with($file, $base) && ! str_starts_with($file, $base.'vendor'.DIRECTORY_SEPARATOR);
    }

    /** @return array<string, mixed> */
    private function property(string $name): array
    {
        return (new \ReflectionProperty(Container::class, $name))->getValue($this->app);
    }
}
