<?php

declare(strict_types=1);

namespace Quorate\Laravel\Health;

use Quorate\Laravel\Aws\Clients;
use Quorate\Laravel\Aws\DynamoDb;

/**
 * Whether this region's replica of the table answers a consistent read.
 *
 * It gets one item, which costs one read unit and needs the permission `dynamodb:GetItem` only. Listing or describing tables
 * would need more permissions, and would not prove that reads work.
 */
final class DynamoDbCheck implements Check
{
    private ?DynamoDb $client = null;

    /**
     * @param  array{table?: ?string, key?: array<string, array<string, string>>, timeout?: float|int|string, endpoint?: ?string}  $config
     */
    public function __construct(private readonly Clients $clients, private readonly array $config) {}

    public function name(): string
    {
        return 'dynamodb';
    }

    public function applies(): bool
    {
        return ($this->config['table'] ?? null) !== null && $this->config['table'] !== '';
    }

    /** Seconds that the read may take in all. */
    public function timeout(): float
    {
        return (float) ($this->config['timeout'] ?? 1.0);
    }

    public function run(): void
    {
        $this->client ??= $this->clients->make(DynamoDb::class, $this->config['endpoint'] ?? null, $this->timeout(), 0);
        $answer = $this->client->call('GetItem', [
            'TableName' => $this->config['table'],
            'Key' => $this->config['key'] ?? [],
            'ConsistentRead' => true,
            // The key is enough: a health check has no use for the data.
            'ProjectionExpression' => '#key',
            'ExpressionAttributeNames' => ['#key' => (string) array_key_first($this->config['key'] ?? [])],
        ]);
        if (array_diff_key($answer, ['Item' => true, 'ConsumedCapacity' => true]) !== []) {
            throw new \UnexpectedValueException('this is no answer to GetItem; is the endpoint really DynamoDB?');
        }
    }
}
