<?php

declare(strict_types=1);

namespace Quorate\Laravel\Tests\Support;

/** `node.php` in a process of its own. It ends with this object. */
final class FakeNode
{
    public const ACTIVE = ['status' => 200, 'body' => ['epoch' => 3, 'expires_in_ms' => 30_000]];

    public const STANDBY = ['status' => 503, 'body' => ['why' => 'us-east-1 is active', 'is_known' => true]];

    public const CUT_OFF = ['status' => 503, 'body' => ['why' => 'no leader is known', 'is_known' => false]];

    public const HANGS = ['hangs' => true];

    public readonly string $address;

    /** The node's certificate, which it signed itself. */
    public readonly string $authority;

    private readonly Process $process;

    private readonly string $directory;

    /** @param  ?string  $certifiedAs  speaks HTTPS, with a certificate for this name */
    public function __construct(array $answer, ?string $certifiedAs = null)
    {
        $this->directory = TEST_APP.'/storage/node-'.bin2hex(random_bytes(6));
        mkdir($this->directory);
        touch("$this->directory/requests");
        $this->answer($answer);
        $this->authority = "$this->directory/ca.crt";

        $certificate = $certifiedAs === null ? [] : [$this->certify($certifiedAs)];
        $this->process = new Process(['php', __DIR__.'/node.php', $this->directory, ...$certificate]);
        $this->process->await('the node listens', fn (): bool => is_file("$this->directory/port"));
        $this->address = ($certifiedAs === null ? 'http' : 'https').'://127.0.0.1:'.file_get_contents("$this->directory/port");
    }

    public function answer(array $answer): void
    {
        file_put_contents("$this->directory/answer.new", json_encode($answer));
        rename("$this->directory/answer.new", "$this->directory/answer");
    }

    /** @return list<array{path: string, authorization: ?string}> */
    public function requests(): array
    {
        return array_map(static fn (string $line): array => json_decode($line, true), file("$this->directory/requests"));
    }

    public function stop(): void
    {
        $this->process->stop();
    }

    private function certify(string $name): string
    {
        $settings = ['config' => "$this->directory/openssl.cnf", 'x509_extensions' => 'node', 'digest_alg' => 'sha256'];
        file_put_contents($settings['config'], "[req]\ndefault_bits=2048\ndistinguished_name=node\n[node]\nsubjectAltName=$name\n");
        $key = openssl_pkey_new(['private_key_type' => OPENSSL_KEYTYPE_EC, 'curve_name' => 'prime256v1'] + $settings);
        $request = openssl_csr_new(['commonName' => basename($this->directory)], $key, $settings);
        openssl_x509_export_to_file(openssl_csr_sign($request, null, $key, 1, $settings), $this->authority);
        openssl_pkey_export($key, $pem, null, $settings);
        file_put_contents("$this->directory/node.pem", file_get_contents($this->authority).$pem);

        return "$this->directory/node.pem";
    }
}
