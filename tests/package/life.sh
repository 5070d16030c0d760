# The life of the package on one machine. Without systemd, nothing starts.
exec > /root/life.log 2>&1
set -Eeuo pipefail
export HOME=/root
cd /root
has_systemd() { [[ -d /run/systemd/system ]]; }
refuses() { if "$@"; then return 1; fi; }
until_true() { for _ in {1..100}; do ! "$@" || return 0; sleep 0.2; done; return 1; }

trap 'if has_systemd; then journalctl --no-pager --unit quorated | tail -n 30; fi' ERR
dpkg --install quorate.deb
[[ $(stat --format='%U:%G %a' /etc/quorate /var/lib/quorate) == $'root:quorate 750\nquorate:quorate 700' ]]
quorated --version
zcat /usr/share/man/man1/quorated-setup.1.gz | grep -q 'Makes a node'
grep -q quoratectl /usr/share/bash-completion/completions/quoratectl

quoratectl pki init pki --cluster prod
quoratectl pki issue pki --node-id 1
# A wrong answer leaves nothing behind.
echo dG9vIHNob3J0 > tsig
refuses quorated setup --certificates pki --site paris --address 127.0.0.1 \
    --provider rfc2136 server=127.0.0.1 key.name=k key.secret=@tsig
echo EbyWrB1cM3x8Yb3JfVIWrgf1rKmPyTKoTE6hwYl3ypU= > tsig
refuses quorated setup --certificates pki --site paris --address 127.0.0.1 --provider rfc2136 key.name=k key.secret=@tsig
refuses quorated setup --certificates pki --site paris --address 127.0.0.1 \
    --provider rfc2136 server=127.0.0.1 key.name=k "key.secret=$(cat tsig)"
[[ -z $(ls /etc/quorate) ]]
set_up() {
    quorated setup --certificates pki --site paris --address 127.0.0.1 \
        --control 127.0.0.1:7700 --control 127.0.0.2:7700 --allow 127.0.0.0/8 \
        --provider rfc2136 server=127.0.0.1 key.name=k key.secret=@tsig
}
set_up
# A second attempt uses what the first one left.
rm -r /etc/quorate/node.toml /var/lib/quorate/*
chown root:root /etc/quorate/node-1.key
set_up
[[ $(stat --format='%U:%G %a' /etc/quorate/* | sort -u) == 'root:quorate 640' ]]
[[ $(stat --format=%U /var/lib/quorate/*  | sort -u) == quorate ]]
setpriv --reuid quorate --regid quorate --init-groups quorated check-config
if has_systemd; then
    systemctl enable --now quorated quorate-backup.timer
    until_true quorated health
    quoratectl pki issue pki --person ada --role admin
    quoratectl --node 127.0.0.1:7700 --ca pki/ca.crt --cert pki/admin-ada.crt --key pki/admin-ada.key \
        member init 1=paris@127.0.0.1:7700
    until_true quoratectl --config /etc/quorate/node.toml verdict list
    systemctl start quorate-backup
    quoratectl backup --check /var/lib/quorate-backup/*.backup
    process=$(systemctl show --property MainPID quorated)
    systemctl reload quorated
    systemd-analyze security --no-pager quorated | tail -n 1
fi

# An upgrade keeps the node, and goes on with the new program.
dpkg --install quorate.deb
quorated check-config
if has_systemd; then
    until_true quorated health
    [[ $(systemctl show --property MainPID quorated) != "$process" ]]
fi

mkdir -p /var/lib/quorate-backup
if has_systemd; then
    install -D /dev/null /var/lib/quorate-watchdog/app.nft
    refuses dpkg --remove quorate
    systemctl is-active quorated
    rm -r /var/lib/quorate-watchdog
fi
dpkg --remove quorate
[[ -e /etc/quorate/node.toml && -e /var/lib/quorate/identity && ! -e /usr/bin/quorated ]]
if has_systemd; then
    refuses systemctl is-active quorated
    dpkg --install quorate.deb
    systemctl is-enabled quorated quorate-backup.timer
fi
dpkg --purge quorate
[[ ! -e /etc/quorate && ! -e /var/lib/quorate && -e /var/lib/quorate-backup ]]
echo 'every step worked'
