#!/usr/bin/env bash
# Everything that CI checks. Reads the working copy and changes nothing in it; ends at the first check that fails.
#
# One set of features serves all steps, so that everything is compiled once; only the builds with a single engine
# have sets of their own.
set -euo pipefail
cd "$(dirname "$0")/.."

both=tidemark-storage/rocksdb,tidemark-node/rocksdb,tidemark-chaos-tests/rocksdb
target=${CARGO_TARGET_DIR:-target}
# Flags from outside would replace those of .cargo/config.toml and compile everything anew.
unset RUSTFLAGS RUSTDOCFLAGS
export CARGO_TERM_PROGRESS_WHEN=never
# Relays are tested against real servers.
NATS_SERVERS=$(scripts/nats-servers.sh)
export NATS_SERVERS
# Nodes get disks that lose power.
scripts/system-packages.sh disks
# And a network of their own.
scripts/system-packages.sh network
# The examples for HTTP run.
scripts/system-packages.sh http
TYPESCRIPT_EXAMPLE=$(scripts/typescript-example.sh)
export TYPESCRIPT_EXAMPLE
# The clients in other languages. One whose tools are missing is skipped, except in CI.
scripts/system-packages.sh clients || [ "${CI:-}" != true ]
mapfile -t languages < <(scripts/clients.sh usable)
# Without a browser its tests are skipped, except in CI.
scripts/system-packages.sh browser || [ "${CI:-}" != true ]
# Copies of what was built: another cargo in this clone may meanwhile replace it by a build with other features.
built=$(mktemp -d)
trap 'jobs -p | xargs -r kill; rm -rf "$built"' EXIT

summary=()
step() {
    local title=$1 began=$SECONDS
    shift
    printf '\n=== %s\n' "$title"
    if ! "$@"; then
        printf '\n=== FAILED after %d s: %s\n' $((SECONDS - began)) "$title" >&2
        exit 1
    fi
    summary+=("$(printf '%5d s  %s' $((SECONDS - began)) "$title")")
}

# Runs two functions that wait more than they compute: `side_by_side one with arguments -- another with arguments`.
side_by_side() {
    local one=() failed=0
    while [ "$1" != -- ]; do
        one+=("$1")
        shift
    done
    shift
    "$@" >"$built/printed" 2>&1 &
    local other=$!
    "${one[@]}" || failed=1
    wait "$other" || failed=1
    cat "$built/printed"
    return "$failed"
}

# Functions that `step` runs as a condition are not left by `set -e`: their parts are joined with `&&`.
format() { cargo fmt --all --check && cargo fmt --manifest-path peers/Cargo.toml --check; }
lints() { cargo clippy --locked --workspace --all-targets --features "$both" -- -D warnings; }
# With the tests, because their features of third parties would otherwise be compiled a second time.
binaries() {
    cargo build --locked --workspace --bins --tests --examples --features "$both" &&
        cp "$target/debug/tidemark" "$target/debug/chaos" "$target"/debug/examples/{driver,flights} "$built"
}
generated() {
    diff -u docs/configuration.md <("$built/tidemark" server --config-reference) ||
        { echo "docs/configuration.md is out of date: run make fix" >&2; return 1; }
}
# Most tests of nodes wait half of their time: more of them at once than there are cores.
tests() {
    if cargo nextest --version >/dev/null 2>&1; then
        cargo nextest run --locked --workspace --features "$both" --test-threads $((2 * $(nproc)))
    else
        cargo test --locked --workspace --features "$both" --lib --bins --tests -- --test-threads $((2 * $(nproc)))
    fi
}
# One build serves all seeded faults. It replaces the ordinary binaries, which were copied before.
seeded=(--locked --workspace --features "$both,tidemark-chaos-tests/seeded-faults")
seeded_faults() {
    cargo test "${seeded[@]}" --test seeded_faults --test relay_faults &&
        cargo test "${seeded[@]}" --test suite --test faults --test security seeded_fault
}
# A run that finds problems ends with 1, one that could not work with something else.
finds_problems() {
    local found=0
    "$target/debug/chaos" "$@" || found=$?
    [ "$found" = 1 ]
}
power_fault() { finds_problems power --rounds 20 --seed 1 --engine sqlite --fault counts-unsynced; }
sync_fault() { finds_problems syscalls --short --engine sqlite --only "Load Sync" --fault failed-sync-ignored; }
doc_tests() { cargo test --locked --workspace --features "$both" --doc; }
docs() { RUSTDOCFLAGS="-D warnings" cargo doc --locked --workspace --no-deps --features "$both"; }
one_engine() {
    local features=tidemark-storage/$1,tidemark-node/$1
    cargo check --locked -p tidemark-storage -p tidemark-server -p tidemark-cli -p tidemark-node \
        --all-targets --no-default-features --features "$features"
}
dependencies() {
    scripts/cargo-deny.sh && cargo fetch --locked && cargo deny --offline check bans licenses sources
}
# Times are enforced by `make kill-loop`, on a machine that does nothing else.
kills() { "$built/chaos" kill-loop --rounds 3 --engine "$1" --time-limits report; }
power_cuts() { "$built/chaos" power --rounds 3 --engine "$1"; }
failed_calls() { "$built/chaos" syscalls --short --engine "$1"; }
workloads() { "$built/chaos" run --nemesis "$2" --time 1 --engine "$1" --time-limits report "${@:3}"; }
races() { "$built/chaos" racers --rounds 10 --kills 2 --engine "$1"; }
relays() { "$built/chaos" relay --part interruptions --rounds 1 --engine "$1" --nats "$2"; }
subscribers() { "$built/chaos" subscriptions --part failover --kills 2 --engine "$1"; }
cancellations() { "$built/chaos" schedules --part races --races 1000 --engine "$1"; }
consumers() { "$built/chaos" groups --part settle --events 5000 --kills 1 --engine "$1"; }
suite() { RUST_DRIVER=$built/driver "$built/chaos" clients --engine "$@"; }
client_faults() {
    local fault found
    for fault in repeats-event:subscription_before_first_event omits-event:subscribe_from_start new-key:answer_lost \
        unknown-is-unavailable:no_quorum; do
        found=0
        suite sqlite --language rust --fault "${fault%:*}" --only "${fault#*:}" || found=$?
        [ "$found" = 1 ] || return 1
    done
}
# Only CI installs the packages, because that asks the registries each time.
readmes() {
    if [ "${CI:-}" != true ]; then
        scripts/check-clients.py "$built/tidemark" "${languages[@]}"
    else
        scripts/clients.sh package "$built/packages" &&
            scripts/check-clients.py --packages "$built/packages" "$built/tidemark" "${languages[@]}"
    fi
}
rust_readme() { RUST_EXAMPLES=$built scripts/check-clients.py "$built/tidemark" rust; }
server_packages() {
    strip -o "$built/stripped" "$built/tidemark" &&
        scripts/package-server.py "$built/stripped" "$built/server" && scripts/check-server-packages.py "$built/server"
}
demo() { "$built/tidemark" demo --engine "$1"; }

step "scripts: what is missing is found" scripts/tests/system-packages.sh
step "scripts: one version of RocksDB" scripts/tests/rocksdb-lib.sh
step "format" format
step "lints: clippy with warnings as errors" lints
step "binaries and tests compile" binaries
step "generated files are up to date" generated
step "tests: units, contracts, layers, simulation seeds" tests
step "seeded faults are caught" seeded_faults
if [ -w /dev/fuse ]; then
    step "a log that is not synced is caught by power cuts" power_fault
    step "a failed sync that is ignored is caught" sync_fault
else
    echo "no /dev/fuse: power cuts are not tested" >&2
fi
step "doc tests" doc_tests
step "documentation without warnings" docs
step "SQLite alone" one_engine sqlite
step "RocksDB alone" one_engine rocksdb
step "dependencies: bans, licences, sources" dependencies
step "three kills on SQLite" kills sqlite
step "three kills on RocksDB" kills rocksdb
if [ -w /dev/fuse ]; then
    step "three power cuts on SQLite" power_cuts sqlite
    step "three power cuts on RocksDB" power_cuts rocksdb
    step "system calls that fail, on both engines" side_by_side failed_calls sqlite -- failed_calls rocksdb
fi
step "workloads on SQLite, secured, nodes paused and killed, and on RocksDB, all nodes killed" \
    side_by_side workloads sqlite pause,kill --secure -- workloads rocksdb kill-all
step "racers on SQLite" races sqlite
step "racers on RocksDB" races rocksdb
step "relays on SQLite, to the first NATS, and on RocksDB, to the last one" \
    side_by_side relays sqlite "${NATS_SERVERS%%:*}" -- relays rocksdb "${NATS_SERVERS##*:}"
step "subscribers on SQLite" subscribers sqlite
step "cancellations on SQLite" cancellations sqlite
step "consumer groups on RocksDB" consumers rocksdb
step "clients in other languages build" scripts/clients.sh build
if [ ${#languages[@]} != 0 ]; then
    step "clients: generated code, lints, types, tests" scripts/clients.sh check "$built/tidemark"
    step "clients: the program of each README while leaders die, and the packages of the server" \
        side_by_side readmes -- server_packages
    step "the program of the README for Rust while leaders die" rust_readme
fi
step "conformance of the clients" suite sqlite --language rust "${languages[@]/#/--language=}"
step "seeded faults of a client are caught" client_faults
step "demo on SQLite" demo sqlite
step "demo on RocksDB" demo rocksdb

skipped=$(scripts/clients.sh skipped)
if [ -z "$skipped" ]; then
    printf '\n=== all checks hold\n'
else
    printf '\n=== all checks that ran hold\n%s\n' "$skipped"
fi
printf '%s\n' "${summary[@]}"
printf '%5d s  in all\n' "$SECONDS"
