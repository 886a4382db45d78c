#!/usr/bin/env bash
# Runs fuzz targets side by side: `fuzz.sh SECONDS|build [TARGET…]`, by default all.
# An input fails if it panics, or takes more than 10 s or 512 MiB.
# Each target leaves its log and any failing input in chaos-tests/fuzz/artifacts.
set -euo pipefail
cd "$(dirname "$0")/../../chaos-tests/fuzz"
seconds=$1
shift
all=(seeds/*)
[ $# != 0 ] || set -- "${all[@]#seeds/}"

# libFuzzer needs the C++ compiler that RocksDB needs.
../../scripts/system-packages.sh rocksdb
cp ../../Cargo.lock .
# Coverage without a sanitizer works on stable Rust. With an explicit target, build scripts do not get these flags.
host=$(rustc --print host-tuple)
flags=(--cfg fuzzing --cfg tokio_unstable -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-{level=3,inline-8bit-counters,pc-table,trace-compares})
RUSTFLAGS=${flags[*]} cargo build --target "$host" --target-dir target "${@/#/--bin=}"
[ "$seconds" != build ] || exit 0

declare -A running
trap 'jobs -p | xargs -r kill' EXIT
for name in "$@"; do
    mkdir -p artifacts "corpus/$name"
    "target/$host/debug/$name" "corpus/$name" "seeds/$name" -max_total_time="$seconds" -timeout=10 -rss_limit_mb=512 \
        -close_fd_mask=2 -artifact_prefix="artifacts/$name-" 2>"artifacts/$name.log" &
    running[$name]=$!
done
status=0
for name in "$@"; do
    wait "${running[$name]}" || status=1
    echo "$name: $(grep -E '^Done|Test unit written' "artifacts/$name.log")"
done
[ "$status" = 0 ] || echo "To see why an input fails, run in chaos-tests/fuzz/: target/$host/debug/TARGET FILE" >&2
exit "$status"
