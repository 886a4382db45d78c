#!/usr/bin/env bash
# Looks up the dependencies of all five languages in the OSV database of advisories: `audit.sh [FLAG…]`, with flags of
# `osv-scanner scan source`. It ends with 1 if an advisory applies, and with 2 if it could not check everything.
set -euo pipefail
cd "$(dirname "$0")/../.."
unchecked() {
    echo "NOT AUDITED: $1" >&2
    exit 2
}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

version=2.2.2
command -v osv-scanner >/dev/null || PATH=$PATH:$(scripts/setup/conda-packages.sh "osv-scanner-$version" "osv-scanner=$version") ||
    unchecked "osv-scanner is missing: install release 2 of it, or micromamba"
# Maven has no lock file.
clients/java/tasks dependencies | sed 's/$/=runtimeClasspath/' >"$work/gradle.lockfile" ||
    unchecked "cannot resolve the dependencies of the Java client, which needs a JDK and Maven"
files=(
    Cargo.lock storage/rocksdb-lib/Cargo.lock
    clients/python/requirements-dev.txt
    {clients,examples}/typescript/package-lock.json
    clients/go/{,examples/,tools/}go.mod chaos-tests/porcupine/go.mod
    "$work/gradle.lockfile"
)

status=0
osv-scanner scan source --no-resolve --no-call-analysis=go "${files[@]/#/--lockfile=}" "$@" || status=$?
case $status in
0) echo "no advisory applies" ;;
1) echo "advisories apply: update the packages above" >&2 ;;
*) unchecked "cannot reach the database of advisories, or cannot read a file (see above). SECURITY.md says how to audit offline" ;;
esac
exit $status
