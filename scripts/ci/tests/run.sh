#!/usr/bin/env bash
# Tests which commands .ci/run starts, in a copy where each of them only records its arguments.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failures=0

mkdir -p "$work"/{.ci,bin,scripts/setup}
cp "$root/.ci/run" "$work/.ci"
for program in bin/make scripts/{system-packages,clients,setup/rocksdb-prebuilt}.sh; do
    # shellcheck disable=SC2016 # The fake has the variables.
    printf '#!/bin/sh\necho "${0##*/}" "$@" >&3\n' >"$work/$program"
    chmod +x "$work/$program"
done

# Compares the commands that a run starts with the expected ones. Some run in the background, so their order does not count.
expect() { # tiers commands...
    local found expected
    # shellcheck disable=SC2086 # Each tier is an argument.
    found=$({ PATH=$work/bin:$PATH "$work/.ci/run" $1 3>&1 2>/dev/null || echo "status $?"; } | sort)
    expected=$(printf '%s\n' "${@:2}" | sort)
    if [ "$found" != "$expected" ]; then
        printf '.ci/run %s: expected\n%s\nbut found\n%s\n' "$1" "$expected" "$found" >&2
        failures=$((failures + 1))
    fi
}

setup=("system-packages.sh rocksdb" rocksdb-prebuilt.sh "system-packages.sh clients")
expect "" "${setup[@]}" "clients.sh build" "make test demo verify"
expect test "make test demo"
expect lint "make lint"
expect "test-rust test-faults" "${setup[@]}" "make test-rust test-faults"
expect test-clients "${setup[@]}" "clients.sh build" "make test-clients"
expect "lint release" "status 2"
[ "$failures" -eq 0 ]
