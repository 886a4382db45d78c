#!/usr/bin/env bash
# Installs conda-forge's static build of the RocksDB release that the workspace links, and prints the directory to set
# ROCKSDB_LIB_DIR to. It takes seconds and is meant for tests: releases link the library of `rocksdb-lib.sh`.
# It needs Linux on x86-64 and micromamba.
set -euo pipefail
cd "$(dirname "$0")/../.."
version=$(sed -n 's/^librocksdb-sys = .*"=[^+]*+\([^"]*\)".*/\1/p' storage/rocksdb-lib/Cargo.toml)
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/tidemark/rocksdb-$version-prebuilt
libraries=$prefix/static

if [ "$(uname -sm)" != "Linux x86_64" ] || ! command -v micromamba >/dev/null; then
    echo "a prebuilt RocksDB needs Linux on x86-64 and micromamba: make rocksdb-lib compiles one instead" >&2
    exit 1
fi
scripts/system-packages.sh snappy >&2
if [ ! -d "$libraries" ]; then
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge \
        "rocksdb=$version=*default" libstdcxx-devel_linux-64 zlib zstd-static >&2
    stage=$libraries.partial
    mkdir "$stage"
    ln -s ../lib/librocksdb.a "$stage"
    # librocksdb-sys names only the C++ library, so this linker script adds the compressors of conda-forge's build to it.
    # conda-forge has no static Snappy.
    needed=("$prefix"/lib/gcc/*/*/libstdc++.a "$prefix"/lib/lib{z,zstd}.a "$(cc -print-file-name=libsnappy.a)")
    echo "GROUP($(printf '"%s" ' "${needed[@]}"))" >"$stage/libstdc++.a"
    # A newer build of the package may need other libraries. LZ4 otherwise comes from lz4-sys.
    c++ -I "$prefix/include" -x c++ storage/rocksdb-lib/trial.c -x none -L "$stage" -lrocksdb "$prefix/lib/liblz4.so" -o "$prefix/trial"
    LD_LIBRARY_PATH=$prefix/lib "$prefix/trial" "$prefix/trial-db" >&2
    mv "$stage" "$libraries"
fi
echo "$libraries"
