<?php

declare(strict_types=1);

namespace Quorate\Laravel\Jobs;

use Quorate\Laravel\PrivateDirectory;

/**
 * Lets the processes of this machine share the last answer, in a file for each question. The process that locks the file asks.
 *
 * The application's cache is no place for it: that may be replicated to another region, or be what is down. Whatever is wrong
 * with the file, the process asks by itself.
 */
final class SharedAnswers
{
    private const POLL_MICROSECONDS = 5_000;

    /** @var array<string, string> by question, for a process that cannot use the file */
    private array $lastNodes = [];

    /** @param  float  $secondsPerNode  how long a question to one node can take */
    public function __construct(private readonly PrivateDirectory $directory, private readonly float $secondsPerNode) {}

    /**
     * @param  list<string>  $nodes
     * @param  \Closure(?string): LeaseAnswer  $ask  gets the node that answered last
     */
    public function get(string $question, array $nodes, \Closure $ask): LeaseAnswer
    {
        $key = hash('sha256', serialize([$question, $nodes]));
        $askNodes = function (?LeaseAnswer $last) use ($key, $ask): LeaseAnswer {
            $answer = $ask($last?->node ?? $this->lastNodes[$key] ?? null);
            if ($answer->node !== null) {
                $this->lastNodes[$key] = $answer->node;
            }

            return $answer;
        };

        $directory = $this->directory->path();
        // With `e`, a program that a job starts does not inherit the lock.
        $file = $directory === null ? false : @fopen("$directory/lease-$key", 'c+e');
        if ($file === false) {
            return $askNodes(null);
        }
        try {
            return self::share($file, $key, $askNodes, count($nodes) * $this->secondsPerNode + 0.5);
        } finally {
            fclose($file);
        }
    }

    /**
     * @param  resource  $file
     * @param  \Closure(?LeaseAnswer): LeaseAnswer  $askNodes
     * @param  float  $patience  seconds after which the process that holds the lock must be stuck
     */
    private static function share($file, string $key, \Closure $askNodes, float $patience): LeaseAnswer
    {
        $deadline = Moment::now()->monotonic + $patience;
        $first = $last = self::read($file, $key);
        while (! $last?->isReusable()) {
            if (@flock($file, LOCK_EX | LOCK_NB, $isHeld)) {
                return self::renew($file, $key, $askNodes);
            }
            // If even a new answer is of no use, as from a slow node, waiting would only put all processes in one line.
            $isRenewed = $last !== null && $last->since->monotonic !== $first?->since->monotonic;
            if (! $isHeld || $isRenewed || Moment::now()->monotonic > $deadline) {
                return $askNodes($last);
            }
            usleep(self::POLL_MICROSECONDS);
            $last = self::read($file, $key);
        }

        return $last;
    }

    /**
     * @param  resource  $file  locked
     * @param  \Closure(?LeaseAnswer): LeaseAnswer  $askNodes
     */
    private static function renew($file, string $key, \Closure $askNodes): LeaseAnswer
    {
        // Another process may have finished between the last look and the lock.
        $last = self::read($file, $key);
        if ($last?->isReusable()) {
            return $last;
        }

        $answer = $askNodes($last);
        $json = $answer->toJson();
        $text = hash('sha256', $key.$json)."\n".$json;
        rewind($file);
        @fwrite($file, $text);
        @ftruncate($file, strlen($text));

        return $answer;
    }

    /**
     * Needs no lock: the checksum exposes a file that is half written, as it does a damaged one.
     *
     * @param  resource  $file
     */
    private static function read($file, string $key): ?LeaseAnswer
    {
        rewind($file);
        [$checksum, $json] = explode("\n", (string) @stream_get_contents($file, 65_536), 2) + [1 => ''];

        return $checksum === hash('sha256', $key.$json) ? LeaseAnswer::fromJson($json) : null;
    }
}
