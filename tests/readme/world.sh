# The machines on which the blocks of the guides run. This is the first process of new namespaces (see world.rs).
# usage: bash world.sh SCRATCH BINARIES PACKAGE
set -euo pipefail
scratch=$1 binaries=$2 package=$3
here=${BASH_SOURCE[0]%/*}
export PATH="$scratch/bin:$PATH:/usr/sbin:/sbin"

# --- The network: the nodes have one each, joined by a bridge; everything else shares the bridge's. -----------------------
mount -t tmpfs tmpfs /run
mkdir -p /run/netns /run/lock
ip link set lo up
ip link add lan type bridge
ip link set lan up
for address in 192.0.2.53 203.0.113.10 198.51.100.20 1.1.1.1 8.8.8.8; do ip address add "$address/32" dev lan; done
add_node() {
    ip netns add "$1"
    ip link add "$1" type veth peer name wan netns "$1"
    ip link set "$1" master lan up
    ip -n "$1" link set lo up
    ip -n "$1" address add "$2/32" dev wan
    ip -n "$1" link set wan up
    ip -n "$1" route add default dev wan
    ip route add "$2/32" dev lan src 192.0.2.53
}
add_node node-1 203.0.113.11
add_node node-2 198.51.100.12
add_node node-3 192.0.2.13
add_node node-4 198.51.100.14
add_node node-5 192.0.2.14
add_node node-6 203.0.113.15
: > "$scratch/chat"
for id in {1..6}; do
    nsenter "--net=/run/netns/node-$id" python3 "$here/chat.py" "$scratch/chat" 2> "$scratch/chat-$id.log" &
    chats[id]=$!
done

# --- The machines: each sees the real system and writes into a layer of its own. ------------------------------------------
layers=$scratch/layers
mkdir -p "$layers" "$scratch/bin"
mount -t tmpfs tmpfs "$layers"
export world=$scratch
machine_of() {
    case $1 in
        203.0.113.11) echo node-1 ;; 198.51.100.12) echo node-2 ;; 192.0.2.13) echo node-3 ;;
        198.51.100.14) echo node-4 ;; 192.0.2.14) echo node-5 ;; 203.0.113.15) echo node-6 ;;
        192.0.2.53) echo dns ;; 203.0.113.10) echo eu ;; 198.51.100.20) echo us ;;
        *) echo "no machine has the address $1" >&2; return 1 ;;
    esac
}
# Runs a command on a machine. A process that sleeps keeps the machine's files mounted.
on() {
    local machine=$1 dir network=()
    local pid=$layers/$machine/pid
    shift
    if [[ ! -e $pid ]]; then
        [[ ! -e /run/netns/$machine ]] || network=(nsenter "--net=/run/netns/$machine")
        for dir in etc var usr home; do mkdir -p "$layers/$machine/$dir/upper" "$layers/$machine/$dir/work"; done
        echo 'nameserver 192.0.2.53' > "$layers/$machine/etc/upper/resolv.conf"
        ${network[@]+"${network[@]}"} unshare --mount bash -euc '
            for dir in etc var usr; do
                mount -t overlay overlay -o "lowerdir=/$dir,upperdir=$1/$dir/upper,workdir=$1/$dir/work" "/$dir"
            done
            # /run is shared, but the lock of the installer is for one machine.
            touch "$1/lock" /run/quorate-cluster.lock
            mount --bind "$1/lock" /run/quorate-cluster.lock
            echo $$ > "$1/new" && mv "$1/new" "$1/pid"
            exec sleep infinity
        ' bash "$layers/$machine" > "$layers/$machine/log" 2>&1 < /dev/null &
        until [[ -e $pid ]]; do sleep 0.05; done
    fi
    HOME=$layers/$machine/home nsenter "--target=$(cat "$pid")" --mount --net bash -c 'cd "$HOME" && exec "$@"' bash "$@"
}
export -f on machine_of
export layers

# --- Stand-ins for sudo, systemd and ssh, which these machines lack. -----------------------------------------
tool() { cat > "$scratch/bin/$1" && chmod 755 "$scratch/bin/$1"; }
# usage: await-answer PID LOG COMMAND…    Repeats the command until it succeeds. If the server ends, this fails at once with its log.
tool await-answer <<'END'
#!/bin/bash
until "${@:3}"; do
    kill -0 "$1" 2> /dev/null && ((SECONDS < 180)) || { echo "no answer to: ${*:3}"; cat "$2"; exit 1; } >&2
    sleep 0.1
done
END
# usage: speaks HTTP|SSH ADDRESS PORT    An open port is not enough: the server must send a line of that protocol.
tool speaks <<'END'
#!/bin/bash
exec 2> /dev/null
exec 3<> "/dev/tcp/$2/$3" || exit
[[ $1 != HTTP ]] || printf 'GET / HTTP/1.0\r\n\r\n' >&3
read -rt 2 line <&3 && [[ $line == "$1"* ]]
END
for id in {1..6}; do
    await-answer "${chats[id]}" "$scratch/chat-$id.log" nsenter "--net=/run/netns/node-$id" speaks HTTP 127.0.0.2 8065
done
tool sudo <<'END'
#!/bin/bash
exec "$@"
END
tool ssh <<'END'
#!/bin/bash
set -euo pipefail
machine=$(machine_of "${1#*@}")
shift
on "$machine" "$@"
END
tool scp <<'END'
#!/bin/bash
set -euo pipefail
[[ ${*: -1} =~ ^root@(.*):$ ]]
machine=$(machine_of "${BASH_REMATCH[1]}")
mkdir -p "$layers/$machine/home"
cp "${@:1:$#-1}" "$layers/$machine/home"
END
# Starts what a unit says, as the unit's user; checks the unit with systemd's own judge.
tool systemctl <<'END'
#!/bin/bash
set -euo pipefail
# A node runs with a copy of its settings in which the chat's port stands for the public controls. An edit of the file itself would
# look like a person's.
copy=/etc/quorate-loopback.toml
copy_settings() {
    sed 's/1\.1\.1\.1:53/127.0.0.1:8065/; s/8\.8\.8\.8:53/127.0.0.2:8065/; s/^allow = \[/&"127.0.0.0\/8", /' /etc/quorate/node.toml > $copy
    grep -qx '\[probes\]' $copy || printf '\n[probes]\n' >> $copy
    grep -q '^allow = ' $copy || sed -i '/^\[probes\]/a allow = ["public", "127.0.0.0/8"]' $copy
    chmod 644 $copy
}
case "${*%.service}" in
    'restart named')
        mkdir -p /run/named
        chown bind:bind /run/named
        chown -R bind:bind /var/lib/bind
        named-checkconf
        setsid named -u bind -f -4 > "$world/named.log" 2>&1 < /dev/null &
        await-answer $! "$world/named.log" sh -c 'dig +short +time=1 +tries=1 @192.0.2.53 example.com SOA | grep -q hostmaster'
        ;;
    'stop nginx') kill "$(cat "$world/$(basename "${HOME%/*}").pid")" ;;
    'start nginx')
        case $HOME in
            */eu/home) setsid region 203.0.113.10 "$world/eu.pid" ;;
            */us/home) setsid region 198.51.100.20 "$world/us.pid" ;;
        esac
        ;;
    'reload quorated') copy_settings && kill -HUP "$(cat "$HOME/quorated.pid")" ;;
    'show --property MainPID --value quorated') cat "$HOME/quorated.pid" ;;
    'restart quorated') systemctl stop quorated && systemctl start quorated ;;
    daemon-reload) ;;
    'is-active quorated') kill -0 "$(cat "$HOME/quorated.pid")" ;;
    'try-restart quorated') ! systemctl is-active quorated 2> /dev/null || { systemctl stop quorated && systemctl start quorated; } ;;
    'enable --now quorated quorate-backup.timer')
        [[ -e $HOME/quorated.pid ]] || systemd-analyze verify /usr/lib/systemd/system/quorate{d.service,-backup.service,-backup.timer}
        systemctl start quorated
        ;;
    'stop quorated' | 'disable --now quorated quorate-backup.timer')
        [[ -e $HOME/quorated.pid ]] || exit 0
        pid=$(cat "$HOME/quorated.pid")
        kill "$pid" || true
        while kill -0 "$pid" 2> /dev/null; do sleep 0.1; done
        ;;
    'start quorated')
        ! systemctl is-active quorated 2> /dev/null || exit 0
        unit=/usr/lib/systemd/system/quorated.service
        as_user="setpriv --reuid quorate --regid quorate --init-groups --inh-caps=-all --no-new-privs"
        $as_user $(sed -n 's/^ExecStartPre=//p' "$unit")
        copy_settings
        setsid $as_user $(sed -n "s|/etc/quorate/node.toml|$copy|; s/^ExecStart=//p" "$unit") >> "$HOME/quorated.log" 2>&1 < /dev/null &
        echo $! > "$HOME/quorated.pid"
        ;;
    *) echo "systemctl $*: not available in this test" >&2; exit 1 ;;
esac
END
# Every command over ssh sums the programs, which are huge in a test build. OpenSSL gives the same sums several times faster.
tool sha256sum <<'END'
#!/bin/bash
set -o pipefail
[[ $* == */usr/bin/quorated* ]] || exec /usr/bin/sha256sum "$@"
openssl dgst -sha256 -r "$@" | sed 's/ \*/  /'
END
# A region's health endpoint; returns once it answers.
tool region <<'END'
#!/bin/bash
python3 - "$1" "$2" > "$2.log" 2>&1 < /dev/null <<'PYTHON' &
import http.server, os, sys
class Health(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = b'{"status":"UP"}'
        self.send_response(200 if self.path in ("/", "/health") else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
http.server.ThreadingHTTPServer.request_queue_size = 128
server = http.server.ThreadingHTTPServer((sys.argv[1], 80), Health)
with open(sys.argv[2], "w") as file:
    file.write(str(os.getpid()))
server.serve_forever()
PYTHON
await-answer $! "$2.log" speaks HTTP "$1" 80
END

region 203.0.113.10 "$scratch/eu.pid"
region 198.51.100.20 "$scratch/us.pid"

# --- The administrator's clone, already built. ----------------------------------------------------------------------------
clone=$scratch/clone
mkdir -p "$scratch/home"
mkdir -p "$clone/target"
ln -s "$package" "$clone/target/packages"

fail() {
    echo "$1: this block failed on $2"
    for log in "$scratch"/named.log "$layers"/*/home/{quorated,watchdog}.log; do
        [[ -e $log ]] && echo "--- $log" && tail -n 25 "$log"
    done
    exit 1
}

# Starts sshd on the usual machines and on those of the arguments, and lets the laptop in. The stand-ins for ssh and scp go.
use_real_ssh() {
    local address machine
    rm "$scratch/bin/ssh" "$scratch/bin/scp"
    mkdir -p /run/sshd "$layers/tmp"
    mount -t tmpfs tmpfs "$layers/tmp"
    ssh-keygen -q -t ed25519 -N '' -f "$scratch/host-key"
    ssh-keygen -q -t ed25519 -N '' -f "$scratch/user-key"
    on laptop tee /etc/ssh/ssh_config > /dev/null <<END
IdentityFile $scratch/user-key
UserKnownHostsFile $scratch/known-hosts
StrictHostKeyChecking accept-new
LogLevel ERROR
KexAlgorithms curve25519-sha256
Ciphers aes128-gcm@openssh.com
END
    for address in 203.0.113.11 198.51.100.12 192.0.2.13 192.0.2.14 192.0.2.53 203.0.113.10 "$@"; do
        machine=$(machine_of "$address")
        on "$machine" "$(command -v sshd)" -D -e -f /dev/null -h "$scratch/host-key" -o "ListenAddress $address" -o 'PidFile none' \
            -o "AuthorizedKeysFile $scratch/user-key.pub" -o 'StrictModes no' -o "Subsystem sftp internal-sftp -d $layers/$machine/home" \
            -o "SetEnv PATH=$PATH HOME=$layers/$machine/home world=$world" > "$scratch/sshd-$address.log" 2>&1 < /dev/null &
        await-answer $! "$scratch/sshd-$address.log" speaks SSH "$address" 22
    done
    on laptop sh -c 'umask 077; echo http://127.0.0.1:8065/hooks/only-the-nodes-know > slack-url.txt'
    # `cluster create` connects to the default controls once. In this network their addresses are the bridge's own.
    python3 -c '
import socket, threading
def serve(server):
    while True: server.accept()[0].close()
for address in "1.1.1.1", "8.8.8.8":
    threading.Thread(target=serve, args=[socket.create_server((address, 5353))]).start()' &
    nft 'table ip controls { chain in { type nat hook prerouting priority -100; ip daddr { 1.1.1.1, 8.8.8.8 } tcp dport 53 dnat to :5353; }; }'
}

# BIND, whose zone has the record before Quorate comes.
start_dns() {
    follow manual-setup.md tsig-keygen
    printf 'server 192.0.2.53\nupdate add app.example.com 300 A 203.0.113.10\nsend\n' | on dns nsupdate -k /etc/bind/quorate.key
}

# Serves the release files on loopback, at GitHub's paths. The laptop's curl asks there in place of the repository.
serve_release() {
    local releases=$scratch/site/releases repository
    repository=$(sed -n 's/^repository = "\(.*\)"/\1/p' "$here/../../Cargo.toml")
    export QUORATE_REPOSITORY=http://127.0.0.1:8000
    mkdir -p "$releases"/{latest,download}
    ln -s "$package" "$releases/latest/download"
    ln -s "$package" "$releases/download/v$("$binaries/quorated" --version | cut -d' ' -f2)"
    python3 -m http.server --bind 127.0.0.1 --directory "$scratch/site" 8000 > "$scratch/site.log" 2>&1 &
    await-answer $! "$scratch/site.log" speaks HTTP 127.0.0.1 8000
    tool curl <<END
#!/bin/bash
exec $(command -v curl) "\${@/#"$repository"/$QUORATE_REPOSITORY}"
END
}

# Waits for a pattern in a file.
await() {
    local deadline=$((SECONDS + 60))
    until grep -q -- "$1" "$2"; do
        ((SECONDS < deadline)) || { cat "$2"; return 1; }
        sleep 0.1
    done
}

# Runs `quorated try` until its page shows both endpoints and it has seen an outage. The 10 s are the product's promise, so other
# tests must not take its processor.
trial() {
    local began=${EPOCHREALTIME/./} said=$scratch/trial took pid page=$scratch/page
    : > "$said"
    on laptop env TMPDIR="$layers/tmp" nice -n -15 bash -c 'echo $$ > trial.pid; eval "exec $(cat "$1")"' bash "$1" 2> "$said" &
    await 'http://127.0.0.1:7701/' "$said" || return 1
    curl --silent --no-buffer --noproxy '*' http://127.0.0.1:7701/overview > "$page" &
    await '203.0.113.10/health.*198.51.100.20/health' "$page" || return 1
    took=$(((${EPOCHREALTIME/./} - began) / 1000))
    echo "the page shows the endpoints after $took ms"
    ((took < 10000)) && await 'One site is no quorum' "$page" && await 'primary is up' "$said" && await 'standby is up' "$said" || return 1
    on eu systemctl stop nginx
    await 'Quorate would now change app.example.com A to 198.51.100.20' "$said" || return 1
    on eu systemctl start nginx
    pid=$(cat "$layers/laptop/home/trial.pid")
    kill "$pid"
    while kill -0 "$pid" 2> /dev/null; do sleep 0.1; done
    cat "$said"
}

# Runs a file where a person types.
as_person() {
    case $1 in
        admin) (cd "$clone" && HOME=$scratch/home PATH="$binaries:$PATH" bash -euo pipefail "$2") ;;
        laptop) on laptop env -u XDG_CONFIG_HOME TMPDIR="$layers/tmp" no_proxy='*' bash -euo pipefail "$2" < /dev/null ;;
        # A job has the laptop's files, but not its context.
        pipeline)
            on laptop env XDG_CONFIG_HOME="$layers/laptop/home/runner" no_proxy='*' \
                QUORATE_ACCESS="$(< "$layers/laptop/home/.config/quorate/prod/pipeline-deploy.access")" bash -euo pipefail "$2" < /dev/null
            ;;
        # At a terminal, where the person answers yes.
        laptop-asks) echo y | on laptop env -u XDG_CONFIG_HOME NO_COLOR=1 no_proxy='*' script --echo never --quiet --return --command "bash -euo pipefail $2" /dev/null ;;
    esac
}

# Nodes die with their machines, and return later.
lose() { for node in "$@"; do kill -KILL "$(cat "$layers/$node/home/quorated.pid")"; done; }
return_nodes() { for node in "$@"; do on "$node" systemctl start quorated; done; }

# Whether a block has printed what its page shows.
is_as_shown() { [[ ! -s ${1%.sh}.prints ]] || python3 "$here/prints.py" "${1%.sh}.prints" "$scratch/out" > "$scratch/difference"; }

# Runs one block: its page and line, its place, its file, and the pattern that its output must come to have.
step() {
    local line=$1 place=$2 file=$3 until=$4 id deadline=$((SECONDS + ${patience:-60}))
    echo "=== $line, $place ($SECONDS s)"
    case $place in
        dns | eu | us) on "$place" bash -euo pipefail "$file" || fail "$line" "$place" ;;
        regions)
            sed '1s/^region=eu .*/region=us/' "$file" > "$file.us"
            on eu bash -euo pipefail "$file" && on us bash -euo pipefail "$file.us" || fail "$line" "$place"
            ;;
        each-node) for id in 1 2 3; do on "node-$id" bash -euo pipefail "$file" || fail "$line" "node $id"; done ;;
        survivor) on node-1 bash -euo pipefail "$file" || fail "$line" "$place" ;;
        node)
            node_block=$file
            for id in 1 2 3; do
                case $id in
                    1) cp "$file" "$file.1" ;;
                    2) sed '1s/.*/site=oslo address=198.51.100.12/' "$file" > "$file.2" ;;
                    3) sed '1s/.*/site=rome address=192.0.2.13/' "$file" > "$file.3" ;;
                esac
                on "node-$id" bash -euo pipefail "$file.$id" || fail "$line" "node $id"
            done
            ;;
        # Each line replaces the first one of the block for nodes.
        new-nodes)
            while read -r first; do
                sed "1s/.*/$first/" "$node_block" > "$file.new"
                on "$(machine_of "${first##*=}")" bash -euo pipefail "$file.new" < /dev/null || fail "$line" "$first"
            done < "$file"
            ;;
        # A table goes to the end of the file, and a key to its top.
        cluster.toml)
            if [[ $(< "$file") == \[* ]]; then on laptop sed -i "\$r $file" cluster.toml; else on laptop sed -i "1e cat $file" cluster.toml; fi
            ;;
        trial) trial "$file" || fail "$line" "$place" ;;
        admin | laptop | laptop-asks | pipeline)
            while true; do
                : > "$scratch/difference"
                as_person "$place" "$file" > "$scratch/out" 2>&1 && status=0 || status=$?
                ((status == 0)) && { [[ -z $until ]] || grep -q -- "$until" "$scratch/out"; } && is_as_shown "$file" && break
                if [[ -z $until ]] || ((SECONDS >= deadline)); then
                    cat "$scratch/out" "$scratch/difference"
                    fail "$line" "$place"
                fi
                sleep 0.5
            done
            tee -a "$scratch/transcript" < "$scratch/out"
            ;;
        *) echo "$line: no place is called $place" && exit 1 ;;
    esac
}

# block PAGE PATTERN: the file of the page's first block with this pattern.
block() { grep -l -- "$2" "$scratch/$1"/*.sh | sed -n 1p || fail "$1 has no block with $2" laptop >&2; }

# follow PAGE [FIRST [LAST]]: runs all blocks of a page, the one with a pattern, or those from one pattern to another.
follow() {
    local file first
    first=$(block "$1" "${2:-}")
    for file in "$scratch/$1"/*.sh; do
        [[ $file < $first ]] && continue
        step "$1:$(basename "$file" .sh)" "$(< "${file%.sh}.place")" "$file" "$(< "${file%.sh}.until")"
        if (($# > 1)) && grep -q -- "${3:-$2}" "$file"; then return; fi
    done
    (($# == 1)) || fail "$1 has no later block with $3" laptop
}

# check NAME [PATTERN] < SCRIPT: runs on the laptop; with a pattern, until it prints that.
check() {
    cat > "$scratch/check.sh"
    step "$1" laptop "$scratch/check.sh" "${2:-}"
}

# refused NAME CODE WORDS COMMAND: the command must end with this code, and say this.
refused() {
    check "$1" <<END
status=0
$4 > said 2>&1 || status=\$?
cat said
grep -qF -- '$3' said
test \$status = $2
END
}

# shellcheck source=/dev/null
source "$scratch/steps.sh"
echo 'every block worked'
