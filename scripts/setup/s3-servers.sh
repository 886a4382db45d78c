#!/usr/bin/env bash
# Installs SeaweedFS and rclone from conda-forge, and prints their directory.
set -euo pipefail
# This release of rclone ignores the conditions of puts, so it is the server that the archive must refuse.
seaweedfs=4.18 rclone=1.73.3
prefix="${XDG_CACHE_HOME:-$HOME/.cache}/tidemark/seaweedfs-$seaweedfs-rclone-$rclone"
if [ ! -e "$prefix/installed" ]; then
    command -v micromamba >/dev/null || { echo "micromamba is missing: install it, then run this again" >&2; exit 1; }
    micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge \
        "seaweedfs=$seaweedfs" "rclone=$rclone" >&2
    touch "$prefix/installed"
fi
echo "$prefix/bin"
