#!/usr/bin/env bash
# A workspace wrapper for Cargo that optimises the libraries of a node in a debug build: `optimising-rustc.sh RUSTC ARGUMENT…`.
#
# Tests spend most of their time in these libraries. A profile of Cargo would also optimise the tests of their packages, which takes
# longer than it saves (ADR 028).
set -euo pipefail

case ${CARGO_CRATE_NAME:-} in
tidemark_proto | tidemark_storage | tidemark_state_machine | tidemark_raft | tidemark_server) ;;
*) exec "$@" ;;
esac
for argument in "$@"; do
    [ "$argument" != --test ] || exec "$@"
done
# Optimisation would otherwise turn the checks off, and add a link-time pass over the units of the crate.
exec "$@" -C opt-level=1 -C debug-assertions=on -C overflow-checks=on -C lto=off
