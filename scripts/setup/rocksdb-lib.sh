#!/usr/bin/env bash
# Compiles RocksDB once per machine as a static library, makes `.rocksdb` in this clone a link to its directory (which
# `.cargo/config.toml` names), and prints that directory. It is keyed by version, features, architecture, compiler and
# the way in which it was compiled; a lock makes concurrent clones wait for one build instead of doing two. `--path`
# only prints the directory.
#
# There are two build methods (`storage/rocksdb-lib/build.rs`). `units16` takes 10 CPU-minutes, but its flags are known
# for only one version of `librocksdb-sys`. `upstream` takes 33 and always works. The script uses `upstream` for other
# versions and systems, if `units16` fails, or if TIDEMARK_ROCKSDB_UPSTREAM=1 is set.
set -euo pipefail
here=$(cd "$(dirname "$0")/../.." && pwd)
# Install the compiler first, because the library's name contains its version.
[ "${1:-}" = "--path" ] || "$here/scripts/system-packages.sh" rocksdb >&2
version=$(sed -n 's/^librocksdb-sys = .*"=\([^"]*\)".*/\1/p' "$here/storage/rocksdb-lib/Cargo.toml")
known=$(sed -n 's/^const KNOWN: &str = "\(.*\)";/\1/p' "$here/storage/rocksdb-lib/build.rs")
compiler=$("${CXX:-c++}" -dumpfullversion -dumpversion 2>/dev/null || echo none)
cache="${XDG_CACHE_HOME:-$HOME/.cache}/tidemark"
name="$cache/rocksdb-$version-lz4-zstd-$(uname -m)-cxx$compiler"

way=units16
if [ -n "${TIDEMARK_ROCKSDB_UPSTREAM:-}" ] || [ "$version" != "$known" ] || [ "$(uname -s)" != Linux ]; then
    way=upstream
elif [ ! -f "$name-units16/librocksdb.a" ] && [ -f "$name-upstream/librocksdb.a" ]; then
    # `units16` has failed on this machine before.
    way=upstream
fi
if [ "${1:-}" = "--path" ]; then echo "$name-$way"; exit 0; fi

# Leaves the library in $name-$1. Outside the clone its Cargo configuration, which sets ROCKSDB_LIB_DIR, is not found.
compile() {
    local stage="$name-$1.partial" variables=(-u ROCKSDB_LIB_DIR -u ROCKSDB_STATIC -u TIDEMARK_ROCKSDB_UPSTREAM)
    rm -rf "$stage"
    mkdir -p "$stage/none"
    if [ "$1" = upstream ]; then
        variables+=(TIDEMARK_ROCKSDB_UPSTREAM=1)
    else
        # librocksdb-sys then compiles nothing, and still says where its sources are.
        variables+=(ROCKSDB_LIB_DIR="$stage/none")
    fi
    (cd "$cache" && env "${variables[@]}" TIDEMARK_ROCKSDB_LIB_OUT="$stage" CARGO_TARGET_DIR="$cache/rocksdb-build" \
        cargo build --release --locked --manifest-path "$here/storage/rocksdb-lib/Cargo.toml") >&2 || return 1
    test -s "$stage/librocksdb.a" || return 1
    # The linker searches here first, so binaries link the C++ library statically and do not need it at run time.
    ln -s "$("${CXX:-c++}" -print-file-name=libstdc++.a)" "$stage/libstdc++.a"
    rm -rf "$stage/none" "$name-$1" "$cache/rocksdb-build"
    mv "$stage" "$name-$1"
}

if [ ! -f "$name-$way/librocksdb.a" ]; then
    mkdir -p "$cache"
    exec 9>"$cache/rocksdb.lock"
    flock 9
    # Another clone may have been faster.
    if [ "$way" = units16 ] && [ ! -f "$name-units16/librocksdb.a" ]; then
        echo "compiling RocksDB $version once for this machine (about 10 CPU-minutes) into $name-units16" >&2
        if ! compile units16 2>"$cache/rocksdb.log"; then
            grep -m 1 -A 3 -E '(^|[^a-z])error' "$cache/rocksdb.log" >&2 || tail -n 5 "$cache/rocksdb.log" >&2
            echo "that failed ($cache/rocksdb.log has all of it); now file by file" >&2
            way=upstream
        else
            rm "$cache/rocksdb.log"
        fi
    fi
    if [ "$way" = upstream ] && [ ! -f "$name-upstream/librocksdb.a" ]; then
        echo "compiling RocksDB $version once for this machine (about 33 CPU-minutes) into $name-upstream" >&2
        compile upstream
    fi
fi
# Replaces the link by a copy with one more object, also in a directory that an older clone has made.
cxx_library=$name-$way/libstdc++.a
if [ "$(uname -s)" = Linux ] && [ -L "$cxx_library" ] && [ -f "$cxx_library" ]; then
    copy=$(mktemp -d "$name-$way/copy.XXXXXX")
    install -m 644 "$cxx_library" "$copy"
    "${CC:-cc}" -c -O2 -fPIC -fvisibility=hidden -o "$copy/arc4random.o" "$here/storage/rocksdb-lib/arc4random.c"
    ar rs "$copy/libstdc++.a" "$copy/arc4random.o"
    mv "$copy/libstdc++.a" "$cxx_library"
    rm -r "$copy"
fi
ln -sfn "$name-$way" "$here/.rocksdb"
echo "$name-$way"
