# Follows the JSON events of one test program. It prints failures and progress, and keeps each test's output and result.
#
#   list     the file with the tests that the program was given (see programs.sh)
#   logs     the directory for NAME.log, and for the file `results`: OUTCOME SECONDS TIER NAME
#   passes   the file that remembers the marks of passed tests
#   mode     as in run.sh. A plain run prints no figures of the tests
#   verbose  yes prints the output of all tests

BEGIN {
    while ((getline line < list) > 0) {
        split(line, field, "\t")
        name[field[5]] = field[1]
        tier[field[5]] = field[2]
        mark[field[5]] = field[6]
        total++
    }
}

# A program that a test has started may write into the same line.
match($0, /\{ "type": "test", "name": "[^"]*", "event": "(ok|failed)"/) {
    event = substr($0, RSTART)
    split(substr(event, 1, RLENGTH), word, "\"")
    seconds = match(event, /"exec_time": [0-9.]+/) ? substr(event, RSTART + 13, RLENGTH - 13) + 0 : 0
    output = match(event, /"stdout": "/) ? unescape(substr(event, RSTART + RLENGTH)) : ""
    finish(word[8], word[12] == "ok" ? "passed" : "FAILED", seconds, output)
    next
}

!/^\{ "type": / { stray = stray $0 "\n" }

END {
    for (test in name) if (!(test in is_finished)) finish(test, "FAILED", 0, "it has no result. The program printed:\n" stray)
    if (!has_failure && stray ~ /the test program has ended with the code/) {
        printf "FAILED after its last test: %s", stray
        append(logs "/results", "FAILED 0 first " name[test] "::exit")
    }
}

function unescape(text) {
    sub(/"(, "[a-z]+": "[^"]*")* \}$/, "", text)
    gsub(/\\\\/, "\001", text)
    gsub(/\\n/, "\n", text)
    gsub(/\\t/, "\t", text)
    gsub(/\\"/, "\"", text)
    gsub(/\001/, "\\", text)
    return text
}

function append(file, line) {
    print line >> file
    close(file)
}

function finish(test, outcome, seconds, output,    lines, count, i, remarks) {
    if (!(test in name)) return
    is_finished[test] = 1
    # A test that simulates the clock of its own thread reports nonsense.
    if (seconds > 86400) seconds = 0
    count = split(output, lines, "\n")
    for (i = 1; i <= count; i++) {
        if (sub(/^QUEUED: /, "", lines[i])) seconds -= lines[i]
        if (mode != "first" && sub(/^TABLE: /, "", lines[i])) remarks = remarks "   " lines[i] "\n"
        # For the test program, a test that skips has passed.
        if (outcome != "FAILED" && sub(/.*SKIP: /, "", lines[i])) {
            outcome = ENVIRON["QUORATE_NO_SKIP"] ? "FAILED" : "skipped"
            remarks = remarks "   " lines[i] "\n"
        }
    }

    if (outcome == "FAILED") has_failure = 1
    if (output != "") append(logs "/" name[test] ".log", output)
    append(logs "/results", sprintf("%s %.1f %s %s", outcome, seconds, tier[test], name[test]))
    if (outcome == "passed" && mark[test] != "") append(passes, name[test] " " mark[test])

    finished++
    if (outcome == "FAILED" || verbose == "yes") remarks = output "\n"
    if (outcome != "passed" || remarks != "" || seconds >= 10 || tier[test] != "first")
        printf "%-7s %5d s  %s (%d of %d)\n%s", outcome, seconds, name[test], finished, total, remarks
    fflush()
}
