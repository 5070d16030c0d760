# Thirteen names in five zones, at two providers and on two pairs of servers: from the first file to a deploy, and to leaving.
# shellcheck shell=bash disable=SC2154

web=(203.0.113.10 198.51.100.20) api=(203.0.113.30 198.51.100.40)

# add_zone ZONE KEY NAMES_ON_WEB [NAMES_ON_API]
add_zone() {
    local name
    on dns tee -a /etc/bind/named.conf.local > /dev/null <<END
zone "$1" { type primary; file "/var/lib/bind/$1.zone"; allow-transfer { key $2; }; update-policy { grant $2 zonesub A TXT; }; };
END
    {
        printf '%s\n' "\$TTL 60" '@ SOA ns1 hostmaster 1 3600 900 604800 300' '@ NS ns1' 'ns1 A 192.0.2.53'
        for name in $3; do echo "$name A ${web[0]}"; done
        for name in ${4:-}; do echo "$name A ${api[0]}"; done
    } | on dns tee "/var/lib/bind/$1.zone" > /dev/null
}

set_up() {
    local key
    for key in quorate customers; do
        on dns sh -c "tsig-keygen $key-key > /etc/bind/$key.key && echo 'include \"/etc/bind/$key.key\";' >> /etc/bind/named.conf.local"
    done
    add_zone example.com quorate-key '@ www app' 'api hooks'
    add_zone acme.example customers-key '@ www' api
    add_zone bolt.example customers-key '@ www'
    add_zone cafe.example customers-key '@ www'
    add_zone dent.example quorate-key @
    on dns systemctl restart named
    for address in "${api[@]}"; do
        ip address add "$address/32" dev lan
        region "$address" "$scratch/$address.pid"
    done
    serve_release
    use_real_ssh
    follow install.md install.sh 'cluster create'
    check 'a second provider, and a pager' <<'END'
scp root@192.0.2.53:/etc/bind/customers.key .
(umask 077 && echo 0123456789abcdef0123456789abcdef > pagerduty-key)
cat >> cluster.toml <<'TOML'

[provider.customers]
type = "rfc2136"
server = "192.0.2.53"
key = { name = "customers-key", secret_file = "customers.key" }

[notify.pager]
type = "pagerduty"
base_url = "http://127.0.0.1:8065"
routing_key_file = "pagerduty-key"
services = ["!bolt*", "!cafe*", "!dent*"]
TOML
quoratectl cluster apply --yes
END
}

write_the_names() {
    follow many-names.md 'service init'
    check 'three more commands' <<END
quoratectl service init api.example.com acme.example --into services --servers api --standby ${api[1]} --primary-name eu --standby-name us
quoratectl service init bolt.example cafe.example dent.example --into services --servers web
quoratectl service apply services
cat services/*
test "\$(cat services/* | wc -l)" -le 80
for address in ${web[*]} ${api[*]}; do test "\$(grep -rowF "\$address" services | wc -l)" = 1; done
grep -q 'provider = "customers"' services/*
END
    all_are_protected
}

all_are_protected() {
    check 'thirteen are protected' '^13$' <<'END'
quoratectl status --exit-code > /dev/null
quoratectl verdict list -o json | jq '[.verdicts[] | select(.condition == "up" and .not_protected == null)] | length'
END
}

# The new standby of the API is one edit.
open_and_merge_a_pull_request() {
    ip address add 198.51.100.41/32 dev lan
    region 198.51.100.41 "$scratch/new.pid"
    follow pipeline.md 'role pipeline' 'quoratectl login'
    check 'a wrong probe' <<< "cp -r services wrong && sed -i 's|/health|/helth|' wrong/*"
    QUORATE_CONFIG=$job refused 'its pull request is red' 3 404 'quoratectl service apply wrong --prune --dry-run'
    check 'one edit' <<< "sed -i 's/${api[1]}/198.51.100.41/' services/*"
    follow pipeline.md 'cluster check' 'prune --yes'
    all_are_protected
}

# Both primaries are away for 25 s, as with `artisan down`.
deploy_all() {
    on laptop tee deploy.sh > /dev/null <<END
#!/bin/bash
kill "\$(< '$scratch/eu.pid')" "\$(< '$scratch/${api[0]}.pid')"
sleep 25
setsid region ${web[0]} '$scratch/eu.pid'
setsid region ${api[0]} '$scratch/${api[0]}.pid'
END
    on laptop chmod +x deploy.sh
    sed 's/freeze app/freeze --region eu/' "$(block deploy.md deploy.sh)" | QUORATE_CONFIG=$job check 'one deploy of all'
    all_are_protected
    check 'nothing has switched, and there was no incident' <<'END'
quoratectl switch list -o json | jq -e '[.switches[] | select(.to != "eu")] == []'
quoratectl history incidents -o json | jq -e '.incidents == []'
END
}

# Each channel gets its notices in order. So once both have an outage, they have had all about the deploy.
count_messages_up_to_an_outage() {
    kill "$(< "$scratch/${api[0]}.pid")"
    await 'eu is down' "$scratch/chat" || fail 'the chat hears of an outage' laptop
    await 'eu is down' "$scratch/chat.pages" || fail 'an outage rings' laptop
    cat "$scratch"/chat{,.pages}
    (($(sed '/eu is down/,$d' "$scratch/chat" | grep -c '^\[') <= 2)) || fail 'at most two messages' laptop
    head -n 1 "$scratch/chat.pages" | grep -q 'eu is down: 3 services' || fail 'no page before the outage' laptop
}

leave() {
    check 'the API runs in us' '^198.51.100.41$' <<< 'dig +short @192.0.2.53 api.acme.example A'
    follow cluster.md 'cluster destroy'
    grep -q 'switch home' "$scratch/out" || fail 'it says that traffic stays in the standby' laptop
    check 'no fence is left, and the names answer' <<END
for name in example.com api.example.com www.cafe.example; do
    test -z "\$(dig +short @192.0.2.53 "_quorate.\$name" TXT)"
    test -n "\$(dig +short @192.0.2.53 "\$name" A)"
done
END
}

job=runner/quorate/config.toml
set_up
write_the_names
: > "$scratch/chat"
: > "$scratch/chat.pages"
open_and_merge_a_pull_request
deploy_all
count_messages_up_to_an_outage
leave
