# forwarding.md with Debian's nginx and its own configuration, from `cluster apply` to a new node and a new CA.
# shellcheck shell=bash disable=SC2154

# nginx answers as the application too, and says 503 while /var/www/down exists.
install_nginx() {
    local region=$1 address=$2
    on "$region" systemctl stop nginx
    on "$region" cp "$scratch/web.crt" "$scratch/web.key" /etc/nginx
    on "$region" sed -i "s|/run/nginx.pid|$layers/$region/home/nginx.pid|" /etc/nginx/nginx.conf
    on "$region" tee /etc/nginx/sites-enabled/default > /dev/null <<END
server {
    listen $address:80;
    listen $address:443 ssl;
    ssl_certificate web.crt;
    ssl_certificate_key web.key;
    # forwarding
    location / { return 404; }
    location ~ ^/(health)?\$ {
        if (-f /var/www/down) { return 503; }
        default_type application/json;
        return 200 '{"status":"UP","in":"$region"}';
    }
}
END
    on "$region" nginx
}

# The stand-in for systemd knows only the usual endpoints.
manage_nginx() {
    mv "$scratch/bin/systemctl" "$scratch/systemctl"
    tool systemctl <<'END'
#!/bin/bash
case "$*" in
    'is-active nginx') test -e "$HOME/nginx.pid" ;;
    'reload nginx') nginx -s reload ;;
    *) exec "$world/systemctl" "$@" ;;
esac
END
}

# served_by REGION ADDRESS: waits until a visitor who keeps this address is served there.
served_by() {
    check "$2 leads to $1" "\"in\":\"$1\"" <<< "curl -sS --cacert $scratch/web.crt --resolve app.example.com:443:$2 https://app.example.com/"
}

set_up() {
    local address
    follow forwarding.md 'forwarding = ' 'cluster apply'
    check 'the configuration' <<< "quoratectl service forwarding app.toml --for nginx --hop-ca /etc/nginx/web.crt > quorate.conf"
    for address in 203.0.113.10 198.51.100.20; do
        check "the lines of its comment, at $address" <<END
ssh root@$address 'cat > /etc/nginx/snippets/quorate.conf' < quorate.conf
grep -m1 -o 'include /etc.*' quorate.conf | ssh root@$address 'cat > /etc/nginx/conf.d/quorate.conf'
ssh root@$address "sed -i 's|# forwarding|include snippets/quorate.conf;|' /etc/nginx/sites-enabled/default && systemctl reload nginx"
test "\$(ssh root@$address stat -c %a /etc/quorate-forwarding/token)" = 600
END
    done
    check 'the drill' 'has forwarded a request' <<< 'quoratectl switch drill app --all'
    on us grep -F 203.0.113.10 /etc/quorate-forwarding/state/peers
}

deploy() {
    on laptop tee deploy.sh > /dev/null <<'END'
#!/bin/bash -e
[[ $1 == eu ]] && address=203.0.113.10 || address=198.51.100.20
ssh root@$address touch /var/www/down
curl --fail -sS --insecure --resolve app.example.com:443:$address https://app.example.com/
ssh root@$address rm /var/www/down
END
    on laptop chmod +x deploy.sh
    follow forwarding.md until-idle
    served_by eu 198.51.100.20
}

new_node_and_ca() {
    follow care.md 'cluster replace'
    check 'the web servers get the new address' <<< 'quoratectl cluster apply --yes'
    on eu grep -F 192.0.2.14 /etc/quorate-forwarding/nodes
    follow care.md replace-ca
    on eu touch /var/www/down
    served_by us 203.0.113.10
}

start_dns
serve_release
use_real_ssh 198.51.100.20
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=app.example.com -addext subjectAltName=DNS:app.example.com \
    -keyout "$scratch/web.key" -out "$scratch/web.crt" 2> /dev/null
chmod 755 "$scratch"
follow install.md install.sh 'scp '
follow install.md 'cluster create'
follow protect.md 'service init' 'service apply'
install_nginx eu 203.0.113.10
install_nginx us 198.51.100.20
manage_nginx
set_up
deploy
new_node_and_ca
