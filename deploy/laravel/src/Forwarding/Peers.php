<?php

declare(strict_types=1);

namespace Quorate\Laravel\Forwarding;

/** The servers that may forward visitors to this one. nginx keeps them in a file, with a line of regions and addresses for each service. */
final class Peers
{
    public const USUAL_DIRECTORY = '/etc/quorate-forwarding';

    public function __construct(private readonly string $directory, private readonly string $region) {}

    public function isSetUp(): bool
    {
        return is_dir($this->directory) || ! in_array($this->directory, ['', self::USUAL_DIRECTORY], true);
    }

    public function file(): string
    {
        return "$this->directory/state/peers";
    }

    /** @return list<string> the addresses of the services that have this server's address, or else its region */
    public function addresses(?string $ownAddress = null): array
    {
        $lines = is_readable($this->file()) ? file($this->file(), FILE_IGNORE_NEW_LINES) : [];
        $services = array_map(static fn (string $line): array => explode(' ', $line), $lines ?: []);
        $having = static fn (?string $word): array => array_filter($services, static fn (array $words): bool => in_array($word, $words, true));
        $words = array_merge(...($having($ownAddress) ?: $having($this->region)));

        return array_values(array_unique(array_filter($words, static fn (string $word): bool => (bool) filter_var($word, FILTER_VALIDATE_IP))));
    }
}
