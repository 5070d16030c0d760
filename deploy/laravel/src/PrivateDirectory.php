<?php

declare(strict_types=1);

namespace Quorate\Laravel;

/**
 * A directory that the processes of one user share on one machine.
 *
 * It is among the temporary files, because `storage` may be read-only, or mounted on several machines.
 */
final class PrivateDirectory
{
    private const TYPE_AND_OTHERS_BITS = 0170077;

    private const DIRECTORY_BIT = 0040000;

    public function __construct(private readonly string $parent) {}

    /** Makes the directory if it is missing. Null if that fails, or if another user could have written to it. */
    public function path(): ?string
    {
        $user = self::user();
        if ($user === null) {
            return null;
        }
        $path = "$this->parent/quorate-jobs-$user";
        clearstatcache();
        if (@lstat($path) === false) {
            @mkdir($path, 0700);
        }
        $found = @lstat($path);
        $isPrivate = $found !== false && $found['uid'] === $user && ($found['mode'] & self::TYPE_AND_OTHERS_BITS) === self::DIRECTORY_BIT;

        return $isPrivate ? $path : null;
    }

    private static function user(): ?int
    {
        if (function_exists('posix_geteuid')) {
            return posix_geteuid();
        }
        $own = @tmpfile();

        return $own === false ? null : fstat($own)['uid'];
    }
}
