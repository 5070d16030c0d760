# shellcheck shell=bash
# Builds the test programs, lists their tests, and runs some of them. `tests/run.sh` reads this file.
#
# A list of tests has a line for each, with tabs between these fields:
#
#   NAME  TIER  PROGRAM  DIRECTORY  NAME_IN_THE_PROGRAM  [MARK]
# shellcheck disable=SC2154

# Only with these does a test program print each test's tier and time. The compiler does not see the variable.
as_json() { supervised env RUSTC_BOOTSTRAP=1 "$@" -Zunstable-options --format json; }

# Job control gives the command a process group of its own, which `timeout` ends as a whole. Without it, the shell would make the
# tests ignore Ctrl-C, which some of them send.
supervised() (
    set -m
    timeout --kill-after=10s "${time_limit:-3h}" "$@" < /dev/null 2>&1 &
    set +m
    wait $!
)

# build TARGET…: prints the name, the directory and the file of each test program.
build() {
    # With fewer packages, cargo would compile the dependencies again with fewer features.
    cargo test --workspace --features testing --no-run --message-format json-render-diagnostics "$@" |
        sed -nE '/"test":true\},"features"/s/.*"manifest_path":"([^"]*)\/Cargo.toml".*"name":"([^"]*)","src_path".*"executable":"([^"]*)".*/\2\t\1\t\3/p'
}

# Reads what `build` has printed, and prints a list of tests.
list_tests() {
    local name directory program prefix
    while IFS=$'\t' read -r name directory program; do
        case $name in
            quorate*) prefix=unit::${name#quorate_}:: ;;
            pinned_log) prefix=pinned_log:: ;;
            *) prefix= ;;
        esac
        as_json "$program" --list | awk -F '"' -v OFS='\t' -v prefix="$prefix" -v program="$program" -v directory="$directory" '
            $8 == "discovered" {
                tier = /"ignore": false/ ? "first" : /"tier: changed"/ ? "changed" : /"tier: release"/ ? "release" : ""
                if (tier) print prefix $12, tier, program, directory, $12
            }'
    done
}

# A regular expression for the names of these parts' tests.
pattern_of() {
    local IFS='|'
    local parts="$*"
    printf '^(%s)($|::)' "${parts//\*/.*}"
}

# run_tests THREADS: reads a list of tests, and runs them, one program after the other.
run_tests() {
    local threads=$1 list program directory own names
    list=$(cat)
    while IFS=$'\t' read -r program directory; do
        own=$(mktemp)
        awk -F '\t' -v program="$program" '$3 == program' <<< "$list" > "$own"
        mapfile -t names < <(cut -f 5 "$own")
        { (cd "$directory" && as_json "$program" --include-ignored --show-output --report-time --test-threads "$threads" --exact "${names[@]}") ||
            echo "the test program has ended with the code $?"; } |
            "${line_by_line[@]}" -f tests/runner/follow.awk -v list="$own" -v logs="$logs" -v passes="$passes" -v mode="$mode" -v verbose="$verbose"
    done < <(cut -s -f 3,4 <<< "$list" | uniq)
}

# Debian's awk waits until its buffer is full.
line_by_line=(awk)
[[ $(awk -W version 2>&1 < /dev/null) != mawk* ]] || line_by_line+=(-W interactive)
