#!/usr/bin/env bash
# Tests release.sh with made-up packages, and with a `gh` that only copies the files that it would upload.
set -euo pipefail
scripts=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "release.sh: $1" >&2
    exit 1
}
release() { PATH=$work/bin:$PATH scripts/ci/release.sh "$@"; }

cd "$work"
mkdir -p bin scripts/ci uploaded
cp "$scripts/release.sh" scripts/ci
printf '[workspace.package]\nversion = "1.2.3"\nrust-version = "1.95"\n' >Cargo.toml
cat >bin/gh <<'FAKE'
#!/bin/sh
for argument in "$@"; do
    [ ! -f "$argument" ] || cp "$argument" uploaded
done
FAKE
chmod +x bin/gh
for architecture in amd64 arm64; do
    mkdir -p "packages/$architecture"
    echo "$architecture" | tee "packages/$architecture/client.tgz" >"packages/$architecture/server-$architecture.deb"
    (cd "packages/$architecture" && sha256sum -- *.tgz *.deb >SHA256SUMS)
done

release check-tag v1.2.3 || fail "the tag of the version is refused"
! release check-tag v1.2.4 2>/dev/null || fail "the tag of another version is accepted"

release draft v1.2.3 packages
verified=$(cd uploaded && sha256sum --check SHA256SUMS | tr '\n' ' ')
[ "$verified" = "client.tgz: OK server-amd64.deb: OK server-arm64.deb: OK " ] || fail "the checksums cover: $verified"

echo damage >>packages/arm64/server-arm64.deb
! release draft v1.2.3 packages >/dev/null 2>&1 || fail "a damaged package is uploaded"
