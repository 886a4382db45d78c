#!/usr/bin/env bash
# Compiles the default binary, which has SQLite, for Linux on arm64. Under qemu-user it then runs the demo, and opens the data of
# earlier releases, which was written on x86-64.
#
# It needs Debian 12, whose `rustc-web` has a library for that target, and Linux 6.7, which lets a namespace have its own binfmt_misc.
# That compiler is older than the one that the workspace asks for.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=aarch64-unknown-linux-gnu
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/arm64")

# Unpacks the Rust library for arm64 into $work/sysroot. It has package lists of its own, so the machine gets no second architecture.
unpack_library() {
    local version apt
    version=$(dpkg-query --show --showformat '${Version}' rustc-web)
    [ "$(cat "$work/sysroot/version" 2>/dev/null)" != "$version" ] || return 0
    rm -rf "$work/apt" "$work/sysroot"
    mkdir -p "$work/apt/partial"
    apt=(apt-get -qq -o APT::Architectures::=arm64 -o "Dir::State::Lists=$work/apt" -o "Dir::Cache=$work/apt" -o APT::Sandbox::User=root)
    "${apt[@]}" update
    (cd "$work/apt" && "${apt[@]}" download "libstd-rust-web-dev:arm64=$version")
    dpkg-deb --extract "$work"/apt/*.deb "$work/sysroot"
    rm -r "$work/apt"
    echo "$version" >"$work/sysroot/version"
}

cargo_for_arm() { # subcommand arguments
    RUSTC=/usr/bin/rustc CARGO_TARGET_DIR=$work CARGO_INCREMENTAL=0 CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
        cargo "$1" --locked --ignore-rust-version --target "$target" --config "build.rustflags = ['--sysroot', '$work/sysroot/usr']" "${@:2}"
}

# The demo and the tests start further programs for arm64, so the kernel has to know how to run those. This affects only the namespace.
register_emulator() {
    local magic='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
    local mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
    mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
    echo ":aarch64:M::$magic:$mask:$(command -v qemu-aarch64):" >/proc/sys/fs/binfmt_misc/register
    export QEMU_LD_PREFIX=/usr/aarch64-linux-gnu
}

if [ "${1:-}" = --in-namespace ]; then
    register_emulator
    "$work/$target/debug/tidemark" demo --engine sqlite
    cargo_for_arm test -p tidemark-node --test extended -- releases:: --test-threads 2
else
    scripts/system-packages.sh arm64
    unpack_library
    cargo_for_arm test -p tidemark-node --test extended --no-run
    exec unshare --map-root-user --mount "scripts/platforms/${0##*/}" --in-namespace
fi
