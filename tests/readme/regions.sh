# Adds to world.sh what laravel-postgresql.md needs: the regions eu and us, each with a new PostgreSQL and a Laravel application.
# shellcheck shell=bash disable=SC2154
repository=${BASH_SOURCE[0]%/*}/../..
# Leases and steps take longer than a switch of DNS alone.
export patience=120

start_dns

# The stand-in for systemd learns the units of the guide.
mv "$scratch/bin/systemctl" "$scratch/bin/node-systemctl"
tool systemctl <<'END'
#!/bin/bash
set -euo pipefail
case "$*" in
    # As in Debian's unit, a start cannot fail. A watchdog may stop the server at once, to make it a replica.
    'start postgresql') pg_ctlcluster --skip-systemctl-redirect 15 main start || true ;;
    *' postgresql') pg_ctlcluster --skip-systemctl-redirect 15 main "$1" ;;
    'enable --now quorate-watchdog')
        unit=/usr/lib/systemd/system/quorate-watchdog.service
        value() { sed -n "s/^$1=//p" "$unit"; }
        cd /
        setsid env -i PATH=/usr/bin nice -n "$(value Nice)" \
            setpriv --bounding-set "-all$(value CapabilityBoundingSet | sed -E 's/ ?CAP_([A-Z_]+)/,+\L\1/g')" --no-new-privs \
            sh -ac ". $(value EnvironmentFile); exec $(value ExecStart)" \
            > "$HOME/watchdog.log" 2>&1 < /dev/null &
        ;;
    *) node-systemctl "$@" ;;
esac
END
tool sudo <<'END'
#!/bin/bash
[[ $1 == -iu ]] || exec "$@"
cd / && exec setpriv --reuid "$2" --regid "$2" --init-groups --reset-env "${@:3}"
END
# There is no mirror here. The machine must have Debian's packages already.
tool apt <<'END'
#!/bin/bash
set -euo pipefail
for name in "${@:2}"; do
    case $name in
        -*) ;;
        *.deb) dpkg --no-triggers --install "$name" ;;
        *) dpkg-query --show "$name*" ;;
    esac
done
END

application=$scratch/application
"$repository/deploy/laravel/tests/make-app.sh" "$application"
mkdir -p "$application/database/migrations"
cat > "$application/config/database.php" <<'END'
<?php
return ['default' => env('DB_CONNECTION'), 'migrations' => 'migrations', 'connections' => ['pgsql' => [
    'driver' => 'pgsql', 'host' => env('DB_HOST'), 'database' => env('DB_DATABASE'), 'charset' => 'utf8', 'schema' => 'public',
    'username' => env('DB_USERNAME'), 'password' => env('DB_PASSWORD'),
]]];
END
cat > "$application/database/migrations/0001_01_01_000000_create_sessions.php" <<'END'
<?php
return new class extends Illuminate\Database\Migrations\Migration {
    public function up(): void
    {
        app('db')->statement('CREATE TABLE sessions (
            id text PRIMARY KEY, user_id bigint, ip_address text, user_agent text, payload text, last_activity integer)');
    }
};
END
# A session in the database names its user.
sed -i 's/^ *BusServiceProvider::class,/& Illuminate\\Auth\\AuthServiceProvider::class, Illuminate\\Hashing\\HashServiceProvider::class,/' \
    "$application/config/app.php"
cat > "$application/config/auth.php" <<'END'
<?php
return [
    'defaults' => ['guard' => 'web'],
    'guards' => ['web' => ['driver' => 'session', 'provider' => 'users']],
    'providers' => ['users' => ['driver' => 'database', 'table' => 'users']],
];
END
echo SESSION_DRIVER=database > "$application/.env"

add_region() {
    kill "$(< "$scratch/$1.pid")"
    ip address delete "$2/32" dev lan
    add_node "$1" "$2"
    on "$1" bash -eus "$application" <<'END'
for directory in /etc/postgresql /var/lib/postgresql /run/postgresql /var/www; do
    mkdir -p "$directory"
    mount -t tmpfs -o "mode=755,uid=$(id -u postgres)" tmpfs "$directory"
done
pg_createcluster --locale=C.UTF-8 --port=5432 -o dynamic_shared_memory_type=mmap 15 main > /dev/null
systemctl start postgresql
cp -r "$1" /var/www/app
cd /var/www/app
PHP_CLI_SERVER_WORKERS=4 setsid nice -n -10 php -d opcache.enable_cli=1 -S 0.0.0.0:80 -t public public/index.php > /dev/null 2>&1 < /dev/null &
END
}
add_region eu 203.0.113.10
add_region us 198.51.100.20
use_real_ssh 198.51.100.20
on laptop ln -s "$package"/quorate_*.deb .
on laptop apt install "$package"/quorate_*.deb
follow install.md 'scp '
follow install.md 'cluster create'

# visit REGION COUNT: DNS leads to this region, where the visitor's session reaches this count.
visit() {
    local address answer deadline=$((SECONDS + patience))
    address=$(dig +short @192.0.2.53 app.example.com A)
    [[ $(machine_of "$address") == "$1" ]] || fail visit "$address"
    until answer=$(curl --silent --fail --noproxy '*' --cookie "session=$(printf %040d 1)" "http://$address/count"); do
        ((SECONDS < deadline)) || fail visit "$1"
        sleep 0.5
    done
    jq --exit-status ".count == $2" <<< "$answer" || fail "visit $answer" "$1"
}
