#!/usr/bin/env bash
# Measures the sections of docs/benchmarks.md, with their sizes: `measure-all.sh PROGRAM BASELINE [SECTION…]`.
# That page says what to build first. A command that fails or misses a limit does not stop the others.
set -euo pipefail
sections=(builds delivery operations counts traces peers conditions growth backups retention subscriptions schedules console clients projections soak)
usage() {
    printf '%s\n' "$1" "usage: $0 PROGRAM BASELINE [SECTION…]" "sections: ${sections[*]}" >&2
    exit 2
}
[ $# -ge 2 ] || usage "name the server to measure, and the one to compare it with"
for path in "$1" "$2"; do [[ -f $path && -x $path ]] || usage "$path is not a program"; done
program=$(realpath "$1") baseline=$(realpath "$2")
shift 2
cd "$(dirname "$0")/.."

mapfile -t languages < <(echo rust && scripts/clients.sh usable)
failed=()
run() {
    printf '\n$ %s\n\n' "$*"
    "$@" || failed+=("$*")
}
long() { run benchmarks/measure.py --tidemark "$program" --runs 7 --seconds 2 "$@"; }
short() { run benchmarks/measure.py --tidemark "$program" --runs 3 --seconds 1 "$@"; }
chaos() { # program engine arguments…
    run "${CARGO_TARGET_DIR:-target}/release/chaos" "${@:3}" --tidemark "$1" --engine "$2"
}

section_builds() {
    long builds "$baseline"
    long builds "$baseline" --engine sqlite --case conditional,1,1024,100
}
section_delivery() {
    for _ in {1..7}; do
        for build in "$baseline" "$program"; do
            chaos "$build" rocksdb subscriptions --part latency --seconds 3 --part failover --kills 3
        done
    done
}
section_operations() {
    long operations --against "$baseline" --events 1e5 --only index join
    short operations --against "$baseline" --events 3e5 --only join
}
section_counts() { short counts --work read save conditional update; }
section_traces() { run benchmarks/measure.py --tidemark "$program" --runs 7 --seconds 1 traces; }
section_peers() {
    run benchmarks/bench-peers.sh --tidemark "$program" --runs 3 --seconds 1 peers
    # Without their load generator, the other stores are left out.
    short peers --engine sqlite --generator none --only saves
}
section_conditions() { short conditions --events 1e6; }
section_growth() {
    short growth 1e5 1e6 1e7 1e7/1000
    short growth --engine sqlite 1e5 1e7
}
section_backups() { short operations --events 1e6 --only backup restore verify; }
section_retention() { for engine in rocksdb sqlite; do short retention --engine $engine --saves 1e6 --keep 1e5; done; }
section_subscriptions() {
    for engine in rocksdb sqlite; do chaos "$program" $engine subscriptions --seconds 5 --stall 10 --kills 3; done
    servers=$(scripts/setup/nats-servers.sh)
    chaos "$program" rocksdb relay --part independence --nats "${servers##*:}"
}
section_schedules() {
    chaos "$program" rocksdb schedules --part lateness --part flood --part far --part expiry
    chaos "$program" rocksdb groups --part throughput
}
section_console() {
    short console
    short console --engine sqlite --events 1e6
}
section_clients() {
    run benchmarks/measure-clients.py "$program" "${languages[@]}" --seconds 5
    run benchmarks/measure-rush.py "$program" "${languages[@]}"
}
section_projections() {
    RUST_EXAMPLES="${CARGO_TARGET_DIR:-$PWD/target}/release/examples" run scripts/check/check-projections.py "$program" "${languages[@]}" --measure 100000
}
section_soak() { short soak --minutes 16; }

[ $# != 0 ] || set -- "${sections[@]}"
for section; do declare -F "section_$section" >/dev/null || usage "there is no section $section"; done
for section; do "section_$section"; done
[ ${#failed[@]} = 0 ] || { printf 'failed: %s\n' "${failed[@]}" >&2; exit 1; }
