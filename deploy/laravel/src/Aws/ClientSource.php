<?php

declare(strict_types=1);

namespace Quorate\Laravel\Aws;

use AsyncAws\Core\Configuration;
use Illuminate\Contracts\Config\Repository;
use Quorate\Laravel\RuntimeEnvironment;

/**
 * Reads from PHP source which region each `new DynamoDbClient([…])` gets. Such a client exists only while its page runs.
 *
 * It knows a region that is written out, comes from the environment or a setting, or is left to the client. It runs nothing.
 */
final class ClientSource
{
    public function __construct(private readonly Repository $config) {}

    /** @return iterable<array{line: int, region: string, isDefault: bool}> isDefault: the code takes AWS's default region */
    public function clientsIn(string $source): iterable
    {
        if (! str_contains($source, 'DynamoDbClient')) {
            return;
        }
        preg_match_all('/\bDynamoDbClient\s+as\s+(\w+)/', $source, $aliases);
        $names = ['DynamoDbClient', ...$aliases[1]];
        $tokens = array_values(array_filter(\PhpToken::tokenize($source), static fn (\PhpToken $token): bool => ! $token->isIgnorable()));
        foreach ($tokens as $at => $token) {
            if (! $token->is(T_NEW) || ! in_array(class_basename($tokens[$at + 1]->text ?? ''), $names, true)) {
                continue;
            }
            $expression = self::regionExpression($tokens, $at + 2);
            $region = match ($expression) {
                null => null,
                '' => str_contains($source, 'AsyncAws\\') ? Configuration::create([])->get('region') : RuntimeEnvironment::get('AWS_REGION'),
                default => $this->evaluate($expression),
            };
            if (is_string($region) && $region !== '') {
                yield ['line' => $token->line, 'region' => $region, 'isDefault' => $this->isDefault((string) $expression, $region)];
            }
        }
    }

    /**
     * @param  list<\PhpToken>  $tokens
     * @param  int  $at  the place after the name of the class
     * @return ?string the code of the region, without spaces; empty if the arguments have none, null if they do not show it
     */
    private static function regionExpression(array $tokens, int $at): ?string
    {
        if (($tokens[$at]->text ?? '') !== '(' || ($tokens[$at + 1]->text ?? '') === ')') {
            return '';
        }
        // The argument may be passed by name.
        $at += ($tokens[$at + 2]->text ?? '') === ':' ? 3 : 1;
        if (($tokens[$at]->text ?? '') !== '[') {
            return null;
        }

        $expression = '';
        foreach (self::entries($tokens, $at) as $entry) {
            if (preg_match('/^([\'"])region\1=>(.+)$/s', $entry, $found) === 1) {
                $expression = $found[2];
            } elseif ($entry !== '' && preg_match('/^[\'"]/', $entry) !== 1) {
                // A spread, or a key that is computed, may be the region.
                $expression = null;
            }
        }

        return $expression === '' && ! in_array($tokens[$at]->text ?? '', [')', ','], true) ? null : $expression;
    }

    /**
     * @param  list<\PhpToken>  $tokens
     * @param  int  $at  the place of an array's opening bracket; afterwards, the place after the closing one
     * @return list<string>
     */
    private static function entries(array $tokens, int &$at): array
    {
        $entries = [''];
        $depth = 0;
        for ($at++; isset($tokens[$at]); $at++) {
            $text = $tokens[$at]->text;
            $depth += (int) in_array($text, ['(', '[', '{', '${', '#['], true) - (int) in_array($text, [')', ']', '}'], true);
            if ($depth < 0) {
                break;
            }
            if ($depth === 0 && $text === ',') {
                $entries[] = '';
            } else {
                $entries[array_key_last($entries)] .= $text;
            }
        }
        $at++;

        return $entries;
    }

    /** Null if the code is not understood. */
    private function evaluate(string $code): mixed
    {
        if (preg_match('/^([\'"])([\w-]*)\1$/', $code, $found) === 1) {
            return $found[2];
        }
        $call = '/^\\\\?(env|getenv|config|Config::get)\(([\'"])([\w.-]+)\2(?:,((?:[^()]|\((?4)\))+?))?,?\)(?:\?[:?](.+))?$/';
        if (preg_match($call, $code, $found, PREG_UNMATCHED_AS_NULL) !== 1) {
            return null;
        }
        $value = str_ends_with($found[1], 'env') ? RuntimeEnvironment::get($found[3]) : $this->config->get($found[3]);

        return $value ?: $this->evaluate($found[4] ?? $found[5] ?? '');
    }

    private function isDefault(string $code, string $region): bool
    {
        if ($code === '' || preg_match('/\bAWS_(DEFAULT_)?REGION\b/', $code) === 1) {
            return true;
        }

        // A setting does not show where its value came from. One that equals the default is taken for it.
        return str_contains($code, '(') && $region === $this->config->get('quorate.aws.default_region');
    }
}
