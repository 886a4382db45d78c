#!/usr/bin/env bash
# Installs etcd and the servers of one Kubernetes release from conda-forge, and prints their directory: `kubernetes-servers.sh VERSION`.
set -euo pipefail
prefix="${XDG_CACHE_HOME:-$HOME/.cache}/tidemark/kubernetes-${1:?name a version of Kubernetes}"
if [ ! -e "$prefix/installed" ]; then
    command -v micromamba >/dev/null || { echo "micromamba is missing: install it, then run this again" >&2; exit 1; }
    micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge \
        "kubernetes-server=$1" "kubernetes-client=$1" etcd >&2
    touch "$prefix/installed"
fi
echo "$prefix/bin"
