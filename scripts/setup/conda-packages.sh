#!/usr/bin/env bash
# Installs packages from conda-forge once for this machine, and prints the directory of their programs: `conda-packages.sh NAME PACKAGE…`.
# NAME identifies the installation, so it contains the versions.
set -euo pipefail
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/tidemark/$1
if [ ! -e "$prefix/installed" ]; then
    command -v micromamba >/dev/null || { echo "cannot install ${*:2}: install micromamba, then run this again" >&2; exit 1; }
    micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "${@:2}" >&2
    touch "$prefix/installed"
fi
echo "$prefix/bin"
