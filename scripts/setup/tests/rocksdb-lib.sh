#!/usr/bin/env bash
# Checks that three RocksDB versions agree: the one that the workspace links, the one that `make rocksdb-lib` compiles,
# and the one whose flags the fast build method knows.
set -euo pipefail
cd "$(dirname "$0")/../../.."

linked=$(grep -A 1 '^name = "librocksdb-sys"$' Cargo.lock | sed -n 's/^version = "\(.*\)"$/\1/p')
compiled=$(sed -n 's/^librocksdb-sys = .*"=\([^"]*\)".*/\1/p' storage/rocksdb-lib/Cargo.toml)
known=$(sed -n 's/^const KNOWN: &str = "\(.*\)";/\1/p' storage/rocksdb-lib/build.rs)
if [ -z "$linked" ] || [ "$linked" != "$compiled" ]; then
    echo "Cargo.lock links librocksdb-sys '$linked', but storage/rocksdb-lib/Cargo.toml compiles '$compiled': pin the same" >&2
    exit 1
fi
if [ "$known" != "$compiled" ]; then
    echo "storage/rocksdb-lib/build.rs knows the flags of librocksdb-sys '$known', not of '$compiled': compare them with" \
        "that version's build.rs, then change KNOWN" >&2
    exit 1
fi
