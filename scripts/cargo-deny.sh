#!/usr/bin/env bash
# Installs cargo-deny if this machine does not have it: about a minute, once.
set -euo pipefail
version=0.20.2
if ! cargo deny --version >/dev/null 2>&1; then
    echo "installing cargo-deny $version once for this machine" >&2
    # It runs for seconds, so optimising it would cost more time than it ever saves.
    CARGO_PROFILE_DEV_DEBUG=false cargo install cargo-deny --debug --version "$version" --locked --no-default-features >&2
fi
