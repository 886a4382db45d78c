#!/usr/bin/env bash
# Installs a subcommand of cargo once for this machine, and prints the directory to add to PATH: `cargo-tool.sh deny | nextest`.
# It takes conda-forge's build if micromamba is there. Otherwise it compiles cargo-deny, and leaves out cargo-nextest, which would
# take longer to compile than it saves.
set -euo pipefail
declare -A versions=([deny]=0.19.0 [nextest]=0.9.132)
version=${versions[$1]}
root=${XDG_CACHE_HOME:-$HOME/.cache}/tidemark/cargo-$1-$version
PATH=$PATH:$root/bin

if ! command -v "cargo-$1" >/dev/null && command -v micromamba >/dev/null; then
    "$(dirname "$0")/conda-packages.sh" "${root##*/}" "cargo-$1=$version" >/dev/null || rm -rf "$root"
fi
if ! command -v "cargo-$1" >/dev/null && [ "$1" = deny ]; then
    # It runs for seconds, so optimising it would cost more time than it ever saves.
    CARGO_PROFILE_DEV_DEBUG=false cargo install cargo-deny --debug --version "$version" --locked --no-default-features --root "$root" >&2
fi
echo "$root/bin"
