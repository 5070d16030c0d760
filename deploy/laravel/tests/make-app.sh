#!/usr/bin/env bash
# Makes a Laravel application with this package in it, as its guide says:   make-app.sh DIRECTORY
#
# It takes Debian's Laravel and no network. With LARAVEL=^12.0 in the environment, Composer fetches that version of Laravel, and
# the official SDK of AWS, from where it always does.
set -euo pipefail
package=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
app=$1
mkdir -p "$app"
cp -r "$package/tests/app/." "$app"

if [[ -n ${LARAVEL:-} ]]; then
    repositories='' replace=''
    require="\"laravel/framework\": \"$LARAVEL\", \"aws/aws-sdk-php\": \"^3.235\","
else
    version() { dpkg-query -W -f '${source:Upstream-Version}' "$1" | sed 's/[+~].*//'; }
    # Debian's packages stand for what Composer would have fetched.
    repositories=', { "packagist.org": false }' require=''
    replace=$(cat <<JSON
    "replace": {
        "async-aws/core": "$(version php-async-aws-core)",
        "laravel/framework": "$(version php-laravel-framework)",
        "psr/log": "$(version php-psr-log)",
        "symfony/http-client": "$(version php-symfony-http-client)"
    },
JSON
    )
fi
# Every release of Laravel 9 to 11 has an advisory, so Composer 2.9 would refuse them. This application serves only the tests.
cat > "$app/composer.json" <<JSON
{
    "name": "quorate/test-app",
    "repositories": [
        { "type": "path", "url": "$package", "options": { "symlink": false, "versions": { "quorate/laravel": "1.0.0" } } }$repositories
    ],
    "require": { $require "quorate/laravel": "^1.0" },
$replace
    "config": { "audit": { "block-insecure": false } },
    "autoload": { "psr-4": { "App\\\\": "app/" } }
}
JSON
cd "$app"
export COMPOSER_ALLOW_SUPERUSER=1
[[ -n ${LARAVEL:-} ]] || export COMPOSER_HOME="$app/.composer"
composer install --quiet --no-interaction --no-progress
php artisan package:discover
