#!/usr/bin/env bash
# Checks that Rust programs written for an earlier commit still compile: `check-compatibility.sh [COMMIT]`.
# docs/adr/027-rust-source-compatibility.md has the rules.
set -euo pipefail
cd "$(dirname "$0")/../.."
baseline=${1:-9813c1de}
commit=$(git rev-parse --verify --quiet "$baseline^{commit}") ||
    { echo "this clone has no commit $baseline: fetch its whole history first (git fetch --unshallow --tags)" >&2; exit 2; }
# cargo-semver-checks does not follow the re-exports of `node`, so the crates behind it are listed too.
crates=(client proto node server cli local-cluster)
! git cat-file -e "$commit:eventsourcing/Cargo.toml" 2>/dev/null || crates+=(eventsourcing)
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/compatibility")
old=$work/$commit
programs=$work/programs
export CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0

# It must read the rustdoc JSON of the toolchain in rust-toolchain.toml.
version=0.51.0
tools=${XDG_CACHE_HOME:-$HOME/.cache}/tidemark/tools
export PATH=$tools/bin:$PATH
if [ "$(cargo-semver-checks --version 2>/dev/null)" != "cargo-semver-checks $version" ]; then
    echo "installing cargo-semver-checks $version once for this machine" >&2
    # Its manifest optimises all dependencies even in a debug build.
    cargo install --debug --locked --config 'profile.dev.package."*".opt-level=0' --root "$tools" "cargo-semver-checks@$version"
fi

# Writes a workspace of the baseline's programs that depends on the crates in the directory $1. Cargo tells crates outside a
# workspace apart by their paths, so both sides can share a target directory; members would be confused by their mtimes.
write_programs() {
    rm -rf "$programs"
    mkdir -p "$programs"/{client,paths/src}
    cp -r "$old"/examples/{ledger,deadlines} Cargo.lock "$programs"
    [ ! -e "$old/examples/test_cluster.rs" ] || cp "$old/examples/test_cluster.rs" "$programs"
    cp -r "$old/client/examples" "$programs/client"
    cp "$(find "$old/node/tests" -name public_paths.rs)" "$programs/paths/src/lib.rs"
    {
        printf '%s\n' '[workspace]' 'resolver = "3"' 'members = ["client", "paths", "ledger", "deadlines"]'
        sed -n "/^\[profile/q; s|path = \"|&$1/|; /^\[workspace\./,\$p" "$old/Cargo.toml"
    } >"$programs/Cargo.toml"
    sed 's/^name = "tidemark-client"/name = "client-examples"/; /^\[dependencies\]/a tidemark-client.workspace = true' \
        "$old/client/Cargo.toml" >"$programs/client/Cargo.toml"
    cat >"$programs/paths/Cargo.toml" <<TOML
package = { name = "public-paths", edition.workspace = true }
features = { default = ["sqlite"], sqlite = ["tidemark-node/sqlite", "tidemark-node/console"], rocksdb = [] }
[dependencies]
$(for crate in "${crates[@]}" raft state-machine storage; do echo "tidemark-$crate = { path = \"$1/$crate\", default-features = false }"; done)
TOML
    # As plain dependencies they give `cargo doc` and `cargo check` the same features, so nothing is compiled twice.
    sed -i "s/^\[dev-dependencies\]/[target.'cfg(all())'.dependencies]/" "$programs"/*/Cargo.toml
}

# JSON output is unstable. All commands get the variable, because a change of it runs build scripts again.
in_programs() { RUSTC_BOOTSTRAP=1 cargo "$@" --manifest-path "$programs/Cargo.toml" --target-dir "$work/target"; }

document() { # crates output
    write_programs "$1"
    rm -rf "$work/target/doc" "$2"
    RUSTDOCFLAGS="-Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow" \
        in_programs doc --no-deps --lib "${crates[@]/#/--package=tidemark-}"
    mv "$work/target/doc" "$2"
}

old_api=$old/api-$({ rustc --version && cat scripts/check/check-compatibility.sh; } | cksum | cut -d ' ' -f 1)
if [ ! -d "$old_api" ]; then
    mkdir -p "$old"
    git archive "$commit" | tar -x -C "$old"
    document "$old" "$old_api"
fi
document "$PWD" "$work/api"

status=0
in_programs check --workspace --all-targets --keep-going || status=1
python3 scripts/check/compare-api.py "$old_api" "$work/api" || status=1
[ $status = 0 ] || { echo "not compatible with $baseline: see docs/adr/027-rust-source-compatibility.md" >&2; exit 1; }
echo "compatible with $baseline"
