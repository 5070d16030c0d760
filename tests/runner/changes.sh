# shellcheck shell=bash
# Chooses the tests for `tests/run.sh changed`, which reads this file.
#
# A test's mark is a hash of the changed files that can affect it. A test that has passed with the same mark need not run again.
# shellcheck disable=SC2154

# The last commit that others have too: where this branch left its upstream, or else where this clone began.
shared_commit() {
    local commit
    commit=$(git merge-base HEAD '@{upstream}' 2> /dev/null || git merge-base HEAD origin/HEAD 2> /dev/null ||
        git rev-list --walk-reflogs HEAD | tail -n 1)
    git rev-parse --short "${commit:-HEAD}"
}

changed_files() {
    { git diff -z --name-only --no-renames "$since" --; git ls-files -z --others --exclude-standard; } | sort -zu
}

# Prints a line for each affected part: its pattern, and a hash of the changed files that affect it.
hash_parts() {
    local file version part parts
    local -A versions=()
    while IFS= read -r -d '' file; do
        version=$(git hash-object -- "$file" 2> /dev/null || echo deleted)
        read -r -a parts < <(tests/affected "$file")
        # The first tier runs after any change.
        for part in first "${parts[@]}"; do versions[$part]+="$file $version "; done
    done < <(changed_files)
    versions[first]+=$'\n'

    for part in "${!versions[@]}"; do
        printf '%s\t%.16s\n' "$(pattern_of "$part")" "$(git hash-object --stdin <<< "$since ${versions[$part]}")"
    done | sort
}

# mark_affected HASHES: reads a list of tests, and prints the first tier and the affected tests of the second, with their marks.
mark_affected() {
    awk -F '\t' -v OFS='\t' '
        NR == FNR { pattern[NR] = $1; hash[NR] = $2; count = NR; next }
        $2 != "release" {
            mark = ""
            for (i = 1; i <= count; i++) if (($2 == "first" ? "first" : $1) ~ pattern[i]) mark = mark hash[i]
            if (mark != "") print $0, mark
        }' "$1" -
}

# Reads a list of marked tests, and prints those that have not yet passed with their mark.
without_passed() {
    touch "$passes"
    awk -F '\t' -v passes="$passes" '
        BEGIN { while ((getline line < passes) > 0) has_passed[line] = 1 }
        !(($1 " " $6) in has_passed)'
}
