#!/usr/bin/env bash
# Checks on Linux that the default binary and its tests compile for macOS on Apple silicon, without a warning. It links and runs nothing.
#
# Zig compiles the C of the dependencies, because it brings the headers of macOS along. Rust comes from conda-forge together with
# its library for that target, so the check needs micromamba. That compiler is older than the one that the workspace asks for.
set -euo pipefail
cd "$(dirname "$0")/../.."
rust=1.96.0
target=aarch64-apple-darwin
tools=(cargo-zigbuild==0.25.1 ziglang==0.17.1)
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/macos")

compiler=$(scripts/setup/conda-packages.sh "rust-$rust-$target" "rust=$rust" "rust-std-$target=$rust")
if [ "$(cat "$work/tools/installed" 2>/dev/null)" != "${tools[*]}" ]; then
    scripts/system-packages.sh clients
    python3 -m venv --clear "$work/tools"
    "$work/tools/bin/pip" install --quiet --disable-pip-version-check --no-compile "${tools[@]}"
    echo "${tools[*]}" >"$work/tools/installed"
fi

PATH=$work/tools/bin:$compiler:$PATH CARGO_TARGET_DIR=$work CARGO_INCREMENTAL=0 \
    cargo-zigbuild check --locked --ignore-rust-version --target "$target" --config 'build.rustflags = ["-Dwarnings"]' \
    --workspace --bin tidemark --example flights --test suite --test integration
