# shellcheck shell=bash
# `tests/run.sh bench`, which reads this file.
# shellcheck disable=SC2154

bench_names() { sed -n 's/^ *("\(.*\)", .*::measure),$/\1/p' tests/bench/main.rs; }

# run_benchmarks [NAME…]. The programs are those of the packages. The harness only drives them, so it shares the build of the tests.
run_benchmarks() {
    local names=("$@") name harness failed=0
    for name; do
        bench_names | grep -qxF -- "$name" || wrong_usage "no benchmark is called $name; there are: $(bench_names | xargs)"
    done
    ((${#names[@]})) || mapfile -t names < <(bench_names)

    prepare "${build_needs[@]}" "${bench_needs[@]}"
    if [[ -z ${QUORATE_PROGRAMS:-} ]]; then
        prepare 'command -v musl-gcc |musl-tools'
        QUORATE_PROGRAMS=$(deploy/compile "$(uname -m)-unknown-linux-musl") || exit 1
    fi
    export QUORATE_PROGRAMS
    harness=$(build --bench bench | cut -f 3) || exit 1

    ulimit -n hard
    for name in "${names[@]}"; do
        echo "== bench $name"
        supervised "$harness" "$name" | tee "$logs/$name.log" | sed -u '/^TABLE: /d' || failed=$((failed + 1))
    done
    echo
    # Each benchmark prints the same heading, and the table needs it once.
    for name in "${names[@]}"; do sed -n 's/^TABLE: //p' "$logs/$name.log"; done |
        awk 'NR == 1 { heading = $0 } NR == 1 || $0 != heading'
    printf '\n%d passed, %d failed\n' $((${#names[@]} - failed)) "$failed"
    ((failed == 0))
}
