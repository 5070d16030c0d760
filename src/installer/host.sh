#!/bin/sh
# What `quoratectl cluster` does on a node's machine, as root: host.sh STEP ARGUMENT…
#
# Files arrive in a stage, and a later step moves them into place. So a transfer that breaks changes nothing.
set -eu
umask 077
PATH=$PATH:/usr/sbin:/sbin

etc=/etc/quorate
data=/var/lib/quorate
# The sums of the files that were put into $etc. If one differs, a person has edited it.
sums=$etc/.written
# Each stage is in the file system of its place, so that a move is atomic.
program_stage=/usr/lib/quorate-stage
file_stage=/etc/quorate-stage
# The files that were replaced, until the node has worked with the new ones.
earlier=/etc/quorate-earlier
# It exists from the stop of all nodes for an upgrade, until this node has worked again.
full_stop=/etc/quorate-full-stop
# What $etc would be with the staged files, during their check.
preview=/etc/quorate-preview
# The staged programs, as they will lie in /usr.
staged=$program_stage/root/usr

restart_node() { systemctl try-restart quorated; }
fact() { printf '%s=%s\n' "$1" "$2"; }
holds() {
    name=$1
    shift
    if "$@" > /dev/null 2>&1; then fact "$name" yes; fi
}
is_packaged() { dpkg-query --search /usr/bin/quorated > /dev/null 2>&1; }
is_half_installed() { is_packaged && ! dpkg-query --status quorate | grep -q '^Status: .* installed$'; }
is_unedited() { (cd "$etc" && sha256sum -c "$sums"); }

inspect() {
    fact machine "$(uname -m)"
    holds systemd command -v systemctl
    holds packaged is_packaged
    holds store test -e "$data/identity"
    holds running systemctl is-active quorated
    holds unedited is_unedited
    holds applied test -e "$etc/.applied"
    holds unconfirmed test -e "$earlier"
    holds full_stop test -e "$full_stop"
    # The unit of the timer comes last, so programs without it were installed only in part.
    if [ -x /usr/bin/quorated ] && [ -x /usr/bin/quoratectl ] && [ -e /usr/lib/systemd/system/quorate-backup.timer ] && ! is_half_installed; then
        fact version "$(/usr/bin/quorated --version | cut -d' ' -f2)"
    fi
}

sums_in() { find -L "$@" -type f -exec sha256sum {} + 2> /dev/null || true; }
file_sums() { sums_in "$etc"; }
all_sums() { sums_in "$etc" /usr/bin/quorated /usr/bin/quoratectl /usr/lib/quorate /usr/lib/systemd/system/quorate*; }

show_path() { [ ! -e "$1" ] || cat "$1"; }
show() { show_path "$etc/$1"; }
names_in() { [ ! -d "$1" ] || find "$1/" -type f -printf '%P\n' -o -type l -printf '%P\n'; }

# offer PATH SUM: receives a file beside the one that it replaces, with that one's owner and mode.
offer() {
    file=$(readlink -m "$1")
    rm -f "$file.offered"
    (set -C && cat > "$file.offered")
    [ "$(sha256sum < "$file.offered" | cut -d' ' -f1)" = "$2" ] || { echo "$1 did not arrive whole" >&2; exit 1; }
    if [ -e "$file" ]; then
        chown --reference="$file" "$file.offered"
        chmod --reference="$file" "$file.offered"
    else
        chmod 644 "$file.offered"
    fi
    sync "$file.offered"
}

# take PATH…: moves offered files into place together, such as a key and its certificate.
take() {
    for path; do
        file=$(readlink -m "$path")
        mv -f "$file.offered" "$file"
    done
    for path; do note_sum "${path#"$etc"/}" "$(sha256sum < "$path" | cut -d' ' -f1)"; done
}

# note_sum NAME SUM, if NAME is one of the files that were put into $etc.
note_sum() {
    [ -s "$sums" ] || return 0
    awk -v name="$1" -v sum="$2" '$2 == name { $0 = sum "  " name } 1' "$sums" > "$sums.new"
    mv -f "$sums.new" "$sums"
}
mark_edited() { for name; do note_sum "$name" "$(printf %064d 0)"; done; }

# prepare_jobs DIRECTORY: the token is for the user who logs in, and for the web server's group.
prepare_jobs() {
    [ -d "$1" ] || install -d -m 755 "$1"
    [ ! -e "$1/token" ] || return 0
    install -m 640 -o "${SUDO_USER:-root}" /dev/null "$1/token"
    chgrp www-data "$1/token" 2> /dev/null || true
}

# prepare_forwarding DIRECTORY: only root reads the token. The workers of nginx write in `state`.
prepare_forwarding() {
    [ -d "$1" ] || install -d -m 755 "$1"
    [ -e "$1/token" ] || install -m 600 /dev/null "$1/token"
    [ ! -e "$1/state" ] || return 0
    install -d -m 755 /var/lib/quorate-forwarding
    worker=$(sed -n 's/^[[:space:]]*user[[:space:]]\{1,\}\([^[:space:];]*\).*/\1/p' /etc/nginx/nginx.conf 2> /dev/null || true)
    chown "${worker:-www-data}" /var/lib/quorate-forwarding 2> /dev/null || true
    ln -sfn /var/lib/quorate-forwarding "$1/state"
}

# reload_web_servers DIRECTORY: those that run, and whose configuration names the directory.
reload_web_servers() {
    [ -e "$1/nodes" ] || return 0
    if grep -Rqs -F "$1" /etc/nginx && systemctl is-active nginx > /dev/null; then
        nginx -t -q
        systemctl reload nginx
    fi
    # HAProxy's unit checks the configuration itself.
    if grep -Rqs -F "$1" /etc/haproxy && systemctl is-active haproxy > /dev/null; then systemctl reload haproxy; fi
}

# unreached CA URL…: prints the nodes that do not answer this machine.
unreached() {
    ca=$1
    shift
    command -v curl > /dev/null || return 0
    for url; do curl --silent --noproxy '*' --max-time 5 --cacert "$ca" --output /dev/null "$url/livez" || echo "$url"; done
}

stage_of() { if [ "$1" = programs ]; then echo "$program_stage"; else echo "$file_stage"; fi; }
clear_stage() {
    rm -rf "$(stage_of "$1")"
    mkdir "$(stage_of "$1")"
}
clean() { rm -rf "$program_stage" "$file_stage" "$preview"; }
receive() {
    file=$(stage_of "$1")/$2
    mkdir -p "${file%/*}"
    cat > "$file"
}
make_executable() { chmod u+x "$file_stage/$1"; }

# Unpacks the staged programs, and sees whether they run here.
check_programs() {
    cd "$program_stage"
    mkdir -p "$staged"
    [ ! -e quorate.deb ] || dpkg-deb --extract quorate.deb root
    [ ! -e quorate.tar.gz ] || tar -xzpf quorate.tar.gz -C "$staged" --no-same-owner
    chmod 755 "$staged/bin/quorated" "$staged/bin/quoratectl"
    [ ! -d "$staged/lib/quorate" ] || find "$staged/lib/quorate" -type f ! -name '*.py' -exec chmod 755 {} +
    chmod -R a+rX,go-w .
    "$staged/bin/quorated" --version > /dev/null
    "$staged/bin/quoratectl" --version > /dev/null
}

has_user() { id quorate > /dev/null 2>&1; }

checks_upgrades() { "$1" check-config --help 2> /dev/null | grep -q -- --upgrade; }

# check_as_node PROGRAM FILE: as the node's user, and with the variables that systemd has given to the node.
check_as_node() (
    cd /
    pid=$(systemctl show --property MainPID --value quorated 2> /dev/null) || pid=0
    names=$(grep -o "_env *= *[\"'][A-Za-z0-9_]*" "$2" | sed "s/.*[\"']//")
    set -f
    for name in $names CREDENTIALS_DIRECTORY; do
        if setting=$(grep -sz "^$name=" "/proc/$pid/environ" | tr -d '\0') && [ -n "$setting" ]; then export "${setting?}"; fi
    done
    set -- "$1" check-config --config "$2"
    for address in ${new_addresses:-}; do set -- "$@" --listen "$address"; done
    # With this option, the check covers the programs that the node runs. 0.2.0 lacks it, and its upgrade needs `cluster export`.
    if has_user && "$1" check-config --help | grep -q -- --user; then set -- "$@" --user quorate; fi
    # A node whose program lacks this option has 0.4.0 or older, under which more was open.
    if [ -n "${is_upgrade:-}" ] && checks_upgrades "$1" && ! checks_upgrades /usr/bin/quorated; then set -- "$@" --upgrade; fi
    # A new machine gets the user with its programs. Its files are checked again then.
    ! has_user || set -- setpriv --reuid quorate --regid quorate --init-groups "$@"
    "$@" > /dev/null
)
check_installed() { check_as_node /usr/bin/quorated "$etc/node.toml"; }
check_upgrade() { as_upgrade check_as_node "$staged/bin/quorated" "$etc/node.toml"; }
# as_upgrade STEP…: its check also tests what the staged programs would stop.
as_upgrade() {
    is_upgrade=yes
    "$@"
}

# A fresh machine often updates itself for some minutes.
install_package() {
    give_up_at=$(($(date +%s) + 600))
    until said=$(LC_ALL=C dpkg --install quorate.deb 2>&1); do
        case $said in
            *'locked by'*) [ "$(date +%s)" -ge "$give_up_at" ] || { sleep 1; continue; } ;;
        esac
        echo "$said" >&2
        exit 1
    done
}

install_programs() {
    cd "$program_stage"
    if [ -e quorate.deb ]; then
        # The package restarts a node that runs, but only if it replaces an earlier package.
        if is_packaged && ! is_half_installed; then restart=true; else restart=restart_node; fi
        install_package
        $restart
    else
        cd "$staged"
        umask 022
        install -D -m 644 lib/sysusers.d/quorate.conf /usr/lib/sysusers.d/quorate.conf
        systemd-sysusers quorate.conf 2> /dev/null
        install -d -o root -g quorate -m 750 "$etc"
        install -d -o quorate -g quorate -m 700 "$data"
        sync bin/quorated bin/quoratectl
        mv -f bin/quorated bin/quoratectl /usr/bin
        cp -R --remove-destination . /usr
        # With SELinux, a file that is moved keeps the label of its stage.
        ! command -v restorecon > /dev/null || restorecon /usr/bin/quorated /usr/bin/quoratectl
        systemctl daemon-reload
        restart_node
    fi
    rm -rf "$program_stage"
}

# Prints `yes` if the staged files would change anything. Otherwise removes them, because they have secrets.
differs() {
    for file in "$file_stage"/*; do
        cmp -s "$file" "$etc/${file##*/}" || { echo yes; return; }
    done
    rm -rf "$file_stage"
}

# check_files [ADDRESS…]: checks the staged files with the programs that will read them, and changes nothing. The node must be able to
# listen at the addresses.
# shellcheck disable=SC2120
check_files() {
    new_addresses=$*
    ! has_user || chgrp -R quorate "$file_stage"
    chmod -R u+rwX,g+rX-w,o= "$file_stage"
    rm -rf "$preview"
    [ ! -e "$etc" ] || cp -pRH "$etc" "$preview"
    cp -pRT --remove-destination "$file_stage" "$preview"
    program=/usr/bin/quorated
    [ ! -e "$staged/bin/quorated" ] || program=$staged/bin/quorated
    sed -i "s|\([\"']\)$etc/|\1$preview/|g" "$preview/node.toml"
    [ ! -e "$staged/lib/quorate" ] || sed -i "s|\"/usr/lib/quorate/|\"$staged/lib/quorate/|g" "$preview/node.toml"
    status=0
    said=$(check_as_node "$program" "$preview/node.toml" 2>&1) || status=$?
    # The user never sees this node.toml, so a line's key says more than its number.
    said=$(printf '%s\n' "$said" | awk 'NR == FNR { key[FNR] = $1; next }
        match($0, /[^ ]*node[.]toml:[0-9]+:[0-9]+/) { split(substr($0, RSTART), at, ":"); $0 = key[at[2]] substr($0, RSTART + RLENGTH) } 1' "$preview/node.toml" -)
    rm -rf "$preview"
    [ "$status" != 0 ] || return 0
    rm -rf "$file_stage"
    printf '%s\n' "$said" | sed "s|$preview|$etc|g; s|$staged|/usr|g" >&2
    exit 1
}

# The files below the current directory. node.toml comes last: a machine that has it has all that it names.
list_files() {
    find . ! -type d ! -path ./node.toml | cut -c3-
    [ ! -e node.toml ] || echo node.toml
}

# place_files own|applied: whether the files come from `cluster create` or a cluster file.
place_files() {
    # shellcheck disable=SC2119
    check_files
    cd "$file_stage"
    written=$({
        list_files | while read -r file; do [ ! -f "$file" ] || sha256sum -- "$file"; done
        show .written
    } | sort -s -u -k2)
    printf '%s\n' "$written" > .written
    [ "$1" != applied ] || : > .applied
    mkdir -p "$earlier"
    [ -e "$sums" ] || : > "$sums"
    list_files | while read -r file; do
        # After an interrupted run, the copy that is there is the last one that worked.
        if [ -e "$etc/$file" ] && [ ! -e "$earlier/$file" ]; then (cd "$etc" && cp -a --parents -- "$file" "$earlier"); fi
        [ -e "$etc/$file" ] || printf '%s\n' "$file" >> "$earlier/.added"
        [ -d "$(dirname "$etc/$file")" ] || install -d -g quorate -m 750 "$(dirname "$etc/$file")"
        [ -L "$file" ] || sync -- "$file"
        mv -f -- "$file" "$etc/$file"
    done
    cd /
    rm -rf "$file_stage"
}
keep_files() { rm -rf "$earlier" "$full_stop"; }
restore_files() {
    cd "$earlier"
    list_files | while read -r file; do [ "$file" = .added ] || mv -f -- "$file" "$etc/$file"; done
    [ ! -e .added ] || while read -r file; do rm -f "$etc/$file"; done < .added
    rm -f .added
}

install_files() {
    rm -rf "$program_stage"
    place_files "$1"
    keep_files
    restart_node
}

# restore REASON < BACKUP
restore() {
    backup=$(mktemp)
    trap 'rm -f "$backup"' EXIT
    cat > "$backup"
    # This backup has the later revocations already. An older release would refuse the flag, and ignores its variable.
    QUORATE_WITHOUT_REVOCATIONS=true /usr/bin/quoratectl restore "$backup" --yes --reason="$1" > /dev/null
}

stop() { [ ! -e /usr/bin/quorated ] || systemctl stop quorated; }

stop_for_upgrade() {
    : > "$full_stop"
    sync "$full_stop"
    stop
}
undo_stop() {
    [ ! -e "$earlier" ] || (restore_files)
    start
    keep_files
}
install_and_start() {
    (install_programs)
    start
}

main_pid() { systemctl show --property MainPID --value "$1"; }
running_watchdogs() {
    for unit in quorate-watchdog quorate-postgresql quorate-mariadb; do
        [ "$(main_pid "$unit")" = 0 ] || echo "$unit"
    done
}
watchdog_releases() { for unit in $(running_watchdogs); do "/proc/$(main_pid "$unit")/exe" --version | cut -d' ' -f2; done; }

# systemd restarts a watchdog that fails without end, so only a process that lasts shows that it works.
upgrade_watchdogs() {
    units=$(running_watchdogs)
    (install_programs)
    for unit in $units; do
        systemctl restart "$unit"
        pid=$(main_pid "$unit")
        sleep 3
        if [ "$pid" = 0 ] || [ "$pid" != "$(main_pid "$unit")" ]; then
            echo "$unit ends as soon as it is started" >&2
            log "$unit" >&2
            exit 1
        fi
    done
}

restart() {
    restart_node || { log >&2; exit 1; }
    start
}

# The signal gets no answer, so the node is given a moment to read its files.
reload() {
    systemctl reload quorated
    sleep 1
}

# Prints the files that stay. A watchdog on this machine may need them, and the CA's certificate too.
erase() {
    systemctl disable --now quorated quorate-backup.timer > /dev/null
    [ ! -e "$data" ] || find "$data/" -mindepth 1 -delete
    show .written | while read -r _ file; do [ "$file" = ca.crt ] || rm -f "$etc/$file"; done
    rm -f "$etc"/node-*.key "$etc"/node-*.crt "$etc/node.toml" "$etc"/node.toml.node-* "$etc/.applied" "$sums"
    clean
    keep_files
    left=$(find "$etc/" ! -type d ! -name ca.crt)
    if [ -n "$left" ]; then printf '%s\n' "$left"; else rm -f "$etc/ca.crt"; fi
}

# All settings and secrets but this node's own key, for a new node.
pack() { tar -c -C "$etc" --exclude='./node-*.key' --exclude='./node-*.crt' --exclude='./.*' .; }
unpack() { tar -x -C "$file_stage" --no-same-owner; }

# Ends a node whose place another one takes on the same machine. Nothing is deleted.
set_aside() {
    stop
    if [ -e "$data" ]; then mv -T "$data" "$(mktemp -d "$data.node-$1.XXXX")"; fi
    ! has_user || install -d -o quorate -g quorate -m 700 "$data"
    [ ! -e "$etc/node.toml" ] || mv -f "$etc/node.toml" "$etc/node.toml.node-$1"
}

create_store() { /usr/bin/quorated init > /dev/null; }

start() {
    systemctl enable --now quorated quorate-backup.timer 2> /dev/null || { log >&2; exit 1; }
}

is_alive() { systemctl is-active quorated; }

log() { journalctl --unit "${1:-quorated}" --lines 10 --output cat --no-pager || true; }

reach() { /usr/bin/quorated reach -- "$@"; }

# A step that has begun is completed, also if its caller is gone. The next caller waits for that.
trap '' HUP PIPE
exec 9> /run/quorate-cluster.lock
flock 9
# Without the lock's file, so that no program that outlives a step keeps it.
("$@") 9>&-
