# What a new user does in the world of world.sh: the blocks of the guides, and checks between them.
# shellcheck shell=bash disable=SC2154

try_it() {
    follow plan.md 'quorated try'
    check 'the trial leaves only its file' <<'END'
quoratectl service check app.toml
rm app.toml
quorated try http://203.0.113.10:81/ http://198.51.100.20/ > /dev/null 2> said &
until grep -q 'primary has never passed' said; do kill -0 $!; sleep 0.1; done
kill $! && wait $!
test -z "$(ls "$TMPDIR")"
test -z "$(dig +short @192.0.2.53 _quorate.app.example.com TXT)"
END
}

# Nobody agrees to these plans, so no provider is called.
plan_with_other_providers() {
    local type options
    for type in cloudflare route53 ovh; do
        options=$(grep -o -- "--provider $type [^\`]*" "$install")
        grep -oP '@\K\S+' <<< "$options" | on laptop xargs -I{} sh -c 'umask 077; echo 0123456789abcdef0123 > {}'
        refused "the line for $type" 3 --yes "${create%--provider*} $options"
    done
}

# An image with cloud-init lets root log in, and then only names the user to take.
root_is_refused_with_the_reason() {
    cp "$scratch/user-key.pub" "$scratch/plain-key.pub"
    sed -i "s/^/command=\"echo Please login as debian.; echo; exit 142\" /" "$scratch/user-key.pub"
    refused 'a machine that refuses root' 5 'Please login as debian.' "$create --yes"
    mv "$scratch/plain-key.pub" "$scratch/user-key.pub"
}

follow_quickstart() {
    follow install.md 'cluster create'
    check 'Git ignores the secrets' <<< 'grep -Fx /quorate.key .gitignore && grep -Fx /slack-url.txt .gitignore'
    follow protect.md 'service init' 'notify test'
    check 'five commands' <<< "test $(sed '/^quoratectl notify test/q' "$install" "$protect" | grep -c '^quoratectl') = 5"
    check 'no node has the key of the CA, and the record is adopted' <<'END'
secret=$(sed -n 2p ~/.config/quorate/prod/ca.key)
for node in 203.0.113.11 198.51.100.12 192.0.2.13; do
    ssh "root@$node" 'cat /etc/quorate/*' > files
    grep -q '^round_trip = ' files
    ssh "root@$node" test -x /usr/lib/quorate/actions/postgresql
    if grep -qF -- "$secret" files; then exit 1; fi
done
quoratectl verdict get app -o json | jq -e '.verdict | .not_protected == null and .at_risk == null'
dig +noall +answer @192.0.2.53 app.example.com A | grep -P '\t60\tIN\tA\t203.0.113.10$'
END
    follow protect.md 'switch drill' 'switch start'
    echo "cat '$scratch/chat'" > "$scratch/chat.sh"
    sed -n '/^<!-- chat -->/,/^```$/p' "$protect" | sed '1,2d; $d; s/^/…\n/' > "$scratch/chat.prints"
    [[ -s $scratch/chat.prints ]]
    echo … >> "$scratch/chat.prints"
    step 'the chat' laptop "$scratch/chat.sh" .
}

install=$here/../../deploy/guide/install.md
protect=$here/../../deploy/guide/protect.md
create=$(< "$(block install.md 'cluster create')")

start_dns
serve_release
use_real_ssh 198.51.100.14 203.0.113.15
follow install.md install.sh 'scp '
try_it
plan_with_other_providers
root_is_refused_with_the_reason
follow_quickstart
