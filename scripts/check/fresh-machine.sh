#!/usr/bin/env bash
# Runs commands on a fresh machine: a minimal Debian in a temporary folder, with this machine's Rust toolchain and a
# clone of the last commit. Needs root, and prints how long each command took. Usage: `fresh-machine.sh [--keep]
# [COMMAND…]`. Without commands it installs make, then runs `make demo` and `make rocksdb-lib` (about 20 CPU-minutes).
set -euo pipefail
here=$(cd "$(dirname "$0")/../.." && pwd)
keep=no
if [ "${1:-}" = --keep ]; then keep=yes; shift; fi
[ $# -gt 0 ] || set -- "scripts/system-packages.sh base" "make demo" "make rocksdb-lib"
[ "$(id -u)" -eq 0 ] || { echo "a fresh machine is made by root: run it with sudo" >&2; exit 1; }
machine=$(mktemp -d "${TMPDIR:-/tmp}/fresh-machine.XXXXXX")
mounts=()

leave() {
    local mount
    for mount in "${mounts[@]}"; do umount -l "$mount" || true; done
    if [ "$keep" = yes ]; then echo "kept: $machine" >&2; else rm -rf "$machine"; fi
}
trap leave EXIT

share() { # folder, where; read-only
    mkdir -p "$machine$2"
    mount --bind "$1" "$machine$2"
    mounts+=("$machine$2")
    mount -o remount,bind,ro "$machine$2"
}

"$here/scripts/setup/minimal-debian.sh" "$machine" ca-certificates
for file in /etc/apt/apt.conf.d/*; do
    cp -n "$file" "$machine/etc/apt/apt.conf.d/" 2>/dev/null || true
done
cp /etc/resolv.conf /etc/hosts "$machine/etc/" 2>/dev/null || true
cp -rn /etc/ssl/certs/. "$machine/etc/ssl/certs/" 2>/dev/null || true
# Debian has put one of its own there.
cp /etc/ssl/certs/ca-certificates.crt "$machine/etc/ssl/certs/" 2>/dev/null || true
mount -t proc proc "$machine/proc" && mounts+=("$machine/proc")
# Where mounts are shared, as under systemd, unmounting a plain copy would also unmount /dev/pts and /dev/shm on the host.
mount --rbind --make-rslave /dev "$machine/dev" && mounts+=("$machine/dev")
share "$(rustc --print sysroot)" /opt/rust
cargo_home=${CARGO_HOME:-$HOME/.cargo}
mkdir -p "$machine/root/.cargo"
[ ! -f "$cargo_home/config.toml" ] || cp "$cargo_home/config.toml" "$machine/root/.cargo/"
git clone --quiet "$here" "$machine/root/tidemark"

variables=(HOME=/root PATH=/opt/rust/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin TERM="${TERM:-dumb}")
while IFS= read -r line; do variables+=("$line"); done < <(env | grep -iE '^(https?|no|all)_proxy=|^CARGO_(HTTP|NET|REGISTR|SOURCE)|^SSL_CERT_|^PIP_(CERT|PROXY|.*INDEX_URL)=|^DEBIAN_' || true)
took=()
for command in "$@"; do
    echo "=== $command" >&2
    began=$SECONDS
    if ! env -i "${variables[@]}" chroot "$machine" /bin/bash -c "cd /root/tidemark && $command"; then
        echo "FAILED on a fresh machine after $((SECONDS - began)) s: $command" >&2
        exit 1
    fi
    took+=("$(printf '%5d s  %s' $((SECONDS - began)) "$command")")
    echo "${took[-1]}" >&2
done
printf '%s\n' "${took[@]}" >&2
echo "all commands succeeded on a fresh machine" >&2
