#!/bin/sh
# Installs Quorate: downloads the file for this machine, verifies its checksum, and installs it.
#
#   QUORATE_VERSION     another version than this script's
#   QUORATE_PREFIX      a directory to unpack into, in place of the system's
#   QUORATE_REPOSITORY  a mirror
#
# Only the last line acts, so a download of this script that breaks off does nothing.
set -eu

die() { printf 'error: %s\n' "$1" >&2; exit 1; }
has() { command -v "$1" > /dev/null; }

# Sets `file` and `prefix`.
choose() {
    case $(uname -m) in
        x86_64 | amd64) processor=x86_64 architecture=amd64 ;;
        aarch64 | arm64) processor=aarch64 architecture=arm64 ;;
        *) die "Quorate is built for x86-64 and ARM64, and this machine is $(uname -m)" ;;
    esac
    case $(uname -s) in
        Linux) file=quorate-$version-$processor.tar.gz prefix=/usr next='quorated demo' ;;
        Darwin) file=quoratectl-$version-macos-$processor.tar.gz prefix=/usr/local next='quoratectl cluster create --help' ;;
        *) die "Quorate is built for Linux and macOS, and this machine runs $(uname -s)" ;;
    esac
    if [ -n "${QUORATE_PREFIX:-}" ]; then
        prefix=$QUORATE_PREFIX
        mkdir -p "$prefix"
    elif has apt-get && has systemd-sysusers && [ "$(dpkg --print-architecture)" = "$architecture" ]; then
        file=quorate_${version}_$architecture.deb
    fi
}

download() {
    url=$repository/releases/download/v$version/$1
    curl -fsSL --proto "=$protocols" --proto-redir "=$protocols" --connect-timeout 20 --retry 2 --output "$work/$1" "$url" ||
        die "cannot download $url"
}

verify() {
    expected=$(awk -v file="$file" '$2 == file { print $1 }' "$work/SHA256SUMS")
    [ -n "$expected" ] || die "SHA256SUMS does not list $file. Nothing was installed"
    actual=$(if has sha256sum; then sha256sum; else shasum -a 256; fi < "$work/$file")
    [ "${actual%% *}" = "$expected" ] || die "$file has a wrong checksum. Nothing was installed"
}

privileged() {
    if [ -n "${QUORATE_PREFIX:-}" ] || [ "$(id -u)" = 0 ]; then
        "$@"
    else
        has sudo || die 'run this as root, or set QUORATE_PREFIX to a directory of your own'
        sudo "$@"
    fi
}

main() {
    repository=${QUORATE_REPOSITORY:-@repository@} version=${QUORATE_VERSION:-@version@}
    repository=${repository%/} version=${version#v}
    case $repository in
        https://*.invalid) die 'Quorate has no public address yet. Set QUORATE_REPOSITORY to a mirror of its releases' ;;
        https://* | file:///*) protocols=${repository%%:*} ;;
        *)
            # The checksums come the same way as the file, so plain HTTP would protect neither.
            printf '%s\n' "$repository" | grep -Eq '^http://(127(\.[0-9]+){3}|localhost|\[::1\])(:[0-9]+)?(/|$)' ||
                die 'QUORATE_REPOSITORY must begin with https:// or file:///'
            protocols=http,https
            ;;
    esac
    case $version in *[!0-9A-Za-z.-]*) die 'QUORATE_VERSION must look like 1.2.3' ;; esac
    has curl || die 'curl is missing'
    umask 022
    choose

    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    trap 'exit 1' HUP INT TERM
    echo "Downloading $file"
    download SHA256SUMS
    download "$file"
    verify

    case $file in
        *.deb)
            # apt reads the file as a user of its own. On a new machine, the first updates may still hold dpkg's lock.
            chmod 755 "$work"
            privileged apt-get install -qq -y -o DPkg::Lock::Timeout=300 "$work/$file"
            ;;
        *)
            # Only files: tar would change the modes of existing directories, and replace links to directories.
            tar -tzf "$work/$file" | grep -v '/$' > "$work/files"
            privileged tar -xzf "$work/$file" -C "$prefix" -T "$work/files"
            ;;
    esac
    case :$PATH: in *:"$prefix/bin":*) ;; *) echo "Add $prefix/bin to your PATH." ;; esac
    echo "Installed Quorate $version in $prefix/bin."
    echo "Next: $next"
}

main < /dev/null
