# What can go wrong in a cluster's years, and how its file mends it. DNS is at BIND.
# shellcheck shell=bash disable=SC2154

apply='quoratectl cluster apply --yes'
# shellcheck disable=SC2016
ca='$HOME/.config/quorate/prod'
processes() { cat "$layers"/node-*/home/quorated.pid; }

mistakes_stop_at_the_check() {
    local before
    before=$(processes)
    mistake() {
        check "$1" <<< "printf '[node]\n$2\n' | cat cluster.toml - > bad.toml"
        refused "$1" 8 "$3" "$apply bad.toml"
    }
    mistake 'a missing certificate' 'http_certificate = "/nope.crt"\nhttp_key = "/nope.key"' /nope.crt
    mistake "another machine's address" 'http = "192.0.2.99:7701"' 'could not listen'
    mistake 'a port that is taken' 'public_http = "127.0.0.1:8065"' 'could not listen'
    mistake 'a file that the unit hides' 'http_password_file = "/root/password"' hides
    check 'dead controls' <<< "sed 's/\(1.1.1.1\|8.8.8.8\):53/\1:54/' cluster.toml > bad.toml"
    refused 'dead controls' 3 'FAILOVER CAN STOP: rome would be blind' "$apply bad.toml"
    check 'a renamed provider' <<< "sed 's/provider[.]main/provider.other/' cluster.toml > bad.toml"
    refused 'a renamed provider' 3 'no node would have it' "$apply bad.toml"
    check 'closed networks' <<END
printf '[probes]\ndeny = ["203.0.113.0/24"]\n' | cat cluster.toml - > bad.toml
$apply --dry-run bad.toml 2>&1 | grep 'FAILOVER CAN STOP.*203.0.113.0/24'
END
    [[ $before == "$(processes)" ]] || fail 'no node was restarted' laptop
}

a_leaked_key_changes_without_one_machine() {
    on node-3 nft 'table ip wall { chain in { type filter hook input priority 0; tcp dport 22 reject; }; }'
    check 'a new secret' <<< 'echo http://127.0.0.1:8065/hooks/new > slack-url.txt'
    refused 'one machine is away' 5 'does not reach rome' "$apply"
    local machine
    for machine in node-1 node-2; do on "$machine" grep -rq hooks/new /etc/quorate || fail 'the others have it' "$machine"; done
    on node-3 nft delete table ip wall
    check 'it is back' <<< "$apply 2>&1 | grep '^rome: reload'"
}

certificates_are_renewed() {
    check 'after pki renew' <<END
quoratectl pki renew "$ca" > /dev/null
$apply
ssh root@198.51.100.12 cat /etc/quorate/node-2.crt | tail -n +2 | cmp - "$ca/node-2.crt"
$apply | grep 'nothing to do'
END
    # Certificates of a year, as earlier releases made them, and all have expired.
    check 'a year has passed' <<< "faketime -f -400d quoratectl pki renew \"$ca\" --days 365 > /dev/null"
    local id
    for id in 1 2 3; do
        on "node-$id" sh -c "for it in crt key; do cat $layers/laptop/home/.config/quorate/prod/node-$id.\$it > /etc/quorate/node-$id.\$it; done"
        on "node-$id" systemctl restart quorated
    done
    refused 'nobody is let in' 7 'cluster apply' 'until quoratectl status; [ $? != 5 ]; do sleep 0.2; done; quoratectl status'
    check 'expired certificates' <<< "$apply && quoratectl notify test"
}

later_machines_have_https() {
    check 'HTTPS for each machine' <<END
(umask 077 && openssl rand -hex 24 > http.token)
printf '[node]\nhttp = "0.0.0.0:7701"\nhttp_token_file = "http.token"\n' >> cluster.toml
for node in paris:1 oslo:2 rome:3; do
    printf '[machine.%s.node]\nhttp_certificate = "/etc/quorate/node-%s.crt"\nhttp_key = "/etc/quorate/node-%s.key"\n' \${node%:*} \${node#*:} \${node#*:}
done >> cluster.toml
$apply
END
    check 'a new token' <<END
cp http.token old.token && openssl rand -hex 24 > http.token
$apply --dry-run 2>&1 | grep 'JOBS CAN STOP: the HTTP tokens change'
cp old.token http.token
grep -v http_token_file cluster.toml > bad.toml
if $apply bad.toml > said 2>&1; then exit 1; fi
grep 'would refuse jobs' said
mkdir old && cp -r "$ca" old && cp cluster.toml old.toml && quoratectl backup old.backup
END
    lose node-3
    follow care.md 'cluster replace'
    check 'the file has followed' <<< "$apply | grep 'nothing to do'"
    check 'a further machine' <<END
printf '[machine.madrid]\nssh = "root@198.51.100.14"\n' >> cluster.toml
$apply
curl --fail --silent --cacert "$ca/ca.crt" https://198.51.100.14:7701/livez
END
    # They know two of today's four nodes.
    refused 'old copies' 3 '4 nodes still run' 'quoratectl --config old/config.toml cluster restore old.backup --file old.toml --yes'
}

# hold MACHINE NAME DIRECTORY: a job of eu that notes each loss of its lease.
hold() {
    on "$1" mkdir -p "$3"
    give "$@"
    on "$1" "$binaries/quoratectl" --node 203.0.113.11:7700,198.51.100.12:7700 --ca "$3/ca.crt" --cert "$3/$2.crt" --key "$3/$2.key" \
        lease run app eu -- sh -c "echo began \$QUORATE_LEASE_FILE >> $scratch/$2.job; exec sleep infinity" > "$scratch/$2.log" 2>&1 &
    await began "$scratch/$2.job"
}
give() { on "$1" cp "$layers/laptop/home/.config/quorate/prod/"{ca.crt,"$2.key","$2.crt"} "$3"; }

a_new_ca_waits_for_every_holder() {
    check 'two holders' <<END
quoratectl pki issue "$ca" --person db --role watchdog
quoratectl pki issue "$ca" --person worker --role viewer
quoratectl pki issue "$ca" --person deploy --role pipeline --days 90 --out job
quoratectl login job/pipeline-deploy.access --config job.toml
sed -i '1i watchdogs = ["root@203.0.113.10"]' cluster.toml
cp "$ca/ca.crt" old-ca.crt
END
    touch "$scratch"/{watchdog-db,viewer-worker}.job
    hold eu watchdog-db /etc/quorate-watchdog
    hold us viewer-worker /etc/worker
    refused 'two are not in the file' 3 'without it: http, worker' "$apply --replace-ca"
    grep 'new access file: deploy (pipeline), worker (viewer)$' "$scratch/out" || fail 'the plan names the pipeline' laptop
    check 'the old CA still serves' <<< 'curl --fail --silent --cacert old-ca.crt https://198.51.100.14:7701/livez'
    give us viewer-worker /etc/worker
    check 'the worker has its files' <<END
$apply --without http | grep 'deploy (pipeline) needs .*/pipeline-deploy.access'
if quoratectl --config job.toml status 2> said; then exit 1; fi
grep "If the cluster has a new CA, ask the person with the CA's key" said
quoratectl login "$ca/pipeline-deploy.access" --config job.toml
quoratectl --config job.toml verdict list
test "\$(grep -c BEGIN "$ca/ca.crt")" = 1
if curl --fail --silent --cacert old-ca.crt https://198.51.100.14:7701/livez; then exit 1; fi
for machine in 203.0.113.11:quorate 203.0.113.10:quorate-watchdog; do
    ssh "root@\${machine%:*}" cat "/etc/\${machine#*:}/ca.crt" | grep -v Welcome | cmp - "$ca/ca.crt"
done
$apply | grep 'nothing to do'
quoratectl cluster export | grep -Fx 'watchdogs = ["root@203.0.113.10"]'
END
    local id
    for id in 1 2 4 5; do on "node-$id" systemctl restart quorated; done
    touch "$scratch/restarted"
    check 'both renew over new connections' renewed <<END
for file in \$(cut -d' ' -f2 "$scratch"/*.job); do test "\$file" -nt "$scratch/restarted"; done
echo renewed
END
    if [[ $(cat "$scratch"/*.job | wc -l) != 2 ]] || grep -i 'lost\|stop' "$scratch"/{watchdog-db,viewer-worker}.log; then
        fail 'both jobs have kept their lease' laptop
    fi
}

one_disk_is_enough() {
    refused 'a majority runs' 3 'still run' 'quoratectl cluster restore --yes'
    check 'a last change' <<< "quoratectl freeze app --reason 'the last change'"
    lose node-1 node-4 node-5
    local id
    for id in 1 4 5; do on "node-$id" rm -r /var/lib/quorate; done
    follow care.md 'cluster restore'
    check 'the survivor had it all' <<END
quoratectl member list -o json | jq -e '[.members[].id] == [6, 7, 8, 9]'
quoratectl history audit app | grep 'the last change'
quoratectl unfreeze app
quoratectl verdict get app -o json | jq -e .verdict.frozen
$apply | grep 'nothing to do'
END

    # Only a backup of the timer is left, and of the laptop only the file and the CA.
    # shellcheck disable=SC2016
    on node-5 sh -c 'install -d /var/lib/quorate-backup && STATE_DIRECTORY=/var/lib/quorate-backup &&
        eval "$(sed -n "s/%%/%/g; s/^ExecStart=\/bin\/sh -c .\(.*\).$/\1/p" /usr/lib/systemd/system/quorate-backup.service)"'
    check 'somebody leaves after that backup' <<END
quoratectl pki issue "$ca" --person bob --role admin --out bob
quoratectl pki revoke --person bob
END
    lose node-1 node-2 node-4 node-5
    for id in 1 2 4 5; do on "node-$id" rm -r /var/lib/quorate; done
    check 'a new laptop' <<< "rm \"$ca/../config.toml\" && find \"$ca\" -type f ! -name 'ca.*' -delete"
    follow care.md 'cluster restore'
    grep 'Revoked: bob' "$scratch/out" || fail 'the plan lists who is revoked' laptop
    grep 'With access: .*admin (admin)' "$scratch/out" || fail 'the plan lists who has access' laptop
    refused 'he stays out' 7 revoked 'quoratectl --cert bob/admin-bob.crt --key bob/admin-bob.key status'
    follow care.md 'quoratectl unfreeze'
    check 'protected again' 'app is up and protected' <<< 'quoratectl status'
    on eu systemctl stop nginx
    check 'traffic has moved' '^198.51.100.20$' <<< 'dig +short @192.0.2.53 app.example.com A'
}

start_dns
serve_release
use_real_ssh 198.51.100.14
follow install.md install.sh 'scp '
for machine in node-{1..5} eu; do echo 'echo "Welcome, it = \"is\" a [fine] day"' > "$layers/$machine/home/.bashrc"; done
follow install.md 'cluster create'
follow protect.md 'service init' 'quoratectl status'
mistakes_stop_at_the_check
a_leaked_key_changes_without_one_machine
certificates_are_renewed
later_machines_have_https
a_new_ca_waits_for_every_holder
one_disk_is_enough
