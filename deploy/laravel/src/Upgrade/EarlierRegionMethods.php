<?php

declare(strict_types=1);

namespace Quorate\Laravel\Upgrade;

/**
 * The methods that {@see \Quorate\Laravel\Region} had in earlier releases. Laravel's log of deprecations names their successors.
 *
 * @internal
 */
trait EarlierRegionMethods
{
    /** @deprecated use fromConfig() */
    public static function of(?string $name): self
    {
        @trigger_error('quorate: Region::of() is deprecated; use Region::fromConfig()', E_USER_DEPRECATED);

        return self::fromConfig(['region' => $name]);
    }

    /**
     * @deprecated use the property `aws`, or awsOrFail()
     *
     * @param  array<string, string>|string|null  $regions  the setting `aws.regions`
     */
    public function aws(array|string|null $regions): string
    {
        @trigger_error('quorate: Region::aws() is deprecated; use Region::awsOrFail()', E_USER_DEPRECATED);

        return self::map($regions)[$this->name] ?? $this->name;
    }
}
