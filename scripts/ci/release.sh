#!/usr/bin/env bash
# Does the steps of a release that depend on its tag.
#
#   release.sh check-tag TAG         fails unless TAG is `v` and the version of the workspace
#   release.sh draft TAG PACKAGES    creates a draft release on GitHub with `gh`, which a maintainer then publishes
#
# PACKAGES has one folder for each architecture, with the files that `make packages` wrote there.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)

fail() {
    echo "$1" >&2
    exit 1
}

# Fails unless the tag names the version that the packages get.
check_tag() {
    local version
    version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$root/Cargo.toml")
    [ "$1" = "v$version" ] || fail "the tag is '$1', but Cargo.toml has the version $version: the tag must be v$version"
}

# Copies the packages of all architectures into one folder, and writes one SHA256SUMS for them.
gather() { # packages destination
    local folder file checksums
    for folder in "$1"/*/; do
        [ -f "$folder/SHA256SUMS" ] || fail "$folder has no SHA256SUMS: each folder in $1 must come from make packages"
        (cd "$folder" && sha256sum --check --quiet SHA256SUMS) || fail "the packages in $folder are damaged"
        for file in "$folder"*; do
            # Every architecture builds the packages of the clients, under the same names. The first copy is kept.
            [ -e "$2/${file##*/}" ] || cp "$file" "$2"
        done
    done
    rm "$2/SHA256SUMS"
    checksums=$(cd "$2" && sha256sum -- *)
    echo "$checksums" >"$2/SHA256SUMS"
}

case ${1:-}:$# in
check-tag:2) check_tag "$2" ;;
draft:3)
    check_tag "$2"
    [ -d "$3" ] || fail "'$3' is not a folder: name the one that has the packages of each architecture"
    files=$(mktemp -d)
    trap 'rm -rf "$files"' EXIT
    gather "$3" "$files"
    gh release create "$2" --draft --verify-tag --title "Tidemark ${2#v}" --notes "CHANGELOG.md lists the changes." "$files"/*
    ;;
*)
    echo "usage: scripts/ci/release.sh check-tag TAG | draft TAG PACKAGES" >&2
    exit 2
    ;;
esac
