#!/usr/bin/env bash
# Runs tiers of checks: `test.sh TIER…`, with the names of their make targets. docs/internals/testing.md describes them. It changes no source
# file, and ends at the first step that fails.
#
# AFTER_TEST=yes leaves out what `make test` and `make demo` have just run. `nightly` reads MINUTES, SEED and ONLY, and `compatibility` LANGUAGES.
# PORTABLE=yes makes `test` select the fallbacks for macOS on Linux.
#
# The tier `test` also runs on macOS, so it uses only bash 3.2 and the flags that BSD tools have. The other tiers need Linux.
#
# The workspace is compiled twice: with its default features for `test` and the demo, and with all features for the other tiers.
set -euo pipefail
cd "$(dirname "$0")/.."

target=${CARGO_TARGET_DIR:-target}
# A seeded fault does nothing until a test plants it.
everything=(--locked --workspace --features "full,seeded-faults")
# openraft's validation of its own state would take a third of the simulator's time. The tier `test` has it.
everything+=(--config profile.dev.package.validit.debug-assertions=false)
# The long tests of these tiers save more time with optimised libraries than their compilation takes.
everything+=(--config 'build.rustc-workspace-wrapper="scripts/setup/optimising-rustc.sh"')
# Without unit tests, for which each crate is compiled a second time.
first_tests=(--locked --workspace --test suite --test integration)
[ "${PORTABLE:-}" != yes ] || first_tests+=(--features portable)
# Most tests of nodes wait half of their time.
threads=$((2 * $(getconf _NPROCESSORS_ONLN)))
# The oldest release whose programs must run, and whose clusters can be upgraded node by node.
baseline=f54ab516
# Flags from outside would replace those of .cargo/config.toml and compile everything anew.
unset RUSTFLAGS RUSTDOCFLAGS
export CARGO_TERM_PROGRESS_WHEN=never PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1} PATH=$PATH:/usr/sbin
# Copies of what was built: another cargo in this clone may meanwhile replace it by a build with other features.
built=$(mktemp -d)
linting='' lints_beside=false
[[ " $* " != *" lint "?* ]] || lints_beside=true
has_passed=false
# Ends what still runs in the background, and removes the copies.
clean_up() {
    local status=$?
    # shellcheck disable=SC2046 # Each job is an argument.
    kill -- ${linting:+"-$linting"} $(jobs -p) 2>/dev/null || true
    rm -rf "$built"
    # After an unset variable, bash 3.2 would let a script with this trap end with status 0.
    $has_passed || [ "$status" != 0 ] || exit 1
}
trap clean_up EXIT

summary=()
# Sets `cpu_seconds` to the processor time of the children that have ended.
measure_cpu() {
    # A pipe would run `times` in a subshell, which has no children. The second line has their user and system time: "1m2.5s 0m3.1s".
    times >"$built/times"
    cpu_seconds=$(awk -F '[ms]' 'NR == 2 { print int(60 * $1 + $2 + 60 * $3 + $4) }' "$built/times")
}
# `set -e` does not apply to the function that a step runs: join its parts with `&&`.
step() {
    measure_cpu
    local title=$1
    local began=$SECONDS
    local cpu_before=$cpu_seconds
    shift
    printf '\n=== %s\n' "$title"
    if ! "$@"; then
        printf '\n=== FAILED after %d s: %s\n' $((SECONDS - began)) "$title" >&2
        [ -z "${replay:-}" ] || echo "REPLAY: $replay" >&2
        exit 1
    fi
    measure_cpu
    summary+=("$(printf '%5d s %5d CPU-s  %s' $((SECONDS - began)) $((cpu_seconds - cpu_before)) "$title")")
}

skip() {
    if [ "${CI:-}" = true ]; then
        echo "=== FAILED: CI skips nothing, but $1" >&2
        exit 1
    fi
    summary+=("SKIPPED  $1")
}

# Runs two functions that wait more than they compute: `side_by_side one with arguments -- another with arguments`.
side_by_side() {
    local one=() failed=0 printed
    printed=$(mktemp -p "$built")
    while [ "$1" != -- ]; do
        one+=("$1")
        shift
    done
    shift
    "$@" >"$printed" 2>&1 &
    local other=$!
    "${one[@]}" || failed=1
    wait "$other" || failed=1
    cat "$printed"
    return "$failed"
}

on_both_engines() { side_by_side "$1" sqlite -- "$1" rocksdb; }

install_nats() {
    NATS_SERVERS=$(scripts/setup/nats-servers.sh)
    export NATS_SERVERS
}

# The examples turn on the features of the tests' dependencies, which would otherwise be compiled a second time.
build() { # more targets
    [ ! -e "$built/tidemark" ] || return 0
    [ -n "${ROCKSDB_LIB_DIR:-}" ] || step "RocksDB's library" scripts/setup/rocksdb-lib.sh
    step "build with all features" cargo build "${everything[@]}" --bin tidemark --bin chaos --examples "$@"
    cp "$target"/debug/{tidemark,chaos} "$target"/debug/examples/{courses,driver,exchanger,flights,guides,projector} "$built"
}

tier_test() {
    local percent=${PROPERTY_CASES_PERCENT:-10}
    local tests=(scripts/setup/with-open-files.sh env "PROPERTY_CASES_PERCENT=$percent" cargo test "${first_tests[@]}")
    scripts/system-packages.sh base
    step "build with SQLite" "${tests[@]}" --no-run
    step "integration tests (PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED)" "${tests[@]}" --no-fail-fast -- --test-threads "$threads"
}

script_tests() {
    local script
    for script in scripts/{setup,ci}/tests/*.sh; do "$script" || return; done
}
format() { cargo fmt --all --check && cargo fmt --manifest-path benchmarks/competitors/Cargo.toml --check; }
clippy() { cargo clippy --locked --workspace --all-targets --features full,generator -- -Dwarnings; }
# With an example and the variables of `cargo clippy`, to reuse all that clippy has checked.
docs() {
    RUSTC_WORKSPACE_WRAPPER=$(rustc --print sysroot)/bin/clippy-driver CLIPPY_ARGS=-Dwarnings__CLIPPY_HACKERY__ RUSTDOCFLAGS="-D warnings" \
        cargo doc --locked --workspace --no-deps --features full,generator --lib --bins --example flights
}
one_engine() {
    cargo check --locked -p tidemark-storage -p tidemark-server -p tidemark-cli -p tidemark-node --no-default-features --features "$@"
}
dependencies() { cargo fetch --locked --quiet && cargo deny --offline check bans licenses sources; }
up_to_date() { diff -ru "$1" "$2" || { echo "$1 is out of date: run make fix" >&2; return 1; }; }
generated() {
    cargo run --locked -p tidemark-proto-generator --features generator -- "$built/generated" "$built/orisun" &&
        up_to_date proto/src/generated "$built/generated" &&
        up_to_date orisun/src/generated "$built/orisun"
}

install_linters() {
    scripts/system-packages.sh lint
    # Checks link nothing, so they need RocksDB's headers and not its library.
    scripts/system-packages.sh rocksdb
    PATH=$PATH:$(scripts/setup/cargo-tool.sh deny)
}

tier_lint() {
    install_linters
    step "tests of scripts" script_tests
    step "scripts: ruff, mypy, shellcheck" scripts/check/lint-scripts.sh
    step "the site of the manual" make site
    step "format" format
    step "clippy" clippy
    step "rustdoc" docs
    step "generated code is up to date" generated
    step "dependencies: bans, licences, sources" dependencies
}

# Lints get the processor time that tests leave while they wait. From here on those must not need cargo, which the lints lock.
start_linting() {
    $lints_beside && [ -z "$linting" ] || return 0
    install_linters
    build
    # In a process group of its own, so that the trap ends its children too.
    set -m
    nice -n 19 scripts/test.sh lint </dev/null >"$built/lint" 2>&1 &
    linting=$!
    set +m
}
finish_linting() {
    local status=0
    wait "$linting" || status=$?
    linting=
    cat "$built/lint"
    return "$status"
}

has_nextest() { cargo nextest --version >/dev/null 2>&1; }
names_of_tests() { cargo nextest list --message-format oneline "$@" | sort; }
# Prints a filterset for the tests of all source files that match a pattern. A module must be named as its file is.
tests_in_files_with() {
    grep -rlE --include '*.rs' "$1" ./*/src ./*/tests | sed -E 's#(/mod)?\.rs$##; s#^./([^/]+)/(src|tests/[^/]+)/#\1 #; s#/#::#g' |
        awk '{ printf "%s(package(tidemark-%s) and test(/^%s::(tests::)?[^:]+$/))", (NR > 1 ? " or " : ""), $1, $2 }'
}
# The tests of `make test` name their engines, so they would do the same again. Only the embedded example takes the default one,
# and the property tests have run only a part of their cases.
choose_tests() {
    local first='binary(=suite) or binary(=integration)'
    wanted='all()'
    has_nextest || return 0
    if [ -n "${AFTER_TEST:-}" ]; then
        names_of_tests "${first_tests[@]}" >"$built/done" &&
            names_of_tests "${everything[@]}" --tests --filterset "$first" >"$built/all" || return
        wanted="not ($first) or package(tidemark-example-embedded) or $(tests_in_files_with property_cases::)"
        wanted+=$(comm -13 "$built/done" "$built/all" | awk '{ printf " or (binary_id(=%s) and test(=%s))", $1, $2 }')
    fi
    cargo nextest list "${everything[@]}" --tests --list-type binaries-only --message-format json >"$built/binaries"
}
rust_tests() {
    if has_nextest; then
        cargo nextest run --binaries-metadata "$built/binaries" --test-threads "$threads" --filterset "$wanted"
    else
        cargo test "${everything[@]}" --tests --no-fail-fast -- --test-threads "$threads"
    fi
}

install_test_programs() {
    install_nats
    scripts/system-packages.sh http
    scripts/system-packages.sh addresses
    scripts/system-packages.sh alerts
    scripts/system-packages.sh disks
    scripts/system-packages.sh browser || skip "the console's browser tests need Chromium"
    TYPESCRIPT_EXAMPLE=$(scripts/setup/typescript-example.sh)
    export TYPESCRIPT_EXAMPLE
    [ -n "$TYPESCRIPT_EXAMPLE" ] || skip "examples/typescript needs Node.js"
    [ -w /dev/fuse ] || skip "the tests of the simulated disk need /dev/fuse"
    unshare --map-root-user --mount true || skip "the tests of full disks and host names need namespaces"
}

tier_test-rust() {
    install_test_programs
    PATH=$PATH:$(scripts/setup/cargo-tool.sh nextest)
    build --tests
    step "doc tests" cargo test "${everything[@]}" --doc
    step "list of tests" choose_tests
    ! has_nextest || start_linting
    step "all Rust tests, with seeded faults (PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED)" rust_tests
}

# A run that finds problems ends with 1, one that could not work with something else.
ends_with_1() {
    local found=0
    "$@" || found=$?
    [ "$found" = 1 ]
}
finds_problems() { ends_with_1 "$built/chaos" "$@"; }
power_fault() { finds_problems power --rounds 20 --seed 1 --engine sqlite --fault counts-unsynced; }
sync_fault() { finds_problems syscalls --short --engine sqlite --only "Load Sync" --fault failed-sync-ignored; }
# Times are enforced by `make kill-loop`, on a machine that does nothing else.
kills() { "$built/chaos" kill-loop --rounds 3 --engine "$1" --time-limits report; }
power_cuts() { "$built/chaos" power --rounds 3 --engine "$1"; }
failed_calls() { "$built/chaos" syscalls --short --engine "$1"; }
workloads() { "$built/chaos" run --nemesis "$2" --time 1 --engine "$1" --time-limits report --report "$built/histories/$2" "${@:3}"; }
linearizable() {
    local report
    for report in "$built"/histories/*; do scripts/check/porcupine.sh "$report" || return; done
}
porcupine_fault() { # fault nemesis
    finds_problems run --workload decisions,ledger,registration --nemesis "$2" --time 1 --engine sqlite --time-limits report \
        --fault "$1" --report "$built/$1" >/dev/null && ends_with_1 scripts/check/porcupine.sh "$built/$1"
}
# With the strict time limits, which find a fault sooner. A busy machine cannot fail a step that expects a failure.
breaks_rule() { # pattern fault nemesis arguments
    local printed=$built/$2.out
    finds_problems run --workload decisions --nemesis "$3" --time 1 --engine sqlite --fault "$2" "${@:4}" >"$printed" &&
        grep "^PROBLEM: round 1: $1" "$printed" || { cat "$printed"; return 1; }
}
progress_fault() { breaks_rule "progress: .*an append of .* had not succeeded" deadline-ends-moving-transfer slow-link --cargo append; }
truth_fault() { breaks_rule "truth: .*nothing had been committed" status-ignores-waiting black-hole-quorum; }
races() { "$built/chaos" racers --rounds 10 --kills 2 --engine "$1"; }
relays() { "$built/chaos" relay --part interruptions --rounds 1 --engine "$1" --nats "$2"; }
subscribers() { "$built/chaos" subscriptions --part failover --kills 2 --engine "$1"; }
cancellations() { "$built/chaos" schedules --part races --races 1000 --engine "$1"; }
consumers() { "$built/chaos" groups --part settle --events 5000 --kills 1 --engine "$1"; }
# Table files are searched with RocksDB's own tool, which is linked with the prebuilt library.
can_search_tables() {
    scripts/setup/rocksdb-prebuilt.sh >/dev/null || { skip "the search of table files needs the prebuilt RocksDB"; return 1; }
}
scrubbed_files() { scripts/check/scrubs/check.py "$built/tidemark" "$@"; }
demo() { (cd "$built" && ./tidemark demo --engine "$1"); }

tier_test-faults() {
    install_nats
    build
    step "three kills" on_both_engines kills
    if [ -w /dev/fuse ] && scripts/system-packages.sh disks; then
        step "seeded faults: an unsynced log and an ignored failed sync are caught" side_by_side power_fault -- sync_fault
        step "three power cuts" on_both_engines power_cuts
        step "system calls that fail" on_both_engines failed_calls
    else
        skip "power cuts and failing system calls need /dev/fuse"
    fi
    step "workloads on SQLite, secured, nodes paused and killed, and on RocksDB, all nodes killed" \
        side_by_side workloads sqlite pause,kill --secure -- workloads rocksdb kill-all
    if [ "$(id -u)" = 0 ]; then
        scripts/system-packages.sh network
        step "workloads on RocksDB, network partitioned" workloads rocksdb halves
    else
        skip "network partitions need root"
    fi
    if [ "$(id -u)" = 0 ] && [ -w /dev/net/tun ]; then
        step "workloads on RocksDB, an append at the limit over a slow link" workloads rocksdb slow-link --cargo append
        step "seeded faults: a transfer that never ends and a status that hides an outage are caught" \
            side_by_side progress_fault -- truth_fault
    else
        skip "slow links and black holes need root and /dev/net/tun"
    fi
    if command -v go >/dev/null && [ "$(id -u)" = 0 ]; then
        step "Porcupine accepts those histories" linearizable
        # A node that is cut off is stale for seconds, however fast the machine is.
        step "seeded faults: Porcupine rejects a stale read and a skipped check" \
            side_by_side porcupine_fault stale-read halves -- porcupine_fault no-tail-check none
    else
        skip "Porcupine's tests need Go and root"
    fi
    step "racers" on_both_engines races
    step "relays on SQLite, to the first NATS, and on RocksDB, to the last one" \
        side_by_side relays sqlite "${NATS_SERVERS%%:*}" -- relays rocksdb "${NATS_SERVERS##*:}"
    step "subscribers and cancellations on SQLite" side_by_side subscribers sqlite -- cancellations sqlite
    step "consumer groups on RocksDB" consumers rocksdb
    ! can_search_tables || step "no file has erased values after a snapshot and a scrub" scrubbed_files --seed 4 --steps 0 --crowds 800
    step "demo on RocksDB" demo rocksdb
    [ -n "${AFTER_TEST:-}" ] || step "demo on SQLite" demo sqlite
}

suite() { RUST_DRIVER=$built/driver "$built/chaos" clients --engine "$@"; }
client_faults() {
    local fault
    for fault in repeats-event:subscription_before_first_event omits-event:subscribe_from_start new-key:answer_lost \
        unknown-is-unavailable:no_quorum; do
        ends_with_1 suite sqlite --language rust --fault "${fault%:*}" --only "${fault#*:}" || return 1
    done
}
readmes() { RUST_EXAMPLES=$built scripts/check/check-clients.py "$built/tidemark" "$@"; }
projections() { RUST_EXAMPLES=$built scripts/check/check-projections.py "$built/tidemark" rust "${languages[@]}" --kills 3; }
models() { RUST_EXAMPLES=$built scripts/check/check-models.py "$built/tidemark" rust "${languages[@]}"; }
exchange() { RUST_EXAMPLES=$built scripts/check/exchange/check.py "$built/tidemark" rust "${languages[@]}" --seed "$@"; }
rust_courses() {
    # shellcheck disable=SC2016 # The inner shell has the variable.
    scripts/check/with-test-nodes.py "$built/tidemark" sh -c 'cd "$0" && TIDEMARK_URL=$TEST_ADDRESS ./courses' "$built" |
        grep "Pottery has 0 free seats"
}
manual() { RUST_EXAMPLES=$built scripts/check/check-docs.py "$built/tidemark"; }
webhooks() { "$(scripts/setup/python-tools.sh)/python" scripts/check/check-webhooks.py "$@"; }
orders() { ! has_language python || PATH=$built:$PATH clients/python/tasks check-orders; }
beside_neighbours() { # NATS arguments
    RUST_EXAMPLES=$built scripts/check/check-neighbours.py "$built/tidemark" "${languages[@]}" rust --nats "$@"
}
archive() { nice -n 5 scripts/check/check-archive.py "$built/tidemark" --jobs 3 "${drills[@]}"; }

build_clients() {
    local line
    scripts/system-packages.sh http
    scripts/system-packages.sh clients || skip "the clients need Python with venv, and git"
    scripts/system-packages.sh postgres || skip "the projections into PostgreSQL need its server"
    mapfile -t languages < <(scripts/clients.sh usable)
    while read -r line; do skip "${line#SKIPPED }"; done < <(scripts/clients.sh skipped)
    build
    step "clients in other languages build" scripts/clients.sh build
}
has_language() { [[ " ${languages[*]} " == *" $1 "* ]]; }

tier_test-clients() {
    local drills=() exchange_faults=()
    install_nats
    scripts/setup/s3-servers.sh >/dev/null || { skip "the drill of the archive on S3 needs micromamba"; drills=(--skip s3); }
    build_clients
    has_language python || drills+=(--skip promotion)
    ! { has_language python && has_language go; } || exchange_faults=(--seeded-faults)
    if [ ${#languages[@]} != 0 ]; then
        step "clients: generated code, lints, types, tests" scripts/clients.sh check "$built/tidemark"
        step "each client reads what each client has written" exchange 1 "${exchange_faults[@]}"
        step "the program of each README, and projections that are killed, while leaders die" \
            side_by_side readmes rust "${languages[@]}" -- projections
        step "webhooks, the course example in Rust, and examples/orders" \
            side_by_side webhooks "$built/tidemark" -- side_by_side rust_courses -- orders
        step "the commands and programs of the README and the manual, cached models against a full fold, and drills of the archive" \
            side_by_side manual -- side_by_side models -- archive
        step "a relay, workers and a projection beside NATS, PostgreSQL and proxies that fail" beside_neighbours "${NATS_SERVERS##*:}"
    fi
    step "conformance of the clients" suite sqlite --language rust "${languages[@]/#/--language=}"
    step "seeded faults of a client are caught" client_faults
}

client_packages() { scripts/clients.sh package "$built/packages" && readmes --packages "$built/packages" "${languages[@]}"; }
server_packages() {
    strip -o "$built/stripped" "$built/tidemark" &&
        scripts/release/package-server.py "$built/stripped" "$built/server" && scripts/check/check-server-packages.py "$built/server"
}
spring() { ! has_language java || scripts/check/with-test-nodes.py "$built/tidemark" clients/java/tasks check-spring; }

build_for_packages() {
    build_clients
    ! has_language java || step "the programs for Spring Boot build" clients/java/tasks build-spring
}
check_packages() {
    local replay="make nightly ONLY=packages"
    [ ${#languages[@]} != 0 ] || return 0
    step "the packages of the clients and of the server install and run" side_by_side client_packages -- server_packages
    step "the Java client with two releases of Spring Boot, and the API references" \
        side_by_side spring -- scripts/clients.sh docs "$built/docs"
}

# Runs a function with one seed after another, at least once, while another round fits into its share of the time that is left.
explore() { # percent function
    local end=$((SECONDS + (deadline - SECONDS) * $1 / 100)) began=$SECONDS rounds=0
    while ((rounds == 0 || SECONDS + (SECONDS - began) / rounds <= end)); do
        replay="make nightly ONLY=$2 SEED=$((SEED + rounds)) MINUTES=0"
        "$2" $((SEED + rounds)) || return
        rounds=$((rounds + 1))
        ((MINUTES > 0)) || break
    done
    replay=
    echo "$2: the seeds $SEED to $((SEED + rounds - 1)) pass"
}
properties() { wanted=$(tests_in_files_with 'proptest!|prop_state_machine!|TestRunner::new') PROPTEST_RNG_SEED=$1 rust_tests; }
# Fourteen seeds in a row have two archives.
simulations() { "$built/chaos" sim --seeds "$((14 * $1))..$((14 * $1 + 14))" --nodes $(($1 % 4 == 3 ? 5 : 3)); }
histories() { "$built/chaos" histories --seeds "$((50 * $1))..$((50 * $1 + 50))"; }
sites() { "$built/chaos" histories --two-sites --seeds "$((20 * $1))..$((20 * $1 + 20))"; }
nemeses() {
    local engines=(sqlite rocksdb) report=$target/nightly/nemeses
    local unprivileged=(none kill kill-all "kill,pause" storm "clock,membership" client-proxy no-majority reverted-disk other-settings full-load)
    # The seed also chooses one of two engines and one of three cargos, so the number of faults is no multiple of either.
    local faults=("${unprivileged[@]}" halves slow-link disk-full one-way lossy-link all-disks-full bridge distant-members disk-stall
        flapping member-proxy disk-slow leader-alone black-hole-leader all-disks-slow reject-all black-hole-follower power
        reject-one black-hole-quorum)
    local turn=$(($1 % ${#faults[@]}))
    if ((turn >= ${#unprivileged[@]})) && ! $is_privileged; then
        echo "seed $1 has the fault ${faults[turn]}, which needs root, /dev/fuse and /dev/net/tun" >&2
        # A replay must not pass with another fault.
        ((MINUTES > 0)) || return 1
        turn=$((turn % ${#unprivileged[@]}))
    fi
    rm -rf "$report"
    "$built/chaos" run --seed "$1" --nemesis "${faults[turn]}" --engine "${engines[$1 % 2]}" --archive --time 1 --time-limits report \
        --report "$report" && { ! command -v go >/dev/null || scripts/check/porcupine.sh "$report"; }
}
# The seed also chooses one of five languages, so ten seeds in a row have each with both releases.
neighbours() { beside_neighbours "${clustered_nats[$1 % 2]}" --seed "$1"; }
build_for_neighbours() {
    install_nats
    # Where a replica of 2.15 stops, one of 2.12 goes on with a gap.
    clustered_nats=("${NATS_SERVERS##*:}" "$(scripts/setup/nats-servers.sh 2.12.8)")
    wants packages || build_clients
}
check_neighbours() {
    step "faults of the neighbours from seed $SEED" explore "$(share 15)" neighbours
    local replay="make nightly ONLY=neighbours SEED=$SEED MINUTES=0"
    step "seeded faults: each judge of the neighbours catches one" beside_neighbours "${clustered_nats[1]}" --seed "$SEED" --seeded-faults
}
scrubs() { scrubbed_files --seed "$1"; }
check_scrubs() {
    can_search_tables || return 0
    step "erasures, snapshots and scrubs from seed $SEED" explore "$(share 15)" scrubs
    local replay="make nightly ONLY=scrubs SEED=$SEED MINUTES=0"
    step "seeded faults: erased values in a dropped index are found, and then scrubbed" scrubbed_files --seed "$SEED" --seeded-faults
}

check_workflows() {
    local replay="make lint-workflows"
    if command -v actionlint >/dev/null || command -v micromamba >/dev/null; then
        step "the GitHub workflows pass actionlint" scripts/ci/lint-workflows.sh
    else
        skip "the check of the workflows needs actionlint or micromamba"
    fi
}
check_platforms() {
    local replay="make nightly ONLY=platforms"
    step "the code compiles for macOS" scripts/platforms/check-macos.sh
    step "the build for arm64 runs under emulation" scripts/platforms/check-arm64.sh
    step "the tests pass with the fallbacks for macOS" make test PORTABLE=yes
    if [ -w /dev/fuse ]; then
        step "ten power cuts with the fallbacks for macOS" make chaos-power N=10 ENGINE=sqlite PORTABLE=yes
    else
        skip "power cuts need /dev/fuse"
    fi
}

# Runs one short round of a harness of `chaos`, with the seed of this run.
short_round() {
    local replay="make nightly ONLY=$1 SEED=$SEED"
    step "a short round of chaos $1, with seed $SEED" scripts/ci/short-round.sh "$built/chaos" "$1" "$SEED"
}

tier_nightly() {
    local parts=(workflows platforms packages catalog recovery boundaries)
    parts+=(properties nemeses neighbours exchange scrubs histories sites simulations fuzzing)
    local deadline clustered_nats
    local is_privileged=false
    MINUTES=${MINUTES:-60} SEED=${SEED:-$((RANDOM << 15 | RANDOM))}
    [[ $MINUTES,$SEED =~ ^(0|[1-9][0-9]{0,4}),(0|[1-9][0-9]{0,14})$ ]] ||
        { echo "MINUTES and SEED must be whole numbers, but are $MINUTES and $SEED" >&2; exit 2; }
    [[ -z ${ONLY:-} || $ONLY != *" "* && " ${parts[*]} " == *" $ONLY "* ]] || { echo "ONLY is $ONLY, but must be one of: ${parts[*]}" >&2; exit 2; }
    wants() { [ "${ONLY:-$1}" = "$1" ]; }
    share() { if [ -n "${ONLY:-}" ]; then echo 100; else echo "$1"; fi; }

    # These two parts need no build with all features. The second mostly compiles, so it does not count against the budget.
    ! wants workflows || check_workflows
    ! wants platforms || check_platforms
    case ${ONLY:-} in workflows | platforms) return 0 ;; esac

    if wants properties; then
        PATH=$PATH:$(scripts/setup/cargo-tool.sh nextest)
        has_nextest || install_test_programs
        build --tests
        step "list of tests" choose_tests
    fi
    build
    if wants nemeses; then
        command -v go >/dev/null || skip "Porcupine needs Go"
        if [ "$(id -u)" = 0 ] && [ -w /dev/fuse ] && [ -w /dev/net/tun ]; then
            scripts/system-packages.sh network
            is_privileged=true
        else
            skip "faults of the network and of disks need root, /dev/fuse and /dev/net/tun"
        fi
    fi
    ! wants packages || build_for_packages
    ! wants neighbours || build_for_neighbours
    [ "${ONLY:-}" != exchange ] || build_clients
    ! wants fuzzing || step "the fuzz targets build" scripts/check/fuzz.sh build

    deadline=$((SECONDS + 60 * MINUTES))
    echo "SEED=$SEED, for $MINUTES minutes, with $("$built/tidemark" --version)"
    ! wants packages || check_packages
    ! wants catalog || short_round catalog
    ! wants recovery || short_round recovery
    ! wants boundaries || short_round boundaries
    ! wants properties || step "property tests from seed $SEED" explore "$(share 15)" properties
    ! wants nemeses || step "faults on real processes from seed $SEED" explore "$(share 25)" nemeses
    ! wants neighbours || check_neighbours
    ! wants exchange || step "exchanges between the clients from seed $SEED" explore "$(share 5)" exchange
    ! wants scrubs || check_scrubs
    ! wants histories || step "whole histories from seed $SEED" explore "$(share 25)" histories
    ! wants sites || step "histories on two sites from seed $SEED" explore "$(share 25)" sites
    ! wants simulations || step "simulations from seed $SEED" explore "$(share 65)" simulations
    # libFuzzer needs a few seconds to start and to stop.
    ! wants fuzzing || step "fuzzing" scripts/check/fuzz.sh $((deadline - SECONDS > 20 ? deadline - SECONDS - 10 : 10))
}

installation() {
    local clone=$PWD builds
    builds=$(realpath -m "$target/installation")
    (cd "$built" && cargo install --locked --root . --target-dir "$builds" --git "file://$clone" tidemark-node && bin/tidemark demo)
}

securing() { scripts/check/check-securing.py "$(scripts/setup/program-of.sh "$baseline")" "$target/debug/tidemark"; }
old_archive() { scripts/check/check-archive.py "$built/tidemark" --only upgrade --previous "$(scripts/setup/program-of.sh "$baseline")"; }
# The binary of the packages, because the installed one lacks RocksDB.
upkeep() {
    local program=$target/release/tidemark
    [ "${PGO:-}" = no ] || program+=-pgo
    scripts/check/check-upkeep.py "$program"
}
imports() { scripts/check/check-imports.py --engine sqlite "$built/bin/tidemark"; }

tier_compatibility() {
    local chosen group
    read -ra chosen <<<"${LANGUAGES:-rust python typescript go java}"
    install_nats
    for group in http clients postgres; do scripts/system-packages.sh "$group"; done
    build
    step "the programs of $baseline still run" \
        scripts/check/check-compatibility.py "$built/tidemark" "$baseline" "${chosen[@]}" --cargo "${everything[@]}"
}

tier_release-check() {
    scripts/system-packages.sh base
    step "rolling upgrade from $baseline" make upgrade FROM="$baseline"
    # The tier `test` builds SQLite without RocksDB.
    step "RocksDB alone" one_engine rocksdb
    step "tests compile with SQLite alone" one_engine sqlite --all-targets
    step "tests compile with RocksDB alone" one_engine rocksdb --all-targets
    step "cargo install gives a binary that runs the demo" installation
    step "an update under Kubernetes keeps the quorum" scripts/check/check-rollout.py "$built/bin/tidemark"
    step "a running cluster of $baseline is secured under load" securing
    LANGUAGES='' tier_compatibility
    step "an archive of $baseline is repaired" old_archive
    build_for_packages
    check_packages
    step "packages" make packages
    step "imports that are killed, resumed and repeated" imports
    step "scrubs in place, shared parts, snapshots as files, compression and indexed erasures" upkeep
    step "webhooks while everything is killed" webhooks "$built/bin/tidemark" --events 10000 --kills 5
    if [ "$(id -u)" = 0 ]; then
        step "each package installs and runs" scripts/check/check-packages.sh "$target/packages"
        step "docs/operations/deployment.md, on three machines with systemd" scripts/check/check-deployment.py "$target/packages"
    else
        skip "the tests of the packages need root"
    fi
}

for tier in "${@:-}"; do
    declare -F "tier_$tier" >/dev/null ||
        { echo "usage: scripts/test.sh test | lint | test-rust | test-faults | test-clients | nightly | compatibility | release-check ..." >&2; exit 2; }
done
for tier in "$@"; do
    if [ "$tier" = lint ] && $lints_beside; then start_linting; else "tier_$tier"; fi
done
[ -z "$linting" ] || step "lint, which ran beside the other tiers" finish_linting

has_passed=true
printf '\n=== passed: %s\n' "$*"
printf '%s\n' "${summary[@]}"
measure_cpu
printf '%5d s %5d CPU-s  in all\n' "$SECONDS" "$cpu_seconds"
[ "$*" != test ] || echo "Not run: make lint, make test-rust, make test-faults, make test-clients. make verify runs all tiers."
