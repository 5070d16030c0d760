# What the scripts of a release read from Cargo.toml. They source this in the repository's root.
# shellcheck shell=bash disable=SC2034

manifest() { sed -n "/^\[workspace.package\]/,/^\$/s/^$1 = \"\(.*\)\"\$/\1/p" Cargo.toml; }

version=$(manifest version)
repository=$(manifest repository)

# This version's part of the changelog.
changes() { awk -v version="$version" '$1 == "##" { inside = $2 == version; next } inside' deploy/guide/changelog.md; }

die() { printf 'deploy/%s: %s\n' "${0##*/}" "$1" >&2; exit "${2:-1}"; }
