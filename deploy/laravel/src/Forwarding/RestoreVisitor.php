<?php

declare(strict_types=1);

namespace Quorate\Laravel\Forwarding;

use Closure;
use Illuminate\Http\Request;
use Symfony\Component\HttpFoundation\IpUtils;

/**
 * Gives a request that another region has forwarded the address and the scheme with which it arrived there.
 *
 * It runs after TrustProxies, so the sender is known also behind a proxy on this machine.
 */
final class RestoreVisitor
{
    /** Sent on by another server, or by this one after a hop that failed. */
    private const MARKS = ['forwarded', 'local'];

    public function __construct(private readonly Peers $peers) {}

    public function handle(Request $request, Closure $next): mixed
    {
        if (in_array($request->headers->get('Quorate-Here'), self::MARKS, true) && $this->isFromPeer($request)) {
            $this->restore($request);
        }

        return $next($request);
    }

    private function isFromPeer(Request $request): bool
    {
        $own = $request->server->get('SERVER_ADDR');
        $peers = $this->peers->addresses($own);

        return $peers !== [] && IpUtils::checkIp((string) $request->ip(), array_filter([...$peers, $own]));
    }

    /** The sender has added one address. All before that is the visitor's own text, which only TrustProxies may believe. */
    private function restore(Request $request): void
    {
        $chain = array_map('trim', explode(',', implode(',', $request->headers->all('X-Forwarded-For'))));
        $chain[] = $request->server->get('REMOTE_ADDR');
        $sender = array_search($request->ip(), array_reverse($chain, true), true);
        $visitor = $sender ? $chain[$sender - 1] : '';
        if (! filter_var($visitor, FILTER_VALIDATE_IP)) {
            return;
        }

        $isPlain = $request->headers->get('X-Forwarded-Proto') === 'http';
        $request->server->set('HTTPS', $isPlain ? 'off' : 'on');
        $request->server->set('REMOTE_ADDR', $visitor);
        $request->headers->remove('X-Forwarded-For');
        if ($sender > 1) {
            $request->headers->set('X-Forwarded-For', implode(', ', array_slice($chain, 0, $sender - 1)));
        }
    }
}
