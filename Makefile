# Commands for people and for CI. Each installs what it needs; `make help` lists them.

SHELL := /bin/bash
.DEFAULT_GOAL := help
.PHONY: $(shell grep -oE '^[a-z-]+:' $(MAKEFILE_LIST) | tr -d :)

# Debian installs iptables outside the PATH of users.
export PATH := $(PATH):/usr/sbin
target_dir = $(or $(CARGO_TARGET_DIR),target)
engine = $(or $(ENGINE),rocksdb)

# $(call build,WHAT,ENGINE). An example turns on the features of the tests' dependencies, so that tests reuse a debug build.
build = $(or $(prepare_$2),$(error ENGINE is $2, but must be sqlite or rocksdb)) cargo build --locked $(targets_$1) --features $2
targets_program = --workspace --bin tidemark --example flights
targets_debug = --workspace --bin tidemark --bin chaos --example driver
targets_release = --release -p tidemark-node -p tidemark-chaos-tests --bins
prepare_sqlite = scripts/system-packages.sh base &&
prepare_rocksdb = scripts/with-rocksdb.sh

# These usually build from nothing, where incremental compilation and its 256 units per crate cost a tenth of the time.
demo test verify: export CARGO_INCREMENTAL ?= 0
demo test verify: export CARGO_PROFILE_DEV_CODEGEN_UNITS ?= $(shell echo $$((2 * $$(getconf _NPROCESSORS_ONLN))))

##@ Start

help: ## Shows this list
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } /^[a-z-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: engine = $(or $(ENGINE),sqlite)
demo: ## Imports real flights into three nodes, kills the leader, checks the data (ENGINE=sqlite or rocksdb)
	$(call build,program,$(engine))
	$(target_dir)/debug/tidemark demo --engine $(engine)

docs: ## Writes the API references of the clients into target/doc
	@scripts/system-packages.sh clients
	cargo doc --locked --no-deps -p tidemark-client -p tidemark-proto -p tidemark-eventsourcing --features tidemark-eventsourcing/sqlite,tidemark-eventsourcing/testing
	scripts/clients.sh build
	scripts/clients.sh docs $(target_dir)/doc
	@ls $(target_dir)/doc/*/index.html

rocksdb-lib: ## Compiles RocksDB once for this machine (about 10 CPU-minutes)
	@scripts/setup/rocksdb-lib.sh

##@ Test

test: ## Runs the integration tests on SQLite, with three-node clusters; needs only Rust and a C compiler
lint: ## Checks formatting, lints, documentation, single-engine builds and dependencies
test-rust: ## Runs all Rust tests on both engines
test-faults: ## Runs short fault tests on real processes, and the demos; partitions need root
test-clients: ## Tests the clients, their packages and the examples of the manual
test lint test-rust test-faults test-clients:
	@scripts/test.sh $@

verify: test ## Runs all five tiers, as CI does
	@AFTER_TEST=yes scripts/test.sh test-rust lint test-faults test-clients

clients: engine = $(or $(ENGINE),sqlite)
clients: ## Plays the scenarios that every client must pass (ENGINE=sqlite or rocksdb, ARGS="--only answer_lost")
	@scripts/system-packages.sh clients
	scripts/clients.sh build
	$(call build,debug,$(engine))
	$(target_dir)/debug/chaos clients --engine $(engine) $(ARGS) \
	  $(if $(findstring --language,$(ARGS)),,--language rust $$(scripts/clients.sh usable | sed 's/^/--language=/'))

fix: ## Formats the code and writes the generated files
	@scripts/system-packages.sh base
	cargo fmt --all
	cargo run --locked -p tidemark-proto-generator --features generator -- proto/src/generated orisun/src/generated
	$(call build,program,sqlite)
	$(target_dir)/debug/tidemark server --config-reference > docs/reference/configuration.md.new
	mv docs/reference/configuration.md.new docs/reference/configuration.md
	WRITE_ATTEMPTS=1 cargo test --locked -p tidemark-client --lib the_table_for_the_other_clients
	scripts/clients.sh fix

##@ Fault tests (ENGINE=rocksdb or sqlite)

chaos: SEEDS ?= 0..10000
chaos: NODES ?= 3
chaos: ## Simulates a cluster, once per seed; takes 20 to 60 minutes on two cores (SEEDS=0..10000 NODES=3)
	@scripts/system-packages.sh base
	cargo run --locked --release -p tidemark-chaos-tests --bin chaos -- sim --seeds $(SEEDS) --nodes $(NODES)

leases: N ?= 100
leases: ## Cuts off and pauses lease holders and skews clocks, in simulated time (N=100)
	$(call build,debug,sqlite)
	for trouble in cut-off clock leader-clock pause; do $(target_dir)/debug/chaos leases --rounds $(N) --trouble $$trouble || exit 1; done

nemeses: TIME ?= 30
nemeses: NEMESES ?= none kill kill-all pause storm halves one-way bridge flapping leader-alone clock membership disk-full all-disks-full disk-stall disk-slow all-disks-slow power kill,pause,halves,clock,membership
nemeses: REPORTS ?= target/nemeses
nemeses: ## Runs all workloads against one kind of fault at a time; needs root (TIME=30 ARGS=--secure)
worst-nemeses: TIME ?= 180
worst-nemeses: NEMESES ?= kill,clock kill,pause kill,halves kill,membership pause,clock pause,one-way storm,clock halves,membership flapping,clock leader-alone,pause disk-full,kill power,clock
worst-nemeses: REPORTS ?= target/worst-nemeses
worst-nemeses: ## Runs them against the twelve worst pairs of faults; takes 45 minutes (TIME=180)
nemeses worst-nemeses:
	@scripts/system-packages.sh network
	$(call build,release,$(engine))
	for nemesis in $(NEMESES); do \
	  report=$(REPORTS)/$(engine)/$$nemesis; \
	  $(target_dir)/release/chaos run --nemesis $$nemesis --time $(TIME) --engine $(engine) $(ARGS) --report $$report || exit 1; \
	  if command -v go >/dev/null; then scripts/check/porcupine.sh $$report || exit 1; else echo "SKIPPED Porcupine: it needs Go"; fi; done
	scripts/check/nemeses-summary.py $(REPORTS) > $(REPORTS)/summary.md

kill-loop: N ?= 50
kill-loop: ## Kills servers under load and checks their data (N=50)
	$(call build,debug,$(engine))
	$(target_dir)/debug/chaos kill-loop --rounds $(N) --engine $(engine)

chaos-power: N ?= 100
chaos-power: ## Cuts the power of all servers at once, many times: unsynced writes are lost (N=100)
	@scripts/system-packages.sh disks
	$(call build,debug,$(engine))
	$(target_dir)/debug/chaos power --rounds $(N) --engine $(engine)

chaos-syscalls: ENGINES ?= $(or $(ENGINE),sqlite rocksdb)
chaos-syscalls: ## Makes each system call on a server's files fail once, then cuts the power (ENGINES="sqlite rocksdb", ARGS="--only Sync")
	@scripts/system-packages.sh disks
	$(call build,debug,rocksdb)
	for engine in $(ENGINES); do $(target_dir)/debug/chaos syscalls --engine $$engine $(ARGS) || exit 1; done

racers: N ?= 200
racers: ## Checks that exactly one of several conflicting saves commits (N=200)
	$(call build,debug,$(engine))
	$(target_dir)/debug/chaos racers --rounds $(N) --kills $(N) --engine $(engine)

catalog: N ?= 100
catalog: ## Kills and pauses the node that provisions and removes boundaries (N=100)
	$(call build,debug,$(engine))
	$(target_dir)/debug/chaos catalog --rounds $(N) --interrupt kill --engine $(engine)
	$(target_dir)/debug/chaos catalog --rounds $(N) --interrupt pause --engine $(engine)

subscriptions: ## Measures subscriptions and kills the nodes that serve them
	$(call build,release,$(engine))
	$(target_dir)/release/chaos subscriptions --engine $(engine)

relay: N ?= 20
relay: ## Interrupts relays and NATS, with two releases of NATS (N=20)
	$(call build,release,$(engine))
	servers=$$(scripts/setup/nats-servers.sh) && for nats in $${servers//:/ }; do $(target_dir)/release/chaos relay --rounds $(N) --engine $(engine) --nats $$nats || exit 1; done

schedules: ## Measures events that happen later or expire (ARGS="--part flood …")
	$(call build,release,$(engine))
	$(target_dir)/release/chaos schedules --engine $(engine) $(ARGS)

groups: ## Measures consumer groups and checks them under faults (ARGS="--part settle …")
	$(call build,release,$(engine))
	$(target_dir)/release/chaos groups --engine $(engine) $(ARGS)

recovery: ## Adds and replaces nodes, fills their disks, restores backups; needs root (ARGS="--part snapshot …")
	$(call build,release,$(engine))
	$(target_dir)/release/chaos recovery --engine $(engine) $(ARGS)

lost-volumes: ## Takes the volume of one node five times under load, without an operator
	$(MAKE) recovery ARGS="--part volumes $(ARGS)"

fuzz: SECONDS_EACH ?= 600
fuzz: TARGETS ?= $(notdir $(wildcard chaos-tests/fuzz/seeds/*))
fuzz: ## Feeds random input to the parsers, all targets at once (SECONDS_EACH=600 TARGETS="csv query")
	@scripts/check/fuzz.sh $(SECONDS_EACH) $(TARGETS)

##@ Benchmarks (ENGINE=rocksdb or sqlite)

bench: release ## Measures saves per second and their latency on this machine (ARGS="--nodes 1 …")
	$(target_dir)/release/tidemark bench --engine $(engine) $(ARGS)

bench-peers: release ## Compares Tidemark with those of Tephra, UmaDB, etcd and NATS that are installed; takes 20 minutes (PEERS=install installs them)
	benchmarks/bench-peers.sh $(ARGS) peers --engine $(engine)

measure: release ## Measures a table of docs/benchmarks.md (TABLE=builds, conditions, counts, growth, operations, console, traces or soak)
	$(if $(TABLE),,$(error name a table: make measure TABLE=builds, conditions, counts, growth, operations, console, traces or soak))
	$(if $(filter counts,$(TABLE)),@scripts/system-packages.sh perf)
	benchmarks/measure.py --tidemark $(target_dir)/release/tidemark $(TABLE) --engine $(engine) $(ARGS)

boundaries: N ?= 10000
boundaries: ## Measures what thousands of boundaries cost (N=10000)
	$(call build,release,$(engine))
	$(target_dir)/release/chaos boundaries --count $(N) --engine $(engine)

security: ## Measures revocations, the time of refusals, and saves beside slow connections and wrong logins
	scripts/with-rocksdb.sh cargo test --locked --release -p tidemark-node --features rocksdb --test security -- --ignored --nocapture --test-threads 1

##@ Release

release: ## Builds the optimised binary with all features: target/release/tidemark
	scripts/with-rocksdb.sh cargo build --locked --release -p tidemark-node --features full

packages: program = $(target_dir)/release/tidemark$(if $(filter no,$(PGO)),,-pgo)
packages: ## Writes the archive, .deb, image, wheels, npm packages and crates into target/packages (PGO=no is quicker)
	$(if $(filter no,$(PGO)),$(MAKE) release,scripts/with-rocksdb.sh scripts/release/build-pgo.py $(program))
	scripts/release/packages.sh $(program) $(target_dir)/packages

release-check: ## Checks source compatibility, a rolling upgrade and all packages; needs root (PGO=no is quicker)
	@scripts/test.sh $@

upgrade: N ?= 1
upgrade: ENGINES ?= sqlite rocksdb mixed
upgrade: ## Upgrades from an older commit or tag and downgrades again, node by node, under load (FROM=8900afc N=1)
	$(if $(FROM),,$(error name the older program: make upgrade FROM=COMMIT))
	$(call build,debug,rocksdb)
	program=$$(scripts/setup/program-of.sh $(FROM)) && \
	  for engine in $(ENGINES); do $(target_dir)/debug/chaos upgrade --from $$program --rounds $(N) --engine $$engine || exit 1; done

fresh-machine: ## Runs make demo and make rocksdb-lib on a minimal Debian in a folder; needs root
	scripts/check/fresh-machine.sh

screenshots: ## Writes the pictures of the console in docs/images
	@scripts/system-packages.sh browser
	$(call build,program,sqlite)
	scripts/release/screenshots.py --tidemark $(target_dir)/debug/tidemark
