# shellcheck shell=bash
# Installs the Debian packages that tests need. `tests/run.sh` reads this file.
#
# Each need is a check, and the package that makes it succeed.
# shellcheck disable=SC2034

build_needs=(
    'command -v cc                 |gcc'
    'command -v make               |make'
    'test -e /usr/include/stdlib.h |libc6-dev'
)
first_tier_needs=(
    'command -v named              |bind9'
    'command -v nsupdate           |bind9-dnsutils'
    'command -v dig                |bind9-dnsutils'
    'command -v knotd              |knot'
    'command -v nginx              |nginx'
    'command -v tinyproxy          |tinyproxy-bin'
    'command -v jq                 |jq'
    'command -v curl               |curl'
    'command -v openssl            |openssl'
    'test -x /usr/bin/python3      |python3'
    'python3 -c "import ensurepip" |python3-venv'
    'command -v php                |php-cli'
    'command -v composer           |composer'
    'command -v phpunit            |phpunit'
    'test -d /usr/share/php/Illuminate/Foundation |php-laravel-framework'
    'test -d /usr/share/php/AsyncAws/Core         |php-async-aws-core'
    'php -m | grep -qx curl        |php-curl'
    'php -m | grep -qx mbstring    |php-mbstring'
    'php -m | grep -qx pdo_sqlite  |php-sqlite3'
    'php -m | grep -qx pdo_pgsql   |php-pgsql'
    'php -m | grep -qx pdo_mysql   |php-mysql'
    'php -m | grep -qx redis       |php-redis'
    'command -v redis-server       |redis-server'
    'command -v mariadbd           |mariadb-server-core'
    'command -v my_print_defaults  |mariadb-client-core'
    'ls /usr/lib/*/faketime/libfaketimeMT.so.1 |faketime'
    'command -v mkfs.xfs           |xfsprogs'
    'command -v xfs_io             |xfsprogs'
    'command -v mount              |mount'
    'command -v chromium           |chromium'
    'command -v node               |nodejs'
    'command -v npm                |npm'
    'ls /usr/lib/postgresql/*/bin/initdb |postgresql'
)
slow_needs=(
    'command -v pdns_server        |pdns-server'
    'test -e /usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql |pdns-backend-sqlite3'
    'command -v sqlite3            |sqlite3'
    'command -v promtool           |prometheus'
    'command -v haproxy            |haproxy'
    'test -e /usr/lib/nginx/modules/ngx_http_lua_module.so |libnginx-mod-http-lua'
    'ls /usr/sbin/php-fpm*         |php-fpm'
    'command -v caddy              |caddy'
    'command -v strace             |strace'
    'command -v sshd               |openssh-server'
    'test -x /usr/bin/sudo         |sudo'
    'command -v mmdebstrap         |mmdebstrap'
    'command -v systemd-nspawn     |systemd-container'
    'command -v lintian            |lintian'
    'command -v nft                |nftables'
    'command -v ip                 |iproute2'
    'command -v mariadb-dump       |mariadb-client'
    'command -v pgbouncer          |pgbouncer'
    'ls /usr/lib/postgresql/*/lib/pg_cron.so |postgresql-15-cron'
    'test -e /usr/share/java/clojure.jar |clojure'
)
bench_needs=(
    'command -v named              |bind9'
    'command -v dig                |bind9-dnsutils'
    'command -v nginx              |nginx'
    'test -e /usr/lib/nginx/modules/ngx_http_lua_module.so |libnginx-mod-http-lua'
    'ls /usr/sbin/php-fpm*         |php-fpm'
    'command -v unbound            |unbound'
    'command -v wrk                |wrk'
    'command -v chromium           |chromium'
    'command -v npm                |npm'
    'command -v gdnsd              |gdnsd'
    'command -v haproxy            |haproxy'
    'command -v prometheus-blackbox-exporter |prometheus-blackbox-exporter'
    'command -v strace             |strace'
    'command -v etcd               |etcd-server'
    'ls /usr/lib/postgresql/*/bin/initdb |postgresql'
    'command -v mariadbd           |mariadb-server-core'
    'command -v mariadb-dump       |mariadb-client'
    'test -x /usr/bin/python3      |python3'
    'command -v php                |php-cli'
    'php -m | grep -qx pdo_pgsql   |php-pgsql'
    'php -m | grep -qx pdo_mysql   |php-mysql'
    'command -v nft                |nftables'
    'command -v ip                 |iproute2'
)

# The packages whose check fails, each once.
missing_packages() {
    local need
    for need; do
        bash -c "${need%|*}" > /dev/null 2>&1 || printf '%s\n' "${need##*|}"
    done | sort -u
}

# prepare NEED…: installs what is missing, if it may. A test that still lacks its program says so.
# shellcheck disable=SC2154
prepare() {
    local missing
    mapfile -t missing < <(missing_packages "$@")
    ((${#missing[@]})) || return 0
    if [[ $install == no ]]; then
        echo "missing, and not installed (--no-install): ${missing[*]}"
    elif ((EUID != 0)) || ! command -v apt-get > /dev/null; then
        echo "missing, and not installed (that takes root and apt-get): ${missing[*]}"
    else
        echo "installing ${missing[*]}"
        .ci/need "${missing[@]}" > "$logs/apt.log" 2>&1 || { echo "apt-get failed, its log ends so:"; tail -n 5 "$logs/apt.log"; }
        mapfile -t missing < <(missing_packages "$@")
        ((${#missing[@]} == 0)) || echo "still missing: ${missing[*]}"
    fi
    ((${#missing[@]} == 0)) || [[ -n ${QUORATE_NO_SKIP:-} ]] || echo "tests that need them are skipped"
}
