<?php

declare(strict_types=1);

namespace Quorate\Laravel\Console;

use Aws\DynamoDb\DynamoDbClient;
use Illuminate\Contracts\Foundation\Application;
use Quorate\Laravel\Aws\ClientSearch;
use Quorate\Laravel\Aws\ClientSource;
use Quorate\Laravel\Aws\RegionalConfig;
use Quorate\Laravel\Region;
use Symfony\Component\Finder\Finder;

/** What the doctor says about AWS clients that the application makes by itself. /health does not use them, so it stays UP without them. */
final class ClientFindings
{
    /** @param  string  $here  the AWS region of this region */
    public function __construct(private readonly Application $app, private readonly string $here) {}

    /** @return iterable<Finding> */
    public function findings(): iterable
    {
        $intended = (array) $this->app->make('config')->get('quorate.aws.elsewhere');
        yield from $this->inServices($intended);
        yield from $this->inSource($intended);
    }

    /**
     * @param  list<string>  $intended
     * @return iterable<Finding>
     */
    private function inServices(array $intended): iterable
    {
        $services = [];
        foreach ((new OwnServices($this->app))->all() as $name => $make) {
            try {
                $services[] = ['name' => $name, 'object' => $make(), 'isIntended' => in_array($name, $intended, true)];
            } catch (\Throwable) {
                // It needs a request, or a package that is not installed. The search in the source still sees its client.
                continue;
            }
        }

        // A client counts for the first service that holds it. So the intended ones come first, and then the nearest holder.
        $search = new ClientSearch;
        foreach (array_filter($services, static fn (array $service): bool => $service['isIntended']) as $service) {
            iterator_to_array($search->within($service['object']), false);
        }
        foreach (range(1, ClientSearch::MOST_LEVELS) as $levels) {
            foreach ($services as ['name' => $name, 'object' => $object]) {
                foreach ($search->within($object, $levels) as $class => $region) {
                    if ($this->isElsewhere($region) && ! $this->isReportedWithTheSettings($name, $region)) {
                        // Buckets, mail and global services are often in one region on purpose.
                        $isRegional = preg_match('/dynamo|sqs/i', implode(' ', [$class, ...class_parents($class)])) === 1;
                        yield $this->finding($name, class_basename($class), $region, $isRegional);
                    }
                }
            }
        }
    }

    /**
     * @param  list<string>  $intended
     * @return iterable<Finding>
     */
    private function inSource(array $intended): iterable
    {
        $source = new ClientSource($this->app->make('config'));
        foreach (['app', 'bootstrap', 'routes', 'src'] as $directory) {
            if (! is_dir($this->app->basePath($directory))) {
                continue;
            }
            foreach (Finder::create()->files()->in($this->app->basePath($directory))->name('*.php')->ignoreUnreadableDirs()->sortByName() as $file) {
                $path = "$directory/{$file->getRelativePathname()}";
                if (in_array($path, $intended, true) || ! $file->isReadable()) {
                    continue;
                }
                foreach ($source->clientsIn($file->getContents()) as $client) {
                    if ($this->isElsewhere($client['region'])) {
                        // Code that names a region may run in that region only.
                        yield $this->finding($path, "DynamoDbClient in line {$client['line']}", $client['region'], $client['isDefault']);
                    }
                }
            }
        }
    }

    private function isElsewhere(?string $region): bool
    {
        return $region !== $this->here && preg_match('/^'.Region::AWS_NAME.'$/', (string) $region) === 1;
    }

    private function isReportedWithTheSettings(string $name, string $region): bool
    {
        $section = $this->app->make('config')->get($name);

        return class_exists(DynamoDbClient::class) && is_array($section)
            && in_array($section['driver'] ?? null, ['dynamodb', 'sqs'], true) && RegionalConfig::regionOf($section) === $region;
    }

    private function finding(string $name, string $client, string $region, bool $isProblem): Finding
    {
        $text = "Its $client uses $region, and this is $this->here: it fails together with $region, and /health may not show it. ".
            "Give it 'region' => app(\\".Region::class."::class)->aws. If it must use $region, add $name to aws.elsewhere in config/quorate.php.";

        return $isProblem ? Finding::problem($name, $text) : Finding::warning($name, $text);
    }
}
