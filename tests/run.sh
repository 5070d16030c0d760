#!/usr/bin/env bash
# Builds and runs the tests; `tests/run.sh --help` says how, tests/README.md what they prove. Never talks to a real provider.
set -euo pipefail

usage() {
    cat <<'HELP'
Builds and runs the tests of Quorate.

usage: tests/run.sh                    the first tier, which every commit must pass
       tests/run.sh changed [PART…]    the first tier, and the slow tests that your changes can affect
       tests/run.sh PART…              these parts with their slow tests, whatever has changed
       tests/run.sh release [PART…]    all tests at full length; `.ci/run release` calls this
       tests/run.sh bench [NAME…]      the benchmarks, beside programs of Debian that do a part of the same
       tests/run.sh explore [MINUTES]  simulated worlds with fresh seeds, by default for ten minutes
       tests/run.sh replay WORLD       what happens in one; see tests/simulation/README.md
       tests/run.sh shrink WORLD [FAULT]

A PART is a test, or the module that holds it: `dns`, `providers::powerdns` or `unit::rules`. A `*` stands for any text.

`changed` remembers what has passed. After an interruption or a mend, it runs only the rest, and what the mend can affect.

Options:
  --since COMMIT  only for `changed`: what it compares with (default: the upstream branch, or else where this clone began)
  --except PART   leaves this part out; may be repeated
  --list          builds the chosen tests and prints their tiers and names, or the names of the benchmarks; runs nothing
  --no-skip       a test that lacks a program fails instead of being skipped
  --no-install    installs nothing
  --verbose       prints the output of all tests, not only of those that fail

As root on a machine with apt-get, missing Debian packages (BIND and other programs that tests start) are installed first.
Their services are not started. Python packages come from PyPI, axe-core and buf from npm, and grpcurl and Mailpit from
conda-forge (if micromamba is there), into the build directory.

Environment, beside CARGO_TARGET_DIR and PROPTEST_CASES:
  SIM_WORLDS, SIM_FROM              how many simulated worlds, and the first seed
  TORTURE_SECONDS, TORTURE_SEED     how long the torture lasts, and which faults it brings
  FUZZ_SECONDS, FUZZ_SEED           how long the decoders are fuzzed, and with which inputs
  BENCH_ROUNDS                      how often each benchmark is repeated (default 5)
  BENCH_SERVICES, BENCH_OUTAGES     the size of the benchmarks busy, mass, growth and wear
  BENCH_VOTERS                      3 or 5: the benchmark slow measures only such clusters
  QUORATE_PROGRAMS                  a directory with the programs to run (default: the test build; for bench, deploy/compile's)
  QUORATE_PACKAGES                  a directory with the packages to install (default: those programs are packed)
  QUORATE_CACHE                     where the programs of releases are kept (default ~/.cache/quorate)
  QUORATE_TEST_LOGS                 the directory for logs (default target/test-logs); runs side by side each need their own

Exit code: 0 all passed, 1 a test failed, 2 wrong usage or a mistake in a script, 130 interrupted.
HELP
}

wrong_usage() {
    printf 'tests/run.sh: %s\nTry: tests/run.sh --help\n' "$1" >&2
    exit 2
}

case ${1:-} in
    explore | replay | shrink) exec "$(dirname "${BASH_SOURCE[0]}")/simulation/run" "$@" ;;
esac

mode=first since='' install=yes verbose=no lists=no parts=() exceptions=()
while (($#)); do
    case $1 in
        --help | -h) usage; exit 0 ;;
        --since) (($# > 1)) || wrong_usage '--since needs a commit'; since=$2; shift ;;
        --except) (($# > 1)) || wrong_usage '--except needs a part'; exceptions+=("$2"); shift ;;
        --list) lists=yes ;;
        --no-skip) export QUORATE_NO_SKIP=1 ;;
        --no-install) install=no ;;
        --verbose | -v) verbose=yes ;;
        -*) wrong_usage "unknown option $1" ;;
        changed | release | bench) [[ $mode == first ]] || wrong_usage "write $1 first, and only one such word"; mode=$1 ;;
        *) [[ $mode != first ]] || mode=parts; parts+=("${1%::}") ;;
    esac
    shift
done
for part in "${parts[@]}" "${exceptions[@]}"; do
    [[ $part =~ ^[a-z0-9_:*]+$ ]] || wrong_usage "\`$part\` is no part: a part has small letters, digits, _, :: and *"
done
[[ -z $since || $mode == changed ]] || wrong_usage "--since belongs to \`changed\`"
command -v cargo > /dev/null || { echo 'tests/run.sh: cargo is missing; install Rust (see rust-version in Cargo.toml)' >&2; exit 1; }

[[ -z ${QUORATE_PROGRAMS:-} ]] || QUORATE_PROGRAMS=$(realpath "$QUORATE_PROGRAMS")
[[ -z ${QUORATE_PACKAGES:-} ]] || QUORATE_PACKAGES=$(realpath "$QUORATE_PACKAGES")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# The servers of Debian live where an unprivileged PATH may not look.
export PATH="$PATH:/usr/sbin:/sbin"
# A test without credentials for AWS or Google must not look for them at a metadata service.
export AWS_EC2_METADATA_DISABLED=true GCE_METADATA_HOST=127.0.0.1:0
# Python packages are installed without bytecode, so Python must keep what it compiles.
unset PYTHONDONTWRITEBYTECODE

target=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")
logs=$(realpath --canonicalize-missing "${QUORATE_TEST_LOGS:-$target/test-logs}")
passes=$target/passed-tests
mkdir -p "$target" "$logs"

source tests/runner/needs.sh
source tests/runner/leftovers.sh
source tests/runner/programs.sh
source tests/runner/changes.sh
source tests/runner/tiers.sh
source tests/runner/bench.sh

case $mode:$lists in
    bench:yes) bench_names ;;
    bench:no) run_benchmarks "${parts[@]}" ;;
    *:yes) choose_tests; awk -F '\t' '{ printf "%-8s %s\n", $2, $1 }' "$chosen" ;;
    *) run_tier ;;
esac
