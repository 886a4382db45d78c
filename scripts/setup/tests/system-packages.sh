#!/usr/bin/env bash
# Tests system-packages.sh against made-up machines: what is installed on this one does not matter.
set -euo pipefail
script=$(cd "$(dirname "$0")/../.." && pwd)/system-packages.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failures=0

# A folder of commands: the few that the script itself needs, and fakes.
tools() { # folder fakes...
    local folder=$1 tool
    shift
    mkdir -p "$folder"
    for tool in bash env cat mktemp rm; do ln -s "$(command -v "$tool")" "$folder/$tool"; done
    for tool in "$@"; do
        printf '#!/bin/sh\ncat >/dev/null\nexit 0\n' >"$folder/$tool"
        chmod +x "$folder/$tool"
    done
}

expect() { # title tools root kind expected [variable=value...]
    local title=$1 tools=$2 root=$3 kind=$4 expected=$5 found
    shift 5
    found=$(env -i PATH="$tools" SYSTEM_ROOT="$root" "$@" bash "$script" --missing "$kind" </dev/null)
    if [ "$found" != "$expected" ]; then
        echo "$title: expected '$expected' to be missing, found '$found'" >&2
        failures=$((failures + 1))
    fi
}

root() { # name files...
    local root=$work/$1 file
    shift
    mkdir -p "$root"
    for file in "$@"; do mkdir -p "$root/$(dirname "$file")"; : >"$root/$file"; done
}

tools "$work/none"
tools "$work/all" cc c++ make
tools "$work/user" cc make id
tools "$work/mounting" cc make id fusermount3
tools "$work/root" cc make
printf '#!/bin/sh\necho 0\n' >"$work/root/id"
chmod +x "$work/root/id"
tools "$work/unlinked" c++ make
printf '#!/bin/sh\ncat >/dev/null\necho "cannot find -lc" >&2\nexit 1\n' >"$work/unlinked/cc"
chmod +x "$work/unlinked/cc"
tools "$work/llvm" cc c++ make
printf '#!/bin/sh\necho %s\n' "$work/prefix" >"$work/llvm/llvm-config"
chmod +x "$work/llvm/llvm-config"
tools "$work/debian/usr/sbin" ip iptables

root bare
root cpp usr/lib/llvm-14/lib/libclang-cpp.so.14 usr/lib/llvm-14/lib/libclang-cpp.so usr/lib/x86_64-linux-gnu/libclang-cpp.so.14
root runtime usr/lib/x86_64-linux-gnu/libclang-14.so.1 usr/lib/x86_64-linux-gnu/libclang-cpp.so.14
root both usr/lib/llvm-14/lib/libclang-cpp.so.14 usr/lib/llvm-14/lib/libclang.so
root triple usr/lib/aarch64-linux-gnu/libclang-16.so
root local usr/local/llvm-17/lib/libclang.so
root elsewhere opt/clang/libclang.so
root prefix lib/libclang.so

expect "nothing is there" "$work/none" "$work/bare" rocksdb "gcc libc6-dev make g++ libclang-dev"
expect "nothing is there, and little is needed" "$work/none" "$work/bare" base "gcc libc6-dev make"
expect "all but libclang" "$work/all" "$work/bare" rocksdb "libclang-dev"
expect "only clang's C++ library" "$work/all" "$work/cpp" rocksdb "libclang-dev"
expect "libclang without its headers" "$work/all" "$work/runtime" rocksdb "libclang-dev"
expect "both libraries" "$work/all" "$work/both" rocksdb ""
expect "libclang under the name of the machine" "$work/all" "$work/triple" rocksdb ""
expect "libclang of a local LLVM" "$work/all" "$work/local" rocksdb ""
expect "libclang where llvm-config says" "$work/llvm" "$work/bare" rocksdb ""
expect "LIBCLANG_PATH names a folder" "$work/all" "$work/bare" rocksdb "" LIBCLANG_PATH="$work/elsewhere/opt/clang"
expect "LIBCLANG_PATH names the file" "$work/all" "$work/bare" rocksdb "" LIBCLANG_PATH="$work/elsewhere/opt/clang/libclang.so"
expect "LIBCLANG_PATH replaces the search" "$work/all" "$work/both" rocksdb "libclang-dev" LIBCLANG_PATH="$work/bare"
expect "LD_LIBRARY_PATH" "$work/all" "$work/bare" rocksdb "" LD_LIBRARY_PATH="$work/elsewhere/opt/clang"
expect "a compiler that cannot link" "$work/unlinked" "$work/both" base "gcc libc6-dev"
expect "disks for a user" "$work/user" "$work/bare" disks "fuse3"
expect "disks for a user who can mount them" "$work/mounting" "$work/bare" disks ""
expect "disks for root" "$work/root" "$work/bare" disks ""
expect "nothing for arm64" "$work/all" "$work/bare" arm64 "rustc-web gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user"
expect "no network tools" "$work/all" "$work/bare" network "iproute2 iptables"
expect "addresses need no firewall" "$work/all" "$work/bare" addresses "iproute2"
expect "network tools outside the PATH" "$work/all" "$work/debian" network ""
[ "$failures" -eq 0 ]
