#!/usr/bin/env bash
# Builds and runs the tests; `tests/run.sh --help` says how, tests/README.md what they prove. Never talks to a real provider.
set -euo pipefail

usage() {
    cat <<'HELP'
Builds and runs the tests of Quorate: every kind of them within minutes, or with --long at full length.

usage: tests/run.sh [options] [PART…]
       tests/run.sh [options] changed [COMMIT]
       tests/run.sh bench [NAME…]
       tests/run.sh explore [MINUTES] | replay WORLD | shrink WORLD [FAULT]

A PART is `unit`, `doc`, a folder of tests such as `dns`, or some tests in one, such as `providers::powerdns`. `unit:WORD` and
`suite:WORD` are the unit tests, and the tests with servers, that have this word in their name. Without any, all parts run.
`changed` runs only the parts that the changes since COMMIT (default: HEAD) can affect. `bench` runs the benchmarks instead,
and compares Quorate with programs of Debian that do a part of the same.

`explore` plays simulated worlds with fresh seeds, by default for ten minutes. `replay` prints what happens in one, and `shrink`
makes a short script of one that fails. A WORLD is a seed, the name of a script, or a file: see tests/simulation/README.md.

Options:
  --slow        also the slow tests with servers and clusters, as the CI does
  --deferred    only the tests that CI leaves to a release: tests/deferred.txt, or its lines that begin with a PART
  --long        everything at full length: 2,000 simulated worlds, 10 minutes of torture, 10 minutes of fuzzing
  --no-skip     a test that lacks a program fails instead of being skipped
  --no-install  installs nothing
  --verbose     prints the output of all tests, not only of those that fail
  --list        prints the parts and the benchmarks
  --help        prints this

As root on a machine with apt-get, missing Debian packages (BIND, Knot and other programs that tests start) are installed
first. Their services are not started. Python packages come from PyPI, axe-core and buf from npm, and
grpcurl and Mailpit from conda-forge (if micromamba is there), into the build directory.

Environment, beside CARGO_TARGET_DIR and PROPTEST_CASES:
  SIM_WORLDS, SIM_FROM              how many simulated worlds, and the first seed
  TORTURE_SECONDS, TORTURE_SEED     how long the torture lasts, and which faults it brings
  FUZZ_SECONDS, FUZZ_SEED           how long the decoders are fuzzed, and with which inputs
  BENCH_ROUNDS                      how often each benchmark is repeated (default 5)
  BENCH_SERVICES, BENCH_OUTAGES     the size of the benchmarks busy, mass, growth and wear
  QUORATE_PROGRAMS                  a directory with the programs to measure (default: deploy/compile builds them)
  QUORATE_CACHE                     where the programs of releases are kept (default ~/.cache/quorate)
  QUORATE_EXCEPT                    leaves out the tests that have one of these words in their name
  QUORATE_TEST_LOGS                 the directory for logs (default target/test-logs); runs side by side each need their own
  QUORATE_PART_TIMEOUT              the longest time for one part (default 90m; 3h with --long and for a benchmark)

Exit code: 0 all passed, 1 a test failed, 2 wrong usage or a mistake in a script, 130 interrupted.

Examples:
  tests/run.sh
  tests/run.sh changed
  tests/run.sh unit dns
  tests/run.sh --long torture
  BENCH_ROUNDS=20 tests/run.sh bench leaders
  tests/run.sh replay 7
HELP
}

case ${1:-} in
    explore | replay | shrink) exec "$(dirname "${BASH_SOURCE[0]}")/simulation/run" "$@" ;;
esac

[[ -z ${QUORATE_PROGRAMS:-} ]] || QUORATE_PROGRAMS=$(realpath "$QUORATE_PROGRAMS")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# The servers of Debian live where an unprivileged PATH may not look.
export PATH="$PATH:/usr/sbin:/sbin" CARGO_TERM_COLOR="${CARGO_TERM_COLOR:-auto}"
# A test without credentials for AWS or Google must not look for them at a metadata service.
export AWS_EC2_METADATA_DISABLED=true GCE_METADATA_HOST=127.0.0.1:0
# Python packages are installed without bytecode, so Python must keep what it compiles.
unset PYTHONDONTWRITEBYTECODE

# The names in the [[test]] tables of Cargo.toml.
test_binaries() {
    awk '
        /^\[/ { inside = ($0 == "[[test]]") }
        inside && $1 == "name" { gsub(/"/, "", $3); print $3 }
    ' Cargo.toml
}

# The folders of tests in a test binary: its modules.
folders_of() { sed -n '/^mod common;/d; s/^mod \(.*\);$/\1/p' "tests/$1.rs"; }

mapfile -t binaries < <(test_binaries)
mapfile -t all_parts < <(printf 'unit\ndoc\n'; for binary in "${binaries[@]}"; do folders_of "$binary"; done)
mapfile -t all_benches < <(sed -n 's/^ *("\(.*\)", .*::measure),$/\1/p' tests/bench/main.rs)

wrong_usage() {
    printf 'tests/run.sh: %s\nTry: tests/run.sh --help\n' "$1" >&2
    exit 2
}

contains() {
    local wanted=$1 item
    shift
    for item; do [[ $item == "$wanted" ]] && return 0; done
    return 1
}

install=yes verbose=no slow=no long=no mode=test chosen=()
while (($#)); do
    case $1 in
        --help | -h) usage; exit 0 ;;
        --list) printf '%s\n' "${all_parts[@]}"; printf 'bench %s\n' "${all_benches[@]}"; exit 0 ;;
        --slow) slow=yes ;;
        --long) long=yes ;;
        --deferred) mode=deferred ;;
        --no-skip) export QUORATE_NO_SKIP=1 ;;
        --no-install) install=no ;;
        --verbose | -v) verbose=yes ;;
        -*) wrong_usage "unknown option $1" ;;
        bench) ((${#chosen[@]} == 0)) || wrong_usage "write bench before the names"; mode=bench ;;
        *) chosen+=("$1") ;;
    esac
    shift
done
mapfile -t deferred < <(grep '^[^#]' tests/deferred.txt)
if [[ ${chosen[0]:-} == changed ]]; then
    ((${#chosen[@]} <= 2)) || wrong_usage 'changed takes one commit, and no parts'
    since=${chosen[1]:-HEAD}
    git rev-parse --quiet --verify "$since^{commit}" > /dev/null || wrong_usage "$since is no commit"
    affected=$({ git diff --name-only --no-renames "$since" --; git ls-files --others --exclude-standard; } | tests/affected)
    [[ -n $affected ]] || { echo "nothing has changed since $since"; exit 0; }
    mapfile -t chosen <<< "$affected"
    ! contains everything "${chosen[@]}" || chosen=()
    echo "the changes since $since affect: ${chosen[*]:-everything}"
fi
if [[ $mode == deferred ]] && ((${#chosen[@]})); then
    deferred=()
    for part in "${chosen[@]}"; do
        lines=$(grep "^$part::" tests/deferred.txt) || wrong_usage "no line of tests/deferred.txt begins with $part::"
        mapfile -t -O "${#deferred[@]}" deferred <<< "$lines"
    done
fi
if [[ $mode == bench ]]; then known=("${all_benches[@]}"); else known=("${all_parts[@]}" "${binaries[@]}"); fi
for part in ${chosen[@]+"${chosen[@]}"}; do
    contains "${part%%:*}" "${known[@]}" || wrong_usage "no $mode is called $part; there are: ${known[*]}"
done

if [[ $long == yes ]]; then
    QUORATE_PART_TIMEOUT=${QUORATE_PART_TIMEOUT:-3h}
    export SIM_WORLDS="${SIM_WORLDS:-2000}" TORTURE_SECONDS="${TORTURE_SECONDS:-600}" FUZZ_SECONDS="${FUZZ_SECONDS:-600}"
else
    [[ $slow == no ]] || export SIM_WORLDS="${SIM_WORLDS:-15}"
    export SIM_WORLDS="${SIM_WORLDS:-1}" TORTURE_SECONDS="${TORTURE_SECONDS:-40}" FUZZ_SECONDS="${FUZZ_SECONDS:-20}"
    # The checkers of short histories run for a second: compiling them well takes longer.
    export JAVA_OPTS="${JAVA_OPTS:--XX:TieredStopAtLevel=1 -XX:+UseSerialGC}"
fi

command -v cargo > /dev/null || { echo 'tests/run.sh: cargo is missing; install Rust (see rust-version in Cargo.toml)' >&2; exit 1; }

# --- What is needed besides Rust: a check, and the Debian package that makes it succeed. ---------------------------------

build_needs=(
    'command -v cc                 |gcc'
    'test -e /usr/include/stdlib.h |libc6-dev'
)
test_needs=(
    'command -v named              |bind9'
    'command -v nsupdate           |bind9-dnsutils'
    'command -v dig                |bind9-dnsutils'
    'command -v knotd              |knot'
    'command -v pdns_server        |pdns-server'
    'test -e /usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql |pdns-backend-sqlite3'
    'command -v sqlite3            |sqlite3'
    'command -v promtool           |prometheus'
    'command -v haproxy            |haproxy'
    'command -v nginx              |nginx'
    'command -v tinyproxy          |tinyproxy-bin'
    'command -v jq                 |jq'
    'command -v sshd               |openssh-server'
    'command -v curl               |curl'
    'command -v openssl            |openssl'
    'command -v mmdebstrap         |mmdebstrap'
    'command -v systemd-nspawn     |systemd-container'
    'command -v mkfs.xfs           |xfsprogs'
    'command -v xfs_io             |xfsprogs'
    'command -v mount              |mount'
    'command -v nft                |nftables'
    'command -v ip                 |iproute2'
    'python3 -c "import ensurepip" |python3-venv'
    'command -v php                |php-cli'
    'command -v composer           |composer'
    'command -v phpunit            |phpunit'
    'test -d /usr/share/php/Illuminate/Foundation |php-laravel-framework'
    'test -d /usr/share/php/AsyncAws/Core         |php-async-aws-core'
    'php -m | grep -qx curl        |php-curl'
    'php -m | grep -qx mbstring    |php-mbstring'
    'php -m | grep -qx pdo_sqlite  |php-sqlite3'
    'php -m | grep -qx pdo_mysql   |php-mysql'
    'php -m | grep -qx pdo_pgsql   |php-pgsql'
    'php -m | grep -qx redis       |php-redis'
    'command -v chromium           |chromium'
    'command -v node               |nodejs'
    'command -v npm                |npm'
    'command -v redis-server       |redis-server'
    'command -v mariadbd           |mariadb-server-core'
    'command -v my_print_defaults  |mariadb-client-core'
    'command -v mariadb-dump       |mariadb-client'
    'ls /usr/lib/postgresql/*/bin/initdb |postgresql'
    'ls /usr/lib/postgresql/*/lib/pg_cron.so |postgresql-15-cron'
    'test -x /usr/bin/python3      |python3'
    'test -e /usr/share/java/clojure.jar |clojure'
    'test -e /usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1 -o -e /usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1 |faketime'
)
bench_needs=(
    'command -v named              |bind9'
    'command -v dig                |bind9-dnsutils'
    'command -v gdnsd              |gdnsd'
    'command -v haproxy            |haproxy'
    'command -v prometheus-blackbox-exporter |prometheus-blackbox-exporter'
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

# Installs packages without letting their services start: the tests start servers of their own, on ports of their own.
apt_install() {
    local policy=/usr/sbin/policy-rc.d made=no status=0
    if [[ ! -e $policy ]]; then
        printf '#!/bin/sh\nexit 101\n' > "$policy"
        chmod 755 "$policy"
        made=yes
    fi
    export DEBIAN_FRONTEND=noninteractive
    apt-get install -qq -y --no-install-recommends "$@" > "$logs/apt.log" 2>&1 ||
        { apt-get update -qq >> "$logs/apt.log" 2>&1 &&
            apt-get install -qq -y --no-install-recommends "$@" >> "$logs/apt.log" 2>&1; } || status=$?
    [[ $made == no ]] || rm -f "$policy"
    return "$status"
}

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
        apt_install "${missing[@]}" || { echo "apt-get failed, its log ends so:"; tail -n 5 "$logs/apt.log"; }
        mapfile -t missing < <(missing_packages "$@")
        ((${#missing[@]} == 0)) || echo "still missing: ${missing[*]}"
    fi
    ((${#missing[@]} == 0)) || [[ -n ${QUORATE_NO_SKIP:-} ]] || echo "tests that need them are skipped"
}

# --- Running tests. -------------------------------------------------------------------------------------------------------

target=${CARGO_TARGET_DIR:-$PWD/target}
logs=${QUORATE_TEST_LOGS:-$target/test-logs}
mkdir -p "$logs"
rm -f "$logs"/*.row "$logs"/*.times
# Whatever a test leaves behind lies here or carries this mark.
scratch=$(mktemp -d /tmp/quorate-tests.XXXXXX)
# Some tests act as another user, who must reach their files.
chmod 711 "$scratch"
export TMPDIR=$scratch QUORATE_TEST_RUN=$scratch
lanes=()

# The processes that carry the mark of this run, besides this script and its own subshells.
marked_processes() {
    local environ pid
    for environ in /proc/[0-9]*/environ; do
        pid=${environ//[^0-9]/}
        [[ $pid != "$$" && $pid != "$BASHPID" ]] || continue
        { tr '\0' '\n' < "$environ" | grep -qxF "QUORATE_TEST_RUN=$scratch"; } 2> /dev/null || continue
        grep -qx "PPid:[[:space:]]*$$" "/proc/$pid/status" 2> /dev/null || printf '%s\n' "$pid"
    done
}

# The mounts that were made under the run's directory, the innermost first.
marked_mounts() { awk -v dir="$scratch/" 'index($2, dir) == 1 { print $2 }' /proc/self/mounts | sort -r; }

# The network namespaces and bridges of tests whose process is gone. Their names are qn or qb, the process id in hex, and two
# digits more (tests/common/netns.rs).
orphaned_networks() {
    local path name tag process owned
    for path in /run/netns/qn* /sys/class/net/qb*; do
        [[ -e $path ]] || continue
        name=${path##*/} owned=no
        tag=${name:2} tag=${tag%-*} tag=${tag%??}
        [[ $tag =~ ^[0-9a-f]+$ ]] || continue
        for process in /proc/[0-9]*; do
            ((${process##*/} % 0x100000 != 16#$tag)) || owned=yes
        done
        [[ $owned == yes ]] || printf '%s\n' "$name"
    done
}

# Names and removes what the tests left behind; fails if there was anything.
leftovers() {
    local found=0 pid mount network
    for pid in $(marked_processes); do
        echo "left a process: $pid $(tr '\0' ' ' < "/proc/$pid/cmdline" 2> /dev/null)"
        kill -KILL "$pid" 2> /dev/null || true
        found=1
    done
    while read -r mount; do
        echo "left a mount: $mount"
        umount -l "$mount" || true
        found=1
    done < <(marked_mounts)
    for network in $(orphaned_networks); do
        echo "left a network: $network"
        if [[ $network == qn* ]]; then ip netns del "$network"; else ip link del "$network"; fi || true
        found=1
    done
    return "$found"
}

finish() {
    ((${#lanes[@]} == 0)) || kill -KILL "${lanes[@]}" 2> /dev/null || true
    leftovers > /dev/null || true
    rm -rf "$scratch"
}
trap finish EXIT
trap 'echo; echo "interrupted"; exit 130' INT TERM HUP
# A run that was killed could not remove its networks. They are no fault of this one.
leftovers > /dev/null || true

# Runs a command with its output in a log. Job control gives it a process group of its own, which `timeout` ends as a whole.
# Without it, the shell would make the tests ignore Ctrl-C, which some of them send.
logged() {
    local log=$1 status=0 process
    shift
    : > "$log"
    set -m
    timeout --kill-after=10s "${QUORATE_PART_TIMEOUT:-90m}" "$@" >> "$log" 2>&1 &
    process=$!
    set +m
    [[ $verbose == no ]] || tail -n +1 -f --pid="$process" "$log" | sed -u '/^TABLE: /d'
    wait "$process" || status=$?
    return "$status"
}

# Writes one line of the summary: part, passed, failed, skipped, seconds.
row() { printf '%-22s %7d %7d %8d %8d\n' "$@" > "$logs/$1.row"; }

# The sum of one figure over the `test result:` lines of a log.
sum() { sed -n "s/^test result: .* \([0-9]*\) $2.*/\1/p" "$1" | awk '{ n += $1 } END { print n + 0 }'; }

# Shows cargo's list of failures with their output, or else the end of the log.
show_failure() {
    echo "--- $1 ---"
    if grep -qx 'failures:' "$1"; then sed -n '/^failures:$/,/^test result/p' "$1" | tail -n 200; else tail -n 40 "$1"; fi
    echo '---'
}

# Every build has the whole workspace. With fewer packages, cargo would compile the dependencies again with fewer features.
cargo_test=(cargo test --workspace --features testing)
# A test program prints the time of each test only with this variable. The compiler does not see it.
timed=(--config 'target."cfg(unix)".runner = ["env", "RUSTC_BOOTSTRAP=1"]')

# The arguments of cargo that select a part: a whole binary, or tests in one.
select_part() {
    local part=$1 whole=${1%%:*} binary
    case $whole in
        unit) echo --lib --test pinned_log -- ;;
        doc) echo --doc -- ;;
        deferred) echo --test suite --test protocol -- "${deferred[@]}" ;;
        *)
            for binary in "${binaries[@]}"; do
                [[ $whole != "$binary" ]] || break
                ! contains "$whole" $(folders_of "$binary") || break
            done
            # At full length it spends minutes in code, so that optimised dependencies pay.
            [[ $binary$long != protocolyes ]] || echo --profile bench
            echo --test "$binary" --
            [[ $part == "$binary" || $part == *:* ]] || echo "$part::" ;;
    esac
    case $part in
        "$whole"::*) echo "$part" ;;
        *:*) echo "${part#*:}" ;;
    esac
}

# The seconds and the name of each test in a log, without its wait for a cluster's seat. A test that simulates the clock of its
# own thread reports nonsense, which exceeds the time of the whole run.
test_times() {
    awk -v whole="$SECONDS" '
        /^test .* <[0-9.]+s>$/ { took[$2] = substr($NF, 2) + 0 }
        /^---- .* stdout ----$/ { name = $2 }
        /^QUEUED: / { took[name] -= $2 }
        END { for (name in took) if (took[name] >= 1 && took[name] <= whole) printf "%5d s  %s\n", took[name], name }
    ' "$1"
}

run_part() {
    local part=$1 whole=${1%%:*} log=$logs/$1.log start=$SECONDS status=0 passed failed skipped word options=(--show-output)
    [[ $whole == doc ]] || options+=(-Zunstable-options --report-time)
    case $whole in
        unit | doc) ;;
        # Some of them measure the machine.
        deferred) options+=(--test-threads 1) ;;
        # Most tests wait for servers, clusters and timeouts, so more of them run than there are processors.
        *) options+=(--test-threads "$((2 * $(nproc) + 4))") ;;
    esac
    if [[ $long == yes && $whole != doc || $whole == deferred ]]; then
        options+=(--include-ignored)
        # A run of everything has a part for them.
        [[ ${#chosen[@]} != 0 || $whole == unit || $whole == deferred ]] || options+=("${deferred[@]/#/--skip=}")
    elif [[ $whole != unit && $whole != doc ]]; then
        options+=("${deferred[@]/#/--skip=}")
        [[ $slow == no ]] || ! contains "$whole" suite $(folders_of suite) || options+=(--include-ignored)
    fi
    for word in ${QUORATE_EXCEPT:-}; do options+=("--skip=$word"); done
    logged "$log" "${cargo_test[@]}" "${timed[@]}" --no-fail-fast $(select_part "$part") "${options[@]}" || status=$?
    test_times "$log" > "$logs/$part.times"
    passed=$(sum "$log" passed) failed=$(sum "$log" failed)
    # For cargo, a test that skips has passed.
    skipped=$(grep -c 'SKIP: ' "$log" || true)
    passed=$((passed > skipped ? passed - skipped : 0))
    # `changed` may choose a part that has only slow tests.
    if ((status == 0 && passed + failed + skipped == 0)) && [[ $part != doc && -z ${affected:-} ]]; then
        echo 'no test ran: check the name, or try --slow or --long' >> "$log"
        status=1
    fi
    # A test that skips on its own must not get past --no-skip.
    if [[ -n ${QUORATE_NO_SKIP:-} ]] && ((skipped > 0)); then
        echo 'tests were skipped in spite of --no-skip' >> "$log"
        status=1
    fi
    ((status == 0 || failed > 0)) || failed=1
    row "$part" "$passed" "$failed" "$skipped" $((SECONDS - start))
    # In one piece, because other parts print at the same time.
    printf '%s\n' "$(
        echo "== $part: $passed passed, $failed failed, $skipped skipped, $((SECONDS - start)) s"
        sed -n 's/.*SKIP: /   skipped: /p' "$log" | sort -u
        sed -n 's/^TABLE: /   /p' "$log"
        ((status != 124 && status != 137)) || echo "   took longer than ${QUORATE_PART_TIMEOUT:-90m}"
        ((failed == 0)) || [[ $verbose == yes ]] || show_failure "$log"
    )"
}

# Runs a command that builds, so that no part waits for the compiler.
build() {
    local start=$SECONDS
    echo "== build: $*"
    if logged "$logs/build.log" "$@"; then
        echo "   $((SECONDS - start)) s"
    else
        [[ $verbose == yes ]] || show_failure "$logs/build.log"
        row build 0 1 0 $((SECONDS - start))
        return 1
    fi
}

# Runs parts one after the other, beside what else runs.
lane() {
    local priority=$1 part
    shift
    (
        renice -n "$priority" "$BASHPID" > /dev/null
        for part; do run_part "$part"; done
    ) &
    lanes+=($!)
}

run_everything() {
    local installation status=0
    prepare "${test_needs[@]}" &
    installation=$!
    build "${cargo_test[@]}" --no-run || status=1
    wait "$installation"
    ((status == 0)) || return 0
    [[ $long == no ]] || build "${cargo_test[@]}" --profile bench --test protocol --no-run || return 0
    [[ $slow$long == nono ]] || build tests/released/build-programs 1fcfdca || return 0
    [[ $long == no ]] || build tests/released/build-programs 7eae42b || return 0
    [[ $long == no ]] || build tests/released/build-programs 3003dda || return 0
    # Clusters must not wait for a processor, so what has no deadline has the lowest priority. The torture runs beside no other
    # cluster: starved nodes would be one more fault, and one that no history shows.
    lane 0 unit suite torture
    lane 19 protocol fuzz doc
    wait "${lanes[@]}" || true
    lanes=()
    [[ $long == no ]] || run_part deferred
}

# The programs are those of the packages. The harness only drives them, so it shares the build of the tests.
build_bench() {
    if [[ -z ${QUORATE_PROGRAMS:-} ]]; then
        prepare 'command -v musl-gcc |musl-tools'
        build deploy/compile "$(uname -m)-unknown-linux-musl" || return
        QUORATE_PROGRAMS=$(tail -n 1 "$logs/build.log")
    fi
    export QUORATE_PROGRAMS
    build "${cargo_test[@]}" --color never --bench bench --no-run || return
    harness=$(sed -n 's/^ *Executable .*main\.rs (\(.*\))$/\1/p' "$logs/build.log")
}

run_bench() {
    local start=$SECONDS status=0
    echo "== bench $1"
    logged "$logs/$1.log" "$harness" "$1" || status=$?
    row "$1" $((status == 0)) $((status != 0)) 0 $((SECONDS - start))
}

if [[ $mode == bench ]]; then
    ((${#chosen[@]})) || chosen=("${known[@]}")
    prepare "${build_needs[@]}" "${bench_needs[@]}"
    verbose=yes QUORATE_PART_TIMEOUT=${QUORATE_PART_TIMEOUT:-3h}
    ulimit -n hard
    if build_bench; then
        for name in "${chosen[@]}"; do run_bench "$name"; done
        echo
        # Each part prints the same heading, and the table needs it once.
        for name in "${chosen[@]}"; do sed -n 's/^TABLE: //p' "$logs/$name.log"; done | awk 'NR == 1 { heading = $0 } NR == 1 || $0 != heading'
    fi
else
    prepare "${build_needs[@]}"
    [[ $mode != deferred ]] || chosen=(deferred)
    if ((${#chosen[@]})); then
        prepare "${test_needs[@]}"
        for part in "${chosen[@]}"; do run_part "$part"; done
    else
        run_everything
    fi
    left=$(leftovers) || { echo "$left"; row leftovers 0 1 0 0; }
    find "$logs" -name '*.times' -exec cat {} + | sort -rn | awk 'NR == 1 { print "\nthe slowest tests:" } NR <= 15'
fi

printf '\n%-22s %7s %7s %8s %8s\n' part passed failed skipped seconds
cat "$logs"/*.row
awk '{ passed += $2; failed += $3; skipped += $4 }
    END { printf "\n%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit (failed > 0) }' "$logs"/*.row
