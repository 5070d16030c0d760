# What the user of quickstart.sh does later, up to the removal of the cluster.
# shellcheck shell=bash disable=SC2154

# The settings and the process of each node.
machines() {
    local id
    for id in 1 2 4 5 6; do on "node-$id" sh -c 'sha256sum /etc/quorate/* && cat quorated.pid'; done
}

upgrade_and_replace() {
    check 'new programs as far as the sums can tell, and an edit by hand' <<'END'
cp /usr/bin/quoratectl "$world/released-quoratectl"
echo >> /usr/bin/quoratectl
ssh root@203.0.113.11 "printf '[log]\nlevel = \"warn\" # edited\n' >> /etc/quorate/node.toml"
END
    refused 'a new key is not ignored' 3 differs "tsig-keygen quorate-key > wrong.key; ${create/@quorate.key/@wrong.key} --yes"
    check 'an upgrade without the file' <<< 'quoratectl cluster upgrade --yes'
    lose node-3
    on node-3 rm -r /var/lib/quorate
    refused 'a lost store' 3 'must not vote again' "$create --yes"
    follow care.md 'cluster replace'
    check replaced <<'END'
quoratectl member list -o json | jq -e '[.members[] | [.id, .site]] == [[1, "paris"], [2, "oslo"], [4, "berlin"]]'
grep -F 192.0.2.14:7700 ~/.config/quorate/config.toml
for node in 203.0.113.11 198.51.100.12 192.0.2.14; do ssh root@$node cat /usr/bin/quoratectl | cmp - /usr/bin/quoratectl; done
ssh root@192.0.2.14 cat /etc/quorate/node.toml | grep '# edited'
ssh root@192.0.2.14 test ! -e /etc/quorate/node-1.key
quoratectl backup --check ~/.config/quorate/prod/before-upgrade-*.backup
quoratectl cluster upgrade | grep already
quoratectl cluster replace rome berlin=root@192.0.2.14 | grep already
grep -A1 -F '[machine.berlin]' cluster.toml | grep -F root@192.0.2.14
END
    refused 'an edit by hand' 3 --overwrite "$apply"
    check overwritten <<< "$apply --overwrite"
}

# BIND forgets the old key, so the next failover needs the new one.
change_key() {
    check 'a wrong key' <<< "sed s/quorate.key/wrong.key/ cluster.toml > bad.toml"
    refused 'it is taken back' 3 'earlier settings again' "$apply bad.toml"
    check 'every node has the old key' <<< 'quoratectl provider check'
    on dns sh -c 'tsig-keygen quorate-key > /etc/bind/quorate.key'
    kill -HUP "$(< /run/named/named.pid)"
    on laptop scp root@192.0.2.53:/etc/bind/quorate.key new.key
    check 'the old key is refused' 'exit code 3' <<< 'quoratectl provider check || echo "exit code $?"'
    follow cluster.md new.key
    check 'every node has the new key' <<< 'quoratectl provider check'
}

grow_and_upgrade_during_an_outage() {
    follow cluster.md machine.madrid 'cluster apply'
    check 'five voters' <<< 'quoratectl member list | grep -cE "^[0-9].* (voter|leader) " | grep -x 5'
    : > "$scratch/chat"
    on eu systemctl stop nginx
    follow care.md 'version = ' 'cluster apply'
    check 'traffic has moved' '^198.51.100.20$' <<< 'dig +short @192.0.2.53 app.example.com A'
    check 'the chat knows' 'eu is down' < "$scratch/chat.sh"
    local id
    for id in 1 2 4 5 6; do
        on "node-$id" bash -es "$scratch/released-quoratectl" <<'END' || fail 'the node runs the release' "node $id"
cmp /usr/bin/quoratectl "$1"
test "/proc/$(< quorated.pid)/exe" -ef /usr/bin/quorated
END
    done
    on eu systemctl start nginx
}

change_nothing() {
    local before
    before=$(machines)
    follow cluster.md 'cluster export'
    grep -q 'nothing to do' "$scratch/out" || fail 'an exported file makes no difference' laptop

    # Only the last machine can tell: its copy of the secret is not for the user quorate.
    check 'the nodes match the file' <<< "$apply --dry-run --exit-code"
    check 'two changes' <<'END'
for node in 203.0.113.11 198.51.100.12 192.0.2.14 198.51.100.14 203.0.113.15; do
    ssh root@$node 'cat > /etc/second-url && chgrp quorate /etc/second-url && chmod 640 /etc/second-url' < slack-url.txt
done
ssh root@203.0.113.15 chmod 600 /etc/second-url
printf '[notify.second]\ntype = "slack"\nurl_file = "/etc/second-url"\n' | cat cluster.toml - > bad.toml
printf '[machine.paris.log]\nlevel = "warn"\n' | cat cluster.toml - > good.toml
END
    refused 'a bad setting' 8 /etc/second-url "$apply bad.toml"
    refused 'a difference' 13 'dry run: nothing was changed' "$apply --dry-run --exit-code good.toml"
    lose node-4 node-6
    refused 'a restart of one of the last three' 3 majority "$apply good.toml"
    diff <(echo "$before") <(machines) || fail 'no machine has changed' laptop
    return_nodes node-4 node-6
}

remove_cluster() {
    local id
    check 'all have returned' '^5$' <<< 'quoratectl member list | grep -c " ok "'
    check 'the leader and another node leave' <<'END'
for role in leader voter; do
    site=$(quoratectl member list | awk -v role=$role '$4 == role { site = $2 } END { print site }')
    sed -i "/^\[machine.$site\]/,/^$/d" cluster.toml
done
quoratectl cluster apply --yes
quoratectl member list -o json | jq -e '.members | length == 3'
END
    local wall='table ip wall { chain out { type filter hook output priority 0; tcp dport 7700 reject; }; }'
    on laptop nft "$wall"
    refused 'no backup' 5 'nothing was deleted' 'quoratectl cluster destroy prod --yes'
    on laptop nft delete table ip wall
    refused 'it asks' 3 'needs a confirmation' 'quoratectl cluster destroy prod --delete-fences'
    grep -q 'TRAFFIC STAYS IN A STANDBY for app' "$scratch/out" || fail 'the plan says where traffic is' laptop
    grep -q 'the TXT _quorate.app.example.com' "$scratch/out" || fail 'the plan names the fence' laptop
    check 'the fence is still there' <<< 'dig +short @192.0.2.53 _quorate.app.example.com TXT | grep cluster=prod'
    follow cluster.md 'cluster destroy'
    check 'the fence is gone' '^0$' <<< 'dig +short @192.0.2.53 _quorate.app.example.com TXT | wc -l'
    for id in 1 2 4 5 6; do
        on "node-$id" sh -c '! systemctl is-active quorated 2> /dev/null && test ! -e /var/lib/quorate/identity && ! grep -rqs . /etc/quorate' ||
            fail 'the node and its secrets are gone' "node $id"
    done
    check 'DNS keeps its answer' <<< 'dig +short @192.0.2.53 app.example.com A | grep -x 198.51.100.20'
}

# `cluster create` is killed in the middle, then finds a closed port, then a wrong key. Each run goes on from the one before.
create_again_with_failures() {
    create=${create/192.0.2.13/192.0.2.14}
    check killed <<END
mv cluster.toml removed.toml
${create/@quorate.key/@new.key} --yes > said 2>&1 &
until grep -qE '^oslo: (installing|writing)' said; do kill -0 \$!; sleep 0.05; done
kill -KILL \$!
cat said
ssh root@203.0.113.11 systemctl is-active quorated
ssh root@192.0.2.14 test ! -e /etc/quorate/node.toml
END
    on node-2 nft 'table ip wall { chain in { type filter hook input priority 0; ip saddr 192.0.2.14 tcp dport 7700 drop; }; }'
    refused 'a closed port' 5 'from rome to 198.51.100.12:7700: no answer' "${create/@quorate.key/@new.key} --yes"
    on node-2 nft delete table ip wall
    refused 'a wrong key' 3 'not every node could change app.example.com' "$create --yes"
    check 'the right key' <<< "${create/@quorate.key/@new.key} --yes"
}

# Everything that the guides have left in the home so far, with the CA and the pipeline's login.
find_no_secret_in_git() {
    check 'git add takes no secret' <<'END'
git init --quiet .
git add --dry-run . > added
rm -r .git
grep -F "'cluster.toml'" added
if grep -E "(quorate[.]key|slack-url.txt|page-password|quorate/.*[.](key|access))'" added; then exit 1; fi
END
}

find_no_secret() {
    local home=$layers/laptop/home
    {
        grep -hoP 'secret "\K[^"]+' "$home"/{quorate,new,wrong}.key
        basename "$(< "$home/slack-url.txt")"
        cat "$home/page-password"
    } > "$scratch/secrets"
    if grep -Ff "$scratch/secrets" "$scratch"/{transcript,chat} "$home"/*.toml "$layers"/*/home/quorated.log; then
        fail 'no output has a secret' laptop
    fi
}

apply='quoratectl cluster apply --yes'

follow deploy.md 'mkdir services'
follow pipeline.md
follow service-file.md
[[ -z ${grpc_tools:-} ]] || PATH=$grpc_tools:$PATH follow grpc.md
upgrade_and_replace
follow cluster.md page-password 'cluster apply'
find_no_secret_in_git
change_key
grow_and_upgrade_during_an_outage
change_nothing
remove_cluster
create_again_with_failures
find_no_secret
