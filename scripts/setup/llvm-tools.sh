#!/usr/bin/env bash
# Installs llvm-profdata and llvm-cov, and prints their directory. They are of the compiler's release of LLVM, because the format
# of profiles changes with each one.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=$(dirname "$(rustc --print target-libdir)")/bin
if [ ! -x "$tools/llvm-cov" ]; then
    version=$(rustc --version --verbose | sed -n 's/^LLVM version: //p')
    if command -v micromamba >/dev/null && scripts/setup/conda-packages.sh "llvm-tools-$version" "llvm-tools=$version"; then exit; fi
    rustup component add llvm-tools >&2
fi
echo "$tools"
