#!/usr/bin/env bash
# Builds `tidemark` from another commit or tag, with both engines, and prints its path: `program-of.sh f54ab516`. The
# binary is built once per machine and kept beside the RocksDB library that it links. With `--release` it is the optimised
# build of that commit's `make release`, for comparisons of speed.
set -euo pipefail
here=$(cd "$(dirname "$0")/../.." && pwd)
name=tidemark profile=debug minutes=5
# Optimising the dependencies would double the build time and change no behaviour.
flags=(--config 'profile.dev.package."*".opt-level=0' --config 'profile.dev.package.libsqlite3-sys.opt-level=1')
if [ "${1:-}" = --release ]; then
    name=tidemark-release profile=release minutes=25 flags=(--release)
    shift
fi
[ $# -eq 1 ] || { echo "usage: scripts/setup/program-of.sh [--release] COMMIT" >&2; exit 2; }
commit=$(git -C "$here" rev-parse --verify --quiet "$1^{commit}") ||
    { echo "this clone has no commit $1: fetch its whole history first (git fetch --unshallow --tags)" >&2; exit 2; }
programs="${XDG_CACHE_HOME:-$HOME/.cache}/tidemark/programs"
program="$programs/$commit/$name"

if [ ! -x "$program" ]; then
    mkdir -p "$programs"
    exec 9>"$programs/lock"
    flock 9
fi
if [ ! -x "$program" ]; then
    echo "building the program of $1 once for this machine (about $minutes CPU-minutes) into ${program%/*}" >&2
    source="$programs/$commit/source"
    rm -rf "$source"
    mkdir -p "$source"
    # With the times of the commit, cargo would take the crates of the commit that was built before.
    git -C "$here" archive "$commit" | tar -x --touch -C "$source"
    # Today's compiler builds it: the machine needs no second one, and a comparison of speed shows only what the code has changed.
    cp "$here/rust-toolchain.toml" "$source"
    # The commit links only the compressors that it knows, so it needs its own library.
    library=$("$(find "$source/scripts" -name rocksdb-lib.sh -not -path '*/tests/*')")
    features=rocksdb
    ! grep -q '^full = ' "$source/node/Cargo.toml" || features=full
    if [ $profile = release ] && grep -qF '[profile.dist]' "$source/Cargo.toml"; then profile=dist flags=(--profile dist); fi
    (cd "$source" && ROCKSDB_LIB_DIR="$library" ROCKSDB_STATIC=1 CARGO_TARGET_DIR="$programs/build" cargo build --locked \
        "${flags[@]}" -p tidemark-node --bin tidemark --features "$features") >&2
    cp "$programs/build/$profile/tidemark" "$program.partial"
    mv "$program.partial" "$program"
    rm -rf "$source"
fi
echo "$program"
