#!/usr/bin/env bash
# Checks the history in a report of `chaos run` with Porcupine: `porcupine.sh REPORT`. Exits with 1 if it is not linearizable,
# and with 2 if there is no result. Needs Go.
set -euo pipefail
[ $# = 1 ] || { echo "usage: scripts/check/porcupine.sh REPORT" >&2; exit 2; }
command -v go >/dev/null || { echo "the check with Porcupine needs Go 1.27 or newer: install it" >&2; exit 2; }
root=$(dirname "$0")/../..
program=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}/porcupine")
go build -C "$root/chaos-tests/porcupine" -buildvcs=false -o "$program" || exit 2
exec "$program" "$1/history.ndjson"
