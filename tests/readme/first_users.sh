# The first users follow the guides: Laravel in eu and us, DNS at a fake OVH that publishes after 110 s, and a user with sudo.
# shellcheck shell=bash disable=SC2154
package_tests=$here/../../deploy/laravel/tests
export patience=200

start_ovh() {
    local id
    : > "$scratch/ovh-port"
    run_ovh "$scratch/ovh-port" > "$scratch/ovh.log" 2>&1 &
    await . "$scratch/ovh-port"
    for id in {1..6}; do
        nsenter "--net=/run/netns/node-$id" python3 "$here/relay.py" 8443 192.0.2.53 "$(< "$scratch/ovh-port")" &
    done
    on laptop sh -c "umask 077; echo ${ovh_keys[0]} > key.txt; echo ${ovh_keys[1]} > secret.txt; echo ${ovh_keys[2]} > consumer.txt"
}

# The real sudo. The file `clock` has the variables of libfaketime, once there are any.
add_sudo_user() {
    local machine
    chmod 755 "$scratch"
    : > "$scratch/clock"
    # Else libfaketime shares memory with a child, which fails if that has another user.
    mount -t tmpfs -o ro tmpfs /dev/shm
    tool sudo <<END
#!/bin/bash
[[ \$1 == -n ]] || exec "\$@"
exec /usr/bin/sudo -n env \$(< $scratch/clock) "\${@:2}"
END
    for machine in node-{1..6} eu us; do
        on "$machine" useradd --no-create-home --home-dir / --shell /bin/bash --password '*' debian
        printf 'Defaults !fqdn, !secure_path, !use_pty, env_keep += "HOME world"\ndebian ALL=(ALL) NOPASSWD: ALL\n' | on "$machine" tee /etc/sudoers > /dev/null
    done
}

start_laravel() {
    local region
    "$package_tests/make-app.sh" "$scratch/app"
    echo ok > "$scratch/dynamodb-mode"
    php "$package_tests/Support/dynamodb.php" 8001 "$scratch/dynamodb-mode" /dev/null > "$scratch/dynamodb.log" &
    await listens "$scratch/dynamodb.log"
    tool region <<'END'
#!/bin/bash
cd "${2%.pid}" || exit
php -d opcache.enable_cli=1 -S "$1:80" -t public public/index.php > "$2.log" 2>&1 < /dev/null &
echo $! > "$2"
await-answer $! "$2.log" speaks HTTP "$1" 80
END
    for region in eu us; do
        cp -r "$scratch/app" "$scratch/$region"
        printf '%s\n' "QUORATE_REGION=$region" AWS_DEFAULT_REGION=us-east-1 QUORATE_AWS_REGIONS=eu=eu-west-3,us=ca-central-1 TEST_PATIENT=1 \
            SESSION_DRIVER=dynamodb DYNAMODB_ENDPOINT=http://127.0.0.1:8001 AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret > "$scratch/$region/.env"
        chmod -R a+rwX "$scratch/$region"
        on "$region" systemctl stop nginx
        on "$region" systemctl start nginx
    done
}

# As cron would, and as the user who has logged in. Prints the regions in which the task has run.
run_schedulers() {
    local region
    for region in eu us; do
        rm -f "$scratch/$region/storage/ran"
        # shellcheck disable=SC2046
        on "$region" env $(< "$scratch/clock") TMPDIR="$scratch/$region/storage" setpriv --reuid debian --regid debian --init-groups \
            php "$scratch/$region/artisan" schedule:run > /dev/null
        [[ ! -e $scratch/$region/storage/ran ]] || echo "$region"
    done
}

scheduler_runs_in() {
    local ran deadline=$((SECONDS + patience))
    until ran=$(run_schedulers | xargs) && [[ $ran == "$1" ]]; do
        if [[ $ran == 'eu us' ]] || ((SECONDS >= deadline)); then
            tail -n 5 "$scratch"/{eu,us}/storage/logs/laravel.log || true
            fail "the scheduler runs in $1" "$ran"
        fi
        sleep 1
    done
}

dns_answers() { check "DNS answers $1" "^$1\$" <<< 'dig +short @192.0.2.53 app.example.com A'; }
is_protected() { check protected 'app is up and protected' <<< 'quoratectl status'; }
switches_were() { check "the switches were: $1" <<< "quoratectl switch list app -o json | jq -e '[.switches[].cause] | reverse | join(\" \") == \"$1\"'"; }
chat_lacks() { ! grep -E -- "$1" "$scratch/chat" || fail "the chat has no $1" laptop; }

install_and_protect() {
    local create options
    create=$(block install.md 'cluster create')
    options=$(grep -o -- '--provider ovh [^`]*' "$here/../../deploy/guide/install.md")
    sed -i "s/root@/debian@/g; s|--provider rfc2136.*|${options/ovh-eu/http://127.0.0.1:8443/1.0}|" "$create"
    sed -i '/^ID \|^[123]  /d' "${create%.sh}.prints"
    # The record has the zone's default.
    sed -i 's/TTL 300 s/TTL 3600 s/' "$scratch"/protect.md/*.prints
    follow install.md install.sh
    tool quoratectl <<< "#!/bin/bash
exec env \$(< $scratch/clock) /usr/bin/quoratectl \"\$@\""
    follow install.md 'cluster create'
    follow protect.md 'service init' 'service apply'
    grep -F '3 m 19 s: 29 s to detect it, 1 m 50 s to publish, and a TTL of 1 m; resolvers may still keep an earlier answer for 1 h' "$scratch/out" || fail 'the wait' laptop
    check "the probes are artisan's" <<END
cd "$scratch/eu"
APP_URL=http://app.example.com TEST_PATIENT= php artisan quorate:service 203.0.113.10 | tail -n 4 > "\$OLDPWD/probe"
grep -A4 -F 'http://203.0.113.10/health' "\$OLDPWD/app.toml" | tail -n 4 | diff - "\$OLDPWD/probe"
END
    check 'a drill passes meanwhile' 'the provider is publishing' <<< 'quoratectl switch drill app --all'
    follow protect.md 'quoratectl status' 'switch drill'
    follow laravel.md 'jobs = ' 'cluster apply'
    scheduler_runs_in eu
    chat_lacks ⚠
}

deploy() {
    on laptop tee deploy.sh > /dev/null <<END
#!/bin/bash -e
php "$scratch/eu/artisan" down
until quoratectl verdict get app -o json | jq -e '.verdict.regions[0].verdict == "down"' > /dev/null; do sleep 1; done
php "$scratch/eu/artisan" up
END
    on laptop chmod +x deploy.sh
    follow pipeline.md 'role pipeline' 'quoratectl login'
    QUORATE_CONFIG=runner/quorate/config.toml follow deploy.md deploy.sh
    is_protected
    switches_were adopt
}

outage_and_way_home() {
    on eu systemctl stop nginx
    dns_answers 198.51.100.20
    scheduler_runs_in us
    on eu systemctl start nginx
    follow protect.md 'explain app --to eu' 'switch start'
    dns_answers 203.0.113.10
    scheduler_runs_in eu
    switches_were 'adopt failover manual'
    chat_lacks 'stuck|nameserver|users need'
}

# Every process gets the new time, and every connection is made again. Nobody has touched the cluster.
three_years_later() {
    echo "LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=+1096d FAKETIME_DONT_FAKE_MONOTONIC=1" > "$scratch/clock"
    lose node-1 node-2 node-3
    local id
    # shellcheck disable=SC2046
    for id in 1 2 3; do on "node-$id" env $(< "$scratch/clock") systemctl restart quorated; done
    scheduler_runs_in eu
    on eu systemctl stop nginx
    dns_answers 198.51.100.20
    scheduler_runs_in us
    on eu systemctl start nginx
    refused "a person's certificate has expired" 7 'cluster apply' 'quoratectl status'
    follow laravel.md 'cluster apply'
    check 'let in again' <<< 'quoratectl status'
}

# The active region dies as soon as the replacement has begun.
new_ca_during_an_outage() {
    cp "$layers/laptop/home/.config/quorate/prod/ca.crt" "$scratch/old-ca.crt"
    { until (($(on node-1 grep -c BEGIN /etc/quorate/ca.crt) == 2)); do sleep 0.1; done; on us systemctl stop nginx; } &
    follow care.md replace-ca
    wait $!
    local machine
    for machine in eu:quorate-jobs us:quorate-jobs node-{1..3}:quorate; do
        ! on "${machine%:*}" grep -qF "$(sed -n 3p "$scratch/old-ca.crt")" "/etc/${machine#*:}/ca.crt" || fail 'the old CA is gone' "$machine"
    done
    dns_answers 203.0.113.10
    scheduler_runs_in eu
    on us systemctl start nginx
}

all_nodes_are_lost() {
    check 'a backup' <<< 'quoratectl backup prod.backup'
    lose node-1 node-2 node-3
    check 'new machines' <<< "sed -i 's/203.0.113.11/203.0.113.15/; s/198.51.100.12/198.51.100.14/; s/192.0.2.13/192.0.2.14/' cluster.toml"
    sed -i 's/^.*# or: //' "$(block care.md 'cluster restore')"
    follow care.md 'cluster restore'
    [[ -z $(run_schedulers) ]] || fail 'no job runs until a person has looked' laptop
    follow care.md 'quoratectl unfreeze'
    scheduler_runs_in eu
    is_protected
    on eu systemctl stop nginx
    dns_answers 198.51.100.20
    scheduler_runs_in us
}

start_ovh
serve_release
add_sudo_user
use_real_ssh 198.51.100.14 203.0.113.15 198.51.100.20
start_laravel
install_and_protect
deploy
outage_and_way_home
three_years_later
new_ca_during_an_outage
all_nodes_are_lost
chat_lacks 'stuck|users need'
cat "$scratch/chat"
