<?php

declare(strict_types=1);

namespace Quorate\Laravel\Console;

use Illuminate\Contracts\Foundation\Application;
use Illuminate\Contracts\Http\Kernel;
use Illuminate\Http\Request;
use Illuminate\Pipeline\Pipeline;
use Quorate\Laravel\Forwarding\Peers;
use Quorate\Laravel\Forwarding\RestoreVisitor;

/** Whether the application believes the other regions a visitor's address, and nobody else. */
final class ForwardingFindings
{
    /** From the networks for documentation (RFC 5737), and unlike those of the guides. */
    private const VISITOR = '192.0.2.251';

    private const STRANGER = '198.51.100.252';

    public function __construct(private readonly Application $app, private readonly Peers $peers) {}

    /** @return iterable<Finding> */
    public function findings(): iterable
    {
        if (! $this->peers->isSetUp()) {
            return;
        }
        $addresses = $this->peers->addresses();
        $distrusted = array_filter($addresses, fn (string $address): bool => ! $this->believes($address));
        $believesAll = $this->believes(self::STRANGER);
        if ($believesAll) {
            yield Finding::problem('forwarding', 'Anybody can choose the address that the application sees for them. Trust only your own proxies in TrustProxies, and not `*`: the other regions need no entry there.');
        }
        if ($addresses === []) {
            yield Finding::problem('forwarding', "{$this->peers->file()} has no service with this region, so forwarded visitors all get one address. nginx writes that file: read its error log, and check QUORATE_REGION. Behind HAProxy, set QUORATE_FORWARDING_DIRECTORY to nothing.");
        } elseif ($distrusted !== []) {
            yield Finding::problem('forwarding', 'Visitors whom '.implode(', ', $distrusted).' forwards get that address. Put '.RestoreVisitor::class.' after TrustProxies in the global middleware.');
        } elseif (! $believesAll) {
            yield Finding::ok('forwarding', 'Only the servers of your regions, '.implode(', ', $addresses).', may name the address of a visitor.');
        }
    }

    /** Runs the global middleware that is about proxies. Other middleware might log, count or refuse the request. */
    private function believes(string $sender): bool
    {
        $request = Request::create('https://localhost/', server: [
            'REMOTE_ADDR' => $sender,
            'HTTP_QUORATE_HERE' => 'forwarded',
            'HTTP_X_FORWARDED_FOR' => self::VISITOR,
        ]);
        // The list has a public getter since Laravel 11 only.
        $all = (fn (): array => $this->middleware)->call($this->app->make(Kernel::class));
        $isAboutProxies = static fn (mixed $name): bool => is_string($name)
            && ($name === RestoreVisitor::class || preg_grep('/TrustProxies$/', [$name, ...(class_exists($name) ? class_parents($name) : [])]) !== []);

        $seen = (new Pipeline($this->app))->send($request)->through(array_values(array_filter($all, $isAboutProxies)))
            ->then(static fn (Request $request): ?string => $request->ip());

        return $seen === self::VISITOR;
    }
}
