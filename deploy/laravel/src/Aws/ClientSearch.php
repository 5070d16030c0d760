<?php

declare(strict_types=1);

namespace Quorate\Laravel\Aws;

use AsyncAws\Core\AbstractApi;
use Aws\AwsClientInterface;
use Illuminate\Contracts\Container\Container;

/** Finds the AWS clients that an object holds, of AsyncAws and of the official SDK. It finds each only once. */
final class ClientSearch
{
    /** Also ends the search in an array that holds itself. */
    public const MOST_LEVELS = 8;

    /** @var \SplObjectStorage<object, int> each object that was searched, with the levels that were left below it */
    private readonly \SplObjectStorage $seen;

    public function __construct()
    {
        $this->seen = new \SplObjectStorage;
    }

    /** @return iterable<class-string, ?string> the class of each client, and the AWS region that it uses */
    public function within(mixed $value, int $levels = self::MOST_LEVELS): iterable
    {
        // The container leads to everything, under the wrong name.
        if ($levels === 0 || $value instanceof Container) {
            return;
        }
        if (is_object($value)) {
            if (($this->seen[$value] ?? 0) >= $levels) {
                return;
            }
            $address = self::address($value);
            $this->seen[$value] = $address === null ? $levels : self::MOST_LEVELS;
            if ($address !== null) {
                yield $value::class => RegionalConfig::regionOf($address);

                return;
            }
            $value = $value instanceof \Closure ? (new \ReflectionFunction($value))->getStaticVariables() : get_mangled_object_vars($value);
        }
        foreach (is_array($value) ? $value : [] as $part) {
            yield from $this->within($part, $levels - 1);
        }
    }

    /** @return ?array{region: ?string, endpoint: ?string} null if this is no client */
    private static function address(object $client): ?array
    {
        if ($client instanceof AbstractApi) {
            return ['region' => $client->getConfiguration()->get('region'), 'endpoint' => $client->getConfiguration()->get('endpoint')];
        }
        if ($client instanceof AwsClientInterface) {
            return ['region' => $client->getRegion(), 'endpoint' => (string) $client->getEndpoint()];
        }

        return null;
    }
}
