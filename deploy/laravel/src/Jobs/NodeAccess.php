<?php

declare(strict_types=1);

namespace Quorate\Laravel\Jobs;

/** The token that the nodes ask for, and the authority that signed their certificates. */
final class NodeAccess
{
    /** @param  string  $server  this server as the cluster file names it, if `cluster apply` keeps its files */
    public function __construct(
        #[\SensitiveParameter] private readonly string $token = '',
        private readonly string $tokenFile = '',
        private readonly string $caFile = '',
        private readonly string $server = '',
    ) {}

    public function server(): string
    {
        return $this->server;
    }

    /** @param  array<string, mixed>  $jobs  the settings `quorate.jobs` */
    public static function fromConfig(array $jobs): self
    {
        return new self((string) ($jobs['token'] ?? ''), (string) ($jobs['token_file'] ?? ''), (string) ($jobs['ca'] ?? ''), (string) ($jobs['server'] ?? ''));
    }

    /**
     * The token, or null without one. Its file is read each time, so that a worker which runs for days gets a new token.
     *
     * @throws NoAnswer if it cannot be sent
     */
    public function token(): ?string
    {
        $token = trim($this->token);
        if ($this->tokenFile !== '') {
            // A copy of the nodes' file has a second line while a token is replaced. Every node knows the first.
            $token = trim(explode("\n", trim((string) @file_get_contents($this->tokenFile)))[0]);
            if ($token === '') {
                // Without the path: somebody may have put the token itself there.
                $file = $this->server === '' ? 'the file in QUORATE_NODE_TOKEN_FILE' : $this->tokenFile;
                throw new NoAnswer("$file is empty or cannot be read");
            }
        }
        // The HTTP client would refuse it too, and quote it.
        if (preg_match('/[\x00-\x1f\x7f]/', $token) === 1) {
            throw new NoAnswer('the token for the nodes has a line break or another control character');
        }

        return $token === '' ? null : $token;
    }

    /**
     * @return array{cafile?: string} the options of the HTTP client that say whom it trusts
     *
     * @throws NoAnswer if the file is not there
     */
    public function trust(): array
    {
        if ($this->caFile === '') {
            return [];
        }
        if (! @is_file($this->caFile) || ! is_readable($this->caFile)) {
            throw new NoAnswer(($this->server === '' ? 'the file in QUORATE_NODE_CA' : $this->caFile).' cannot be read');
        }

        return ['cafile' => $this->caFile];
    }

    /** Equal for equal settings, and does not show them. */
    public function fingerprint(): string
    {
        return hash('sha256', serialize([$this->token, $this->tokenFile, $this->caFile]));
    }
}
