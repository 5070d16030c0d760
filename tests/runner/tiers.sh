# shellcheck shell=bash
# Which tests a call of `tests/run.sh` runs, in which order, and its summary. `tests/run.sh` reads this file.
# shellcheck disable=SC2034,SC2154

chosen=$scratch/chosen

build_tests() {
    local targets=(--lib --test pinned_log --test suite)
    # The first tier has no test of this program.
    [[ $mode == first ]] || targets+=(--test stress)
    if [[ $mode != release ]]; then
        build "${targets[@]}" --test protocol
        return
    fi

    # At full length the simulation and the models spend hours in code. So they are optimised, if a run has any of their tests.
    local programs
    programs=$(build "${targets[@]}" --test protocol) || return
    if [[ -n $(grep ^protocol <<< "$programs" | list_tests | of_the_parts) && $lists == no ]]; then
        grep -v ^protocol <<< "$programs"
        build --profile bench --test protocol
    else
        echo "$programs"
    fi
}

of_the_parts() {
    awk -F '\t' -v wanted="$(pattern_of "${parts[@]:-*}")" -v unwanted="$(pattern_of "${exceptions[@]}")" '$1 ~ wanted && $1 !~ unwanted'
}

of_tier() { awk -F '\t' -v tier="^($1)\$" '$2 ~ tier'; }

# Builds the tests, and writes the list of those that this call runs to the file `chosen`.
choose_tests() {
    local all=$scratch/all hashes=$scratch/hashes affected=$scratch/affected part
    if [[ $mode == changed ]]; then
        since=${since:-$(shared_commit)}
        since=$(git rev-parse --quiet --verify --short=8 "$since^{commit}" || wrong_usage "$since is no commit") || exit
        # Before the build, so that no mark vouches for an edit that was not compiled.
        hash_parts > "$hashes"
    fi
    build_tests > "$scratch/programs" || exit 1
    list_tests < "$scratch/programs" | sort > "$all"

    for part in "${parts[@]}"; do
        grep -qE "$(pattern_of "$part")" < <(cut -f 1 "$all") ||
            wrong_usage "no test is in the part $part; there are: $(cut -d: -f 1 "$all" | uniq | xargs)"
    done
    case $mode in
        first) of_the_parts < "$all" | of_tier first ;;
        parts) of_the_parts < "$all" | of_tier 'first|changed' ;;
        release) of_the_parts < "$all" ;;
        changed)
            of_the_parts < "$all" | mark_affected "$hashes" > "$affected"
            without_passed < "$affected"
            ;;
    esac > "$chosen"

    if [[ $mode == changed ]]; then
        echo "== files changed since $since: $(changed_files | tr -cd '\0' | wc -c). Tests of the first tier, and slow ones that these" \
            "can affect: $(wc -l < "$affected"). Not passed yet: $(wc -l < "$chosen")" >&2
    elif [[ ! -s $chosen ]]; then
        wrong_usage "no test is left. Those of the last tier need: tests/run.sh release ${parts[*]}"
    fi
}

# run_together TIER: runs the chosen tests of this tier. Those that only compute use the time for which the others wait.
run_together() {
    local tier=$1 computing='^(unit|pinned_log|simulation|model|controls|fuzz)::' tests lane
    tests=$(of_tier "$tier" < "$chosen")
    [[ -n $tests ]] || return 0
    echo "== $(wc -l <<< "$tests") tests of the tier \`$tier\`"

    # Clusters must not wait for a processor, so what has no deadline has the lowest priority.
    (
        renice -n 19 "$BASHPID" > /dev/null
        awk -v computing="$computing" '$1 ~ computing' <<< "$tests" | sort -s -t $'\t' -k 3,3 | run_tests "$(nproc)"
    ) &
    lane=$!

    # Most of the others wait for servers and timeouts, so more of them run than there are processors.
    local threads=$((2 * $(nproc) + 4))
    tests=$(awk -v computing="$computing" '$1 !~ computing' <<< "$tests")
    case $tier in
        first) run_tests "$threads" <<< "$tests" ;;
        # The guides start whole machines, and would starve the other clusters.
        # Beside other clusters, a database would miss its deadlines, and the torture would have a fault that no history shows.
        changed)
            awk '$1 !~ /^(readme|databases|torture)::/' <<< "$tests" | run_tests "$threads"
            # More of them would starve each other, and their probes have the default timeout of 1 s.
            awk '$1 ~ /^readme::/' <<< "$tests" | run_tests $(($(nproc) + 1))
            # Each of these keeps a processor busy with its servers, clients and interpreters.
            awk '$1 ~ /^databases::/' <<< "$tests" | run_tests "$(nproc)"
            awk '$1 ~ /^torture::/' <<< "$tests" | run_tests "$threads"
            ;;
        # Some of them measure the machine.
        release) sort -s -t $'\t' -k 3,3 <<< "$tests" | run_tests 1 ;;
    esac
    wait "$lane"
}

summarise() {
    sort -k 2,2nr "$logs/results" | awk -v all="$logs/results" '
        NR == 1 { print "\nthe slowest tests; " all " has all:" }
        NR <= 10 { printf "%5d s  %s\n", $2, $4 }'
    echo
    awk '$1 == "FAILED" { print "FAILED", $4 }' "$logs/results"
    awk -v seconds="$SECONDS" '
        { count[$1]++ }
        END {
            printf "%d s\n%d passed, %d failed, %d skipped\n", seconds, count["passed"], count["FAILED"], count["skipped"]
            exit count["FAILED"] > 0
        }' "$logs/results"
}

run_tier() {
    local needs=("${first_tier_needs[@]}") left
    if [[ $mode == release ]]; then
        export SIM_WORLDS="${SIM_WORLDS:-2000}" TORTURE_SECONDS="${TORTURE_SECONDS:-600}" FUZZ_SECONDS="${FUZZ_SECONDS:-600}"
    else
        [[ $mode != first ]] || time_limit=20m
        export TORTURE_SECONDS="${TORTURE_SECONDS:-40}" FUZZ_SECONDS="${FUZZ_SECONDS:-20}"
        # The checkers of short histories run for a second: compiling them well takes longer.
        export JAVA_OPTS="${JAVA_OPTS:--XX:TieredStopAtLevel=1 -XX:+UseSerialGC}"
    fi
    rm -f "$logs"/*.log
    : > "$logs/results"

    prepare "${build_needs[@]}"
    [[ $mode == first ]] || needs+=("${slow_needs[@]}")
    prepare "${needs[@]}" &
    installation=$!
    choose_tests
    wait "$installation"
    installation=
    echo "== built after $SECONDS s"

    run_together first
    # Building a release takes both processors, so no cluster may run beside it.
    if grep -q '^released::upgrade::' "$chosen"; then tests/released/build-programs "$(newest_release)" > /dev/null; fi
    run_together changed
    run_together release

    left=$(leftovers) || { echo "$left"; echo 'FAILED 0 first leftovers' >> "$logs/results"; }
    summarise
}

newest_release() { sed -n 's/^pub const RELEASES.*"\([0-9a-f]*\)"\];$/\1/p' tests/released/mod.rs; }
