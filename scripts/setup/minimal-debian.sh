#!/usr/bin/env bash
# Writes a minimal Debian of this machine's release into a folder: `minimal-debian.sh DIRECTORY [PACKAGE,…]`. Needs root.
set -euo pipefail
"$(dirname "$0")/../system-packages.sh" debian
# The package sources of this machine, so that mirrors and proxies that are set up here work there.
sources=(/etc/apt/sources.list)
[ -s "${sources[0]}" ] || sources=(/etc/apt/sources.list.d/*.sources)
release=$(. /etc/os-release && echo "$VERSION_CODENAME")
echo "making a minimal $release in $1" >&2
mmdebstrap --quiet --variant=minbase ${2:+"--include=$2"} "$release" "$1" "${sources[@]}"
